package reconcile_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/lbsync/internal/haproxy"
	"github.com/gossip/gossip/lbsync/internal/haproxy/cli"
	"github.com/gossip/gossip/lbsync/internal/lbtest"
	"github.com/gossip/gossip/lbsync/internal/reconcile"
)

var uncheckedTarget = strings.Replace(runtimeTarget, "check inter 100ms rise 1 fall 2", "maxconn 100", 1)

func expectCounters(t *testing.T, loop *reconcile.Loop, want string) {
	t.Helper()
	lbtest.Eventually(t, func() error {
		r := answered(t, loop, api.BalancerQuestion{Count: true}).Responses.All()[0]
		if got := fmt.Sprintf("sent %d, waiting %d, total %d, errors %d", r.Sent, r.Waiting, r.Total, r.Errors); got != want {
			return fmt.Errorf("got %s, want %s", got, want)
		}
		return nil
	})
}

func TestCountersOfEachKindOfRequest(t *testing.T) {
	t.Parallel()
	const (
		open      = "sent 1, waiting 1, total 0, errors 0"
		abandoned = "sent 1, waiting 0, total 0, errors 0"
		passed    = "sent 1, waiting 0, total 1, errors 0"
		failed    = "sent 1, waiting 0, total 1, errors 1"
	)
	closes := func(c keptClient) { c.Close() }
	for name, c := range map[string]struct {
		defaults, path string
		first          string
		end            func(keptClient)
		last           string // when HAProxy has ended the session
	}{
		"abandoned":              {"option abortonclose", "/hang", open, closes, abandoned},
		"abandoned with a reset": {"option abortonclose", "/hang", open, keptClient.reset, abandoned},
		// HAProxy takes the close for the end of the request, and awaits the response.
		"abandoned and timed out": {"no option abortonclose\n timeout server 3s", "/hang", open, closes, failed},
		"timed out":               {"timeout server 50ms", "/hang", failed, closes, failed},
		"upgraded":                {"", "/upgrade", passed, closes, passed},
		"upgraded and reset":      {"", "/upgrade", passed, keptClient.reset, passed},
		"upgraded and idle":       {"timeout tunnel 100ms", "/upgrade", passed, func(keptClient) {}, passed},
		"stream":                  {"option abortonclose", "/stream", passed, keptClient.reset, passed},
		"retried":                 {"retry-on 500", "/once", passed, closes, passed},
		"retried in vain":         {"retry-on 500\n retries 1", "/500", failed, closes, failed},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := lbtest.HAProxyWith(t, func(*lbtest.Balancer) lbtest.HAProxyLines { return lbtest.HAProxyLines{Defaults: c.defaults} })
			var tried atomic.Bool
			web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				switch {
				case r.URL.Path == "/upgrade":
					conn, _, _ := http.NewResponseController(w).Hijack()
					_, _ = io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: echo\r\n\r\n")
					_, _ = io.Copy(io.Discard, conn)
					_ = conn.Close()
				case r.URL.Path == "/stream":
					_ = http.NewResponseController(w).Flush()
					fallthrough
				case r.URL.Path == "/hang":
					<-t.Context().Done()
				case r.URL.Path == "/500", !tried.Swap(true):
					w.WriteHeader(http.StatusInternalServerError)
				}
			}))
			t.Cleanup(web.Close)
			src := newSource()
			_, loop := runLoop(t, src, b.Dir, head+uncheckedTarget)
			src.members(registered("a", web, false))
			answered(t, loop, inUse("a"))
			expectCounters(t, loop, "sent 0, waiting 0, total 0, errors 0")
			conn, err := net.Dial("tcp", b.Addr)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			client, header := keptClient{conn.(*net.TCPConn), bufio.NewReader(conn)}, "Content-Length: 0"
			if c.path == "/upgrade" {
				header = "Connection: upgrade\r\nUpgrade: echo"
			}
			if client.post(c.path, header); c.first != open && client.status() == 0 {
				t.Fatal("no response")
			}
			expectCounters(t, loop, c.first)
			c.end(client)
			lbtest.Eventually(t, func() error {
				reply, err := cli.New(b.Admin, 10*time.Second).Query(t.Context(), cli.ShowStat(-1))
				if err != nil {
					return err
				}
				if stat, err := cli.ParseStat(reply[0]); err != nil || stat[0].Sessions > 0 {
					return fmt.Errorf("the session is open: %+v, %v", stat, err)
				}
				return nil
			})
			expectCounters(t, loop, c.last)
		})
	}
}

// No question asks for counters, so only the regular reads count.
func TestFailedRequestsAreProblems(t *testing.T) {
	t.Parallel()
	b, src := lbtest.HAProxy(t), newSource()
	good := httptest.NewServer(http.HandlerFunc(misbehave))
	defer good.Close()
	other := httptest.NewServer(http.HandlerFunc(misbehave))
	defer other.Close()
	bad := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) }))
	defer bad.Close()
	_, loop := runLoop(t, src, b.Dir, head+uncheckedTarget)
	src.members(registered("a", good, false), registered("b", bad, false), registered("c", other, false))
	answered(t, loop, inUse("c"))
	expect := func(path, want string) {
		t.Helper()
		lbtest.Eventually(t, func() error {
			for range 6 {
				fetch(t.Context(), b.Addr, path, "")
			}
			got := ""
			for _, p := range loop.Problems() {
				got += fmt.Sprint(p.Level, " ", p.Code, p.Services, p.Node)
			}
			if got != want {
				return fmt.Errorf("got %q, want %q", got, want)
			}
			return nil
		})
	}
	expect("/", "warn instance-requests-fail[web]b")
	a := loop.Answer(api.BalancerQuestion{Service: "web", Count: true, Rates: true})
	if !a.Done || a.Text != "" || len(a.Rates.All()) != 3 {
		t.Fatalf("got %+v", a)
	}
	for _, r := range a.Rates.All() {
		if r.ID != "web" || r.PerSecond == 0 || (r.FailedShare > 0.5) != (r.Node == "b") {
			t.Errorf("got %+v", r)
		}
	}
	if total, failed := loop.CountedRequests(); failed < 10 || total < 2*failed {
		t.Errorf("by the metrics, %v of %v requests have failed", failed, total)
	}
	src.members(registered("a", good, false), registered("b", bad, true), registered("c", other, false))
	expect("/", "")
	if err := haproxy.Reload(t.Context(), b.Socket); err != nil {
		t.Fatal(err)
	}
	expect("/500", "fault requests-fail[web]")
}

// The check has a port of its own, so it passes while requests get no connection.
func TestFailedConnectionsNameTheTimeout(t *testing.T) {
	t.Parallel()
	lb, src := lbtest.HAProxyWith(t, func(*lbtest.Balancer) lbtest.HAProxyLines { return lbtest.HAProxyLines{Defaults: "retries 0"} }), newSource()
	a := registered("a", lbtest.Web(t, "a"), false)
	_, loop := runLoop(t, src, lb.Dir, head+strings.Replace(runtimeTarget, "inter 100ms", fmt.Sprint("inter 1s port ", a.Registered[0].Port), 1))
	a.Registered[0].Port = 1
	src.members(a)
	lbtest.Eventually(t, func() error {
		fetch(t.Context(), lb.Addr, "/", "")
		if list := loop.Problems(); len(list) != 1 || !strings.Contains(list[0].Remedy, "connect_timeout") {
			return fmt.Errorf("got %+v", list)
		}
		return nil
	})
}
