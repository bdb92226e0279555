package monitoring

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/gossip/gossip/agent/internal/access"
)

func TestServer(t *testing.T) {
	t.Parallel()
	var ready error
	s := &Server{
		Collect: func(_ access.Caller, p *Page) error {
			p.Gauge("members", "Members by status.", Sample{3, []string{"status", "alive", "x", "a\"\\\nb\xff"}}, Sample{0.5, nil})
			p.Gauge("empty", "Not shown.")
			p.Counter("runs_total", "Runs.", Value(uint64(7)))
			return nil
		},
		Ready: func() error { return ready },
	}
	const metrics = `# HELP members Members by status.
# TYPE members gauge
members{status="alive",x="a\"\\\nb?"} 3
members 0.5
# HELP runs_total Runs.
# TYPE runs_total counter
runs_total 7
`
	for _, tc := range []struct {
		path  string
		ready error
		code  int
		body  string
	}{
		{"/metrics", nil, 200, metrics},
		{"/healthz", errors.New("joining"), 200, "ok\n"},
		{"/readyz", nil, 200, "ok\n"},
		{"/readyz", errors.New("joining"), 503, "joining\n"},
		{"/metrics/x", nil, 404, "404 page not found\n"},
	} {
		ready = tc.ready
		w := httptest.NewRecorder()
		s.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, tc.path, http.NoBody))
		if w.Code != tc.code || w.Body.String() != tc.body {
			t.Errorf("%s: got %d %s, want %d %s", tc.path, w.Code, w.Body, tc.code, tc.body)
		}
	}
}
