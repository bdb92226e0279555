package haproxy

import (
	"strings"
	"testing"

	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/lbtest"
	"github.com/gossip/gossip/lbsync/internal/pool"
)

func critical(a *app) pool.Server {
	s := draining(a.server())
	s.Critical = true
	return s
}

// returningRig has the servers a and b, which are up. A probation does not end during the test.
func returningRig(t *testing.T, servers string) (r *rig, a, b *app) {
	t.Helper()
	r = newRig(t, lbtest.HAProxy(t), func(c *config.Target) {
		be := &c.HAProxy.Backends[0]
		be.Servers, be.Slots, be.Lines = servers, 3, []string{"option httpchk GET /health"}
		be.Options, be.Probation = "check inter 200ms rise 100000 fall 100000", false
	})
	a, b = listen(t, "a", "127.0.0.1:0"), listen(t, "b", "127.0.0.1:0")
	r.must(pools(a.server(), b.server()))
	r.up("a")
	r.up("b")
	r.cfg.HAProxy.Backends[0].Probation = true
	r.restart()
	r.must(pools(a.server(), b.server()))
	return r, a, b
}

// An agent that restarts without saved results takes its instance out for a moment. A rolling restart
// reaches the last host before the first one has ended its probation.
func TestRollingRestartOfAgents(t *testing.T) {
	t.Parallel()
	for name, roll := range map[string]func(a, b *app) []adapter.Pools{
		"critical": func(a, b *app) []adapter.Pools {
			return []adapter.Pools{pools(critical(a), b.server()), pools(a.server(), b.server()), pools(a.server(), critical(b))}
		},
		"removed": func(a, b *app) []adapter.Pools {
			return []adapter.Pools{pools(b.server()), pools(a.server(), b.server()), pools(a.server(), critical(b))}
		},
		"in one update": func(a, b *app) []adapter.Pools {
			return []adapter.Pools{pools(b.server()), pools(a.server(), critical(b))}
		},
	} {
		for _, servers := range []string{config.ServersNamed, config.ServersSlots} {
			t.Run(name+"/"+servers, func(t *testing.T) {
				t.Parallel()
				r, a, b := returningRig(t, servers)
				updates := roll(a, b)
				for i, p := range updates {
					r.must(p)
					want := "b" // a stays on probation while b serves
					if i == len(updates)-1 {
						want = "a"
					}
					for range 4 {
						if got := r.get(); got != want {
							t.Fatalf("after update %d, the answer is %q, want %q", i, got, want)
						}
					}
				}
			})
		}
	}
}

// The first server that returns after an outage does not get all traffic.
func TestServersOfAnOutageReturnTogether(t *testing.T) {
	t.Parallel()
	for _, servers := range []string{config.ServersNamed, config.ServersSlots} {
		t.Run(servers, func(t *testing.T) {
			t.Parallel()
			r, a, b := returningRig(t, servers)
			after := func(what string, serves bool, updates ...adapter.Pools) {
				t.Helper()
				for _, p := range append(updates, pools(a.server(), critical(b)), pools(a.server(), b.server())) {
					r.must(p)
				}
				if got := r.get() + r.get() + r.get() + r.get(); strings.Contains(got, "b") != serves || len(got) != 4 {
					t.Fatalf("after %s, the answers are %q", what, got)
				}
			}
			after("an outage", true, pools(critical(a), critical(b)))
			after("a removal of all", true, pools())
			after("overlapping failures", true, pools(critical(a), b.server()), pools(a.server(), b.server()))
			after("a failure of one", false)
		})
	}
}

func TestLastServerKeepsItsProbation(t *testing.T) {
	t.Parallel()
	t.Run("new", func(t *testing.T) {
		t.Parallel()
		r, a, b := returningRig(t, config.ServersNamed)
		c := listen(t, "c", "127.0.0.1:0")
		r.must(pools(critical(a), critical(b), c.server()))
		if r.get(); c.requests.Load() > 0 {
			t.Error("a server that has never passed a check got a request")
		}
	})
	t.Run("failed since its return", func(t *testing.T) {
		t.Parallel()
		r, a, b := returningRig(t, config.ServersNamed)
		r.must(pools(critical(a), b.server()))
		a.standby.Store(true)
		r.must(pools(a.server(), b.server()))
		r.eventually("a does not fail its check", func() bool { return r.read()["a"].Failing })
		r.must(pools(a.server(), critical(b)))
		if r.get(); a.requests.Load() > 0 {
			t.Error("a server that fails its check got a request")
		}
	})
}
