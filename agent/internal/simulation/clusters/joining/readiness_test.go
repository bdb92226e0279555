package joining

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
	"github.com/gossip/gossip/agent/internal/view"
)

func TestHealthArrivesWithoutUDP(t *testing.T) {
	clustertest.WithServices(t, 3, nil, func(t *testing.T, b *clustertest.Cluster) {
		b.Net.Reject(func(network string, _, to netip.AddrPort) bool { return network == "udp" && to == inmemory.Addr(2) })
		time.Sleep(time.Minute)
		b.FailCheck(0)
		time.Sleep(3 * time.Second)
		if got := clustertest.WebStatus(b.Nth(2).View().Load(), 0); got != "critical" {
			t.Errorf("the service is %q, want critical", got)
		}
	})
}

// New agents also meet each other, and their empty stores are equal.
func TestNewAgentsDenyNothing(t *testing.T) {
	clustertest.WithServices(t, 2, nil, func(t *testing.T, b *clustertest.Cluster) {
		for i := range 20 {
			b.Write(inmemory.Name(0), fmt.Sprint("key", i), strings.Repeat("x", 20_000))
		}
		time.Sleep(5 * time.Second)
		watch := func(a *clustertest.Agent) {
			clustertest.EachRevision(a, func(snap *view.Snapshot) {
				if _, joined := snap.Member(inmemory.Name(0)); !joined {
					return
				}
				if snap.Confidence.Synced && clustertest.WebStatus(snap, 0) != "passing" {
					t.Errorf("%s is ready without the service at revision %d", snap.Local, snap.Rev)
				}
				list, err := a.Session().KVList(t.Context(), api.KVListRequest{Prefix: true, NoData: true})
				if err == nil && len(list.Entries) != 20 {
					t.Errorf("%s lists %d of 20 entries", snap.Local, len(list.Entries))
				}
			})
		}
		for i := 2; i < 8; i++ {
			b.StartNth(i, nil)
			watch(b.Nth(i))
		}
		alone := b.Start(inmemory.Name(8), inmemory.Addr(8), nil)
		watch(alone)
		if _, err := alone.Join(t.Context(), []string{inmemory.Addr(0).String()}, false); err != nil || !alone.Confidence().Synced {
			t.Errorf("after a join: %v, %+v", err, alone.Confidence())
		}
		time.Sleep(3 * time.Second)
		for name, a := range b.Agents {
			if c := a.View().Load().Confidence; !c.Synced {
				t.Errorf("%s is not ready: %+v", name, c)
			}
		}
	})
}

// Large values need TCP. The members stay alive without it.
func TestFailedComparisonsAreReported(t *testing.T) {
	clustertest.WithServices(t, 3, nil, func(t *testing.T, b *clustertest.Cluster) {
		b.Net.Reject(func(network string, from, _ netip.AddrPort) bool {
			return network == "tcp" && from.Addr() == inmemory.Addr(2).Addr()
		})
		b.Write(inmemory.Name(0), "large", strings.Repeat("x", 20_000))
		time.Sleep(time.Minute)
		for i := range 3 {
			c := b.Nth(i).View().Load().Confidence
			if strings.Contains(c.Distrust(), "cannot compare") != (i == 2) {
				t.Errorf("agent %d reports %q", i, c.Distrust())
			}
		}
		b.Net.Reject(func(string, netip.AddrPort, netip.AddrPort) bool { return false })
		time.Sleep(5 * time.Second)
		if c := b.Nth(2).View().Load().Confidence; c.Distrust() != "" {
			t.Errorf("after the repair: %s", c.Distrust())
		}
	})
}

// The agent's own probes still succeed by TCP, but no answer to a comparison arrives.
func TestClosedPortEndsReadiness(t *testing.T) {
	clustertest.WithServices(t, 4, nil, func(t *testing.T, b *clustertest.Cluster) {
		for range 3 {
			b.Net.Reject(func(_ string, _, to netip.AddrPort) bool { return to == inmemory.Addr(2) })
			time.Sleep(45 * time.Second)
			if c := b.Nth(2).Confidence(); !c.Isolated {
				t.Errorf("with a closed port: %+v", c)
			}
			b.Net.Reject(func(string, netip.AddrPort, netip.AddrPort) bool { return false })
			time.Sleep(30 * time.Second)
			if c := b.Nth(2).Confidence(); c.Isolated {
				t.Errorf("with an open port: %+v", c)
			}
		}
	})
}
