package agent

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/simulation/harness"
	"github.com/gossip/gossip/agent/internal/view"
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
				inv := f.invitation("prod", tt.seeds...)
				f.markFounder(inv, 0)
				f.invite(inv, 0, 1, 2)
				f.must(f.register(0, `{"name": "web", "port": 8000}`))
				f.Start(nthName(3), nthAddr(3), func(cfg *Config) {
					f.invitedConfig(inv, 3)(cfg)
					cfg.NodeName = nthName(0)
				})
				f.must(f.register(3, `{"name": "web", "port": 8003}`))
				time.Sleep(5 * time.Second)
				f.keepsName(0, 3)
				for _, i := range []int{0, 1} {
					f.down(i)
					time.Sleep(5 * time.Second)
					f.invite(inv, i)
					f.keepsName(0, 3)
				}

				tt.end(f)
				t.Log("replaced after", harness.Within(t, 40*time.Second, time.Second, func() error { return f.hasName(3) }))

				// A connection from before the takeover can reach the old agent before its first look. It then
				// loses the vote and exits, instead of waiting. In both cases, the replacement must stay.
				f.part()
				f.Start(nthName(0), nthAddr(0), f.invitedConfig(inv, 0))
				for range 200 {
					time.Sleep(100 * time.Millisecond)
					f.must(f.hasName(3))
					f.must(f.nth(3).Err())
				}
				f.down(0)
				f.invite(inv, 0)
				f.keepsName(3, 0)
			})
		})
	}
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
		if got := f.nth(waiter).View().Load().Confidence.Reason(view.WaitSeeds); !strings.Contains(got, nthAddr(owner).String()) {
			f.T.Fatalf("host %d does not wait for host %d: %q", waiter, owner, got)
		}
		time.Sleep(time.Second)
	}
}
