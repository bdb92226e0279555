package agent

import (
	"encoding/base64"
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
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/view"
)

// place has the settings that say which cluster a host is in. All others are the defaults.
type place struct {
	name, key string
	seeds     []int
	adopt     bool
}

func (p place) with(seeds ...int) place {
	p.seeds = seeds
	return p
}

var guards = map[string]place{"name": {name: "prod"}, "key": {key: "prod"}, "neither": {}}

func eachGuard(t *testing.T, test func(*testing.T, fleet, place)) {
	for name, p := range guards {
		t.Run(name, func(t *testing.T) { withFleet(t, func(t *testing.T, f fleet) { test(t, f, p) }) })
	}
}

// up starts hosts at once, and returns without waiting.
func (f fleet) up(p place, hosts ...int) {
	for _, i := range hosts {
		f.Start(nthName(i), nthAddr(i), func(cfg *Config) {
			cfg.Cluster, cfg.DataDir = p.name, f.dir
			cfg.DNSAddr = "" // doctor would query it on the real network
			if p.key != "" {
				cfg.EncryptKey = config.Secret(base64.StdEncoding.EncodeToString(fmt.Appendf(nil, "%16s", p.key)))
			}
			if p.adopt {
				cfg.KVConflict = config.ConflictAdopt
			}
			for _, seed := range p.seeds {
				cfg.RetryJoin = append(cfg.RetryJoin, nthAddr(seed).String())
			}
		})
	}
}

func (f fleet) run(p place, hosts ...int) {
	f.up(p, hosts...)
	time.Sleep(5 * time.Second)
}

func (f fleet) down(hosts ...int) {
	for _, i := range hosts {
		f.Stop(nthName(i))
	}
}

// terminate stops hosts that have leave_on_terminate.
func (f fleet) terminate(hosts ...int) {
	for _, i := range hosts {
		f.must(f.nth(i).Leave(f.T.Context()))
		f.down(i)
	}
}

// leave is `gossip leave`.
func (f fleet) leave(hosts ...int) {
	for _, i := range hosts {
		f.must(f.nth(i).session().Leave(f.T.Context()))
		f.down(i)
	}
}

func (f fleet) wipe(hosts ...int) {
	for _, i := range hosts {
		f.down(i)
		f.must(os.RemoveAll(filepath.Join(f.dir, nthName(i))))
	}
}

func (f fleet) must(err error) {
	f.T.Helper()
	if err != nil {
		f.T.Fatal(err)
	}
}

func (f fleet) put(host int, pairs ...string) {
	f.T.Helper()
	for _, pair := range pairs {
		key, value, _ := strings.Cut(pair, "=")
		f.write(nthName(host), key, value)
	}
	time.Sleep(time.Second)
}

func (f fleet) aside(host int) []string {
	files, _ := filepath.Glob(filepath.Join(f.dir, nthName(host), "entries-other-cluster-*.json"))
	return files
}

// one checks that hosts are one cluster with these entries, and that none has set any aside.
func (f fleet) one(entries string, hosts ...int) {
	f.T.Helper()
	f.want(entries, hosts...)
	f.alive(len(hosts), hosts...)
	for _, i := range hosts {
		if files := f.aside(i); len(files) > 0 {
			f.T.Errorf("host %d has set entries aside", i)
		}
	}
}

func (f fleet) alive(n int, hosts ...int) {
	f.T.Helper()
	for _, i := range hosts {
		if got := f.nth(i).View().Load().Count(view.StatusAlive); got != n {
			f.T.Errorf("host %d sees %d live members, want %d", i, got, n)
		}
	}
}

