package agent

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/keyfile"
	"github.com/gossip/gossip/agent/internal/nodedir"
	"github.com/gossip/gossip/agent/invitation"
)

func (f fleet) invitation(name string, seeds ...int) invitation.Invitation {
	var addrs []string
	for _, seed := range seeds {
		addrs = append(addrs, nthAddr(seed).String())
	}
	inv, err := invitation.New(name, addrs)
	f.must(err)
	return inv
}

func (f fleet) dataDir(host int) string { return filepath.Join(f.dir, fmt.Sprint("host", host)) }

func (f fleet) invitedConfig(inv invitation.Invitation, host int) func(*Config) {
	text, err := inv.Encode()
	f.must(err)
	return func(cfg *Config) { cfg.Invitation, cfg.DataDir, cfg.DNSAddr = Secret(text), f.dataDir(host), "" }
}

// invite starts hosts with an invitation, and gives them the time that the manual promises.
func (f fleet) invite(inv invitation.Invitation, hosts ...int) {
	for _, i := range hosts {
		f.Start(nthName(i), nthAddr(i), f.invitedConfig(inv, i))
	}
	time.Sleep(10 * time.Second)
}

func (f fleet) markFounder(inv invitation.Invitation, host int) {
	f.must(os.MkdirAll(f.dataDir(host), 0o700))
	f.must(os.WriteFile(filepath.Join(f.dataDir(host), nodedir.FounderFile), []byte(inv.Store+"\n"), 0o600))
}

func (f fleet) rebuild(hosts ...int) {
	for _, i := range hosts {
		f.down(i)
		f.must(os.RemoveAll(f.dataDir(i)))
	}
}

// part separates some hosts from all others; without hosts, it ends that.
func (f fleet) part(hosts ...int) {
	inside := func(addr netip.AddrPort) bool {
		return slices.ContainsFunc(hosts, func(i int) bool { return nthAddr(i).Addr() == addr.Addr() })
	}
	f.Net.Drop(func(from, to netip.AddrPort) bool { return inside(from) != inside(to) })
}

// unfounded checks that hosts deny no key, accept no write, and name the remedy.
func (f fleet) unfounded(hosts ...int) {
	f.T.Helper()
	for _, i := range hosts {
		a, ctx := f.nth(i), f.T.Context()
		_, read := a.KVList(ctx, api.KVListRequest{Key: "absent"})
		_, write := a.KVWrite(ctx, api.KVWriteRequest{Writes: []api.KVWrite{{Key: "x"}}, Force: true})
		_, freeze := a.KVFreeze(ctx, api.KVFreezeRequest{Frozen: true})
		ready := fmt.Sprint(a.backend.Ready())
		if read == nil || freeze == nil || !strings.Contains(ready, "founding") || !strings.Contains(fmt.Sprint(write), "gossip cluster found") {
			f.T.Errorf("host %d: read: %v; write: %v; freeze: %v; ready: %s", i, read, write, freeze, ready)
		}
	}
}

func (f fleet) found(host int, req api.ClusterFoundRequest, want bool) {
	f.T.Helper()
	if resp, err := f.nth(host).session().ClusterFound(f.T.Context(), req); err != nil || resp.Founded != want {
		f.T.Fatalf("founding on host %d: got %+v, %v", host, resp, err)
	}
}

func (f fleet) rotate(host int, old, next []byte) {
	for i, command := range []string{api.CommandInstallKey, api.CommandUseKey, api.CommandRemoveKey} {
		_, err := f.nth(host).session().Keys(f.T.Context(), command, base64.StdEncoding.EncodeToString([][]byte{next, next, old}[i]))
		f.must(err)
	}
}

func TestFounderStartsAloneOnlyWithItsData(t *testing.T) {
	withFleet(t, func(t *testing.T, f fleet) {
		inv := f.invitation("prod", 0)
		f.markFounder(inv, 0)
		for range 2 {
			f.invite(inv, 0)
			f.want("", 0)
			f.down(0)
		}
		f.must(os.Remove(filepath.Join(f.dataDir(0), nthName(0), "kv.db")))
		f.invite(inv, 0)
		f.unfounded(0)
		f.rebuild(0)
		f.markFounder(f.invitation("prod", 0), 0)
		f.invite(inv, 0)
		f.unfounded(0)
	})
}

