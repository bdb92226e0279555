package agent

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/entries/kv"
)

// fleet has hosts that keep their data. Production has the hosts 0 to 2, staging 3 to 5.
type fleet struct {
	*bubble
	dir string
}

func withFleet(t *testing.T, test func(*testing.T, fleet)) {
	synctest.Test(t, func(t *testing.T) {
		f := fleet{newBubble(t), t.TempDir()}
		defer f.end()
		test(t, f)
	})
}

// boot starts hosts with a cluster name. They join the seed.
func (f fleet) boot(cluster string, seed int, hosts ...int) {
	for _, i := range hosts {
		f.start(nthName(i), nthAddr(i), func(cfg *Config) {
			cfg.Cluster, cfg.DataDir, cfg.RetryInterval = cluster, f.dir, time.Second
			if i != seed {
				cfg.RetryJoin = []string{nthAddr(seed).String()}
			}
		})
	}
	time.Sleep(5 * time.Second)
}

func (f fleet) leave(hosts ...int) {
	for _, i := range hosts {
		if err := f.nth(i).Leave(f.t.Context()); err != nil {
			f.t.Fatal(err)
		}
		f.stop(nthName(i))
	}
}

func (f fleet) want(entries string, hosts ...int) {
	f.t.Helper()
	for _, i := range hosts {
		if got := f.entries(nthName(i)); got != entries || f.nth(i).backend.Ready() != nil {
			f.t.Errorf("host %d has %q, want %q; ready: %v", i, got, entries, f.nth(i).backend.Ready())
		}
	}
}

// twoClusters starts production and staging, whose entries are newer.
func (f fleet) twoClusters(production, staging string) {
	f.boot(production, 0, 0, 1, 2)
	f.boot(staging, 3, 3, 4, 5)
	f.write(nthName(0), "db", "production")
	f.write(nthName(0), "flag", "on")
	time.Sleep(time.Second)
	f.write(nthName(3), "db", "staging")
	f.write(nthName(3), "flag", "on")
	f.write(nthName(3), "flag", "")
	time.Sleep(2 * time.Minute)
}

const production = "db=production flag=on"

func TestMovedHostChangesNothing(t *testing.T) {
	for name, names := range map[string][2]string{"named": {"production", "staging"}, "unnamed": {}} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, func(t *testing.T, f fleet) {
				f.twoClusters(names[0], names[1])
				f.leave(4, 5)
				f.boot(names[0], 4, 4, 5, 6) // they meet each other and a new host first
				f.write(nthName(5), "meant", "for production")
				if _, err := f.nth(4).Join(t.Context(), []string{nthAddr(0).String()}, false); err != nil {
					t.Fatal(err)
				}
				time.Sleep(10 * time.Second)
				f.want(production+" meant=for production", 0, 1, 2, 4, 5, 6)
				f.want("db=staging", 3)

				files, _ := filepath.Glob(filepath.Join(f.dir, nthName(4), "entries-other-cluster-*.json"))
				if problems := f.nth(4).kv.Problems(); len(files) != 1 || len(problems) != 1 || !strings.Contains(problems[0], files[0]) {
					t.Fatalf("got the files %v and the problems %q", files, problems)
				}
				if data, _ := os.ReadFile(files[0]); !strings.Contains(string(data), `"c3RhZ2luZw=="`) {
					t.Errorf("the old store is not in %s", data)
				}
				f.stop(nthName(4))
				f.boot(names[0], 0, 4)
				f.want(production+" meant=for production", 0, 4)
			})
		})
	}
}

// Hosts keep the seeds of their old cluster, and an operator joins them to the new one.
func TestHostsMoveWithOldSeeds(t *testing.T) {
	for range 8 { // the second host asks a random member first
		withFleet(t, func(t *testing.T, f fleet) {
			f.twoClusters("", "")
			f.leave(1, 2, 3, 4, 5)
			for _, join := range [][2]int{{4, 0}, {5, 4}} {
				f.boot("", 3, join[0])
				if _, err := f.nth(join[0]).Join(t.Context(), []string{nthAddr(join[1]).String()}, false); err != nil {
					t.Fatal(err)
				}
				time.Sleep(10 * time.Second)
			}
			f.want(production, 0, 4, 5)
		})
	}
}

// All hosts of both clusters are on probation. The larger group prevails.
func TestMovedHostMeetsRestartedCluster(t *testing.T) {
	withFleet(t, func(_ *testing.T, f fleet) {
		f.twoClusters("", "")
		f.leave(0, 1, 2, 5)
		f.boot("", 5, 5)
		f.boot("", 5, 0, 1, 2)
		f.want(production, 0, 1, 2)
		time.Sleep(80 * time.Second)
		f.want(production, 0, 1, 2, 5)
	})
}

func TestRenamedHostMeetsClusterWithoutEntries(t *testing.T) {
	withFleet(t, func(_ *testing.T, f fleet) {
		f.boot("production", 0, 0, 1)
		f.boot("staging", 3, 3)
		f.write(nthName(3), "db", "staging")
		time.Sleep(2 * time.Minute)
		f.leave(3)
		f.boot("production", 0, 3)
		f.want("", 0, 1, 3)
	})
}