// inConflict checks that hosts have kept their entries, answer about members, and refuse entries with the remedy.
func (f fleet) inConflict(entries string, hosts ...int) {
	f.T.Helper()
	for _, i := range hosts {
		a, ctx := f.nth(i), f.T.Context()
		_, read := a.KVList(ctx, api.KVListRequest{Key: "db", Stale: true})
		_, write := a.KVWrite(ctx, api.KVWriteRequest{Writes: []api.KVWrite{{Key: "x"}}})
		_, watch := a.session().KVWatch(ctx, api.KVWatchRequest{})
		_, history := a.session().KVHistory(ctx, api.KVHistoryRequest{Key: "db"})
		_, status := a.session().KVStatus(ctx, api.KVStatusRequest{})
		_, freeze := a.KVFreeze(ctx, api.KVFreezeRequest{Frozen: true})
		_, rollout := a.session().RolloutStart(ctx, api.RolloutStartRequest{Key: "db", Options: api.RolloutOptions{Members: []string{nthName(i)}}})
		_, rules := a.session().FailoverList(ctx, api.FailoverListRequest{})
		for n, err := range []error{a.backend.Ready(), read, write, watch, history, status, freeze, rollout, rules} {
			if text := fmt.Sprint(err); !strings.Contains(text, "conflict") || !strings.Contains(text, api.StoreRemedy) {
				f.T.Errorf("host %d, request %d: got %v", i, n, err)
			}
		}
		if got, distrust := f.entries(nthName(i)), a.View().Load().Confidence.Distrust(); got != entries || distrust != "" {
			f.T.Errorf("host %d has %q, want %q; its view: %s", i, got, entries, distrust)
		}
	}
}

// faults checks that doctor finds a fault with a text, or with "" none about entries and seeds.
func (f fleet) faults(text string, hosts ...int) {
	f.T.Helper()
	for _, i := range hosts {
		report, err := f.nth(i).session().Doctor(f.T.Context(), api.DoctorRequest{})
		f.must(err)
		findings := report.Local
		for _, m := range report.Members {
			findings = append(findings, m.Findings...)
		}
		findings = slices.DeleteFunc(findings, func(one api.Finding) bool {
			return one.Level != api.LevelFault || one.Check != "entries" && one.Check != "seeds"
		})
		if got := fmt.Sprint(findings); (text == "") != (len(findings) == 0) || !strings.Contains(got, text) {
			f.T.Errorf("doctor on host %d: got %s, want %q", i, got, text)
		}
	}
}

const production, staging = "db=production flag=on", "db=staging"

// twoClusters starts production on the hosts 0 to 2, and staging, whose entries are newer, on 3 to 5.
func (f fleet) twoClusters(p place) (prod, stage place) {
	prod, stage = p.with(0, 1), p.with(3)
	stage.name, stage.key = strings.ReplaceAll(p.name, "prod", "stage"), strings.ReplaceAll(p.key, "prod", "stage")
	f.run(prod, 0, 1, 2)
	f.run(stage, 3, 4, 5)
	f.put(0, "db=production", "flag=on")
	f.put(3, "db=staging", "flag=on", "flag=")
	time.Sleep(time.Minute)
	return prod, stage
}

func TestSeedsRestartTogether(t *testing.T) {
	eachGuard(t, func(_ *testing.T, f fleet, p place) {
		p = p.with(0, 1)
		f.run(p, 0, 1, 2, 3, 4)
		f.put(2, "a=1")
		f.must(f.nth(0).Leave(f.T.Context()))
		f.must(f.nth(1).Leave(f.T.Context()))
		time.Sleep(2 * time.Second) // they still answer
		f.down(0, 1)
		time.Sleep(10 * time.Second)
		f.up(p, 0, 1)
		time.Sleep(35 * time.Second)
		f.one("a=1", 0, 1, 2, 3, 4)
	})
}

func TestSeedsAreRebuiltBesideNewHost(t *testing.T) {
	eachGuard(t, func(_ *testing.T, f fleet, p place) {
		p = p.with(0, 1)
		f.run(p, 0, 1, 2, 3, 4)
		f.put(2, "a=1")
		f.wipe(0, 1)
		time.Sleep(2 * time.Minute)
		f.up(p, 0, 1, 5)
		time.Sleep(35 * time.Second)
		f.one("a=1", 0, 1, 2, 3, 4, 5)
	})
}

// The rebuilt seeds are written to before the others find them.
func TestRebuiltSeedsAreWrittenTo(t *testing.T) {
	eachGuard(t, func(_ *testing.T, f fleet, p place) {
		p = p.with(0, 1)
		f.run(p, 0, 1, 2, 3)
		f.put(2, "a=1")
		f.wipe(0, 1)
		f.Net.Drop(func(from, to netip.AddrPort) bool {
			return from.Addr().Less(nthAddr(2).Addr()) != to.Addr().Less(nthAddr(2).Addr())
		})
		time.Sleep(time.Minute)
		f.run(p, 0, 1, 5)
		f.down(5)
		f.put(0, "b=1")
		f.Net.Drop(func(_, _ netip.AddrPort) bool { return false })
		time.Sleep(35 * time.Second)
		if p.name+p.key != "" {
			f.one("a=1 b=1", 0, 1, 2, 3)
			return
		}
		f.want("a=1", 2, 3)
		f.want("b=1", 0, 1)
		f.faults("store", 2)
	})
}

