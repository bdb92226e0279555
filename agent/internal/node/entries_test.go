package node_test

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/node"
	"github.com/gossip/gossip/agent/internal/node/nodetest"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
	"github.com/gossip/gossip/agent/x/invitation"
)

func TestReplacementInPair(t *testing.T) {
	clustertest.EachGuard(t, func(_ *testing.T, f clustertest.Fleet, p clustertest.Place) {
		f.Run(p.With(1, 2), 1, 2)
		f.Put(1, "a=1")
		f.Down(2, 1)
		f.Run(p.With(1, 3), 3)
		f.Put(3, "b=1")
		f.Run(p.With(1, 3), 1)
		f.WantOneCluster("a=1 b=1", 1, 3)
		if ids := f.Nth(3).Parts().Identity.State().IDs; len(ids) != 1 {
			f.T.Errorf("got the IDs %v", ids)
		}
	})
}

func TestInvitationToAClusterOfToday(t *testing.T) {
	for _, entries := range []string{"", "a=1"} {
		for _, hosts := range [][]int{{0}, {0, 1, 2, 3}} {
			clustertest.WithFleet(t, func(t *testing.T, f clustertest.Fleet) {
				f.Run(clustertest.Place{Key: "prod"}.With(0), hosts...)
				f.Put(0, strings.Fields(entries)...)
				resp, err := f.Nth(0).Client().Invite(t.Context(), api.InviteRequest{})
				f.Must(err)
				inv, err := invitation.Parse(resp.Invitation)
				if err != nil || len(inv.Seeds) != min(len(hosts), 3) || inv.Seeds[0] != inmemory.Addr(0).String() {
					t.Fatalf("seeds %v, %v", inv.Seeds, err)
				}
				f.Invite(inv, 4)
				f.Want(entries, append(hosts, 4)...)
				if mine, theirs := f.Nth(4).Parts().KV.Admission().ID(), f.Nth(0).Parts().KV.Admission().ID(); entries != "" && (mine != theirs || mine.Birth == "") {
					t.Errorf("the IDs are %v and %v", mine, theirs)
				}
			})
		}
	}
}

// TestServicesOfReapedMember: no other member can change the services of a member. When it is forgotten, they are deleted on all agents
// alike. When it returns, so do they.
func TestServicesOfReapedMember(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		b := clustertest.New(t)
		defer b.End()
		dir := t.TempDir()
		start := func(i int) {
			b.Start(fmt.Sprint("n", i), netip.MustParseAddrPort(fmt.Sprintf("10.0.0.%d:7946", i+1)), func(cfg *agent.Config) {
				cfg.ReconnectTimeout = 2 * time.Minute
				cfg.DataDir = dir
				if i > 0 {
					cfg.StartJoin = []string{"10.0.0.1:7946"}
				}
			})
		}
		services := func(want string) {
			t.Helper()
			for began := time.Now(); ; time.Sleep(100 * time.Millisecond) {
				got, digests := "", map[kv.Digest]bool{}
				for name, a := range b.Agents {
					digests[a.Parts().KV.Digest()] = true
					if m, ok := a.View().Load().Member("n2"); ok {
						for _, i := range m.Registered {
							got += fmt.Sprintf("%s: %s %s; ", name, i.ID, i.Status)
						}
					}
				}
				if strings.Count(got, want) == len(b.Agents) && len(digests) == 1 {
					return
				}
				if time.Since(began) > 10*time.Minute {
					t.Fatalf("got %q, want %q on each of %d agents with equal entries, of which there are %d", got, want, len(b.Agents), len(digests))
				}
			}
		}
		for i := range 3 {
			start(i)
		}
		b.Sees(3, inmemory.Everyone, time.Minute)
		if _, err := b.Agents["n2"].Session().ServiceRegister(t.Context(), api.ServiceRegisterRequest{Definition: []byte(`{"name": "web"}`)}); err != nil {
			t.Fatal(err)
		}
		services("web passing")

		// Another member cannot take the service over.
		key := "_service/n2/web"
		forged := *b.Agents["n0"].Parts().KV.Get(key)
		forged.Version, forged.Writer = forged.Version+1000, "n1"
		e, err := kv.Decode(forged.Append(nil))
		if err != nil {
			t.Fatal(err)
		}
		b.Agents["n0"].Parts().KV.Receive(e.Append(nil))
		time.Sleep(10 * time.Second)
		for name, a := range b.Agents {
			if got := a.Parts().KV.Get(key); got.Writer != "n2" || got.Version <= forged.Version {
				t.Errorf("%s has an entry of %s, want one of n2 that is newer than the forged one", name, got.Writer)
			}
		}
		services("web passing")

		b.Stop("n2")
		b.AwaitEntries("", 10*time.Minute)
		start(2)
		services("web passing")
	})
}

