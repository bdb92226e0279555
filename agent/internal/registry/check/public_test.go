package check

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/internal/registry/definition"
)

// TestTextOutsideAPageIsNotPublic: a server can also put its secrets where no page is expected.
func TestTextOutsideAPageIsNotPublic(t *testing.T) {
	t.Parallel()
	const secret = "hunter2"
	for name, answer := range map[string]string{
		"no status line": secret + "\r\n\r\n",
		"no header":      "HTTP/1.1 500 Error\r\ncannot log in with " + secret + "\r\n\r\n",
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
				_, _ = io.WriteString(conn, answer)
				_ = conn.Close()
			}
		}))
		t.Cleanup(server.Close)
		got, _ := requestHTTP(t.Context(), definition.Check{HTTP: server.URL}, nil)
		if public := Public(definition.TypeHTTP, got.output); !strings.Contains(got.output, secret) || strings.Contains(public, secret) {
			t.Errorf("%s: the output is %q, and its public part %q", name, got.output, public)
		}
	}

	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Grpc-Status", "2")
		w.Header().Set("Grpc-Message", "cannot log in with "+secret)
	}))
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	t.Cleanup(server.Close)
	got := probeGRPC(t.Context(), definition.Check{GRPC: server.Listener.Addr().String()})
	if public := Public(definition.TypeGRPC, got.output); !strings.Contains(got.output, secret) || !strings.HasSuffix(public, `status "2"`) {
		t.Errorf("gRPC: the output is %q, and its public part %q", got.output, public)
	}
}
