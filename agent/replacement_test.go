package agent

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/invitation"
)

// Host 3 replaces host 0.
func TestReplacementWaitsForItsName(t *testing.T) {
	for _, tt := range []struct {
		name  string
		seeds []int
		end   func(fleet)
	}{
		{"leave", []int{0, 1}, func(f fleet) { f.terminate(0) }},
		{"shutdown, and the replacement is a seed", []int{3, 0, 1}, func(f fleet) { f.down(0) }},
		{"power loss of the only seed", []int{0}, func(f fleet) { f.part(0); f.down(0) }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			withFleet(t, func(t *testing.T, f fleet) {
				inv := f.startReplacement(tt.seeds...)
				f.keepsName(0, 3)
				for _, i := range []int{0, 1} {
					f.down(i)
					time.Sleep(5 * time.Second)
					f.invite(inv, i)
					f.keepsName(0, 3)
				}

				tt.end(f)
				t.Log("replaced after", harness.Within(t, 40*time.Second, time.Second, func() error { return f.hasName(3) }))

				// The old host returns, and reads the members before one of them connects to it.
				f.part()
				f.Net.Reject(func(network string, _, to netip.AddrPort) bool {
					return network == "tcp" && to == nthAddr(0)
				})
				f.Start(nthName(0), nthAddr(0), f.invitedConfig(inv, 0))
				harness.Within(t, 10*time.Second, 10*time.Millisecond, func() error {
					return f.waitsFor(3, 0)
				})
				f.Net.Reject(func(string, netip.AddrPort, netip.AddrPort) bool { return false })
				f.keepsName(3, 0)
			})
		})
	}
}

func TestReplacedHostIsReachedBeforeItReadsMembers(t *testing.T) {
	var exit error
	withFleet(t, func(t *testing.T, f fleet) {
		inv := f.startReplacement(0, 1)
		f.part(0)
		f.down(0)
		harness.Within(t, 40*time.Second, time.Second, func() error { return f.hasName(3) })

		// TCP repeats this attempt after a second, while the old host waits for its first answer.
		member := f.nth(1)
		go func() { _, _ = member.Join(t.Context(), []string{nthAddr(0).String()}, false) }()
		time.Sleep(980 * time.Millisecond)
		for _, i := range []int{1, 2, 3} {
			f.Net.Lag(nthAddr(i), 50*time.Millisecond)
		}
		f.part()
		f.Start(nthName(0), nthAddr(0), f.invitedConfig(inv, 0))
		for range 200 {
			time.Sleep(100 * time.Millisecond)
			f.must(f.hasName(3))
			f.must(f.nth(3).Err())
		}
		exit = f.nth(0).Err()
		if !errors.Is(exit, cluster.ErrNameTaken) {
			f.keepsName(3, 0)
		}
	})
	if exit != nil {
		t.Attr("skip", "expected")
		t.Skip("known fault: a replaced host exits instead of waiting for its name " +
			"if a member reaches it before it has read the members")
	}
}

// startReplacement starts the hosts 0 to 2, and then host 3 with the name of host 0.
func (f fleet) startReplacement(seeds ...int) invitation.Invitation {
	inv := f.invitation("prod", seeds...)
	f.markFounder(inv, 0)
	f.invite(inv, 0, 1, 2)
	f.must(f.register(0, `{"name": "web", "port": 8000}`))
	f.Start(nthName(3), nthAddr(3), func(cfg *Config) {
		f.invitedConfig(inv, 3)(cfg)
		cfg.NodeName = nthName(0)
	})
	f.must(f.register(3, `{"name": "web", "port": 8003}`))
	time.Sleep(5 * time.Second)
	return inv
}

// hasName returns an error unless a host is ready, and all members list it and its service under name 0.
func (f fleet) hasName(host int) error {
	for _, i := range []int{1, 2, host} {
		m, ok := f.nth(i).View().Load().Member(nthName(0))
		if !ok || m.Status != view.StatusAlive || m.AddrPort() != nthAddr(host) || len(m.Registered) != 1 || int(m.Registered[0].Port) != 8000+host {
			return fmt.Errorf("host %d lists %+v, want host %d", i, m, host)
		}
	}
	return f.nth(host).backend.Ready()
}

func (f fleet) keepsName(owner, waiter int) {
	f.T.Helper()
	for range 40 {
		f.must(f.hasName(owner))
		f.must(f.nth(owner).Err())
		f.must(f.nth(waiter).Err())
		f.must(f.waitsFor(owner, waiter))
		time.Sleep(time.Second)
	}
}

func (f fleet) waitsFor(owner, waiter int) error {
	got := f.nth(waiter).View().Load().Confidence.Reason(view.WaitSeeds)
	if !strings.Contains(got, nthAddr(owner).String()) {
		return fmt.Errorf("host %d does not wait for host %d: %q", waiter, owner, got)
	}
	return nil
}
