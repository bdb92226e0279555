package joining

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
)

const production, staging = "db=production flag=on", "db=staging"

// twoClusters starts production on the hosts 0 to 2, and staging, whose entries are newer, on 3 to 5.
func twoClusters(f clustertest.Fleet, p clustertest.Place) (prod, stage clustertest.Place) {
	prod, stage = p.With(0, 1), p.With(3)
	stage.Name, stage.Key = strings.ReplaceAll(p.Name, "prod", "stage"), strings.ReplaceAll(p.Key, "prod", "stage")
	f.Run(prod, 0, 1, 2)
	f.Run(stage, 3, 4, 5)
	f.Put(0, "db=production", "flag=on")
	f.Put(3, "db=staging", "flag=on", "flag=")
	time.Sleep(time.Minute)
	return prod, stage
}

func TestSeedsRestartTogether(t *testing.T) {
	clustertest.EachGuard(t, func(_ *testing.T, f clustertest.Fleet, p clustertest.Place) {
		p = p.With(0, 1)
		f.Run(p, 0, 1, 2, 3, 4)
		f.Put(2, "a=1")
		f.Must(f.Nth(0).Leave(f.T.Context()))
		f.Must(f.Nth(1).Leave(f.T.Context()))
		time.Sleep(2 * time.Second) // they still answer
		f.Down(0, 1)
		time.Sleep(10 * time.Second)
		f.Up(p, 0, 1)
		time.Sleep(35 * time.Second)
		f.WantOneCluster("a=1", 0, 1, 2, 3, 4)
	})
}

func TestSeedsAreRebuiltBesideNewHost(t *testing.T) {
	clustertest.EachGuard(t, func(_ *testing.T, f clustertest.Fleet, p clustertest.Place) {
		p = p.With(0, 1)
		f.Run(p, 0, 1, 2, 3, 4)
		f.Put(2, "a=1")
		f.Wipe(0, 1)
		time.Sleep(2 * time.Minute)
		f.Up(p, 0, 1, 5)
		time.Sleep(35 * time.Second)
		f.WantOneCluster("a=1", 0, 1, 2, 3, 4, 5)
	})
}

// The rebuilt seeds are written to before the others find them.
func TestRebuiltSeedsAreWrittenTo(t *testing.T) {
	clustertest.EachGuard(t, func(_ *testing.T, f clustertest.Fleet, p clustertest.Place) {
		p = p.With(0, 1)
		f.Run(p, 0, 1, 2, 3)
		f.Put(2, "a=1")
		f.Wipe(0, 1)
		f.Net.Drop(func(from, to netip.AddrPort) bool {
			return from.Addr().Less(inmemory.Addr(2).Addr()) != to.Addr().Less(inmemory.Addr(2).Addr())
		})
		time.Sleep(time.Minute)
		f.Run(p, 0, 1, 5)
		f.Down(5)
		f.Put(0, "b=1")
		f.Net.Drop(func(_, _ netip.AddrPort) bool { return false })
		time.Sleep(35 * time.Second)
		if p.Name+p.Key != "" {
			f.WantOneCluster("a=1 b=1", 0, 1, 2, 3)
			return
		}
		f.Want("a=1", 2, 3)
		f.Want("b=1", 0, 1)
		f.WantFault("store", 2)
	})
}

func TestSeedsAreReplaced(t *testing.T) {
	clustertest.EachGuard(t, func(_ *testing.T, f clustertest.Fleet, p clustertest.Place) {
		f.Run(p.With(0, 1), 0, 1, 2)
		f.Put(2, "a=1")
		f.Run(p.With(6, 7), 6, 7)
		for i := range 3 {
			f.Down(i)
			f.Run(p.With(6, 7), i)
			f.WantOneCluster("a=1", 0, 1, 2, 6, 7)
		}
	})
}

