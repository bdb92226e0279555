package reconcile_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/lbsync/internal/haproxy/cli"
	"github.com/gossip/gossip/lbsync/internal/lbtest"
)

// keptClient is one connection to a load balancer.
type keptClient struct {
	*net.TCPConn
	answers *bufio.Reader
}

func (c keptClient) post(path, more string) {
	fmt.Fprintf(c, "POST %s HTTP/1.1\r\nHost: web\r\n%s\r\n\r\n", path, more)
}

// status returns that of the next response, or 0 if the connection has ended without one.
func (c keptClient) status() int {
	resp, err := http.ReadResponse(c.answers, nil)
	if err != nil {
		return 0
	}
	return resp.StatusCode
}

func (c keptClient) reset() {
	_ = c.SetLinger(0)
	_ = c.Close()
}

// If a server closes a reused connection, HAProxy closes that of the client, and sends no 502.
func TestRequestsWithoutAnAnswerOnKeptConnections(t *testing.T) {
	t.Parallel()
	b := lbtest.HAProxyWith(t, func(*lbtest.Balancer) lbtest.HAProxyLines {
		return lbtest.HAProxyLines{Defaults: "option abortonclose"} // otherwise it awaits the answer for a client that has gone
	})
	src, arrived := newSource(), make(chan struct{}, 16)
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/upgrade":
			conn, _, _ := http.NewResponseController(w).Hijack()
			_, _ = io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: echo\r\n\r\n")
			_, _ = io.Copy(io.Discard, conn)
			_ = conn.Close()
		case "/stream", "/wait":
			if r.URL.Path == "/stream" {
				_ = http.NewResponseController(w).Flush()
			}
			arrived <- struct{}{}
			_, _ = io.Copy(io.Discard, r.Body)
			<-r.Context().Done()
		case "/reset":
			conn, _, _ := http.NewResponseController(w).Hijack()
			keptClient{TCPConn: conn.(*net.TCPConn)}.reset()
		case "/close":
			panic(http.ErrAbortHandler)
		}
	}))
	defer web.Close()
	defer web.CloseClientConnections()
	_, loop := runLoop(t, src, b.Dir, head+strings.Replace(runtimeTarget, `options = "check inter 100ms rise 1 fall 2"`, `options = "maxconn 100"`, 1))
	src.members(registered("a", web, false))
	answered(t, loop, inUse("a"))

	const empty = "Content-Length: 0"
	dial := func() keptClient { // its first request has passed
		conn, err := net.Dial("tcp", b.Addr)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		c := keptClient{conn.(*net.TCPConn), bufio.NewReader(conn)}
		if c.post("/", empty); c.status() != http.StatusOK {
			t.Fatal("the first request has failed")
		}
		return c
	}
	expect := func(after string, open int, errors uint64) {
		t.Helper()
		lbtest.Eventually(t, func() error {
			reply, err := cli.New(b.Admin, 10*time.Second).Query(t.Context(), cli.ShowStat(-1))
			if err != nil {
				return err
			}
			if stat, err := cli.ParseStat(reply[0]); err != nil || len(stat) != 1 || stat[0].Sessions != open {
				return fmt.Errorf("after %s: want %d sessions: %+v, %v", after, open, stat, err)
			}
			return nil
		})
		if got := answered(t, loop, api.BalancerQuestion{Count: true}).Responses.All(); len(got) != 1 || got[0].Errors != errors {
			t.Fatalf("after %s: got %+v, want %d errors", after, got, errors)
		}
	}
	drop := func(path string, n int) {
		for range n {
			c := dial()
			if c.post(path, empty); c.status() != 0 {
				t.Fatal("HAProxy has answered")
			}
		}
	}
	drop("/close", 3)
	expect("dropped requests", 0, 3)

	stream, tunnel, waiting, upload := dial(), dial(), dial(), dial()
	stream.post("/stream", empty)
	tunnel.post("/upgrade", "Connection: upgrade\r\nUpgrade: echo")
	waiting.post("/wait", empty)
	upload.post("/wait", "Content-Length: 100")
	for range 3 {
		<-arrived
	}
	if stream.status() != http.StatusOK || tunnel.status() != http.StatusSwitchingProtocols {
		t.Fatal("a long request has failed")
	}
	expect("the start of long requests", 4, 3)
	waiting.reset()
	upload.reset()
	expect("clients have given up", 2, 3)
	stream.reset()
	_ = tunnel.Close()
	expect("the end of long requests", 0, 3)
	drop("/reset", 2)
	expect("resets by the server", 0, 5)

	src.members(registered("a", web, true))
	answered(t, loop, api.BalancerQuestion{Node: "a", Instances: []string{"web"}})
	web.CloseClientConnections()
	if a := answered(t, loop, api.BalancerQuestion{Count: true}).Responses.All(); len(a) != 1 || a[0].Errors != 5 {
		t.Errorf("after a drain and a stop: got %+v", a)
	}
}
