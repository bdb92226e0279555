package check

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/errno"
)

func TestHTTP(t *testing.T) {
	t.Parallel()
	mux := http.NewServeMux()
	mux.HandleFunc("/ok", func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "all good") })
	mux.HandleFunc("/busy", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTooManyRequests) })
	mux.HandleFunc("/broken", func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "no database", http.StatusInternalServerError)
	})
	mux.HandleFunc("/moved", func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/ok", http.StatusFound) })
	mux.HandleFunc("/loop", func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/loop", http.StatusFound) })
	mux.HandleFunc("/echo", func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		_, _ = io.WriteString(w, strings.Join([]string{r.Method, r.Host, r.Header.Get("X-Key"), r.Header.Get("User-Agent"), string(body)}, " "))
	})
	mux.HandleFunc("/endless", func(w http.ResponseWriter, _ *http.Request) {
		for {
			if _, err := w.Write(make([]byte, 1000)); err != nil {
				return
			}
		}
	})
	mux.HandleFunc("/slow", func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, "a")
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	})
	mux.HandleFunc("/hangs", func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	secure := httptest.NewTLSServer(mux)
	t.Cleanup(secure.Close)
	headers := answer(t, func(c net.Conn) {
		for _, err := io.WriteString(c, "HTTP/1.1 200 OK\r\n"); err == nil; {
			_, err = io.WriteString(c, "X-Header: "+strings.Repeat("x", 1000)+"\r\n")
		}
	})

	short, long := 200*time.Millisecond, 5*time.Second // the headers must arrive within long
	for _, tt := range []struct {
		name  string
		check definition.Check
		want  service.Status
		parts string // of the output, separated by "|"
	}{
		{"ok", definition.Check{HTTP: server.URL + "/ok?token=secret"}, service.Passing, "HTTP GET " + server.URL + "/ok: 200 OK Output: all good"},
		{"too many requests", definition.Check{HTTP: server.URL + "/busy"}, service.Warning, "429 Too Many Requests"},
		{"error", definition.Check{HTTP: server.URL + "/broken"}, service.Critical, "500 Internal Server Error Output: no database"},
		{"redirect", definition.Check{HTTP: server.URL + "/moved"}, service.Passing, "200 OK"},
		{"redirects disabled", definition.Check{HTTP: server.URL + "/moved", DisableRedirects: true}, service.Critical, "302 Found"},
		{"redirect loop", definition.Check{HTTP: server.URL + "/loop"}, service.Critical, "stopped after 10 redirects"},
		{"request", definition.Check{HTTP: server.URL + "/echo", Method: "PUT", Body: "body", Header: map[string][]string{"host": {"web"}, "x-key": {"k"}}},
			service.Passing, "PUT web k Gossip Health Check body"},
		{"refused", definition.Check{HTTP: "http://user:secret@" + loopback.Addr(t) + "/"}, service.Critical, errno.ConnRefused.Error()},
		{"hangs", definition.Check{HTTP: server.URL + "/hangs", Timeout: short}, service.Critical, "no complete answer within 200ms"},
		{"slow body", definition.Check{HTTP: server.URL + "/slow", Timeout: long}, service.Critical, "200 OK|no complete answer within 5s"},
		{"endless body", definition.Check{HTTP: server.URL + "/endless"}, service.Passing, "200 OK"},
		{"endless headers", definition.Check{HTTP: "http://" + headers}, service.Critical, "exceeded"},
		{"certificate", definition.Check{HTTP: secure.URL + "/ok"}, service.Critical, "certificate"},
		{"certificate not verified", definition.Check{HTTP: secure.URL + "/ok", TLSSkipVerify: true}, service.Passing, "all good"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			got := probe(t, tt.check)
			for part := range strings.SplitSeq(tt.parts, "|") {
				if got.status != tt.want || !strings.Contains(got.output, part) || strings.Contains(got.output, "secret") {
					t.Errorf("got %s %.300q, want %s with %q", got.status, got.output, tt.want, part)
				}
			}
		})
	}
}