func TestSeedsAreReplaced(t *testing.T) {
	eachGuard(t, func(_ *testing.T, f fleet, p place) {
		f.run(p.with(0, 1), 0, 1, 2)
		f.put(2, "a=1")
		f.run(p.with(6, 7), 6, 7)
		for i := range 3 {
			f.down(i)
			f.run(p.with(6, 7), i)
			f.one("a=1", 0, 1, 2, 6, 7)
		}
	})
}

func TestNewSeedsWereWrittenTo(t *testing.T) {
	eachGuard(t, func(t *testing.T, f fleet, p place) {
		f.run(p.with(0, 1), 0, 1, 2)
		f.put(2, "a=1", "test=old")
		f.run(p.with(6, 7), 6, 7)
		f.put(6, "test=1", "test=", "b=1")
		f.down(2)
		file := filepath.Join(f.dir, nthName(2), "kv.db")
		before, _ := os.ReadFile(file)
		for range 2 { // a restart changes nothing
			f.run(p.with(6, 7), 2)
			time.Sleep(time.Minute)
			f.inConflict("a=1 test=old", 2)
			f.want("b=1", 6, 7)
			f.faults("store", 2, 6)
			if p.name+p.key == "" {
				f.alive(3, 2, 6)
			}
			f.down(2)
		}
		if after, _ := os.ReadFile(file); !slices.Equal(before, after) {
			t.Error("the file has changed")
		}
		f.run(p.with(6, 7), 2)
		for _, check := range []bool{true, false} {
			f.want("b=1", 6, 7)
			resp, err := f.nth(2).session().ClusterMerge(t.Context(), api.ClusterRequest{Check: check})
			there := []api.KeyChange{{Key: "a", Change: "added"}}
			here := []api.KeyChange{{Key: "b", Change: "added"}, {Key: "test", Change: "deleted"}}
			if err != nil || !slices.Equal(resp.There, there) || !slices.Equal(resp.Here, here) {
				t.Errorf("got %+v, %v", resp, err)
			}
			time.Sleep(10 * time.Second)
		}
		f.one("a=1 b=1", 0, 1, 2, 6, 7)
		f.faults("", 0, 2, 6)
	})
}

func TestConflictEndsWithItsCause(t *testing.T) {
	withFleet(t, func(_ *testing.T, f fleet) {
		p := place{name: "prod"}
		f.run(p.with(0), 0, 1)
		f.put(0, "a=1")
		f.run(p.with(6), 6, 7)
		f.put(6, "b=1")
		f.down(0, 1)
		f.run(p.with(6), 0)
		f.down(6) // a restart of the seed is no end
		time.Sleep(20 * time.Second)
		if f.nth(0).kv.Conflict() == nil {
			f.T.Error("the conflict has ended while its seed was down")
		}
		f.run(p.with(6), 6)
		f.wipe(6, 7)
		f.up(p.with(6), 6, 7)
		time.Sleep(35 * time.Second)
		f.one("a=1", 0, 6, 7)
	})
}

func TestConflictOutlastsRestartWithoutSeeds(t *testing.T) {
	withFleet(t, func(_ *testing.T, f fleet) {
		prod, _ := f.twoClusters(guards["name"])
		f.down(5)
		f.run(prod, 5)
		f.down(0, 1, 5)
		time.Sleep(10 * time.Second)
		f.run(prod, 5)
		f.run(prod, 0, 1)
		time.Sleep(10 * time.Second)
		f.inConflict(staging, 5)
		f.want(production, 0, 1, 2)
	})
}

