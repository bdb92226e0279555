package node_test

import (
	"bytes"
	"fmt"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/keyfile"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
)

// deploys returns the payloads that have reached the handlers since the last call.
func deploys(c *event.Cursor) string {
	var got []string
	for e, _ := c.TryNext(); e != nil; e, _ = c.TryNext() {
		if u, ok := e.(*event.User); ok && u.Late {
			got = append(got, string(u.Payload)+"(late)")
		} else if ok {
			got = append(got, string(u.Payload))
		}
	}
	return strings.Join(got, " ")
}

// The isolated agent sends v1. Later, the others send newer releases.
func TestOldEventAfterPartition(t *testing.T) {
	for name, tt := range map[string]struct {
		coalesce         bool
		newer            []string
		isolation        time.Duration
		others, isolated string
	}{
		"coalescing":                    {true, []string{"v2", "v3"}, time.Minute, "v2 v3", "v1 v2 v3"},
		"coalescing, same Lamport time": {true, []string{"v2"}, time.Minute, "v2", "v1 v2"},
		"coalescing, short partition":   {true, []string{"v2"}, 0, "v2", "v1 v2"},
		"no coalescing":                 {false, []string{"v2", "v3"}, time.Minute, "v2 v3 v1(late)", "v1 v2 v3"},
		"no coalescing, same time":      {false, []string{"v2"}, time.Minute, "v2 v1(late)", "v1 v2"},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.WithCluster(t, 4, nil, func(t *testing.T, b *clustertest.Cluster) {
				cursors := map[string]*event.Cursor{}
				for name, a := range b.Agents {
					cursors[name] = a.Parts().Events.Subscribe()
				}
				deploy := func(i int, release string) {
					if _, err := b.Agents[inmemory.Name(i)].Parts().Cluster.UserEvent(t.Context(), "deploy", []byte(release), tt.coalesce); err != nil {
						t.Fatal(err)
					}
					time.Sleep(1200 * time.Millisecond)
				}
				b.IsolateLast()
				deploy(3, "v1")
				for _, release := range tt.newer {
					deploy(0, release)
				}
				time.Sleep(tt.isolation)
				b.Net.Partition(func(netip.AddrPort) int { return 0 })
				time.Sleep(3 * time.Minute)
				for name, c := range cursors {
					want := tt.others
					if name == inmemory.Name(3) {
						want = tt.isolated
					}
					if got := deploys(c); got != want {
						t.Errorf("%s ran %q, want %q", name, got, want)
					}
				}
			})
		})
	}
}

// Gossip cannot carry a query that is larger than a packet, and Serf's profiles have no eager push.
func TestQueryLargerThanAPacket(t *testing.T) {
	change := func(c *agent.Config) { c.Profile, c.QuerySizeLimit = "serf-lan", 8192 }
	clustertest.WithCluster(t, 3, change, func(t *testing.T, b *clustertest.Cluster) {
		_, records, err := b.Agents[inmemory.Name(0)].Parts().Cluster.Query(t.Context(), api.QueryRequest{Name: "q", Payload: make([]byte, 4000), RequestAck: true})
		if err != nil {
			t.Fatal(err)
		}
		acks := 0
		for r := range records {
			if r.Type == "ack" {
				acks++
			}
		}
		if acks != 3 {
			t.Errorf("%d of 3 members have received the query", acks)
		}
	})
}

func TestNewSeedsLoseNoEvent(t *testing.T) {
	clustertest.EachGuard(t, func(t *testing.T, f clustertest.Fleet, p clustertest.Place) {
		f.Run(p.With(0), 0, 1, 2)
		f.Put(0, "a=1")
		f.Down(2)
		f.Must(f.Nth(0).Session().UserEvent("deploy", nil, false))
		f.Run(p.With(1), 2)
		if events, _ := f.Nth(2).Parts().Backend.As(access.Caller{Level: access.Read}).UserEvents(); len(events) != 1 {
			t.Errorf("got the events %v", events)
		}
	})
}

// The founder is alone at first, so nothing empties its queue of queries.
func TestFirstJoinerRunsNoOldQueries(t *testing.T) {
	clustertest.WithFleet(t, func(t *testing.T, f clustertest.Fleet) {
		inv, next := f.Invitation("prod", 0), bytes.Repeat([]byte{7}, 32)
		f.MarkFounder(inv, 0)
		f.Invite(inv, 0)
		_, err := f.Nth(0).Session().Query(t.Context(), api.QueryRequest{Name: "restart", Timeout: time.Second})
		f.Must(err)
		time.Sleep(time.Minute)
		f.RotateKey(0, inv.Key, next)
		inv.Key = next
		cursor := f.Start(inmemory.Name(1), inmemory.Addr(1), f.InvitedConfig(inv, 1)).Parts().Events.Subscribe()
		time.Sleep(10 * time.Second)
		if keys, err := keyfile.Read(filepath.Join(f.DataDir(1), config.KeyringName)); err != nil || len(keys) != 1 {
			t.Errorf("the joiner has %d keys, %v", len(keys), err)
		}
		for e, _ := cursor.TryNext(); e != nil; e, _ = cursor.TryNext() {
			if q, ok := e.(*event.Query); ok {
				t.Errorf("the joiner runs the query %s", q.Name)
			}
		}
	})
}

func TestHostThatHasLeftRunsNoEventOfItsAbsence(t *testing.T) {
	clustertest.WithFleet(t, func(t *testing.T, f clustertest.Fleet) {
		inv := f.Invitation("prod", 0)
		f.MarkFounder(inv, 0)
		f.Invite(inv, 0, 1, 2)
		f.Leave(0, 1)
		send := func(name string) {
			err := f.Nth(2).Session().UserEvent(name, nil, false)
			f.Must(err)
			time.Sleep(10 * time.Second)
		}
		send("missed")
		cursor := f.Start(inmemory.Name(1), inmemory.Addr(1), f.InvitedConfig(inv, 1)).Parts().Events.Subscribe()
		time.Sleep(10 * time.Second)
		send("new")
		var names []string
		for e, _ := cursor.TryNext(); e != nil; e, _ = cursor.TryNext() {
			if user, ok := e.(*event.User); ok {
				names = append(names, user.Name)
			}
		}
		if fmt.Sprint(names) != "[new]" {
			t.Errorf("it runs %v", names)
		}
	})
}
