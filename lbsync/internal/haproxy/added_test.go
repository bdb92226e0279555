package haproxy

import (
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/haproxy/cli"
	"github.com/gossip/gossip/lbsync/internal/lbtest"
)

// tlsCheck leaves a busy machine time for the handshake, which HAProxy limits to the interval.
const tlsCheck = "check inter 700ms rise 1 fall 2 "

// TestAddedServer compares a server that is added at run time with the same server after a reload: HAProxy must report
// the same of both, and send them the same share of the requests.
func TestAddedServer(t *testing.T) {
	t.Parallel()
	const inter = "check inter 100ms rise 1 fall 2 "
	tests := []struct {
		name, options string
		lines         []string
		defaults      string // of the main file
		wrap          lbtest.Wrap
		reloads       int // that adding a server takes with HAProxy before 3.0
	}{
		{name: "ssl", options: tlsCheck + "ssl verify none", lines: []string{"option httpchk GET /health"}, wrap: lbtest.OverTLS},
		{name: "send-proxy", options: inter + "send-proxy", lines: []string{"option httpchk GET /health"}, wrap: lbtest.AfterProxyLine},
		{name: "send-proxy-v2 off", options: inter + "send-proxy-v2 no-send-proxy-v2"},
		{name: "limits", options: inter + "maxconn 20 maxqueue 5 slowstart 0"},
		{name: "defaults", options: "", defaults: "default-server " + tlsCheck + "ssl verify none init-addr last,none", wrap: lbtest.OverTLS},
		{name: "backend's defaults", options: "weight 10", lines: []string{"default-server " + inter + "observe layer7"}},
		{name: "dynamic cookie", options: inter, lines: []string{"cookie SRV insert indirect nocache dynamic", "dynamic-cookie-key secret"}},
		{name: "cookie", options: inter, lines: []string{"cookie SRV insert indirect nocache"}, reloads: 1},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			b := lbtest.HAProxyWith(t, func(*lbtest.Balancer) lbtest.HAProxyLines { return lbtest.HAProxyLines{Defaults: tt.defaults} })
			r := newRig(t, b, func(c *config.Target) {
				c.HAProxy.Backends[0].Options, c.HAProxy.Backends[0].Lines = strings.TrimSpace(tt.options), tt.lines
			})
			one, two := listenVia(t, "one", tt.wrap), listenVia(t, "two", tt.wrap)
			r.must(pools(one.server()))
			r.up("one")
			base := r.reloads
			r.must(pools(one.server(), two.server()))
			if version := r.a.learned.version; r.reloads != base && (version.AtLeast(3, 0) || r.reloads != base+tt.reloads) {
				t.Errorf("%d reloads", r.reloads-base)
			}
			r.up("two")
			added := r.settings("two")
			r.shares(one, two)

			if err := r.a.Reload(context.Background(), adapter.Cause{}); err != nil {
				t.Fatal(err)
			}
			lbtest.Eventually(t, func() error { // until its first check
				if got := r.settings("two"); !maps.Equal(got, added) {
					return fmt.Errorf("added\n%v\nafter a reload\n%v", added, got)
				}
				return nil
			})
			r.shares(one, two)
		})
	}
}

// settings returns the fields of `show stat` for a server, without counters and measurements.
func (r *rig) settings(server string) map[string]string {
	r.t.Helper()
	states, err := cli.New(r.b.Admin, 0).Query(context.Background(), cli.ShowState("web"))
	if err != nil {
		r.t.Fatal(err)
	}
	rows, err := cli.ParseServersState(states[0])
	if err != nil || len(rows) == 0 {
		r.t.Fatal(err)
	}
	stat, err := cli.New(r.b.Admin, 0).Query(context.Background(), cli.ShowStat(rows[0].BackendID))
	if err != nil {
		r.t.Fatal(err)
	}
	table, err := csv.NewReader(strings.NewReader(strings.TrimPrefix(stat[0], "# "))).ReadAll()
	if err != nil {
		r.t.Fatal(err)
	}
	out := map[string]string{}
	for _, row := range table[1:] {
		for i, column := range table[0] {
			switch column {
			case "status", "weight", "uweight", "act", "bck", "slim", "qlimit", "tracked", "check_status", "check_code", "check_rise", "check_fall",
				"check_health", "agent_status", "agent_rise", "agent_fall", "agent_health", "addr", "cookie", "mode", "need_conn_est":
				if row[1] == server {
					out[column] = strings.TrimPrefix(row[i], "* ") // while the next check runs
				}
			}
		}
	}
	return out
}

// shares sends requests over separate connections, and expects half of them at each server.
func (r *rig) shares(one, two *app) {
	r.t.Helper()
	first, second := one.requests.Load(), two.requests.Load()
	const n = 40
	for range n {
		if got := r.get(); got != "one" && got != "two" {
			r.t.Fatalf("got %q", got)
		}
	}
	if a, b := one.requests.Load()-first, two.requests.Load()-second; min(a, b) < n/2-2 || a+b != n {
		r.t.Errorf("%d and %d requests of %d", a, b, n)
	}
}

// TestErrorsOfAddedServer: `observe` treats errors of an added server like those of a server in the
// file.
func TestErrorsOfAddedServer(t *testing.T) {
	t.Parallel()
	r := newRig(t, lbtest.HAProxy(t), func(c *config.Target) {
		c.HAProxy.Backends[0].Options = "check inter 1h fastinter 50ms downinter 50ms rise 1 fall 2 observe layer7 on-error mark-down"
	})
	one := listen(t, "one", "127.0.0.1:0")
	r.must(pools())
	r.must(pools(one.server()))
	r.up("one")
	for i := range 10 {
		if s := r.read()["one"]; s.Health != adapter.Up {
			t.Fatalf("after %d errors it is %+v", i, s)
		}
		one.fails.Store(1)
		if got := r.get(); !strings.Contains(got, "500") {
			t.Fatalf("got %q", got)
		}
	}
	r.eventually("it is up after ten errors", func() bool { return one.checks.Load() >= 0 && r.read()["one"].Health != adapter.Up })
}