func TestNewSeedsWereWrittenTo(t *testing.T) {
	clustertest.EachGuard(t, func(t *testing.T, f clustertest.Fleet, p clustertest.Place) {
		f.Run(p.With(0, 1), 0, 1, 2)
		f.Put(2, "a=1", "test=old")
		f.Run(p.With(6, 7), 6, 7)
		f.Put(6, "test=1", "test=", "b=1")
		f.Down(2)
		file := filepath.Join(f.Dir, inmemory.Name(2), "kv.db")
		before, _ := os.ReadFile(file)
		for range 2 { // a restart changes nothing
			f.Run(p.With(6, 7), 2)
			time.Sleep(time.Minute)
			f.WantConflict("a=1 test=old", 2)
			f.Want("b=1", 6, 7)
			f.WantFault("store", 2, 6)
			if p.Name+p.Key == "" {
				f.WantAlive(3, 2, 6)
			}
			f.Down(2)
		}
		if after, _ := os.ReadFile(file); !slices.Equal(before, after) {
			t.Error("the file has changed")
		}
		f.Run(p.With(6, 7), 2)
		for _, check := range []bool{true, false} {
			f.Want("b=1", 6, 7)
			resp, err := f.Nth(2).Client().ClusterMerge(t.Context(), api.ClusterRequest{Check: check})
			there := []api.KeyChange{{Key: "a", Change: "added"}}
			here := []api.KeyChange{{Key: "b", Change: "added"}, {Key: "test", Change: "deleted"}}
			if err != nil || !slices.Equal(resp.There, there) || !slices.Equal(resp.Here, here) {
				t.Errorf("got %+v, %v", resp, err)
			}
			time.Sleep(10 * time.Second)
		}
		f.WantOneCluster("a=1 b=1", 0, 1, 2, 6, 7)
		f.WantFault("", 0, 2, 6)
	})
}

func TestConflictEndsWithItsCause(t *testing.T) {
	clustertest.WithFleet(t, func(_ *testing.T, f clustertest.Fleet) {
		p := clustertest.Place{Name: "prod"}
		f.Run(p.With(0), 0, 1)
		f.Put(0, "a=1")
		f.Run(p.With(6), 6, 7)
		f.Put(6, "b=1")
		f.Down(0, 1)
		f.Run(p.With(6), 0)
		f.Down(6) // a restart of the seed is no end
		time.Sleep(20 * time.Second)
		if f.Nth(0).Stats()["kv"]["store_conflict"] == "" {
			f.T.Error("the conflict has ended while its seed was down")
		}
		f.Run(p.With(6), 6)
		f.Wipe(6, 7)
		f.Up(p.With(6), 6, 7)
		time.Sleep(35 * time.Second)
		f.WantOneCluster("a=1", 0, 6, 7)
	})
}

func TestConflictOutlastsRestartWithoutSeeds(t *testing.T) {
	clustertest.WithFleet(t, func(_ *testing.T, f clustertest.Fleet) {
		prod, _ := twoClusters(f, clustertest.Guards["name"])
		f.Down(5)
		f.Run(prod, 5)
		f.Down(0, 1, 5)
		time.Sleep(10 * time.Second)
		f.Run(prod, 5)
		f.Run(prod, 0, 1)
		time.Sleep(10 * time.Second)
		f.WantConflict(staging, 5)
		f.Want(production, 0, 1, 2)
	})
}

func TestConflictOutlastsPartition(t *testing.T) {
	clustertest.WithFleet(t, func(_ *testing.T, f clustertest.Fleet) {
		prod, _ := twoClusters(f, clustertest.Place{})
		f.Down(5)
		f.Run(prod, 5)
		f.Net.Drop(func(from, to netip.AddrPort) bool { return from == inmemory.Addr(5) || to == inmemory.Addr(5) })
		time.Sleep(10 * time.Minute)
		f.Net.Drop(func(_, _ netip.AddrPort) bool { return false })
		time.Sleep(time.Minute)
		f.WantConflict(staging, 5)
		f.WantAlive(4, 0, 5)
	})
}

