package joining

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/keyfile"
	"github.com/gossip/gossip/agent/internal/node"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
	"github.com/gossip/gossip/agent/x/invitation"
)

func TestFounderStartsAloneOnlyWithItsData(t *testing.T) {
	clustertest.WithFleet(t, func(t *testing.T, f clustertest.Fleet) {
		inv := f.Invitation("prod", 0)
		f.MarkFounder(inv, 0)
		for range 2 {
			f.Invite(inv, 0)
			f.Want("", 0)
			f.Down(0)
		}
		f.Must(os.Remove(filepath.Join(f.DataDir(0), inmemory.Name(0), "kv.db")))
		f.Invite(inv, 0)
		f.WantUnfounded(0)
		f.Rebuild(0)
		f.MarkFounder(f.Invitation("prod", 0), 0)
		f.Invite(inv, 0)
		f.WantUnfounded(0)
	})
}

func TestRebuiltSeedAndNewHostsWaitForTheCluster(t *testing.T) {
	clustertest.WithFleet(t, func(t *testing.T, f clustertest.Fleet) {
		inv := f.Invitation("prod", 0)
		f.MarkFounder(inv, 0)
		f.Invite(inv, 0, 1, 2)
		f.Put(1, "a=1")
		f.Rebuild(0)
		f.Part(1, 2)
		f.Invite(inv, 0, 3, 4)
		time.Sleep(time.Minute)
		f.WantUnfounded(0, 3, 4)
		f.Down(0, 3, 4) // they now remember each other
		f.Invite(inv, 0, 3, 4)
		f.WantUnfounded(0, 3, 4)
		f.Part()
		time.Sleep(10 * time.Second)
		f.Want("a=1", 0, 1, 2, 3, 4)
		f.Down(0, 1, 2, 3, 4)
		f.Invite(inv, 3, 0)
		time.Sleep(time.Minute)
		if got := f.Nth(3).View().Load().Confidence.Unready(); strings.Contains(got, "founding") {
			t.Errorf("a complete store %s", got)
		}
	})
}

// Only the members can find a founder that is rebuilt, because it has no seed but itself.
func TestFounderThatIsRebuiltLateIsFoundSoon(t *testing.T) {
	clustertest.WithFleet(t, func(_ *testing.T, f clustertest.Fleet) {
		inv := f.Invitation("prod", 0)
		f.MarkFounder(inv, 0)
		f.Invite(inv, 0, 1)
		f.Put(1, "a=1")
		for pause := range 4 {
			f.Must(f.Nth(0).Client().Leave(f.T.Context()))
			f.Rebuild(0)
			time.Sleep(6*time.Minute + time.Duration(pause)*7*time.Second)
			f.Invite(inv, 0)
			f.Want("a=1", 0, 1)
		}
	})
}

// The members still list the founder as alive, so they do not look for it.
func TestFounderThatIsRebuiltAtOnceMeetsANewHostFirst(t *testing.T) {
	for range 5 {
		clustertest.WithFleet(t, func(_ *testing.T, f clustertest.Fleet) {
			inv := f.Invitation("prod", 0)
			f.MarkFounder(inv, 0)
			f.Invite(inv, 0, 2, 3, 4)
			f.Put(2, "a=1")
			time.Sleep(time.Minute)
			f.Rebuild(0)
			f.Invite(inv, 0, 1)
			f.Want("a=1", 0, 1)
		})
	}
}

// Hosts are rebuilt, restarted and cut off at random, all but one that keeps the data.
func TestInvitedHostsNeverDenyAKey(t *testing.T) {
	const hosts, keeper = 5, 4
	for seed := range uint64(6) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			clustertest.WithFleet(t, func(t *testing.T, f clustertest.Fleet) {
				random := rand.New(rand.NewPCG(seed, 44))
				inv := f.Invitation("prod", []int{0, 1}[:1+seed%2]...)
				f.MarkFounder(inv, 0)
				f.Invite(inv, 0, keeper)
				f.Put(0, "a=1")
				up := map[int]bool{0: true, keeper: true}
				start := func(i int) {
					if !up[i] {
						f.Start(inmemory.Name(i), inmemory.Addr(i), f.InvitedConfig(inv, i))
					}
					up[i] = true
				}
				for step := range 40 {
					switch i, action := random.IntN(hosts), random.IntN(6); {
					case action == 0:
						f.Part(random.Perm(hosts)[:random.IntN(hosts)]...)
					case action == 1 && up[i]:
						f.Down(i)
						up[i] = false
					case action == 2 && up[i] && i != keeper:
						f.Rebuild(i)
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
							if resp, err := f.Nth(i).Session().KVList(t.Context(), api.KVListRequest{Key: "a"}); err == nil && len(resp.Entries) == 0 {
								t.Fatalf("step %d: host %d denies the key", step, i)
							}
						}
					}
				}
				for i := range hosts {
					start(i)
				}
				f.Part()
				time.Sleep(10 * time.Second)
				for i := range hosts {
					if resp, err := f.Nth(i).Session().KVList(t.Context(), api.KVListRequest{Prefix: true}); err != nil || len(resp.Entries) != 1 {
						t.Errorf("host %d lists %v, %v", i, resp.Entries, err)
					}
				}
				time.Sleep(30 * time.Second) // an isolation ends later
				f.Want("a=1", 0, 1, 2, 3, keeper)
			})
		})
	}
}