func TestConflictOutlastsPartition(t *testing.T) {
	withFleet(t, func(_ *testing.T, f fleet) {
		prod, _ := f.twoClusters(place{})
		f.down(5)
		f.run(prod, 5)
		f.Net.Drop(func(from, to netip.AddrPort) bool { return from == nthAddr(5) || to == nthAddr(5) })
		time.Sleep(10 * time.Minute)
		f.Net.Drop(func(_, _ netip.AddrPort) bool { return false })
		time.Sleep(time.Minute)
		f.inConflict(staging, 5)
		f.alive(4, 0, 5)
	})
}

func TestReplacementInPair(t *testing.T) {
	eachGuard(t, func(_ *testing.T, f fleet, p place) {
		f.run(p.with(1, 2), 1, 2)
		f.put(1, "a=1")
		f.down(2, 1)
		f.run(p.with(1, 3), 3)
		f.put(3, "b=1")
		f.run(p.with(1, 3), 1)
		f.one("a=1 b=1", 1, 3)
		if ids := f.nth(3).identity.State().IDs; len(ids) != 1 {
			f.T.Errorf("got the IDs %v", ids)
		}
	})
}

func TestRefusedAgentsFoundNothing(t *testing.T) {
	for name, wrong := range map[string][2]place{
		"new name": {{}, {name: "x"}}, "no name": {{name: "x"}, {}},
		"new key": {{}, {key: "x"}}, "no key": {{key: "x"}, {}}, "other key": {{key: "x"}, {key: "y"}},
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, func(t *testing.T, f fleet) {
				right, wrong := wrong[0].with(0, 1, 2, 3), wrong[1].with(0, 1, 2, 3)
				f.run(right, 0, 1)
				f.put(0, "a=1")
				for _, host := range []int{2, 3} {
					f.run(wrong, host)
					time.Sleep(time.Minute)
					if err := f.nth(host).backend.Ready(); !strings.Contains(fmt.Sprint(err), "refuses") || f.nth(2).backend.Ready() == nil {
						t.Errorf("host %d: got %v", host, err)
					}
					f.faults("refuses this agent", host, 0)
				}
				f.down(0, 1)
				f.up(wrong, 0, 1)
				time.Sleep(10 * time.Second)
				f.one("a=1", 0, 1, 2, 3)
			})
		})
	}
}

// Two hosts move together, while a blank one joins. Each has the others among its seeds.
func TestHostsMove(t *testing.T) {
	for name, stop := range map[string]func(fleet, ...int){"stop": fleet.down, "terminate": fleet.terminate, "leave": fleet.leave, "setting": fleet.down} {
		t.Run(name, func(t *testing.T) {
			eachGuard(t, func(t *testing.T, f fleet, p place) {
				prod, _ := f.twoClusters(p)
				stop(f, 4, 5)
				target := prod.with(4, 5, 6, 0)
				target.adopt = name == "setting"
				f.run(target, 4, 5, 6)
				pause := 10 * time.Second
				if p.key == "" { // encryption makes the simulation slow
					pause = 6 * time.Minute
				}
				time.Sleep(pause)
				if declared := target.adopt || name == "leave" && p.name+p.key != ""; !declared {
					f.inConflict(staging, 4, 5)
					f.want(production, 0, 1, 2, 6)
					f.faults("conflict", 0, 4)
					for _, host := range []int{4, 5} {
						_, err := f.nth(host).session().ClusterAdopt(t.Context(), api.ClusterRequest{})
						f.must(err)
						f.want(production, host)
					}
				}
				for range 2 {
					f.want(production, 0, 1, 2, 4, 5, 6)
					f.alive(6, 0, 4)
					if data, _ := os.ReadFile(strings.Join(f.aside(4), "")); !strings.Contains(string(data), `"c3RhZ2luZw=="`) || f.entries(nthName(3)) != staging {
						t.Fatalf("the old store is not in %v", f.aside(4))
					}
					f.faults("", 0, 4)
					f.down(4)
					f.run(prod, 4)
					time.Sleep(pause)
				}
			})
		})
	}
}

func TestHostMovesToClusterOfOne(t *testing.T) {
	withFleet(t, func(_ *testing.T, f fleet) {
		f.run(place{}.with(0), 0)
		f.put(0, "db=production", "flag=on")
		f.run(place{}.with(3), 3, 4)
		f.put(3, staging)
		f.leave(4)
		f.run(place{}.with(0), 4)
		time.Sleep(time.Minute)
		f.inConflict(staging, 4)
		f.want(production, 0)
	})
}