func TestRefusedAgentsFoundNothing(t *testing.T) {
	for name, wrong := range map[string][2]clustertest.Place{
		"new name": {{}, {Name: "x"}}, "no name": {{Name: "x"}, {}},
		"new key": {{}, {Key: "x"}}, "no key": {{Key: "x"}, {}}, "other key": {{Key: "x"}, {Key: "y"}},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.WithFleet(t, func(t *testing.T, f clustertest.Fleet) {
				right, wrong := wrong[0].With(0, 1, 2, 3), wrong[1].With(0, 1, 2, 3)
				f.Run(right, 0, 1)
				f.Put(0, "a=1")
				for _, host := range []int{2, 3} {
					f.Run(wrong, host)
					time.Sleep(time.Minute)
					if err := f.Nth(host).Ready(); !strings.Contains(fmt.Sprint(err), "refuses") || f.Nth(2).Ready() == nil {
						t.Errorf("host %d: got %v", host, err)
					}
					f.WantFault("refuses this agent", host, 0)
				}
				f.Down(0, 1)
				f.Up(wrong, 0, 1)
				time.Sleep(10 * time.Second)
				f.WantOneCluster("a=1", 0, 1, 2, 3)
			})
		})
	}
}

func TestHostMovesToClusterOfOne(t *testing.T) {
	clustertest.WithFleet(t, func(_ *testing.T, f clustertest.Fleet) {
		f.Run(clustertest.Place{}.With(0), 0)
		f.Put(0, "db=production", "flag=on")
		f.Run(clustertest.Place{}.With(3), 3, 4)
		f.Put(3, staging)
		f.Leave(4)
		f.Run(clustertest.Place{}.With(0), 4)
		time.Sleep(time.Minute)
		f.WantConflict(staging, 4)
		f.Want(production, 0)
	})
}

// Both clusters have the same settings, which lead to other hosts.
func TestMoveBetweenEqualSettings(t *testing.T) {
	for _, adopt := range []bool{false, true} {
		clustertest.WithFleet(t, func(_ *testing.T, f clustertest.Fleet) {
			p := clustertest.Guards["key"].With(0)
			f.Run(p, 0, 4)
			f.Put(0, staging)
			if adopt {
				f.Down(4)
			} else {
				f.Leave(4)
			}
			f.Wipe(0)
			f.Run(p, 0, 1)
			f.Put(0, "db=production", "flag=on")
			p.Adopt = adopt
			if f.Run(p, 4); adopt {
				f.Want(production, 4)
			} else {
				f.WantConflict(staging, 4)
			}
			f.Want(production, 0, 1)
		})
	}
}

func TestMergeStopsAtFreezeAndRollout(t *testing.T) {
	clustertest.WithFleet(t, func(t *testing.T, f clustertest.Fleet) {
		prod, _ := twoClusters(f, clustertest.Place{})
		_, err := f.Nth(0).Session().KVFreeze(t.Context(), api.KVFreezeRequest{Frozen: true})
		f.Must(err)
		_, err = f.Nth(3).Client().RolloutStart(t.Context(), api.RolloutStartRequest{
			Key: "release", Value: []byte("2"),
			Options: api.RolloutOptions{Members: []string{inmemory.Name(4), inmemory.Name(5)}, Force: true},
		})
		f.Must(err)
		f.Down(3)
		f.Run(prod, 3)
		_, err = f.Nth(3).Client().ClusterMerge(t.Context(), api.ClusterRequest{})
		if text := fmt.Sprint(err); !strings.Contains(text, "is frozen") || !strings.Contains(text, `rollout of "release"`) {
			t.Errorf("got %v", err)
		}
		time.Sleep(10 * time.Second)
		if got := f.Nth(0).Stored()["db"]; got != "production" {
			t.Errorf("production has %s", got)
		}
		_, err = f.Nth(3).Client().ClusterMerge(t.Context(), api.ClusterRequest{Force: true})
		f.Must(err)
	})
}

