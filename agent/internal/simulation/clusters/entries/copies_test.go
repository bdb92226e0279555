package entries

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/backend"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
	"github.com/gossip/gossip/agent/internal/view/ready"
)

// withAgents runs a test with agents that know each other, and that have a common store.
func withAgents(t *testing.T, n int, test func(*testing.T, *clustertest.Cluster)) {
	clustertest.Simulate(t, func(t *testing.T) {
		c := clustertest.New(t)
		defer c.End()
		c.Form(n, func(cfg *agent.Config) { cfg.KVWriteRate = 1_000_000 })
		c.Write(inmemory.Name(0), "first", "1")
		c.AwaitEntries("first=1", time.Minute)
		time.Sleep(time.Minute) // comparisons become rare
		test(t, c)
	})
}

// change sends writes to the first agent. It returns the error of the request or of its response.
func change(c *clustertest.Cluster, writes ...api.KVWrite) error {
	resp, err := c.Nth(0).Session().KVWrite(c.T.Context(), api.KVWriteRequest{Writes: writes})
	if err != nil {
		return err
	}
	return resp.Err()
}

func put(key string) api.KVWrite { return api.KVWrite{Key: key, Value: []byte("v")} }

// cutFirst drops the packets between the first agent and the others.
func cutFirst(c *clustertest.Cluster) {
	c.Net.Drop(func(from, to netip.AddrPort) bool { return (from == inmemory.Addr(0)) != (to == inmemory.Addr(0)) })
}

func heal(c *clustertest.Cluster) { c.Net.Drop(func(_, _ netip.AddrPort) bool { return false }) }

func TestConfirmedWriteOutlivesItsHost(t *testing.T) {
	for name, tc := range map[string]struct {
		entries, size int
		loss          float64
	}{
		"one entry":        {1, 10, 0},
		"a large value":    {1, 300_000, 0},
		"an import":        {5000, 100, 0},
		"with lost pushes": {200, 100, 0.2},
	} {
		t.Run(name, func(t *testing.T) {
			withAgents(t, 3, func(t *testing.T, c *clustertest.Cluster) {
				c.Net.Loss(tc.loss)
				var writes []api.KVWrite
				for i := range tc.entries {
					writes = append(writes, api.KVWrite{Key: fmt.Sprint("k/", i), Value: make([]byte, tc.size)})
				}
				began := time.Now()
				c.Must(change(c, writes...))
				if took := time.Since(began); tc.loss == 0 && took > 200*time.Millisecond {
					t.Errorf("the write took %v", took)
				}

				cutFirst(c)
				c.Net.Loss(0)
				harness.Within(t, 2*time.Minute, time.Second, func() error {
					if got := c.Nth(1).StoreCount("entries"); got != tc.entries+1 {
						return fmt.Errorf("the cluster has %d entries, want %d", got, tc.entries+1)
					}
					return nil
				})
			})
		})
	}
}

// The write applies, but neither it nor a repetition succeeds before another member has it.
func TestWriteWithoutCopyIsReported(t *testing.T) {
	withAgents(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		want := func(what string, err error) {
			t.Helper()
			if !errors.Is(err, api.ErrUncopied) {
				t.Errorf("%s: got %v", what, err)
			}
		}
		cutFirst(c)
		want("just after the cut", change(c, put("a")))

		time.Sleep(time.Minute)
		began := time.Now()
		want("isolated", change(c, put("b")))
		if took := time.Since(began); took > 0 {
			t.Errorf("an agent that is alone has waited for %v", took)
		}
		deletion := api.KVWrite{Key: "fir", Prefix: true, Delete: true}
		want("a deletion", change(c, deletion))
		want("its repetition", change(c, deletion))

		cl := c.Nth(0).Client()
		resp, err := cl.KVChange(t.Context(), api.KVWriteRequest{Confirm: []string{"b"}})
		c.Must(err)
		want("a repeated import", resp.Err())
		if got := c.Entries(inmemory.Name(0)); got != "a=v b=v" {
			t.Errorf("the last host has %q", got)
		}

		_, err = cl.FailoverSet(t.Context(), api.FailoverRule{Service: "web"})
		want("a failover rule", err)
		_, err = cl.ExternalRegister(t.Context(), api.ExternalRegisterRequest{
			Node: "rds", Definition: []byte(`{"name": "db", "address": "192.0.2.1", "port": 5432}`),
		})
		want("an external service", err)

		heal(c)
		c.Sees(3, inmemory.Everyone, 5*time.Minute)
		c.Must(change(c, deletion))
		resp, err = cl.KVChange(t.Context(), api.KVWriteRequest{Confirm: []string{"a", "b"}})
		c.Must(errors.Join(err, resp.Err()))
	})
}