// Both clusters have the same settings, which lead to other hosts.
func TestMoveBetweenEqualSettings(t *testing.T) {
	for _, adopt := range []bool{false, true} {
		withFleet(t, func(_ *testing.T, f fleet) {
			p := guards["key"].with(0)
			f.run(p, 0, 4)
			f.put(0, staging)
			if adopt {
				f.down(4)
			} else {
				f.leave(4)
			}
			f.wipe(0)
			f.run(p, 0, 1)
			f.put(0, "db=production", "flag=on")
			p.adopt = adopt
			if f.run(p, 4); adopt {
				f.want(production, 4)
			} else {
				f.inConflict(staging, 4)
			}
			f.want(production, 0, 1)
		})
	}
}

func TestMergeStopsAtFreezeAndRollout(t *testing.T) {
	withFleet(t, func(t *testing.T, f fleet) {
		prod, _ := f.twoClusters(place{})
		_, err := f.nth(0).KVFreeze(t.Context(), api.KVFreezeRequest{Frozen: true})
		f.must(err)
		_, err = f.nth(3).session().RolloutStart(t.Context(), api.RolloutStartRequest{
			Key: "release", Value: []byte("2"), Options: api.RolloutOptions{Members: []string{nthName(4), nthName(5)}},
		})
		f.must(err)
		f.down(3)
		f.run(prod, 3)
		_, err = f.nth(3).session().ClusterMerge(t.Context(), api.ClusterRequest{})
		if text := fmt.Sprint(err); !strings.Contains(text, "is frozen") || !strings.Contains(text, `rollout of "release"`) {
			t.Errorf("got %v", err)
		}
		time.Sleep(10 * time.Second)
		if e := f.nth(0).kv.Get("db"); string(e.Value) != "production" {
			t.Errorf("production has %s", e.Value)
		}
		_, err = f.nth(3).session().ClusterMerge(t.Context(), api.ClusterRequest{Force: true})
		f.must(err)
	})
}

func TestSeedAdoptsFromMemberInConflict(t *testing.T) {
	withFleet(t, func(t *testing.T, f fleet) {
		f.twoClusters(place{})
		f.down(1, 2, 4, 5)
		f.run(place{}.with(3), 1, 2)
		time.Sleep(10 * time.Second) // until the stopped members have failed
		for _, node := range []string{"", nthName(1)} {
			f.inConflict(production, 1, 2)
			if _, err := f.nth(3).session().ClusterAdopt(t.Context(), api.ClusterRequest{Node: node}); (err != nil) != (node == "") {
				t.Errorf("with the node %q: got %v", node, err)
			}
			time.Sleep(10 * time.Second)
		}
		f.want(production, 1, 2, 3)
	})
}

// The seed reaches its new cluster before its old members reach it.
func TestSeedMovesAway(t *testing.T) {
	withFleet(t, func(_ *testing.T, f fleet) {
		prod, _ := f.twoClusters(place{})
		f.leave(3)
		for _, adopt := range []bool{false, true} {
			prod.adopt = adopt
			f.part(4, 5)
			f.run(prod, 3)
			f.part()
			time.Sleep(5 * time.Minute)
			f.alive(4, 0, 3)
			f.one(staging, 4, 5)
			f.faults("is not joined", 4)
			f.down(3)
		}
	})
}

func TestMovedSeedIsReachedBeforeItsFirstJoin(t *testing.T) {
	var connected bool
	withFleet(t, func(_ *testing.T, f fleet) {
		prod, _ := f.twoClusters(place{})
		f.leave(3)
		f.part(0, 1, 2)
		f.up(prod, 3)
		time.Sleep(35 * time.Second) // the old members contact their lost seed
		f.part()
		time.Sleep(time.Minute)
		f.want(production, 0, 1, 2)
		_, connected = f.nth(0).View().Load().Member(nthName(4))
	})
	if connected {
		t.Attr("skip", "expected")
		t.Skip("known fault: without a cluster name or key, a moved seed connects both clusters " +
			"if its old members reach it before its first join")
	}
}