// TestAgentCheck: agents disable their servers and halve their weight. gossip-lbsync does not
// change this, also for added servers, until it drains the server itself.
func TestAgentCheck(t *testing.T) {
	t.Parallel()
	port, one, two := agents(t)
	r := newRig(t, lbtest.HAProxy(t), func(c *config.Target) {
		c.HAProxy.Backends[0].Options += " agent-check agent-inter 50ms agent-port " + port
	})
	a, b := listen(t, "one", "127.0.0.5:0"), listen(t, "two", "127.0.0.6:0")
	both := pools(a.server(), b.server())
	r.must(pools(a.server()))
	base := r.reloads
	r.must(both)
	r.up("one")
	r.up("two")
	for name, agent := range map[string]*atomic.Value{"one": one, "two": two} {
		agent.Store("drain 50%")
		r.eventually(name+" does not drain", func() bool { s := r.read()[name]; return s.Draining && s.Weight == 50 })
		if plan := r.must(both); len(plan.Commands) > 0 || !r.read()[name].Draining {
			t.Errorf("%+v, %s is %+v", plan, name, r.read()[name])
		}
		agent.Store("ready 100%")
		r.eventually(name+" still drains", func() bool { s := r.read()[name]; return !s.Draining && s.Weight == 100 })
	}
	r.must(pools(a.server(), draining(b.server())))
	for range 5 {
		if s := r.read()["two"]; s.Weight != 0 {
			t.Errorf("its agent ends the drain: %+v", s)
		}
	}
	r.must(both)
	r.eventually("two is not back", func() bool { s := r.read()["two"]; return s.Weight == 100 && s.Health == adapter.Up })
	r.eventually("two is not deleted", func() bool { r.must(pools(a.server())); _, ok := r.read()["two"]; return !ok })
	if r.reloads != base {
		t.Errorf("%d reloads", r.reloads-base)
	}
}

// agents serves agent checks at 127.0.0.5 and 127.0.0.6, at one port.
func agents(t *testing.T) (port string, one, two *atomic.Value) {
	t.Helper()
	var listeners []net.Listener
	lbtest.Eventually(t, func() error {
		first, err := net.Listen("tcp", "127.0.0.5:0")
		if err != nil {
			return err
		}
		_, port, _ = net.SplitHostPort(first.Addr().String())
		second, err := net.Listen("tcp", net.JoinHostPort("127.0.0.6", port))
		if err != nil {
			return errors.Join(err, first.Close())
		}
		listeners = []net.Listener{first, second}
		return nil
	})
	one, two = &atomic.Value{}, &atomic.Value{}
	for i, says := range []*atomic.Value{one, two} {
		says.Store("ready 100%")
		var done sync.WaitGroup
		done.Go(func() {
			for {
				conn, err := listeners[i].Accept()
				if err != nil {
					return
				}
				_, _ = io.WriteString(conn, says.Load().(string)+"\n") // HAProxy asks again
				_ = conn.Close()
			}
		})
		t.Cleanup(func() { _ = listeners[i].Close(); done.Wait() })
	}
	return port, one, two
}

// listenVia serves at 127.0.0.1. wrap can replace the listener.
func listenVia(t testing.TB, name string, wrap lbtest.Wrap) *app {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	if wrap != nil {
		l = wrap(t, l)
	}
	return serve(t, name, l)
}

// TestUnknownSettings: with a setting that gossip-lbsync does not know, an added server fails its
// health checks, but other servers pass. After a while, a reload loads the server from the file.
func TestUnknownSettings(t *testing.T) {
	t.Parallel()
	b := lbtest.HAProxyWith(t, func(*lbtest.Balancer) lbtest.HAProxyLines {
		return lbtest.HAProxyLines{Defaults: "default-server ssl verify none"}
	})
	r := newRig(t, b, func(c *config.Target) {
		c.HAProxy.Main = lbtest.Write(t, b.Dir, "another.cfg", "defaults\n")
		c.HAProxy.Backends[0].Options = strings.TrimSpace(tlsCheck)
		c.HAProxy.Backends[0].Lines = []string{"option httpchk GET /health"}
	})
	one, two := listenVia(t, "one", lbtest.OverTLS), listenVia(t, "two", lbtest.OverTLS)
	r.must(pools(one.server()))
	r.up("one")
	base, both := r.reloads, pools(one.server(), two.server())
	r.must(both)
	if r.reloads != base {
		t.Errorf("%d reloads at once", r.reloads-base)
	}
	r.eventually("two is not up", func() bool { r.must(both); return r.read()["two"].Health == adapter.Up })
	if r.reloads != base+1 {
		t.Errorf("%d reloads", r.reloads-base)
	}
}

// TestPersistence: a cookie sends clients back to their server. So a server without sessions
// continues to drain.
func TestPersistence(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]int{"cookie SRV insert": -1, "stick on src": -1, "option httplog": 0} {
		t.Run(line, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, lbtest.HAProxy(t), func(c *config.Target) { c.HAProxy.Backends[0].Lines = []string{line, "stick-table type ip size 1k"} })
			r.must(pools(serverAt("one", "127.0.0.1:1")))
			if got := r.read()["one"].Sessions; got != want {
				t.Errorf("%d sessions, want %d", got, want)
			}
		})
	}
}