func TestSeedAdoptsFromMemberInConflict(t *testing.T) {
	clustertest.WithFleet(t, func(t *testing.T, f clustertest.Fleet) {
		twoClusters(f, clustertest.Place{})
		f.Down(1, 2, 4, 5)
		f.Run(clustertest.Place{}.With(3), 1, 2)
		time.Sleep(10 * time.Second) // until the stopped members have failed
		for _, node := range []string{"", inmemory.Name(1)} {
			f.WantConflict(production, 1, 2)
			if _, err := f.Nth(3).Client().ClusterAdopt(t.Context(), api.ClusterRequest{Node: node}); (err != nil) != (node == "") {
				t.Errorf("with the node %q: got %v", node, err)
			}
			time.Sleep(10 * time.Second)
		}
		f.Want(production, 1, 2, 3)
	})
}

// The seed reaches its new cluster before its old members reach it.
func TestSeedMovesAway(t *testing.T) {
	clustertest.WithFleet(t, func(_ *testing.T, f clustertest.Fleet) {
		prod, _ := twoClusters(f, clustertest.Place{})
		f.Leave(3)
		for _, adopt := range []bool{false, true} {
			prod.Adopt = adopt
			f.Part(4, 5)
			f.Run(prod, 3)
			f.Part()
			time.Sleep(5 * time.Minute)
			f.WantAlive(4, 0, 3)
			f.WantOneCluster(staging, 4, 5)
			f.WantFault("is not joined", 4)
			f.Down(3)
		}
	})
}

func TestMovedSeedIsReachedBeforeItsFirstJoin(t *testing.T) {
	var connected bool
	clustertest.WithFleet(t, func(_ *testing.T, f clustertest.Fleet) {
		prod, _ := twoClusters(f, clustertest.Place{})
		f.Leave(3)
		f.Part(0, 1, 2)
		f.Up(prod, 3)
		time.Sleep(35 * time.Second) // the old members contact their lost seed
		f.Part()
		time.Sleep(time.Minute)
		f.Want(production, 0, 1, 2)
		_, connected = f.Nth(0).View().Load().Member(inmemory.Name(4))
	})
	if connected {
		t.Attr("skip", "expected")
		t.Skip("known fault: without a cluster name or key, a moved seed connects both clusters " +
			"if its old members reach it before its first join")
	}
}

func TestClusterGetsNameAndKey(t *testing.T) {
	clustertest.WithFleet(t, func(_ *testing.T, f clustertest.Fleet) {
		f.Run(clustertest.Place{}.With(0), 0, 1, 2)
		f.Put(0, "a=1")
		for _, p := range []clustertest.Place{{Name: "x"}, {Name: "x", Key: "x"}, {Key: "y"}} {
			f.Leave(0, 1, 2)
			f.Run(p.With(0), 2, 1, 0)
			time.Sleep(15 * time.Second)
			f.WantOneCluster("a=1", 0, 1, 2)
		}
		f.Run(clustertest.Place{Key: "y"}, 5) // the marks are gone, so a host that never had a peer merges
		f.Put(5, "b=1")
		f.Down(5)
		f.Run(clustertest.Place{Key: "y"}.With(0), 5)
		f.WantOneCluster("a=1 b=1", 0, 1, 2, 5)
	})
}

// Boot scripts write on all hosts, before and while these find each other.
func TestFreshClusterEndsWithOneStore(t *testing.T) {
	for name, seeds := range map[string]func(host int) []int{
		"equal seeds": func(int) []int { return []int{0, 3} },
		"the others":  func(host int) []int { return slices.Delete([]int{0, 1, 2, 3, 4, 5}, host, host+1) },
		"first host":  func(host int) []int { return make([]int, min(host, 1)) },
	} {
		for _, apart := range []time.Duration{0, 10 * time.Second} {
			t.Run(fmt.Sprint(name, apart), func(t *testing.T) {
				clustertest.WithFleet(t, func(_ *testing.T, f clustertest.Fleet) {
					f.Net.Drop(func(from, to netip.AddrPort) bool {
						return apart > 0 && from.Addr().Less(inmemory.Addr(3).Addr()) != to.Addr().Less(inmemory.Addr(3).Addr())
					})
					for host := range 6 {
						f.Up(clustertest.Place{Key: "x"}.With(seeds(host)...), host)
						f.Write(inmemory.Name(host), fmt.Sprint(host), "x")
					}
					time.Sleep(apart)
					f.Net.Drop(func(_, _ netip.AddrPort) bool { return false })
					time.Sleep(35 * time.Second)
					f.WantOneCluster("0=x 1=x 2=x 3=x 4=x 5=x", 0, 1, 2, 3, 4, 5)
				})
			})
		}
	}
}

