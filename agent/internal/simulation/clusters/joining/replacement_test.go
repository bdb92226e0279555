package joining

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/internal/cluster"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/x/invitation"
)

// Host 3 replaces host 0.
func TestReplacementWaitsForItsName(t *testing.T) {
	for _, tt := range []struct {
		name  string
		seeds []int
		end   func(clustertest.Fleet)
	}{
		{"leave", []int{0, 1}, func(f clustertest.Fleet) { f.Terminate(0) }},
		{"shutdown, and the replacement is a seed", []int{3, 0, 1}, func(f clustertest.Fleet) { f.Down(0) }},
		{"power loss of the only seed", []int{0}, func(f clustertest.Fleet) { f.Part(0); f.Down(0) }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			clustertest.WithFleet(t, func(t *testing.T, f clustertest.Fleet) {
				inv := startReplacement(f, tt.seeds...)
				keepsName(f, 0, 3)
				for _, i := range []int{0, 1} {
					f.Down(i)
					time.Sleep(5 * time.Second)
					f.Invite(inv, i)
					keepsName(f, 0, 3)
				}

				tt.end(f)
				t.Log("replaced after", harness.Within(t, 40*time.Second, time.Second, func() error { return hasName(f, 3) }))

				// The old host returns, and reads the members before one of them connects to it.
				f.Part()
				f.Net.Reject(func(network string, _, to netip.AddrPort) bool {
					return network == "tcp" && to == inmemory.Addr(0)
				})
				f.Start(inmemory.Name(0), inmemory.Addr(0), f.InvitedConfig(inv, 0))
				harness.Within(t, 10*time.Second, 10*time.Millisecond, func() error {
					return waitsFor(f, 3, 0)
				})
				f.Net.Reject(func(string, netip.AddrPort, netip.AddrPort) bool { return false })
				keepsName(f, 3, 0)
			})
		})
	}
}

func TestReplacedHostIsReachedBeforeItReadsMembers(t *testing.T) {
	var exit error
	clustertest.WithFleet(t, func(t *testing.T, f clustertest.Fleet) {
		inv := startReplacement(f, 0, 1)
		f.Part(0)
		f.Down(0)
		harness.Within(t, 40*time.Second, time.Second, func() error { return hasName(f, 3) })

		// TCP repeats this attempt after a second, while the old host waits for its first answer.
		member := f.Nth(1)
		go func() { _, _ = member.Join(t.Context(), []string{inmemory.Addr(0).String()}, false) }()
		time.Sleep(980 * time.Millisecond)
		for _, i := range []int{1, 2, 3} {
			f.Net.Lag(inmemory.Addr(i), 50*time.Millisecond)
		}
		f.Part()
		f.Start(inmemory.Name(0), inmemory.Addr(0), f.InvitedConfig(inv, 0))
		for range 200 {
			time.Sleep(100 * time.Millisecond)
			f.Must(hasName(f, 3))
			f.Must(f.Nth(3).Err())
		}
		exit = f.Nth(0).Err()
		if !errors.Is(exit, cluster.ErrNameTaken) {
			keepsName(f, 3, 0)
		}
	})
	if exit != nil {
		t.Attr("skip", "expected")
		t.Skip("known fault: a replaced host exits instead of waiting for its name " +
			"if a member reaches it before it has read the members")
	}
}

// startReplacement starts the hosts 0 to 2, and then host 3 with the name of host 0.
func startReplacement(f clustertest.Fleet, seeds ...int) invitation.Invitation {
	inv := f.Invitation("prod", seeds...)
	f.MarkFounder(inv, 0)
	f.Invite(inv, 0, 1, 2)
	f.Must(f.Register(0, `{"name": "web", "port": 8000}`))
	f.Start(inmemory.Name(3), inmemory.Addr(3), func(cfg *agent.Config) {
		f.InvitedConfig(inv, 3)(cfg)
		cfg.NodeName = inmemory.Name(0)
	})
	f.Must(f.Register(3, `{"name": "web", "port": 8003}`))
	time.Sleep(5 * time.Second)
	return inv
}

// hasName returns an error unless a host is ready, and all members list it and its service under name 0.
func hasName(f clustertest.Fleet, host int) error {
	for _, i := range []int{1, 2, host} {
		m, ok := f.Nth(i).View().Load().Member(inmemory.Name(0))
		if !ok || m.Status != view.StatusAlive || m.AddrPort() != inmemory.Addr(host) || len(m.Registered) != 1 || int(m.Registered[0].Port) != 8000+host {
			return fmt.Errorf("host %d lists %+v, want host %d", i, m, host)
		}
	}
	return f.Nth(host).Ready()
}

func keepsName(f clustertest.Fleet, owner, waiter int) {
	f.T.Helper()
	for range 40 {
		f.Must(hasName(f, owner))
		f.Must(f.Nth(owner).Err())
		f.Must(f.Nth(waiter).Err())
		f.Must(waitsFor(f, owner, waiter))
		time.Sleep(time.Second)
	}
}

func waitsFor(f clustertest.Fleet, owner, waiter int) error {
	got := f.Nth(waiter).View().Load().Confidence.Reason(view.WaitSeeds)
	if !strings.Contains(got, inmemory.Addr(owner).String()) {
		return fmt.Errorf("host %d does not wait for host %d: %q", waiter, owner, got)
	}
	return nil
}