// A new version would run the handlers again, and begin a slow transfer anew.
func TestRepeatWaitsForTheFirstAttempt(t *testing.T) {
	withAgents(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		write := func(value string, confirmed bool) uint64 {
			t.Helper()
			w := api.KVWrite{Key: "a", Value: []byte(value)}
			resp, err := c.Nth(0).Session().KVWrite(t.Context(), api.KVWriteRequest{Writes: []api.KVWrite{w}})
			if err != nil || (resp.Err() == nil) != confirmed {
				t.Fatalf("write of %s: got %+v, %v", value, resp, err)
			}
			return resp.Entries[0].Version
		}
		cutFirst(c)
		first := write("1", false)
		second := write("2", false)
		if second == first || write("2", false) != second {
			t.Error("want a new version only for the new value")
		}

		heal(c)
		c.Sees(3, inmemory.Everyone, 5*time.Minute)
		if write("2", true) != second {
			t.Error("the confirmed repeat has made a new version")
		}
		if write("2", true) == second {
			t.Error("an equal write after the confirmation has made no new version")
		}
	})
}

func TestWriteNeedsNoCopyWithoutLiveMembers(t *testing.T) {
	for _, size := range []int{1, 2} {
		t.Run(fmt.Sprint(size, " hosts"), func(t *testing.T) {
			withAgents(t, size, func(_ *testing.T, c *clustertest.Cluster) {
				cutFirst(c)
				c.Sees(1, inmemory.Everyone, time.Minute)
				c.Must(change(c, put("a")))
				c.Must(change(c, api.KVWrite{Key: "absent", Delete: true}))
			})
		})
	}
}

// After a power failure, the first host returns before the others.
func TestWriteWhileWaitingForSavedMembers(t *testing.T) {
	for name, tc := range map[string]struct {
		seeds []int
		after time.Duration
	}{
		"without seeds":                  {nil, 0},
		"with seeds":                     {[]int{1}, 0},
		"only its seeds keep it waiting": {[]int{1}, 10 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.WithFleet(t, func(t *testing.T, f clustertest.Fleet) {
				prod := clustertest.Place{Name: "prod"}
				f.Run(prod, 1)
				f.Run(prod.With(1), 0, 2)
				f.Must(change(f.Cluster, put("first")))
				f.Down(0, 1, 2)

				f.Run(prod.With(tc.seeds...), 0)
				time.Sleep(tc.after)
				if err := change(f.Cluster, put("a")); !errors.Is(err, api.ErrUncopied) {
					t.Errorf("got %v", err)
				}

				f.Run(prod, 1, 2)
				f.AwaitEntries("a=v first=v", 5*time.Minute)
				f.Must(change(f.Cluster, put("a")))
			})
		})
	}
}

func TestAgentWithoutClusterConfirmsWrites(t *testing.T) {
	for name, seeds := range map[string][]int{"a single host": nil, "a boot script before the first join": {1}} {
		t.Run(name, func(t *testing.T) {
			clustertest.WithFleet(t, func(_ *testing.T, f clustertest.Fleet) {
				for _, key := range []string{"first-start", "restart"} {
					f.Up(clustertest.Place{Seeds: seeds}, 0)
					f.Must(change(f.Cluster, put(key)))
					f.Down(0)
				}
			})
		})
	}
}

// The wait for the saved members has an end, so that the last of two hosts can work alone.
func TestWriteAfterWaitingForSavedMembers(t *testing.T) {
	clustertest.WithFleet(t, func(_ *testing.T, f clustertest.Fleet) {
		var p clustertest.Place
		f.Run(p, 0)
		f.Run(p.With(0), 1)
		f.Down(0, 1)

		f.Run(p, 0)
		time.Sleep(ready.RejoinLimit)
		f.Must(change(f.Cluster, put("a")))
	})
}