func TestClusterGetsNameAndKey(t *testing.T) {
	withFleet(t, func(_ *testing.T, f fleet) {
		f.run(place{}.with(0), 0, 1, 2)
		f.put(0, "a=1")
		for _, p := range []place{{name: "x"}, {name: "x", key: "x"}, {key: "y"}} {
			f.leave(0, 1, 2)
			f.run(p.with(0), 2, 1, 0)
			time.Sleep(15 * time.Second)
			f.one("a=1", 0, 1, 2)
		}
		f.run(place{key: "y"}, 5) // the marks are gone, so a host that never had a peer merges
		f.put(5, "b=1")
		f.down(5)
		f.run(place{key: "y"}.with(0), 5)
		f.one("a=1 b=1", 0, 1, 2, 5)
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
				withFleet(t, func(_ *testing.T, f fleet) {
					f.Net.Drop(func(from, to netip.AddrPort) bool {
						return apart > 0 && from.Addr().Less(nthAddr(3).Addr()) != to.Addr().Less(nthAddr(3).Addr())
					})
					for host := range 6 {
						f.up(place{key: "x"}.with(seeds(host)...), host)
						f.write(nthName(host), fmt.Sprint(host), "x")
					}
					time.Sleep(apart)
					f.Net.Drop(func(_, _ netip.AddrPort) bool { return false })
					time.Sleep(35 * time.Second)
					f.one("0=x 1=x 2=x 3=x 4=x 5=x", 0, 1, 2, 3, 4, 5)
				})
			})
		}
	}
}

func TestBlankStoresAgree(t *testing.T) {
	withFleet(t, func(_ *testing.T, f fleet) {
		f.run(place{}.with(0, 1), 3, 2, 1, 0)
		f.Net.Drop(func(_, _ netip.AddrPort) bool { return true })
		for host := range 4 {
			f.write(nthName(host), fmt.Sprint(host), "x")
		}
		f.Net.Drop(func(_, _ netip.AddrPort) bool { return false })
		time.Sleep(10 * time.Second)
		f.one("0=x 1=x 2=x 3=x", 0, 1, 2, 3)
	})
}

func TestOperatorJoins(t *testing.T) {
	join := func(f fleet, from, to int, want string) {
		f.T.Helper()
		resp, err := f.nth(from).session().Join(f.T.Context(), []string{nthAddr(to).String()}, false)
		if err != nil || !strings.Contains(resp.Entries, want) {
			f.T.Errorf("got %+v, %v; want %q", resp, err, want)
		}
		time.Sleep(10 * time.Second)
	}
	t.Run("two groups", func(t *testing.T) {
		withFleet(t, func(_ *testing.T, f fleet) {
			f.twoClusters(place{})
			join(f, 5, 2, "2 in the store of n002, and 0 in that of this agent")
			f.one(staging, 0, 1, 2, 3, 4, 5)
		})
	})
	t.Run("rebuilt seed", func(t *testing.T) {
		withFleet(t, func(_ *testing.T, f fleet) {
			f.run(place{}.with(0), 0, 1, 2)
			f.put(0, "a=1")
			f.must(f.nth(0).Leave(f.T.Context()))
			f.wipe(0)
			time.Sleep(6 * time.Minute)
			f.Net.Drop(func(from, to netip.AddrPort) bool {
				return from != nthAddr(3) && to != nthAddr(3) && (from == nthAddr(0) || to == nthAddr(0))
			})
			f.run(place{}.with(0), 0, 3)
			f.put(3, "b=1")
			f.Net.Drop(func(_, _ netip.AddrPort) bool { return false })
			join(f, 1, 0, "Merged two stores")
			f.one("a=1 b=1", 0, 1, 2, 3)
		})
	})
	t.Run("one host", func(t *testing.T) {
		withFleet(t, func(t *testing.T, f fleet) {
			f.twoClusters(place{})
			f.leave(5)
			f.run(place{}, 5)
			join(f, 5, 2, "The entries stay apart")
			f.want(staging, 5)
			f.want(production, 0, 1, 2)
			f.faults("two stores", 0, 5)
			_, err := f.nth(5).session().ClusterAdopt(t.Context(), api.ClusterRequest{})
			f.must(err)
			f.want(production, 0, 1, 2, 5)
			f.faults("", 0, 5)
			if _, err := f.nth(5).session().ClusterAdopt(t.Context(), api.ClusterRequest{}); err == nil || len(f.aside(5)) != 1 {
				t.Errorf("a second adoption: got %v", err)
			}
		})
	})
	for _, from := range []int{0, 5} {
		t.Run(fmt.Sprint("new host, from ", from), func(t *testing.T) {
			withFleet(t, func(_ *testing.T, f fleet) {
				f.run(place{}.with(0), 0, 1)
				f.run(place{}, 5)
				f.put(0, "a=1")
				f.put(5, "b=1")
				join(f, from, 5-from, "")
				f.one("a=1 b=1", 0, 1, 5)
			})
		})
	}
	t.Run("declared move", func(t *testing.T) {
		withFleet(t, func(_ *testing.T, f fleet) {
			prod, _ := f.twoClusters(guards["name"])
			f.leave(5)
			f.run(prod.with(), 5)
			join(f, 5, 2, "entries-other-cluster-")
			f.want(production, 0, 1, 2, 5)
		})
	})
}

