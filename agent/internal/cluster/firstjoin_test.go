package cluster

import (
	"errors"
	"net/netip"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/simulation/simnet"
)

// hosts are agents that keep their folder over restarts.
type hosts struct {
	*bubble
	dirs map[int]string
	ran  map[int][]string // user events of all runs
}

func withHosts(t *testing.T, seed uint64, test func(*hosts)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := bubbleOn(t, simnet.New(simnet.Options{Seed: seed, Delay: time.Millisecond}))
		defer b.End()
		test(&hosts{b, map[int]string{}, map[int][]string{}})
	})
}

func (h *hosts) at(i int) *member { return h.Agents[nthName(i)] }

// up starts a host that joins the seeds.
func (h *hosts) up(i int, seeds ...int) {
	h.upWith(i, func(cfg *config.Config) {
		for _, seed := range seeds {
			cfg.StartJoin = append(cfg.StartJoin, nthAddr(seed).String())
		}
	})
}

func (h *hosts) upWith(i int, change func(*config.Config)) {
	if h.dirs[i] == "" {
		h.dirs[i] = h.T.TempDir()
	}
	h.Start(nthName(i), nthAddr(i), func(cfg *config.Config) {
		cfg.DataDir = h.dirs[i]
		change(cfg)
	})
}

// form starts a cluster whose members have joined the first host.
func (h *hosts) form(first int, others ...int) {
	h.up(first)
	for _, i := range others {
		h.up(i, first)
	}
	time.Sleep(5 * time.Second)
}

// kill stops a host. Its folder stays as it was before the stop.
func (h *hosts) kill(i int) {
	synctest.Wait()
	dir := h.T.TempDir()
	if err := os.CopyFS(dir, os.DirFS(h.dirs[i])); err != nil {
		h.T.Fatal(err)
	}
	h.dirs[i] = dir
	h.collect(i)
	h.Stop(nthName(i))
}

func (h *hosts) leave(i int) {
	if err := h.at(i).Leave(h.T.Context()); err != nil {
		h.T.Fatal(err)
	}
	h.kill(i)
}

// isolate separates hosts from all others. Without hosts, it ends the partition.
func (h *hosts) isolate(which ...int) {
	h.Net.Partition(func(a netip.AddrPort) int {
		if slices.ContainsFunc(which, func(i int) bool { return nthAddr(i) == a }) {
			return 1
		}
		return 0
	})
}

func (h *hosts) fire(i int, names ...string) {
	for _, name := range names {
		if _, err := h.at(i).UserEvent(h.T.Context(), name, nil, false); err != nil {
			h.T.Fatal(err)
		}
	}
}

func (h *hosts) collect(i int) {
	for e, _ := h.at(i).all.TryNext(); e != nil; e, _ = h.at(i).all.TryNext() {
		if u, ok := e.(*event.User); ok {
			h.ran[i] = append(h.ran[i], u.Name)
		}
	}
}

// hasRun compares the user events of a host after all repairs.
func (h *hosts) hasRun(i int, want ...string) {
	h.T.Helper()
	time.Sleep(90 * time.Second)
	h.collect(i)
	if !slices.Equal(h.ran[i], want) {
		h.T.Errorf("host %d got the events %q, want %q", i, h.ran[i], want)
	}
}