// The agent still lists the silent members as alive, and later appears isolated.
func TestWriteWhileMostHostsAreDown(t *testing.T) {
	withAgents(t, 12, func(t *testing.T, c *clustertest.Cluster) {
		survives := func(a netip.AddrPort) bool { return a == inmemory.Addr(0) || a == inmemory.Addr(6) }
		c.Net.Drop(func(from, to netip.AddrPort) bool { return !survives(from) || !survives(to) })
		for i := range 20 {
			if err := change(c, put(fmt.Sprint("k", i))); err != nil {
				t.Errorf("write %d: %v", i, err)
			}
			time.Sleep(time.Second)
		}
	})
}

// A member answers only 200 requests a second.
func TestManyWritesAreConfirmedQuickly(t *testing.T) {
	for _, tc := range []struct {
		agents, clients, each int
		oneKey                bool
		limit                 time.Duration // the network takes up to 4 ms for each round trip
	}{
		{2, 1, 1000, false, 4500 * time.Millisecond},
		{2, 50, 100, false, time.Second},
		{3, 50, 100, true, time.Second},
	} {
		t.Run(fmt.Sprintf("%+v", tc), func(t *testing.T) {
			withAgents(t, tc.agents, func(t *testing.T, c *clustertest.Cluster) {
				began := time.Now()
				var clients sync.WaitGroup
				for client := range tc.clients {
					clients.Go(func() {
						for i := range tc.each {
							key := fmt.Sprint(client, "/", i)
							if tc.oneKey {
								key = "k"
							}
							if err := change(c, put(key)); err != nil {
								t.Error(err)
								return
							}
						}
					})
				}
				clients.Wait()
				if took := time.Since(began); took > tc.limit {
					t.Errorf("took %v", took)
				}
			})
		})
	}
}

// The pushes of a key are lost on their way to the agent that deletes it.
func TestDeletionOfKeyOnItsWayLasts(t *testing.T) {
	for name, tc := range map[string]struct {
		value    string
		deletion api.KVWrite
		again    bool // the agent has a tombstone of the key
	}{
		"key":           {"v", api.KVWrite{Key: "app/k", Delete: true}, false},
		"large value":   {strings.Repeat("v", 100_000), api.KVWrite{Key: "app/k", Delete: true}, false},
		"prefix":        {"v", api.KVWrite{Key: "app/", Delete: true, Prefix: true}, false},
		"created again": {"v", api.KVWrite{Key: "app/k", Delete: true}, true},
	} {
		t.Run(name, func(t *testing.T) {
			withAgents(t, 3, func(_ *testing.T, c *clustertest.Cluster) {
				if tc.again {
					c.Must(change(c, put("app/k")))
					c.Must(change(c, tc.deletion))
					c.AwaitEntries("first=1", time.Minute)
				}
				cutFirst(c)
				c.Write(inmemory.Name(1), "app/k", tc.value)
				time.Sleep(50 * time.Millisecond)
				heal(c)

				c.Must(change(c, tc.deletion))
				c.AwaitEntries("first=1", time.Minute)
			})
		})
	}
}

func TestDeletionsOfAbsentKeys(t *testing.T) {
	withAgents(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		size := c.Nth(0).StoreStat("size")
		for i := range 500 {
			c.Must(change(c, api.KVWrite{Key: fmt.Sprint("absent/", i), Delete: true}))
		}
		if got := c.Nth(0).StoreStat("size"); got != size {
			t.Errorf("the store has grown from %s to %s bytes", size, got)
		}

		cutFirst(c)
		if err := change(c, api.KVWrite{Key: "absent", Delete: true}); err == nil {
			t.Error("a deletion has succeeded, although no member could be asked for the key")
		}
	})
}

// The web page creates and changes keys on an isolated agent, where other clients are refused.
func TestLocalConditionsOnAnIsolatedAgent(t *testing.T) {
	withAgents(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		cutFirst(c)
		time.Sleep(time.Minute)

		create := api.KVWrite{Key: "new", Value: []byte("v"), If: new(uint64(0))}
		if err := change(c, create); err == nil || errors.Is(err, api.ErrUncopied) {
			t.Fatalf("without LocalConditions: got %v, want a refusal", err)
		}

		req := api.KVWriteRequest{Writes: []api.KVWrite{create}, LocalConditions: true}
		_, err := c.Nth(0).Session().KVWrite(t.Context(), req)
		c.Must(err)
		_, err = c.Nth(0).Session().KVWrite(t.Context(), req)
		if !backend.OtherVersion(err) {
			t.Errorf("a second write with the same condition: got %v", err)
		}
	})
}