func TestRebuiltSeedAndNewHostsWaitForTheCluster(t *testing.T) {
	withFleet(t, func(t *testing.T, f fleet) {
		inv := f.invitation("prod", 0)
		f.markFounder(inv, 0)
		f.invite(inv, 0, 1, 2)
		f.put(1, "a=1")
		f.rebuild(0)
		f.part(1, 2)
		f.invite(inv, 0, 3, 4)
		time.Sleep(time.Minute)
		f.unfounded(0, 3, 4)
		f.down(0, 3, 4) // they now remember each other
		f.invite(inv, 0, 3, 4)
		f.unfounded(0, 3, 4)
		f.part()
		time.Sleep(10 * time.Second)
		f.want("a=1", 0, 1, 2, 3, 4)
		f.down(0, 1, 2, 3, 4)
		f.invite(inv, 3, 0)
		time.Sleep(time.Minute)
		if got := f.nth(3).View().Load().Confidence.Unready(); strings.Contains(got, "founding") {
			t.Errorf("a complete store %s", got)
		}
	})
}

// Only the members can find a founder that is rebuilt, because it has no seed but itself.
func TestFounderThatIsRebuiltLateIsFoundSoon(t *testing.T) {
	withFleet(t, func(_ *testing.T, f fleet) {
		inv := f.invitation("prod", 0)
		f.markFounder(inv, 0)
		f.invite(inv, 0, 1)
		f.put(1, "a=1")
		for pause := range 4 {
			f.must(f.nth(0).session().Leave(f.T.Context()))
			f.rebuild(0)
			time.Sleep(6*time.Minute + time.Duration(pause)*7*time.Second)
			f.invite(inv, 0)
			f.want("a=1", 0, 1)
		}
	})
}

// The members still list the founder as alive, so they do not look for it.
func TestFounderThatIsRebuiltAtOnceMeetsANewHostFirst(t *testing.T) {
	for range 5 {
		withFleet(t, func(_ *testing.T, f fleet) {
			inv := f.invitation("prod", 0)
			f.markFounder(inv, 0)
			f.invite(inv, 0, 2, 3, 4)
			f.put(2, "a=1")
			time.Sleep(time.Minute)
			f.rebuild(0)
			f.invite(inv, 0, 1)
			f.want("a=1", 0, 1)
		})
	}
}

// Hosts are rebuilt, restarted and cut off at random, all but one that keeps the data.
func TestInvitedHostsNeverDenyAKey(t *testing.T) {
	const hosts, keeper = 5, 4
	for seed := range uint64(6) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			withFleet(t, func(t *testing.T, f fleet) {
				random := rand.New(rand.NewPCG(seed, 44))
				inv := f.invitation("prod", []int{0, 1}[:1+seed%2]...)
				f.markFounder(inv, 0)
				f.invite(inv, 0, keeper)
				f.put(0, "a=1")
				up := map[int]bool{0: true, keeper: true}
				start := func(i int) {
					if !up[i] {
						f.Start(nthName(i), nthAddr(i), f.invitedConfig(inv, i))
					}
					up[i] = true
				}
				for step := range 40 {
					switch i, action := random.IntN(hosts), random.IntN(6); {
					case action == 0:
						f.part(random.Perm(hosts)[:random.IntN(hosts)]...)
					case action == 1 && up[i]:
						f.down(i)
						up[i] = false
					case action == 2 && up[i] && i != keeper:
						f.rebuild(i)
						up[i] = false
						start(i)
					default:
						start(i)
					}
					for range 1 + random.IntN(5) {
						time.Sleep(time.Duration(random.IntN(1<<random.IntN(14))) * time.Millisecond)
						for i := range hosts {
							if !up[i] {
								continue
							}
							if resp, err := f.nth(i).KVList(t.Context(), api.KVListRequest{Key: "a"}); err == nil && len(resp.Entries) == 0 {
								t.Fatalf("step %d: host %d denies the key", step, i)
							}
						}
					}
				}
				for i := range hosts {
					start(i)
				}
				f.part()
				time.Sleep(10 * time.Second)
				for i := range hosts {
					if resp, err := f.nth(i).KVList(t.Context(), api.KVListRequest{Prefix: true}); err != nil || len(resp.Entries) != 1 {
						t.Errorf("host %d lists %v, %v", i, resp.Entries, err)
					}
				}
				time.Sleep(30 * time.Second) // an isolation ends later
				f.want("a=1", 0, 1, 2, 3, keeper)
			})
		})
	}
}

func TestClusterFound(t *testing.T) {
	withFleet(t, func(t *testing.T, f fleet) {
		inv := f.invitation("prod", 0, 1)
		f.invite(inv, 0, 1, 2, 3, 4)
		time.Sleep(5 * time.Minute)
		f.unfounded(0, 1, 2, 3, 4)
		f.faults("gossip cluster found", 4)
		f.found(2, api.ClusterFoundRequest{}, true)
		f.found(3, api.ClusterFoundRequest{}, false)
		time.Sleep(3 * time.Second)
		f.want("", 0, 1, 2, 3, 4)
		f.faults("", 4)
		f.put(4, "a=1")
		f.want("a=1", 0, 1, 2, 3, 4)
		if id := f.nth(0).kv.Admission().ID().Name; id != inv.Store {
			t.Errorf("the store is %s, not that of the invitation", id)
		}
	})
}