func TestClusterKeepsItsEntries(t *testing.T) {
	withFleet(t, func(t *testing.T, f fleet) {
		f.boot("", 0, 0, 1, 2)
		f.write(nthName(0), "a", "1")
		time.Sleep(time.Second)
		f.leave(0, 1, 2)
		f.boot("", 6, 6, 0, 1, 2) // a new host is first
		f.want("a=1", 0, 1, 2, 6)

		f.leave(0, 1, 2, 6)
		f.boot("named", 0, 0, 1, 2, 6, 7)
		f.write(nthName(1), "b", "1")
		time.Sleep(100 * time.Millisecond)
		f.want("a=1 b=1", 0, 1, 2, 6, 7)

		time.Sleep(11 * time.Minute)
		for _, i := range []int{0, 1, 2, 6, 7} { // all but one lose their data
			if f.stop(nthName(i)); i > 0 {
				if err := os.RemoveAll(filepath.Join(f.dir, nthName(i))); err != nil {
					t.Fatal(err)
				}
			}
		}
		f.boot("named", 1, 1, 2, 6, 7)
		f.write(nthName(1), "c", "1")
		f.boot("named", 1, 0)
		f.want("a=1 b=1 c=1", 0, 1, 2, 6, 7)
	})
}

func TestStoresMergeAtFirstMeeting(t *testing.T) {
	for _, name := range []string{"", "named"} {
		t.Run("name="+name, func(t *testing.T) {
			withFleet(t, func(t *testing.T, f fleet) {
				for i, key := range []string{"a", "b", "c"} {
					f.boot("", i, i)
					f.write(nthName(i), key, "1")
					f.leave(i)
				}
				f.boot(name, 0, 0, 1, 2)
				f.want("a=1 b=1 c=1", 0, 1, 2)

				time.Sleep(11 * time.Minute)
				f.boot(name, 3, 3, 4) // an operator joins two running clusters
				f.write(nthName(3), "d", "1")
				if _, err := f.nth(3).Join(t.Context(), []string{nthAddr(0).String()}, false); err != nil {
					t.Fatal(err)
				}
				time.Sleep(10 * time.Second)
				f.want("a=1 b=1 c=1 d=1", 0, 1, 2, 3, 4)
			})
		})
	}
}

func TestTooSmallStoreIsNotReady(t *testing.T) {
	withFleet(t, func(t *testing.T, f fleet) {
		f.boot("", 0, 0)
		f.startNth(1, func(cfg *Config) { cfg.KVLimit = 1 })
		for _, value := range []string{strings.Repeat("x", kv.MaxValue), ""} {
			for _, key := range []string{"a", "b", "c", "d", "e"} {
				f.write(nthName(0), key, value)
			}
			time.Sleep(10 * time.Second)
			if err := f.nth(1).backend.Ready(); (err == nil) != (value == "") {
				t.Errorf("with values of %d bytes: got %v", len(value), err)
			}
		}
	})
}

func TestIsolatedAgentDeniesNoKey(t *testing.T) {
	withFleet(t, func(t *testing.T, f fleet) {
		f.boot("", 0, 0, 1, 2)
		f.write(nthName(0), "old", "1")
		time.Sleep(5 * time.Second)
		f.net.Drop(func(from, to netip.AddrPort) bool { return (from == nthAddr(2)) != (to == nthAddr(2)) })
		f.write(nthName(0), "new", "1")
		time.Sleep(time.Minute)
		for req, fails := range map[api.KVListRequest]bool{
			{Key: "old"}: false, {Key: "new"}: true, {Prefix: true}: false, {Key: "n", Prefix: true}: true,
			{Prefix: true, Export: true}: true, {Prefix: true, Export: true, Stale: true}: false,
		} {
			if _, err := f.nth(2).KVList(t.Context(), req); (err != nil) != fails {
				t.Errorf("%+v: got %v", req, err)
			}
		}
		if _, err := f.nth(2).KVWrite(t.Context(), api.KVWriteRequest{Writes: []api.KVWrite{{Key: "new", If: new(uint64)}}}); err == nil {
			t.Error("created a key that exists")
		}
	})
}

// restart starts a host again, with these seeds.
func (f fleet) restart(cluster string, host int, seeds ...int) {
	f.start(nthName(host), nthAddr(host), func(cfg *Config) {
		cfg.Cluster, cfg.DataDir = cluster, f.dir
		cfg.DNSAddr = "" // doctor would query it on the real network
		for _, seed := range seeds {
			cfg.RetryJoin = append(cfg.RetryJoin, nthAddr(seed).String())
		}
	})
}