// The original has forgotten the tombstone of a protection, so only the age of the backup shows that it was removed.
func TestOldBackupBringsNoForgottenDeletionBack(t *testing.T) {
	clustertest.WithFleet(t, func(t *testing.T, f clustertest.Fleet) {
		inv := f.Invitation("prod", 0)
		start := func(i int) {
			f.Start(inmemory.Name(i), inmemory.Addr(i), func(cfg *agent.Config) {
				f.InvitedConfig(inv, i)(cfg)
				cfg.KVTombstoneTTL = time.Hour
			})
			time.Sleep(10 * time.Second)
		}
		protect := func(remove bool) {
			_, err := f.Nth(0).Client().KVProtect(t.Context(), api.KVProtectRequest{Key: "a", Remove: remove})
			f.Must(err)
		}
		f.MarkFounder(inv, 0)
		start(0)
		start(2)
		f.Put(0, "a=1")
		protect(false)
		time.Sleep(time.Second)
		saved := api.KVRestoreRequest{Complete: time.Now(), Entries: []api.Entry{{Key: "a", Value: []byte("1")}, {Key: "_protect/a"}}}
		time.Sleep(time.Minute)
		protect(true)
		time.Sleep(65 * time.Minute)
		if e := f.Nth(0).Parts().KV.Get("_protect/a"); e != nil {
			t.Fatalf("the original still has %+v", e)
		}

		f.Part(1)
		start(1)
		f.Found(1, api.ClusterFoundRequest{Restoring: true}, true)
		_, err := f.Nth(1).Client().KVRestore(t.Context(), saved)
		f.Must(err)
		f.Found(1, api.ClusterFoundRequest{}, true)
		f.Want("_protect/a= a=1", 1)
		f.Part()
		time.Sleep(2 * time.Minute)
		f.Want("a=1", 0, 1, 2)
	})
}

// Entries and probes arrive on one socket. An agent whose store is busy still answers probes, and
// merges the entries later.
func TestProbesPassABusyStore(t *testing.T) {
	t.Parallel()
	agents := nodetest.Cluster(t, "n", 2, nil)
	busy, writer := agents[0], agents[1]
	clustertest.WriteEntry(t, writer, "a", "1")
	clustertest.WaitEntries(t, busy, "a=1")
	conn, err := net.Dial("udp", busy.GossipAddr())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()

	node.HoldStore(busy, func() {
		clustertest.WriteEntry(t, writer, "a", "2")
		const ping = "\x00\x81\xa5SeqNo\x07"
		for answers, began := 0, time.Now(); answers < 3; {
			if time.Since(began) > 30*time.Second {
				t.Fatal("the agent does not answer probes")
			}
			_, _ = conn.Write([]byte(ping))
			_ = conn.SetReadDeadline(time.Now().Add(time.Second))
			if _, err := conn.Read(make([]byte, 2048)); err == nil {
				answers++
			}
		}
	})
	clustertest.WaitEntries(t, busy, "a=2")
}