func TestFoundingNeedsForceAgainstEvidence(t *testing.T) {
	withFleet(t, func(t *testing.T, f fleet) {
		refuses := func(host int, cause string) {
			t.Helper()
			if _, err := f.nth(host).session().ClusterFound(t.Context(), api.ClusterFoundRequest{}); !strings.Contains(fmt.Sprint(err), cause) {
				t.Errorf("host %d: got %v, want %q", host, err, cause)
			}
			f.unfounded(host)
		}
		inv := f.invitation("prod", 0)
		f.markFounder(inv, 0)
		f.invite(inv, 0, 1)
		f.put(0, "a=1")
		f.invite(f.invitation("prod", 0), 2)
		refuses(2, "a seed refuses")
		late := inv
		late.Seeds = []string{nthAddr(9).String()}
		f.invite(late, 3)
		refuses(3, "no seed has answered")
		f.down(1)
		f.must(os.Remove(filepath.Join(f.dataDir(1), nthName(1), "kv.db")))
		f.part(1)
		f.invite(inv, 1)
		refuses(1, nthName(0))
		f.found(1, api.ClusterFoundRequest{Force: true}, true)
		f.put(1, "b=2")
		f.part()
		time.Sleep(time.Minute)
		f.want("a=1 b=2", 0, 1) // the invitation has given both the same store
	})
}

// The seed and all other members were removed, so nothing can answer the last host after its restart.
func TestForceMakesTheLastSurvivorReady(t *testing.T) {
	withFleet(t, func(t *testing.T, f fleet) {
		inv := f.invitation("prod", 0)
		f.markFounder(inv, 0)
		f.invite(inv, 0, 1)
		f.put(0, "a=1")
		f.down(0)
		time.Sleep(time.Minute)
		f.must(f.nth(1).ForceLeave(t.Context(), nthName(0), false))
		f.down(1)
		f.invite(inv, 1)
		time.Sleep(6 * time.Minute)
		if _, err := f.nth(1).session().ClusterFound(t.Context(), api.ClusterFoundRequest{}); !strings.Contains(fmt.Sprint(err), "use -force") {
			t.Errorf("without -force: got %v", err)
		}
		report, err := f.nth(1).session().Doctor(t.Context(), api.DoctorRequest{})
		if !strings.Contains(fmt.Sprint(report.Local), "gossip cluster found -force") {
			t.Errorf("doctor: %+v, %v", report.Local, err)
		}
		f.found(1, api.ClusterFoundRequest{Force: true}, false)
		f.want("a=1", 1)
		inv.Seeds = []string{nthAddr(1).String()}
		f.invite(inv, 2)
		f.want("a=1", 1, 2)
	})
}

func TestMembersOutliveTheirOnlySeed(t *testing.T) {
	withFleet(t, func(t *testing.T, f fleet) {
		warns := func() bool {
			report, err := f.nth(1).session().Doctor(t.Context(), api.DoctorRequest{})
			f.must(err)
			return strings.Contains(fmt.Sprint(report.Local), "no seed of this agent runs")
		}
		inv := f.invitation("prod", 0)
		f.markFounder(inv, 0)
		f.invite(inv, 0, 1, 2)
		f.rotate(1, inv.Key, bytes.Repeat([]byte{7}, 32))
		before := warns()
		f.must(f.nth(0).session().Leave(t.Context()))
		f.rebuild(0)
		time.Sleep(time.Minute)
		if after := warns(); before || !after {
			t.Errorf("doctor warns with the seed: %v; without it: %v", before, after)
		}
		f.invite(inv, 0) // with the old key
		f.unfounded(0)
		if _, err := f.nth(1).session().Invite(t.Context(), api.InviteRequest{}); err != nil {
			t.Errorf("a seed with an old key prevents new invitations: %v", err)
		}
	})
}

func TestRestoringHidesHalfAStore(t *testing.T) {
	withFleet(t, func(_ *testing.T, f fleet) {
		inv := f.invitation("prod", 0)
		f.invite(inv, 0, 1)
		f.found(1, api.ClusterFoundRequest{Restoring: true}, true)
		f.put(1, "a=1")
		f.unfounded(0)
		f.down(1)
		f.invite(inv, 1)
		f.unfounded(0, 1)
		f.found(1, api.ClusterFoundRequest{}, true)
		time.Sleep(3 * time.Second)
		f.want("a=1", 0, 1)
	})
}

