package control

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
)

// acceptQueries translates the deprecated requests of the command line of release 28bc16d. They have
// their subject in the URL, and use GET to read.
func acceptQueries(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		reads := r.Method == http.MethodGet && (r.URL.Path == Status || r.URL.Path == Why)
		if q := r.URL.Query(); reads || r.Method == http.MethodPost && r.URL.Path == Resume && len(q) > 0 {
			body, _ := json.Marshal(Subject{q.Get("service"), q.Get("member"), q.Get("target")}) // only strings
			r = r.Clone(r.Context())
			r.Method, r.Body = http.MethodPost, io.NopCloser(bytes.NewReader(body))
		}
		next.ServeHTTP(w, r)
	})
}
