package reconcile_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/lbsync/internal/haproxy/cli"
	"github.com/gossip/gossip/lbsync/internal/lbtest"
	"github.com/gossip/gossip/lbsync/internal/reconcile"
)

var runtimeTarget = strings.Replace(haproxyTarget, "  reload {", "  runtime { socket = \"admin.sock\" }\n  reload {", 1)

// registered returns a member with an instance of web.
func registered(name string, web *httptest.Server, drain bool) api.Member {
	return registeredAt(name, web.Listener.Addr().(*net.TCPAddr).AddrPort(), drain)
}

func registeredAt(name string, addr netip.AddrPort, drain bool) api.Member {
	return api.Member{Name: name, Addr: addr.Addr().AsSlice(), Status: "alive",
		Registered: []service.Instance{{ID: "web", Name: "web", Port: addr.Port(), Weight: 100, Status: service.Passing, Drain: drain}}}
}

// answered repeats a new question until it is done.
func answered(t *testing.T, loop *reconcile.Loop, q api.BalancerQuestion) (a api.BalancerAnswer) {
	t.Helper()
	q.ID, q.Service = rand.Uint64(), "web"
	lbtest.Eventually(t, func() error {
		if a = loop.Answer(q); !a.Done {
			return errors.New("not done: " + a.Text)
		}
		return nil
	})
	return a
}

func inUse(member string) api.BalancerQuestion {
	return api.BalancerQuestion{Node: member, Instances: []string{"web"}, Serving: true}
}

// fetch returns the status and the body of a response. cookie names a server.
func fetch(ctx context.Context, addr, path, cookie string) (int, string) {
	req, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+path, nil)
	req.Close = true
	req.Header.Set("Cookie", "SRV="+cookie)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	return resp.StatusCode, string(body)
}

// awaitNoConnections waits until HAProxy has ended all sessions, which it does after their responses.
func awaitNoConnections(t *testing.T, b *lbtest.Balancer) {
	t.Helper()
	lbtest.Eventually(t, func() error {
		if stat, err := cli.New(b.Admin, 10*time.Second).Query(t.Context(), cli.ShowInfo()); err != nil || !strings.Contains(stat[0], "CurrConns: 0\n") {
			return fmt.Errorf("HAProxy has connections: %w", err)
		}
		return nil
	})
}

// misbehave answers as the path says.
func misbehave(w http.ResponseWriter, r *http.Request) {
	switch r.URL.Path {
	case "/500":
		w.WriteHeader(http.StatusInternalServerError)
	case "/404":
		w.WriteHeader(http.StatusNotFound)
	case "/hints":
		w.WriteHeader(http.StatusEarlyHints)
	case "/hang":
		<-r.Context().Done()
	case "/close", "/reset", "/garbage":
		conn, _, _ := http.NewResponseController(w).Hijack()
		if r.URL.Path == "/reset" {
			_ = conn.(*net.TCPConn).SetLinger(0)
		} else if r.URL.Path == "/garbage" {
			_, _ = io.WriteString(conn, "no status\r\n\r\n")
		}
		_ = conn.Close()
	}
}

func TestResponsesAreThoseOfClients(t *testing.T) {
	t.Parallel()
	for _, servers := range []string{"named", "slots"} {
		t.Run(servers, func(t *testing.T) {
			t.Parallel()
			b := lbtest.HAProxyWith(t, func(*lbtest.Balancer) lbtest.HAProxyLines {
				return lbtest.HAProxyLines{Defaults: "retries 0"} // retries_live_test.go has the retries
			})
			web := httptest.NewServer(http.HandlerFunc(misbehave))
			defer web.Close()
			src := newSource()
			_, loop := runLoop(t, src, b.Dir, head+strings.Replace(runtimeTarget, `options = "check inter 100ms rise 1 fall 2"`, `options = "maxconn 100"
    servers = "`+servers+`"
    lines = ["http-reuse never", "http-request set-timeout server 50ms if { path /hang }"]`, 1))
			src.members(registered("a", web, false))
			answered(t, loop, inUse("a"))
			answered(t, loop, api.BalancerQuestion{Count: true})
			want := api.BalancerResponses{Node: "a", Tracked: true}
			request := func(paths string) {
				t.Helper()
				for path := range strings.FieldsSeq(paths) {
					status, _ := fetch(t.Context(), b.Addr, path, "")
					want.Sent++
					if want.Total++; status >= 500 {
						want.Errors++
					}
				}
				awaitNoConnections(t, b)
				if a := answered(t, loop, api.BalancerQuestion{Count: true}); a.Text != "" || len(a.Responses.All()) != 1 || a.Responses.All()[0] != want {
					t.Fatalf("after %s: %+v (%q), want %+v", paths, a.Responses.All(), a.Text, want)
				}
			}
			request("/ /404 /500 /hints")
			request("/reset /reset /")
			request("/close /garbage /hang /500 /")
			web.Close()
			if request("/"); want.Errors != 8 {
				t.Errorf("the clients got %+v", want)
			}
		})
	}
}