func TestInvitationToAClusterOfToday(t *testing.T) {
	for _, entries := range []string{"", "a=1"} {
		for _, hosts := range [][]int{{0}, {0, 1, 2, 3}} {
			withFleet(t, func(t *testing.T, f fleet) {
				f.run(place{key: "prod"}.with(0), hosts...)
				f.put(0, strings.Fields(entries)...)
				resp, err := f.nth(0).session().Invite(t.Context(), api.InviteRequest{})
				f.must(err)
				inv, err := invitation.Parse(resp.Invitation)
				if err != nil || len(inv.Seeds) != min(len(hosts), 3) || inv.Seeds[0] != nthAddr(0).String() {
					t.Fatalf("seeds %v, %v", inv.Seeds, err)
				}
				f.invite(inv, 4)
				f.want(entries, append(hosts, 4)...)
				if mine, theirs := f.nth(4).kv.Admission().ID(), f.nth(0).kv.Admission().ID(); entries != "" && (mine != theirs || mine.Birth == "") {
					t.Errorf("the IDs are %v and %v", mine, theirs)
				}
			})
		}
	}
}

func TestInvitationAndKeyring(t *testing.T) {
	withFleet(t, func(t *testing.T, f fleet) {
		inv, next := f.invitation("prod", 0), bytes.Repeat([]byte{7}, 32)
		keyring := filepath.Join(f.dataDir(0), config.KeyringName)
		has := func(when string, key []byte) {
			t.Helper()
			if keys, err := keyfile.Read(keyring); err != nil || len(keys) != 1 || !bytes.Equal(keys[0], key) {
				t.Fatalf("%s: the keyring has %x, %v", when, keys, err)
			}
		}
		f.markFounder(inv, 0)
		f.must(os.WriteFile(keyring, keyfile.Encode(make([]byte, 32)), 0o600))
		f.invite(inv, 0)
		has("instead of the key of the package", inv.Key)
		f.rotate(0, inv.Key, next)
		f.down(0)
		f.invite(inv, 0)
		f.want("", 0)
		has("after a rotation", next)
		resp, err := f.nth(0).session().Invite(t.Context(), api.InviteRequest{})
		f.must(err)
		if today, err := invitation.Parse(resp.Invitation); err != nil || !bytes.Equal(today.Key, next) || today.Store != inv.Store {
			t.Errorf("the invitation lacks the present key or the store: %v", err)
		}
		cfg := DefaultConfig()
		f.invitedConfig(f.invitation("prod", 0), 0)(&cfg)
		if _, err := New(cfg, Options{}); !strings.Contains(fmt.Sprint(err), keyfile.ErrOtherCluster.Error()) {
			t.Errorf("with the invitation of another cluster: got %v", err)
		}
		has("after a refusal", next)
	})
}

// The founder is alone at first, so nothing empties its queue of queries.
func TestFirstJoinerRunsNoOldQueries(t *testing.T) {
	withFleet(t, func(t *testing.T, f fleet) {
		inv, next := f.invitation("prod", 0), bytes.Repeat([]byte{7}, 32)
		f.markFounder(inv, 0)
		f.invite(inv, 0)
		_, err := f.nth(0).session().Query(t.Context(), api.QueryRequest{Name: "restart", Timeout: time.Second})
		f.must(err)
		time.Sleep(time.Minute)
		f.rotate(0, inv.Key, next)
		inv.Key = next
		cursor := f.Start(nthName(1), nthAddr(1), f.invitedConfig(inv, 1)).events.Subscribe()
		time.Sleep(10 * time.Second)
		if keys, err := keyfile.Read(filepath.Join(f.dataDir(1), config.KeyringName)); err != nil || len(keys) != 1 {
			t.Errorf("the joiner has %d keys, %v", len(keys), err)
		}
		for e, _ := cursor.TryNext(); e != nil; e, _ = cursor.TryNext() {
			if q, ok := e.(*event.Query); ok {
				t.Errorf("the joiner runs the query %s", q.Name)
			}
		}
	})
}

func TestWrongInvitationSettings(t *testing.T) {
	t.Parallel()
	inv, _ := invitation.New("prod", nil)
	text, _ := inv.Encode()
	for want, change := range map[string]func(*Config){
		"cut off":             func(c *Config) { c.Invitation = Secret(text[:60]) },
		"remove that setting": func(c *Config) { c.Invitation, c.Cluster = Secret(text), "stage" },
		"two invitations":     func(c *Config) { c.Invitation, c.InvitationFile = Secret(text), "file" },
		"drop encrypt_key":    func(c *Config) { c.Invitation, c.EncryptKey = Secret(text), "MDEyMzQ1Njc4OWFiY2RlZg==" },
		"not the name of a":   func(c *Config) { c.InvitationFile = text },
		"invitation_file: ":   func(c *Config) { c.InvitationFile = filepath.Join(t.TempDir(), "missing") },
	} {
		cfg := DefaultConfig()
		change(&cfg)
		if _, err := New(cfg, Options{}); !strings.Contains(fmt.Sprint(err), want) || strings.Contains(fmt.Sprint(err), text[20:40]) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
