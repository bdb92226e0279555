package agent

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/event"
)

// isolateLast separates the last of four agents from the others.
func (b *bubble) isolateLast() {
	b.Net.Partition(func(a netip.AddrPort) int { return a.Compare(nthAddr(3)) + 1 })
}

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
		others, isolated string // "|" separates alternatives
	}{
		"coalescing":                    {true, []string{"v2", "v3"}, time.Minute, "v2 v3", "v1 v2 v3|v1 v3"},
		"coalescing, same Lamport time": {true, []string{"v2"}, time.Minute, "v2", "v1 v2"},
		"coalescing, short partition":   {true, []string{"v2"}, 0, "v2", "v1 v2"},
		"no coalescing":                 {false, []string{"v2", "v3"}, time.Minute, "v2 v3 v1(late)", "v1 v2 v3"},
		"no coalescing, same time":      {false, []string{"v2"}, time.Minute, "v2 v1(late)", "v1 v2"},
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, 4, nil, func(t *testing.T, b *bubble) {
				cursors := map[string]*event.Cursor{}
				for name, a := range b.Agents {
					cursors[name] = a.events.Subscribe()
				}
				deploy := func(i int, release string) {
					if _, err := b.Agents[nthName(i)].cluster.UserEvent(t.Context(), "deploy", []byte(release), tt.coalesce); err != nil {
						t.Fatal(err)
					}
					time.Sleep(1200 * time.Millisecond)
				}
				b.isolateLast()
				deploy(3, "v1")
				for _, release := range tt.newer {
					deploy(0, release)
				}
				time.Sleep(tt.isolation)
				b.Net.Partition(func(netip.AddrPort) int { return 0 })
				time.Sleep(3 * time.Minute)
				for name, c := range cursors {
					want := tt.others
					if name == nthName(3) {
						want = tt.isolated
					}
					if got := deploys(c); !slices.Contains(strings.Split(want, "|"), got) {
						t.Errorf("%s ran %q, want %q", name, got, want)
					}
				}
			})
		})
	}
}

func TestWaitForEventDuringFailures(t *testing.T) {
	withCluster(t, 4, nil, func(t *testing.T, b *bubble) {
		wait := func(i int) (api.EventReceiptsResponse, error) {
			return b.Agents[nthName(i)].EventReceipts(t.Context(), api.EventReceiptsRequest{Name: "deploy", Coalesce: true, Wait: time.Minute})
		}
		b.isolateLast()
		resp, err := wait(0)
		if err != nil || resp.OK || resp.Receipts[3].Status != api.ReceiptDied || resp.NoHandler() {
			t.Errorf("a member fails in the meantime: %+v, %v", resp, err)
		}
		resp, err = wait(0)
		if err != nil || !resp.OK || !slices.Equal(resp.Down, []string{nthName(3)}) || !resp.NoHandler() {
			t.Errorf("a member was down before: %+v, %v", resp, err)
		}
		for _, after := range []time.Duration{0, 10 * time.Second, 10 * time.Minute} {
			time.Sleep(after)
			if resp, err = wait(3); err == nil && resp.OK {
				t.Errorf("success on the isolated agent after %v: %+v", after, resp)
			}
		}
		if err == nil || !strings.Contains(err.Error(), "not sent, because this agent is isolated") {
			t.Errorf("the isolated agent returns %v", err)
		}

		b.Start("new", nthAddr(9), func(cfg *Config) { cfg.RetryJoin = []string{nthAddr(8).String()} })
		_, err = b.Agents["new"].EventReceipts(t.Context(), api.EventReceiptsRequest{Name: "deploy"})
		if err == nil || !strings.Contains(err.Error(), "has not reached its cluster") {
			t.Errorf("an agent that has not joined returns %v", err)
		}
	})
}

// Gossip cannot carry a query that is larger than a packet, and Serf's profiles have no eager push.
func TestQueryLargerThanAPacket(t *testing.T) {
	change := func(c *Config) { c.Profile, c.QuerySizeLimit = "serf-lan", 8192 }
	withCluster(t, 3, change, func(t *testing.T, b *bubble) {
		_, records, err := b.Agents[nthName(0)].cluster.Query(t.Context(), api.QueryRequest{Name: "q", Payload: make([]byte, 4000), RequestAck: true})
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