func TestClusterFound(t *testing.T) {
	clustertest.WithFleet(t, func(t *testing.T, f clustertest.Fleet) {
		inv := f.Invitation("prod", 0, 1)
		f.Invite(inv, 0, 1, 2, 3, 4)
		time.Sleep(5 * time.Minute)
		f.WantUnfounded(0, 1, 2, 3, 4)
		f.WantFault("gossip cluster found", 4)
		f.Found(2, api.ClusterFoundRequest{}, true)
		f.Found(3, api.ClusterFoundRequest{}, false)
		time.Sleep(3 * time.Second)
		f.Want("", 0, 1, 2, 3, 4)
		f.WantFault("", 4)
		f.Put(4, "a=1")
		f.Want("a=1", 0, 1, 2, 3, 4)
		if id := f.Nth(0).StoreStat("store_id"); id != inv.Store {
			t.Errorf("the store is %s, not that of the invitation", id)
		}
	})
}

func TestFoundingNeedsForceAgainstEvidence(t *testing.T) {
	clustertest.WithFleet(t, func(t *testing.T, f clustertest.Fleet) {
		refuses := func(host int, cause string) {
			t.Helper()
			if _, err := f.Nth(host).Client().ClusterFound(t.Context(), api.ClusterFoundRequest{}); !strings.Contains(fmt.Sprint(err), cause) {
				t.Errorf("host %d: got %v, want %q", host, err, cause)
			}
			f.WantUnfounded(host)
		}
		inv := f.Invitation("prod", 0)
		f.MarkFounder(inv, 0)
		f.Invite(inv, 0, 1)
		f.Put(0, "a=1")
		f.Invite(f.Invitation("prod", 0), 2)
		refuses(2, "a seed refuses")
		late := inv
		late.Seeds = []string{inmemory.Addr(9).String()}
		f.Invite(late, 3)
		refuses(3, "no seed has answered")
		f.Down(1)
		f.Must(os.Remove(filepath.Join(f.DataDir(1), inmemory.Name(1), "kv.db")))
		f.Part(1)
		f.Invite(inv, 1)
		refuses(1, inmemory.Name(0))
		f.Found(1, api.ClusterFoundRequest{Force: true}, true)
		f.Put(1, "b=2")
		f.Part()
		time.Sleep(time.Minute)
		f.Want("a=1 b=2", 0, 1) // the invitation has given both the same store
	})
}

// The seed and all other members were removed, so nothing can answer the last host after its restart.
func TestForceMakesTheLastSurvivorReady(t *testing.T) {
	clustertest.WithFleet(t, func(t *testing.T, f clustertest.Fleet) {
		inv := f.Invitation("prod", 0)
		f.MarkFounder(inv, 0)
		f.Invite(inv, 0, 1)
		f.Put(0, "a=1")
		f.Down(0)
		time.Sleep(time.Minute)
		f.Must(f.Nth(1).Session().ForceLeave(t.Context(), inmemory.Name(0), false))
		f.Down(1)
		f.Invite(inv, 1)
		time.Sleep(6 * time.Minute)
		if _, err := f.Nth(1).Client().ClusterFound(t.Context(), api.ClusterFoundRequest{}); !strings.Contains(fmt.Sprint(err), "use -force") {
			t.Errorf("without -force: got %v", err)
		}
		report, err := f.Nth(1).Session().Doctor(t.Context(), api.DoctorRequest{})
		if !strings.Contains(fmt.Sprint(report.Local), "gossip cluster found -force") {
			t.Errorf("doctor: %+v, %v", report.Local, err)
		}
		f.Found(1, api.ClusterFoundRequest{Force: true}, false)
		f.Want("a=1", 1)
		inv.Seeds = []string{inmemory.Addr(1).String()}
		f.Invite(inv, 2)
		f.Want("a=1", 1, 2)
	})
}

