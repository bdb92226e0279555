package reconcile_test

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/lbsync/internal/lbtest"
	"github.com/gossip/gossip/lbsync/internal/reconcile"
)

// A request to a keeps an old worker alive. That delays the drain of a, but not that of b.
func TestDrainWaitsOnlyForOldWorkersWithAConnection(t *testing.T) {
	t.Parallel()
	haproxy := func(t testing.TB) *lbtest.Balancer {
		return lbtest.HAProxyWith(t, func(*lbtest.Balancer) lbtest.HAProxyLines {
			return lbtest.HAProxyLines{Global: "hard-stop-after 1h", Defaults: "timeout server 1h"}
		})
	}
	for name, c := range map[string]struct {
		start  func(testing.TB) *lbtest.Balancer
		target string
	}{ // each reloads for a new server
		"haproxy":    {haproxy, strings.Replace(runtimeTarget, `service = "web"`, "service = \"web\"\nbalance = \"static-rr\"", 1)},
		"no runtime": {haproxy, haproxyTarget},
		"nginx":      {lbtest.Nginx, nginxTarget},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			arrived, finish, ended := make(chan struct{}), make(chan struct{}), make(chan int, 1)
			a := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
				close(arrived)
				select {
				case <-finish:
				case <-t.Context().Done():
				}
			}))
			t.Cleanup(a.Close)
			lb, b, spare, src := c.start(t), lbtest.Web(t, "b"), registered("c", lbtest.Web(t, "c"), false), newSource()
			_, loop := runLoop(t, src, lb.Dir, strings.Replace(head, `timeout = "0s"`, `timeout = "1h"`, 1)+c.target)
			src.members(registered("a", a, false))
			answered(t, loop, inUse("a"))
			go func() {
				status, _ := fetch(t.Context(), lb.Addr, "/", "")
				ended <- status
			}()
			select {
			case <-arrived:
			case status := <-ended:
				t.Fatalf("the request got %d at once", status)
			}
			src.members(registered("a", a, false), registered("b", b, false), spare)
			answered(t, loop, inUse("b"))

			src.members(registered("a", a, true), registered("b", b, true), spare)
			answered(t, loop, drainOf("b"))
			waitsForOldWorkers(t, loop, "a")
			answered(t, loop, drainOf("b")) // the idle server may be gone from its service by now
			close(finish)
			if status := <-ended; status != http.StatusOK {
				t.Errorf("the request got %d", status)
			}
			answered(t, loop, drainOf("a"))
		})
	}
}

// nginx chooses the server only when it has the whole request, and from the servers of the old worker.
func TestDrainWaitsForAClientThatHasNoServerYet(t *testing.T) {
	t.Parallel()
	lb, a, src := lbtest.Nginx(t), lbtest.Web(t, "a"), newSource()
	_, loop := runLoop(t, src, lb.Dir, strings.Replace(head, `timeout = "0s"`, `timeout = "1h"`, 1)+nginxTarget)
	src.members(registered("a", a, false))
	answered(t, loop, inUse("a"))
	client, err := net.Dial("tcp", lb.Addr)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	responses := bufio.NewReader(client)
	send := func(text string, want int) {
		t.Helper()
		fmt.Fprint(client, text)
		resp, err := http.ReadResponse(responses, nil)
		if err != nil || resp.StatusCode != want {
			t.Fatalf("got %v, %v; want status %d", resp, err, want)
		}
		resp.Body.Close()
	}
	send("POST / HTTP/1.1\r\nHost: web\r\nContent-Length: 6\r\nExpect: 100-continue\r\n\r\n", http.StatusContinue)

	src.members(registered("a", a, true), registered("b", lbtest.Web(t, "b"), false))
	waitsForOldWorkers(t, loop, "a")
	send("upload", http.StatusOK)
	client.Close()
	answered(t, loop, drainOf("a"))
}

// waitsForOldWorkers asks for long enough that the connections of the old workers are read.
func waitsForOldWorkers(t *testing.T, loop *reconcile.Loop, node string) {
	t.Helper()
	since := time.Now()
	lbtest.Eventually(t, func() error {
		answer := loop.Answer(drainOf(node))
		if answer.Done {
			t.Fatalf("confirmed during a request: %+v", answer)
		}
		if !strings.Contains(answer.Text, "old workers") {
			since = time.Now()
		}
		if time.Since(since) < 500*time.Millisecond {
			return errors.New(answer.Text)
		}
		return nil
	})
}