func TestWhyThereAreNoResponses(t *testing.T) {
	t.Parallel()
	for want, target := range map[string]string{
		"requires HAProxy with a runtime block": haproxyTarget,
		"requires mode http": strings.Replace(runtimeTarget, `backend "web" {`, `backend "tcp" {
    service = "web"
    mode = "tcp"
  }
  backend "web" {`, 1),
	} {
		b, src := lbtest.HAProxy(t), newSource()
		_, loop := runLoop(t, src, b.Dir, head+target)
		src.members(registered("a", lbtest.Web(t, "a"), false))
		answered(t, loop, inUse("a"))
		if a := answered(t, loop, api.BalancerQuestion{Count: true}); !strings.Contains(a.Text, want) {
			t.Errorf("%+v, want %q", a, want)
		}
	}
}

// A client with a cookie can begin a request until drain.timeout. That request must be able to finish.
func TestDrainMovesStickyClientsAndWaitsForTheirRequests(t *testing.T) {
	t.Parallel()
	backend := func(target, line string) string {
		return strings.Replace(target, `service = "web"`, "service = \"web\"\n lines = [\"cookie SRV insert\"]\n"+line, 1)
	}
	for name, c := range map[string]struct{ target, drain string }{
		"named":      {backend(runtimeTarget, ""), ""},
		"force":      {backend(runtimeTarget, ""), "force = true"},
		"slots":      {backend(runtimeTarget, `servers = "slots"`), ""},
		"no runtime": {backend(haproxyTarget, ""), ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			arrived, finish := make(chan struct{}), make(chan struct{})
			a := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path == "/slow" {
					close(arrived)
					select {
					case <-finish:
					case <-r.Context().Done():
					}
				}
				_, _ = io.WriteString(w, "a")
			}))
			t.Cleanup(a.Close)
			lb, b, src := lbtest.HAProxy(t), lbtest.Web(t, "b"), newSource()
			_, loop := runLoop(t, src, lb.Dir, strings.Replace(head, `{ timeout = "0s" }`, "{\ntimeout = \"3s\"\n"+c.drain+"\n}", 1)+c.target)
			src.members(registered("a", a, false), registered("b", b, false))
			answered(t, loop, inUse("a"))
			answered(t, loop, inUse("b"))
			cookie, slow := "a", make(chan string, 1)
			if name == "slots" {
				cookie = "slot1"
			}
			go func() {
				status, body := fetch(t.Context(), lb.Addr, "/slow", cookie)
				slow <- fmt.Sprint(status, " ", body)
			}()
			select {
			case <-arrived:
			case got := <-slow:
				t.Fatal(got)
			}

			src.members(registered("a", a, true), registered("b", b, false))
			q := api.BalancerQuestion{ID: 1, Node: "a", Service: "web", Instances: []string{"web"}}
			var moved time.Time
			lbtest.Eventually(t, func() error {
				if answer := loop.Answer(q); answer.Done {
					t.Fatalf("confirmed during a request: %+v", answer)
				}
				if _, body := fetch(t.Context(), lb.Addr, "/", cookie); body == "b" && moved.IsZero() {
					moved = time.Now()
				}
				if moved.IsZero() || time.Since(moved) < 300*time.Millisecond {
					return errors.New("the clients with the cookie have not been moved")
				}
				return nil
			})
			close(finish)
			if got := <-slow; got != "200 a" {
				t.Errorf("the request got %s", got)
			}
			if answer := answered(t, loop, q); answer.Text != "" {
				t.Errorf("warning: %s", answer.Text)
			}
		})
	}
}