func TestMembersOutliveTheirOnlySeed(t *testing.T) {
	clustertest.WithFleet(t, func(t *testing.T, f clustertest.Fleet) {
		warns := func() bool {
			report, err := f.Nth(1).Session().Doctor(t.Context(), api.DoctorRequest{})
			f.Must(err)
			return strings.Contains(fmt.Sprint(report.Local), "no seed of this agent runs")
		}
		inv := f.Invitation("prod", 0)
		f.MarkFounder(inv, 0)
		f.Invite(inv, 0, 1, 2)
		f.RotateKey(1, inv.Key, bytes.Repeat([]byte{7}, 32))
		before := warns()
		f.Must(f.Nth(0).Client().Leave(t.Context()))
		f.Rebuild(0)
		time.Sleep(time.Minute)
		if after := warns(); before || !after {
			t.Errorf("doctor warns with the seed: %v; without it: %v", before, after)
		}
		f.Invite(inv, 0) // with the old key
		f.WantUnfounded(0)
		if _, err := f.Nth(1).Client().Invite(t.Context(), api.InviteRequest{}); err != nil {
			t.Errorf("a seed with an old key prevents new invitations: %v", err)
		}
	})
}

func TestRestoringHidesHalfAStore(t *testing.T) {
	clustertest.WithFleet(t, func(_ *testing.T, f clustertest.Fleet) {
		inv := f.Invitation("prod", 0)
		f.Invite(inv, 0, 1)
		f.Found(1, api.ClusterFoundRequest{Restoring: true}, true)
		f.Put(1, "a=1")
		f.WantUnfounded(0)
		f.Down(1)
		f.Invite(inv, 1)
		f.WantUnfounded(0, 1)
		f.Found(1, api.ClusterFoundRequest{}, true)
		time.Sleep(3 * time.Second)
		f.Want("a=1", 0, 1)
	})
}

func TestInvitationAndKeyring(t *testing.T) {
	clustertest.WithFleet(t, func(t *testing.T, f clustertest.Fleet) {
		inv, next := f.Invitation("prod", 0), bytes.Repeat([]byte{7}, 32)
		keyring := filepath.Join(f.DataDir(0), config.KeyringName)
		has := func(when string, key []byte) {
			t.Helper()
			if keys, err := keyfile.Read(keyring); err != nil || len(keys) != 1 || !bytes.Equal(keys[0], key) {
				t.Fatalf("%s: the keyring has %x, %v", when, keys, err)
			}
		}
		f.MarkFounder(inv, 0)
		f.Must(os.WriteFile(keyring, keyfile.Encode(make([]byte, 32)), 0o600))
		f.Invite(inv, 0)
		has("instead of the key of the package", inv.Key)
		f.RotateKey(0, inv.Key, next)
		f.Down(0)
		f.Invite(inv, 0)
		f.Want("", 0)
		has("after a rotation", next)
		resp, err := f.Nth(0).Client().Invite(t.Context(), api.InviteRequest{})
		f.Must(err)
		if today, err := invitation.Parse(resp.Invitation); err != nil || !bytes.Equal(today.Key, next) || today.Store != inv.Store {
			t.Errorf("the invitation lacks the present key or the store: %v", err)
		}
		cfg := agent.DefaultConfig()
		f.InvitedConfig(f.Invitation("prod", 0), 0)(&cfg)
		if _, err := node.New(cfg, node.Options{}); !strings.Contains(fmt.Sprint(err), keyfile.ErrOtherCluster.Error()) {
			t.Errorf("with the invitation of another cluster: got %v", err)
		}
		has("after a refusal", next)
	})
}

func TestWrongInvitationSettings(t *testing.T) {
	t.Parallel()
	inv, _ := invitation.New("prod", nil)
	text, _ := inv.Encode()
	for want, change := range map[string]func(*agent.Config){
		"cut off":             func(c *agent.Config) { c.Invitation = agent.Secret(text[:60]) },
		"remove that setting": func(c *agent.Config) { c.Invitation, c.Cluster = agent.Secret(text), "stage" },
		"two invitations":     func(c *agent.Config) { c.Invitation, c.InvitationFile = agent.Secret(text), "file" },
		"drop encrypt_key":    func(c *agent.Config) { c.Invitation, c.EncryptKey = agent.Secret(text), "MDEyMzQ1Njc4OWFiY2RlZg==" },
		"not the name of a":   func(c *agent.Config) { c.InvitationFile = text },
		"invitation_file: ":   func(c *agent.Config) { c.InvitationFile = filepath.Join(t.TempDir(), "missing") },
	} {
		cfg := agent.DefaultConfig()
		change(&cfg)
		if _, err := node.New(cfg, node.Options{}); !strings.Contains(fmt.Sprint(err), want) || strings.Contains(fmt.Sprint(err), text[20:40]) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