func TestHostMovesWithoutLeave(t *testing.T) {
	for name, c := range map[string]struct {
		production, staging string
		host, stays, down   int
		pause               time.Duration
	}{
		"at once":         {host: 5, stays: 3, down: 4},
		"later":           {host: 5, stays: 3, down: 4, pause: time.Minute},
		"seed of staging": {host: 3, stays: 4, down: 5},
		"named":           {production: "production", staging: "staging", host: 5, stays: 3, down: 4, pause: time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, func(t *testing.T, f fleet) {
				f.twoClusters(c.production, c.staging)
				f.stop(nthName(c.down))
				time.Sleep(c.pause)
				f.stop(nthName(c.host))
				time.Sleep(c.pause)
				f.restart(c.production, c.host, 0)
				time.Sleep(5 * time.Second)
				f.want(production, 0, 1, 2, c.host)
				f.restart(c.staging, c.down)
				for range 2 {
					time.Sleep(6 * time.Minute)
					f.want(production, 0, 1, 2, c.host)
					f.want("db=staging", c.stays, c.down)
					if snap := f.nth(c.host).View().Load(); len(snap.Members) != 4 || snap.Confidence.VisibleShare != 1 {
						t.Fatalf("the host has %d members and sees a share of %v", len(snap.Members), snap.Confidence.VisibleShare)
					}
					f.stop(nthName(c.host))
					f.restart(c.production, c.host, 0)
				}
			})
		})
	}
}

// The last host of staging sees its members answer from production, and they know each other.
func TestHostsMoveTogetherWithoutLeave(t *testing.T) {
	for range 5 {
		withFleet(t, func(_ *testing.T, f fleet) {
			f.twoClusters("", "")
			f.stop(nthName(4))
			f.stop(nthName(5))
			f.restart("", 4, 0)
			f.restart("", 5, 0)
			time.Sleep(6 * time.Minute)
			f.want(production, 0, 1, 2, 4, 5)
			if got := f.entries(nthName(3)); strings.Contains(got, "production") {
				t.Errorf("staging has %q", got)
			}
		})
	}
}

// A whole cluster leaves, and returns with the seeds of production besides its own.
func TestClusterMovesWithItsSeeds(t *testing.T) {
	withFleet(t, func(_ *testing.T, f fleet) {
		f.twoClusters("", "")
		for _, seeds := range [][]int{{3, 4, 5}, {0, 3, 4, 5}} {
			f.leave(3, 4, 5)
			for host := 3; host <= 5; host++ {
				f.restart("", host, seeds...)
			}
			time.Sleep(2 * time.Minute)
		}
		f.want(production, 0, 1, 2, 3, 4, 5)
	})
}

// New hosts are ready while the cluster is down. The seeds of all hosts lead to both groups.
func TestClusterReturnsToNewHosts(t *testing.T) {
	all := []string{nthAddr(0).String(), nthAddr(1).String(), nthAddr(2).String(), nthAddr(3).String()}
	short := strings.Fields(strings.ReplaceAll(strings.Join(all, " "), ":7946", ""))
	for name, c := range map[string]struct {
		cluster       string
		before, after []string
		older         bool
	}{
		"new name":      {cluster: "x", before: all, after: all},
		"and new seeds": {cluster: "x", before: all[:2], after: all},
		"spelt anew":    {before: all, after: short},
		"older cluster": {cluster: "x", before: all, after: all, older: true}, // only the name has kept them apart
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, func(_ *testing.T, f fleet) {
				boot := func(cluster string, seeds []string, key string, hosts ...int) {
					for _, i := range hosts {
						f.start(nthName(i), nthAddr(i), func(cfg *Config) { cfg.Cluster, cfg.DataDir, cfg.RetryJoin = cluster, f.dir, seeds })
					}
					time.Sleep(40 * time.Second)
					f.write(nthName(hosts[0]), key, "1")
					time.Sleep(time.Second)
				}
				want := "after=1 new=1"
				if c.older {
					boot(c.cluster, c.after, "new", 2, 3)
				}
				boot("", c.before, "old", 0, 1)
				if f.leave(0, 1); !c.older {
					boot(c.cluster, c.after, "new", 2, 3)
					want += " old=1"
				}
				boot(c.cluster, c.after, "after", 0, 1)
				f.want(want, 0, 1, 2, 3)
			})
		})
	}
}

func TestNewSeedsAreNoMove(t *testing.T) {
	withFleet(t, func(t *testing.T, f fleet) {
		f.boot("", 0, 0, 1, 2)
		f.write(nthName(0), "a", "1")
		time.Sleep(time.Minute)
		restart := func(seed, members int, limit time.Duration) {
			t.Helper()
			f.stop(nthName(2))
			f.restart("", 2, seed)
			for start := time.Now(); f.nth(2).backend.Ready() != nil; time.Sleep(10 * time.Millisecond) {
				if time.Since(start) > limit {
					t.Fatalf("with seed %d, the host is not ready after %v", seed, limit)
				}
			}
			if n := len(f.nth(2).View().Load().Members); n != members {
				t.Errorf("with seed %d, the host is ready with %d members, want %d", seed, n, members)
			}
			time.Sleep(30 * time.Second)
			f.want("a=1", 0, 1, 2)
		}
		restart(1, 3, 200*time.Millisecond) // a member
		restart(9, 3, 3*time.Second)        // no host
		restart(9, 3, 200*time.Millisecond) // as in the last run
		f.boot("", 6, 6)
		restart(6, 4, 2*time.Second) // a new host
	})
}