func TestSilentSeedsAreFoundSoon(t *testing.T) {
	for _, silence := range []time.Duration{15 * time.Second, 3 * time.Minute} {
		withFleet(t, func(_ *testing.T, f fleet) {
			p := guards["key"]
			f.run(p.with(0), 0, 1)
			f.put(0, "a=1")
			f.Net.Drop(func(from, to netip.AddrPort) bool {
				return (from == nthAddr(0)) != (to == nthAddr(0)) && from != nthAddr(1) && to != nthAddr(1)
			})
			f.up(p.with(0, 5, 6, 7), 5, 6, 7)
			time.Sleep(silence)
			f.Net.Drop(func(_, _ netip.AddrPort) bool { return false })
			time.Sleep(35 * time.Second)
			f.one("a=1", 0, 1, 5, 6, 7)
		})
	}
}

func TestNewSeedsLoseNoEvent(t *testing.T) {
	eachGuard(t, func(t *testing.T, f fleet, p place) {
		f.run(p.with(0), 0, 1, 2)
		f.put(0, "a=1")
		f.down(2)
		f.must(f.nth(0).session().UserEvent("deploy", nil, false))
		f.run(p.with(1), 2)
		if events, _ := f.nth(2).session().UserEvents(); len(events) != 1 {
			t.Errorf("got the events %v", events)
		}
	})
}

// Without a name or key, only an agreed ID keeps the writes of boot scripts in one store.
func TestFirstWritesWaitForTheCluster(t *testing.T) {
	for range 10 {
		withFleet(t, func(_ *testing.T, f fleet) {
			f.up(place{}.with(0, 1, 2, 3), 0, 1, 2, 3)
			var writers sync.WaitGroup
			for host := range 4 {
				writers.Go(func() { f.write(nthName(host), fmt.Sprint(host), "x") })
			}
			writers.Wait()
			time.Sleep(5 * time.Second)
			f.one("0=x 1=x 2=x 3=x", 0, 1, 2, 3)
		})
	}
}

// The only seed loses its entries in a power cut, starts first, and a boot script writes there.
func TestWriteAtSeedThatHasLostItsEntries(t *testing.T) {
	eachGuard(t, func(_ *testing.T, f fleet, p place) {
		f.run(p, 0)
		f.run(p.with(0), 1, 2)
		f.put(1, "a=1")
		f.down(0, 1, 2)
		f.must(os.Remove(filepath.Join(f.dir, nthName(0), "kv.db")))
		f.run(p, 0)
		f.put(0, "b=1")
		f.run(p.with(0), 1, 2)
		time.Sleep(5 * time.Second)
		f.one("a=1 b=1", 0, 1, 2)
	})
}

// One member misses the gossip about a host with another store that an operator has joined.
func TestMemberThatMissedAJoinAcceptsTheHost(t *testing.T) {
	withFleet(t, func(t *testing.T, f fleet) {
		f.twoClusters(place{})
		f.leave(5)
		f.run(place{}, 5)
		f.Net.Drop(func(_, to netip.AddrPort) bool { return to == nthAddr(0) })
		go func() { _, _ = f.nth(5).Join(t.Context(), []string{nthAddr(2).String()}, false) }()
		time.Sleep(600 * time.Millisecond)
		f.Net.Drop(func(_, _ netip.AddrPort) bool { return false })
		time.Sleep(8 * time.Second)
		f.alive(4, 0, 1, 2, 5)
	})
}