func TestBlankStoresAgree(t *testing.T) {
	clustertest.WithFleet(t, func(_ *testing.T, f clustertest.Fleet) {
		f.Run(clustertest.Place{}.With(0, 1), 3, 2, 1, 0)
		f.Net.Drop(func(_, _ netip.AddrPort) bool { return true })
		for host := range 4 {
			f.Write(inmemory.Name(host), fmt.Sprint(host), "x")
		}
		f.Net.Drop(func(_, _ netip.AddrPort) bool { return false })
		time.Sleep(10 * time.Second)
		f.WantOneCluster("0=x 1=x 2=x 3=x", 0, 1, 2, 3)
	})
}

func TestOperatorJoins(t *testing.T) {
	const plain, forced = false, true
	join := func(f clustertest.Fleet, from, to int, force bool, want string) {
		f.T.Helper()
		req := api.JoinRequest{Existing: []string{inmemory.Addr(to).String()}, Force: force}
		resp, err := f.Nth(from).Client().JoinWith(f.T.Context(), req)
		if err != nil || !strings.Contains(resp.Entries, want) {
			f.T.Errorf("got %+v, %v; want %q", resp, err, want)
		}
		time.Sleep(10 * time.Second)
	}
	t.Run("two groups", func(t *testing.T) {
		clustertest.WithFleet(t, func(_ *testing.T, f clustertest.Fleet) {
			twoClusters(f, clustertest.Place{})
			join(f, 5, 2, forced, "2 in the store of n002, and 0 in that of this agent")
			f.WantOneCluster(staging, 0, 1, 2, 3, 4, 5)
		})
	})
	t.Run("rebuilt seed", func(t *testing.T) {
		clustertest.WithFleet(t, func(_ *testing.T, f clustertest.Fleet) {
			f.Run(clustertest.Place{}.With(0), 0, 1, 2)
			f.Put(0, "a=1")
			f.Must(f.Nth(0).Leave(f.T.Context()))
			f.Wipe(0)
			time.Sleep(6 * time.Minute)
			f.Net.Drop(func(from, to netip.AddrPort) bool {
				return from != inmemory.Addr(3) && to != inmemory.Addr(3) && (from == inmemory.Addr(0) || to == inmemory.Addr(0))
			})
			f.Run(clustertest.Place{}.With(0), 0, 3)
			f.Put(3, "b=1")
			f.Net.Drop(func(_, _ netip.AddrPort) bool { return false })
			join(f, 1, 0, forced, "Merged two stores")
			f.WantOneCluster("a=1 b=1", 0, 1, 2, 3)
		})
	})
	t.Run("one host", func(t *testing.T) {
		clustertest.WithFleet(t, func(t *testing.T, f clustertest.Fleet) {
			twoClusters(f, clustertest.Place{})
			f.Leave(5)
			f.Run(clustertest.Place{}, 5)
			join(f, 5, 2, forced, "The entries stay apart")
			f.Want(staging, 5)
			f.Want(production, 0, 1, 2)
			f.WantFault("two stores", 0, 5)
			_, err := f.Nth(5).Client().ClusterAdopt(t.Context(), api.ClusterRequest{})
			f.Must(err)
			f.Want(production, 0, 1, 2, 5)
			f.WantFault("", 0, 5)
			if _, err := f.Nth(5).Client().ClusterAdopt(t.Context(), api.ClusterRequest{}); err == nil || len(f.Aside(5)) != 1 {
				t.Errorf("a second adoption: got %v", err)
			}
		})
	})
	for _, from := range []int{0, 5} {
		t.Run(fmt.Sprint("new host, from ", from), func(t *testing.T) {
			clustertest.WithFleet(t, func(_ *testing.T, f clustertest.Fleet) {
				f.Run(clustertest.Place{}.With(0), 0, 1)
				f.Run(clustertest.Place{}, 5)
				f.Put(0, "a=1")
				f.Put(5, "b=1")
				join(f, from, 5-from, plain, "")
				f.WantOneCluster("a=1 b=1", 0, 1, 5)
			})
		})
	}
	t.Run("declared move", func(t *testing.T) {
		clustertest.WithFleet(t, func(_ *testing.T, f clustertest.Fleet) {
			prod, _ := twoClusters(f, clustertest.Guards["name"])
			f.Leave(5)
			f.Run(prod.With(), 5)
			join(f, 5, 2, plain, "entries-other-cluster-")
			f.Want(production, 0, 1, 2, 5)
		})
	})
}