// Health scripts behind inetd or socat are careless with HTTP.
func TestStatusDecides(t *testing.T) {
	t.Parallel()
	const short, chunked = "Content-Length: 40\r\n\r\nok", "Transfer-Encoding: chunked\r\n\r\n2\r\nok\r\n"
	for status, want := range map[string]service.Status{"200 OK": service.Passing, "503 Down": service.Critical} {
		for _, tt := range []struct {
			rest         string
			reset, early bool
		}{{rest: short}, {rest: chunked}, {rest: short, reset: true}, {rest: "\r\nok", reset: true}, {rest: "\r\nok", early: true}} {
			if runtime.GOOS == "windows" && (tt.reset || tt.early) {
				continue // at a reset, Windows discards what it has received
			}
			addr := answer(t, func(c net.Conn) {
				if !tt.early {
					_, _ = c.Read(make([]byte, 4096))
				}
				_, _ = io.WriteString(c, "HTTP/1.1 "+status+"\r\n"+tt.rest)
				if tcp, ok := c.(*net.TCPConn); ok && tt.reset {
					_ = tcp.SetLinger(0)
				}
			})
			for range 20 {
				if got := probe(t, definition.Check{HTTP: "http://" + addr}); got.status != want || !strings.HasSuffix(got.output, status+" Output: ok") {
					t.Fatalf("%s, %+v: got %+v, want %s", status, tt, got, want)
				}
			}
		}
	}
}

// healthService answers as a gRPC server does: the status is in the trailer, or in the header if
// there is no message.
func healthService(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/grpc")
	body, _ := io.ReadAll(r.Body)
	answers := map[string]string{
		"\x00\x00\x00\x00\x00":              "\x00\x00\x00\x00\x02\x08\x01", // SERVING
		"\x00\x00\x00\x00\x05\x0a\x03web":   "\x00\x00\x00\x00\x02\x08\x01",
		"\x00\x00\x00\x00\x06\x0a\x04down":  "\x00\x00\x00\x00\x02\x08\x02",
		"\x00\x00\x00\x00\x07\x0a\x05empty": "\x00\x00\x00\x00\x00",
		"\x00\x00\x00\x00\x06\x0a\x04html":  "<html></html>",
	}
	message, ok := answers[string(body)]
	if !ok || r.URL.Path != "/grpc.health.v1.Health/Check" || r.ProtoMajor != 2 || r.Header.Get("Te") != "trailers" {
		w.Header().Set("Grpc-Status", "5")
		w.Header().Set("Grpc-Message", "unknown service")
		return
	}
	w.Header().Set("Trailer", "Grpc-Status")
	_, _ = io.WriteString(w, message)
	w.Header().Set("Grpc-Status", "0")
}

func startHTTP2(t *testing.T, useTLS bool) string {
	t.Helper()
	s := httptest.NewUnstartedServer(http.HandlerFunc(healthService))
	s.EnableHTTP2 = useTLS
	if useTLS {
		s.StartTLS()
	} else {
		s.Config.Protocols = new(http.Protocols)
		s.Config.Protocols.SetUnencryptedHTTP2(true)
		s.Start()
	}
	t.Cleanup(s.Close)
	return s.Listener.Addr().String()
}

func TestGRPC(t *testing.T) {
	t.Parallel()
	plain, secure := startHTTP2(t, false), startHTTP2(t, true)
	http1 := httptest.NewServer(http.HandlerFunc(healthService))
	t.Cleanup(http1.Close)
	for _, tt := range []struct {
		check definition.Check
		want  service.Status
		part  string
	}{
		{definition.Check{GRPC: plain}, service.Passing, "gRPC check " + plain + ": SERVING"},
		{definition.Check{GRPC: plain + "/web"}, service.Passing, "SERVING"},
		{definition.Check{GRPC: plain + "/down"}, service.Critical, "NOT_SERVING"},
		{definition.Check{GRPC: plain + "/empty"}, service.Critical, "UNKNOWN"},
		{definition.Check{GRPC: plain + "/html"}, service.Critical, "not an answer of the health service"},
		{definition.Check{GRPC: plain + "/other"}, service.Critical, `gRPC status "5" Output: unknown service`},
		{definition.Check{GRPC: secure, GRPCUseTLS: true, TLSSkipVerify: true}, service.Passing, "SERVING"},
		{definition.Check{GRPC: http1.Listener.Addr().String()}, service.Critical, ""},
		{definition.Check{GRPC: loopback.Addr(t)}, service.Critical, errno.ConnRefused.Error()},
	} {
		if got := probe(t, tt.check); got.status != tt.want || !strings.Contains(got.output, tt.part) {
			t.Errorf("%s: got %+v, want %s with %q", tt.check.GRPC, got, tt.want, tt.part)
		}
	}
}
