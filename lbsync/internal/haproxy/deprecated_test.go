package haproxy

import (
	"os"
	"strings"
	"testing"

	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/haproxy/cli"
	"github.com/gossip/gossip/lbsync/internal/lbtest"
)

func (r *rig) reloadNow() {
	r.t.Helper()
	if err := r.a.Reload(r.t.Context(), adapter.Cause{}); err != nil {
		r.t.Fatal(err)
	}
}

func TestKeepManual(t *testing.T) {
	t.Parallel()
	r := newRig(t, lbtest.HAProxy(t), func(c *config.Target) { c.HAProxy.Runtime.KeepManual = []string{"weight", "state"} })
	a, b := listen(t, "a", "127.0.0.1:0").server(), listen(t, "b", "127.0.0.1:0").server()
	want := func(when string, p adapter.Pools, weight int) {
		t.Helper()
		r.must(p)
		if got := r.read(); got["a"].Weight != weight || !got["b"].Out {
			t.Errorf("%s: %+v; want weight %d for a, and b in maintenance", when, got, weight)
		}
	}
	r.must(pools(a, b))
	r.by(cli.On("set server", cli.Ref{Backend: "web", Server: "a"}, "weight", "7"))
	r.by(cli.On("set server", cli.Ref{Backend: "web", Server: "b"}, "state", "maint"))
	want("after manual changes", pools(a, b), 7)
	r.reloadNow()
	want("after a reload", pools(a, b), 7)
	for _, restart := range []bool{false, true} {
		want("during a drain", pools(draining(a), b), 0)
		if restart {
			r.restart()
			r.read()
		}
		want("after a drain", pools(a, b), int(a.Weight))
	}
}

// With state_file, the backends of the main configuration keep their state during a reload.
func TestGlobalStateFile(t *testing.T) {
	t.Parallel()
	b := lbtest.HAProxy(t)
	path := lbtest.Write(t, b.Dir, "states", noState)
	main, err := os.ReadFile(b.Main)
	if err != nil {
		t.Fatal(err)
	}
	lbtest.Write(t, b.Dir, "haproxy.cfg", strings.Replace(string(main), "global\n", "global\n    server-state-file "+path+"\n", 1)+
		"backend own\n    load-server-state-from-file global\n    server x "+loopback(t, 1)+"\n")
	r := newRig(t, b, func(c *config.Target) { c.HAProxy.StateFile = path })
	r.must(pools(serverAt("a", loopback(t, 1))))
	r.by(cli.On("set server", cli.Ref{Backend: "own", Server: "x"}, "weight", "7"))
	r.reloadNow()
	r.read() // waits for the new worker
	replies, err := r.a.socket.Query(t.Context(), cli.ShowState("own"))
	if err != nil {
		t.Fatal(err)
	}
	if got, err := cli.ParseServersState(replies[0]); len(got) != 1 || got[0].Weight != 7 {
		t.Errorf("got %+v, %v; want weight 7", got, err)
	}
	if got, _ := os.ReadFile(path); string(got) != noState {
		t.Errorf("the next start would read outdated states: %s", got)
	}
}