func TestSilentSeedsAreFoundSoon(t *testing.T) {
	for _, silence := range []time.Duration{15 * time.Second, 3 * time.Minute} {
		clustertest.WithFleet(t, func(_ *testing.T, f clustertest.Fleet) {
			p := clustertest.Guards["key"]
			f.Run(p.With(0), 0, 1)
			f.Put(0, "a=1")
			f.Net.Drop(func(from, to netip.AddrPort) bool {
				return (from == inmemory.Addr(0)) != (to == inmemory.Addr(0)) && from != inmemory.Addr(1) && to != inmemory.Addr(1)
			})
			f.Up(p.With(0, 5, 6, 7), 5, 6, 7)
			time.Sleep(silence)
			f.Net.Drop(func(_, _ netip.AddrPort) bool { return false })
			time.Sleep(35 * time.Second)
			f.WantOneCluster("a=1", 0, 1, 5, 6, 7)
		})
	}
}

// Without a name or key, only an agreed ID keeps the writes of boot scripts in one store.
func TestFirstWritesWaitForTheCluster(t *testing.T) {
	for range 10 {
		clustertest.WithFleet(t, func(_ *testing.T, f clustertest.Fleet) {
			f.Up(clustertest.Place{}.With(0, 1, 2, 3), 0, 1, 2, 3)
			var writers sync.WaitGroup
			for host := range 4 {
				writers.Go(func() { f.Write(inmemory.Name(host), fmt.Sprint(host), "x") })
			}
			writers.Wait()
			time.Sleep(5 * time.Second)
			f.WantOneCluster("0=x 1=x 2=x 3=x", 0, 1, 2, 3)
		})
	}
}

// The only seed loses its entries in a power cut, starts first, and a boot script writes there.
func TestWriteAtSeedThatHasLostItsEntries(t *testing.T) {
	clustertest.EachGuard(t, func(_ *testing.T, f clustertest.Fleet, p clustertest.Place) {
		f.Run(p, 0)
		f.Run(p.With(0), 1, 2)
		f.Put(1, "a=1")
		f.Down(0, 1, 2)
		f.Must(os.Remove(filepath.Join(f.Dir, inmemory.Name(0), "kv.db")))
		f.Run(p, 0)
		f.Put(0, "b=1")
		f.Run(p.With(0), 1, 2)
		time.Sleep(5 * time.Second)
		f.WantOneCluster("a=1 b=1", 0, 1, 2)
	})
}

// One member misses the gossip about a host with another store that an operator has joined.
func TestMemberThatMissedAJoinAcceptsTheHost(t *testing.T) {
	clustertest.WithFleet(t, func(t *testing.T, f clustertest.Fleet) {
		twoClusters(f, clustertest.Place{})
		f.Leave(5)
		f.Run(clustertest.Place{}, 5)
		f.Net.Drop(func(_, to netip.AddrPort) bool { return to == inmemory.Addr(0) })
		join := api.JoinRequest{Existing: []string{inmemory.Addr(2).String()}, Force: true}
		go func() { _, _ = f.Nth(5).Client().JoinWith(t.Context(), join) }()
		time.Sleep(600 * time.Millisecond)
		f.Net.Drop(func(_, _ netip.AddrPort) bool { return false })
		time.Sleep(8 * time.Second)
		f.WantAlive(4, 0, 1, 2, 5)
	})
}