func TestOldEventsNeverRun(t *testing.T) {
	t.Parallel()
	const x = 9
	for name, test := range map[string]func(*hosts){
		"crash right after the join": func(h *hosts) {
			h.up(x, 0)
			h.kill(x)
			h.fire(0, "missed")
			h.up(x, 0)
			h.hasRun(x, "missed")
		},
		"crash before the time of the join is saved": func(h *hosts) {
			h.dirs[x] = h.T.TempDir()
			if err := os.WriteFile(h.dirs[x]+"/snapshot", []byte("alive: n000 "+nthAddr(0).String()+"\n"), 0o600); err != nil {
				h.T.Fatal(err)
			}
			h.up(x, 0)
			h.hasRun(x)
		},
		"the other side begins": func(h *hosts) {
			h.up(x)
			if _, err := h.at(0).Join(h.T.Context(), []string{nthAddr(x).String()}, false); err != nil {
				h.T.Fatal(err)
			}
			h.fire(0, "new")
			h.hasRun(x, "new")
		},
		"restart without data while an event spreads": func(h *hosts) {
			h.up(x, 0)
			time.Sleep(time.Second)
			h.fire(0, "once")
			time.Sleep(10 * time.Millisecond)
			h.kill(x)
			delete(h.dirs, x)
			h.up(x)
			h.hasRun(x, "once")
		},
		"return after a leave through a member that lacks an event": func(h *hosts) {
			h.up(x, 0)
			time.Sleep(time.Second)
			h.isolate(1)
			h.fire(0, "once")
			time.Sleep(time.Second)
			h.leave(x)
			h.isolate(1, x)
			h.up(x, 1)
			h.isolate()
			h.hasRun(x, "once")
		},
		"move from a cluster with a lower clock": func(h *hosts) {
			h.form(5, x)
			h.fire(5, "first")
			time.Sleep(time.Second)
			h.kill(x)
			h.kill(5)
			h.up(x, 0)
			h.fire(0, "new")
			h.hasRun(x, "first", "new")
		},
		"move from a cluster with a higher clock": func(h *hosts) {
			h.up(5)
			h.fire(5, "a", "b", "c", "d", "e")
			h.up(x, 5)
			h.leave(x)
			h.up(x, 0)
			h.fire(1, "new")
			h.hasRun(x, "new")
		},
		"move back to a cluster that still lists the host": func(h *hosts) {
			h.up(x, 0)
			time.Sleep(time.Second)
			h.fire(0, "once")
			time.Sleep(time.Second)
			h.kill(x)
			delete(h.dirs, x) // as the store does when it notices a move
			h.isolate(5, x)
			h.form(5, x)
			h.kill(x)
			h.kill(5)
			h.isolate()
			snapshot := h.dirs[x] + "/snapshot" // the other cluster's clock of members is ahead
			saved, err := os.ReadFile(snapshot)
			if err = errors.Join(err, os.WriteFile(snapshot, append(saved, "clock: 100\n"...), 0o600)); err != nil {
				h.T.Fatal(err)
			}
			h.up(x, 0)
			h.fire(0, "new")
			h.hasRun(x, "once", "new")
		},
		"the whole cluster restarts": func(h *hosts) {
			h.up(x, 0)
			time.Sleep(time.Second)
			h.kill(x)
			h.kill(1)
			h.up(1)
			h.up(x)
			time.Sleep(time.Second)
			h.kill(0)
			h.up(0)
			h.fire(0, "new")
			h.hasRun(x, "new")
			h.hasRun(1, "v1", "v2", "v3", "new")
		},
		"upgrade after a release that ignored the snapshot": func(h *hosts) {
			h.up(x, 0)
			time.Sleep(time.Second) // the join intent spreads
			h.kill(x)
			saved := h.dirs[x]
			delete(h.dirs, x)
			h.up(x, 0)
			h.fire(0, "once")
			time.Sleep(time.Second)
			h.kill(x)
			h.dirs[x] = saved
			h.up(x, 0)
			h.hasRun(x, "once")
		},
		"replay_on_join runs them once": func(h *hosts) {
			h.upWith(x, func(cfg *config.Config) { cfg.StartJoin, cfg.ReplayOnJoin = []string{nthAddr(0).String()}, true })
			h.kill(x)
			h.up(x, 0)
			h.hasRun(x, "v1", "v2", "v3")
		},
	} {
		t.Run(name, func(t *testing.T) {
			withHosts(t, 1, func(h *hosts) {
				h.form(0, 1)
				h.fire(0, "v1", "v2", "v3")
				time.Sleep(5 * time.Second)
				test(h)
			})
		})
	}
}

func TestFirstEventOfClusterIsNotOld(t *testing.T) {
	withHosts(t, 1, func(h *hosts) {
		h.form(0, 1)
		h.kill(1)
		h.fire(0, "missed")
		h.up(1)
		h.hasRun(1, "missed")
	})
}

func TestNewHostsThatMeetEachOtherFirst(t *testing.T) {
	withHosts(t, 1, func(h *hosts) {
		h.form(0, 1)
		h.fire(0, "v1", "v2")
		time.Sleep(time.Second)
		h.isolate(2, 3)
		h.up(2)
		h.upWith(3, func(cfg *config.Config) { cfg.RetryJoin = []string{nthAddr(0).String(), nthAddr(2).String()} })
		time.Sleep(20 * time.Second)
		h.isolate()
		h.Sees(4, everyone, time.Hour)
		h.hasRun(2)
		h.hasRun(3)
		h.fire(0, "v3")
		h.kill(2)
		h.up(2)
		h.hasRun(2, "v3")
		h.hasRun(3, "v3")
	})
}
