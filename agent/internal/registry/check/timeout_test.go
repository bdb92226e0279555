package check

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
)

func TestOnlyMissingAnswersAreTimeouts(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		code   int // sent before the server hangs
		closed bool
		want   service.Status
	}{
		"no answer":           {want: TimedOut},
		"half of an answer":   {code: http.StatusOK, want: TimedOut},
		"half of an error":    {code: http.StatusServiceUnavailable, want: service.Critical},
		"a closed connection": {closed: true, want: service.Critical},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if tt.closed {
					panic(http.ErrAbortHandler)
				}
				if tt.code != 0 {
					w.WriteHeader(tt.code)
					w.(http.Flusher).Flush()
				}
				<-r.Context().Done()
			}))
			defer server.Close()
			c := definition.Check{Type: definition.TypeHTTP, HTTP: server.URL, AtInstance: true, Timeout: 2 * time.Second, OutputMaxSize: 100}
			if tt.want == TimedOut {
				c.Timeout = 100 * time.Millisecond
				if Once(t.Context(), c) == nil {
					t.Error("Once has passed")
				}
			}
			if got := new(Runner).run(t.Context(), c); got.status != tt.want {
				t.Errorf("got %+v, want %s", got, tt.want)
			}
		})
	}
}
