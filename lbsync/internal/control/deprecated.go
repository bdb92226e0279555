package control

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
)

// acceptQueries translates the deprecated requests of the command line of version 0.1.0. They have
// their subject in the URL, and use GET to read.
func acceptQueries(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		q := r.URL.Query()
		oldRead := r.Method == http.MethodGet && (r.URL.Path == Status || r.URL.Path == Why)
		oldResume := r.Method == http.MethodPost && r.URL.Path == Resume && len(q) > 0
		if oldRead || oldResume {
			body, _ := json.Marshal(Subject{q.Get("service"), q.Get("member"), q.Get("target")}) // only strings
			r = r.Clone(r.Context())
			r.Method = http.MethodPost
			r.Body = io.NopCloser(bytes.NewReader(body))
		}
		next.ServeHTTP(w, r)
	})
}
