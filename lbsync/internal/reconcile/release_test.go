//go:build long

package reconcile_test

import (
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/lbsync/internal/lbtest"
)

// release is a server of a new release. It passes health checks only when it is ready.
type release struct {
	name  string
	addr  string
	ready atomic.Bool
}

func startRelease(t *testing.T, name string, wrap lbtest.Wrap) *release {
	t.Helper()
	r := &release{name: name}
	srv := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if !r.ready.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		if req.URL.Path != "/health" {
			_, _ = io.WriteString(w, name) // the client may be gone
		}
	}))
	r.addr = srv.Listener.Addr().String()
	if wrap != nil {
		srv.Listener = wrap(t, srv.Listener)
	}
	srv.Config.ErrorLog = log.New(io.Discard, "", 0) // checks may be cut off
	srv.Start()
	t.Cleanup(srv.Close)
	return r
}

// TestReleases replaces all servers under load: one by one, and all at once, where the old members leave before the new
// servers pass their checks. No request fails, with any of the options that HAProxy treats differently for servers that are added at
// run time.
func TestReleases(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name, options, lines, defaults string
		wrap                           lbtest.Wrap
	}{
		{name: "ssl", lines: `"cookie SRV insert indirect nocache dynamic", "dynamic-cookie-key secret"`, defaults: "default-server ssl verify none", wrap: lbtest.OverTLS},
		{name: "send-proxy", options: "send-proxy observe layer7 on-error mark-down", wrap: lbtest.AfterProxyLine},
		{name: "cookie", lines: `"cookie SRV insert indirect nocache"`},
		{name: "agent-check", options: "agent-check agent-inter 200ms agent-addr 127.0.0.1 agent-port " + readyAgent(t)},
		{name: "file only"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			b := lbtest.HAProxyWith(t, func(*lbtest.Balancer) lbtest.HAProxyLines {
				return lbtest.HAProxyLines{Defaults: "timeout check 5s\n    " + tt.defaults}
			})
			text := strings.Replace(haproxyTarget, `check inter 100ms rise 1 fall 2"`, `check inter 2s fastinter 100ms downinter 100ms rise 1 `+tt.options+"\"\n    lines = [\"option httpchk GET /health\", "+tt.lines+"]", 1)
			if tt.name == "file only" {
				text = strings.Replace(text, `service = "web"`, "service = \"web\"\n    servers = \"file_only\"", 1)
			}
			text = strings.Replace(text, "  reload {", "  runtime { socket = \"admin.sock\" }\n  reload {", 1)
			src := newSource()
			startLoop(t, src, b.Dir, strings.Replace(head, `drain { timeout = "0s" }`, `drain { timeout = "20s" }`, 1)+text)

			old := []*release{startRelease(t, "a", tt.wrap), startRelease(t, "b", tt.wrap), startRelease(t, "c", tt.wrap)}
			var members []api.Member
			for _, r := range old {
				r.ready.Store(true)
				members = append(members, member(r.name, r.addr, "alive"))
			}
			src.members(members...)
			serves(t, b, "a", "b", "c")
			load := lbtest.StartLoad(t, b.Addr)
			enough(t, load, 50)

			for i, name := range []string{"d", "e", "f"} { // one by one
				r := startRelease(t, name, tt.wrap)
				members[i].Status = "left"
				members = append(members, member(r.name, r.addr, "alive"))
				src.members(members...)
				enough(t, load, 50)
				r.ready.Store(true)
				serves(t, b, []string{"b", "c", "d", "e", "f"}[i:i+3]...)
			}

			next := []*release{startRelease(t, "x", tt.wrap), startRelease(t, "y", tt.wrap), startRelease(t, "z", tt.wrap)}
			for i := range members {
				members[i].Status = "left"
			}
			for _, r := range next {
				members = append(members, member(r.name, r.addr, "alive"))
			}
			src.members(members...)
			enough(t, load, 100)
			for _, r := range next {
				r.ready.Store(true)
			}
			serves(t, b, "x", "y", "z")
			enough(t, load, 100)
			if err := load.Stop(); load.Failed.Load() > 0 {
				t.Errorf("%d of %d requests failed, the first with: %v", load.Failed.Load(), load.OK.Load()+load.Failed.Load(), err)
			}
		})
	}
}

// readyAgent sends the same answer to the agent checks of all servers, and returns its port.
func readyAgent(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var done sync.WaitGroup
	done.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			_, _ = io.WriteString(conn, "ready up 100%\n") // HAProxy asks again
			_ = conn.Close()                               // as above
		}
	})
	t.Cleanup(func() { _ = l.Close(); done.Wait() })
	_, port, _ := net.SplitHostPort(l.Addr().String())
	return port
}

// serves waits until new clients reach these servers and no others.
func serves(t *testing.T, b *lbtest.Balancer, names ...string) {
	t.Helper()
	lbtest.Eventually(t, func() error {
		got := map[string]bool{}
		for range 4 * len(names) {
			name, err := b.Get()
			if err != nil {
				return err
			}
			got[name] = true
		}
		for _, name := range names {
			if !got[name] {
				return fmt.Errorf("no request reaches %s, but %v", name, got)
			}
		}
		if len(got) != len(names) {
			return errors.New("others are reached, too: " + fmt.Sprint(got))
		}
		return nil
	})
}
