package members

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
	"github.com/gossip/gossip/agent/internal/simulation/simnet"
)

// TestIsolatedPart: twenty agents are partitioned, in virtual time. Only the agents in the smaller
// part report that they are isolated. When the network is repaired, no agent does.
func TestIsolatedPart(t *testing.T) {
	for _, tt := range []struct {
		part, lost int // so many are on one side, or lost with their hosts
		isolated   int // how many say it
		within     time.Duration
		evidence   string // part of it
	}{
		{part: 1, isolated: 1, within: 20 * time.Second, evidence: "no sign of life from any of 19 other members"},
		{part: 6, isolated: 6, within: 2 * time.Minute, evidence: ""},
		{part: 10, isolated: 0, within: 2 * time.Minute},
		{lost: 8, isolated: 0, within: 2 * time.Minute},
	} {
		t.Run(fmt.Sprintf("%d apart, %d lost", tt.part, tt.lost), func(t *testing.T) {
			clustertest.Simulate(t, func(t *testing.T) {
				const n = 20
				b := clustertest.NewOn(t, simnet.New(simnet.Options{Seed: 1, Delay: time.Millisecond, Jitter: time.Millisecond}))
				defer b.End()
				name := func(i int) string { return fmt.Sprintf("n%02d", i) }
				addr := func(i int) netip.AddrPort {
					return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, byte(i + 1)}), 7946)
				}
				for i := range n {
					b.Start(name(i), addr(i), func(cfg *agent.Config) {
						if i > 0 {
							cfg.StartJoin = []string{addr(0).String()}
						}
					})
				}
				b.Sees(n, inmemory.Everyone, 5*time.Minute)
				time.Sleep(time.Minute)
				isolated := func() (in, out int, evidence string) {
					for i := range n - tt.lost {
						c := b.Agents[name(i)].Confidence()
						switch {
						case !c.Isolated:
						case i < tt.part:
							in++
							evidence = c.Evidence
						default:
							out++
						}
					}
					return in, out, evidence
				}
				check := func(when string, want int) {
					t.Helper()
					if in, out, evidence := isolated(); in != want || out != 0 || want > 0 && !strings.Contains(evidence, tt.evidence) {
						t.Errorf("%s: %d of those apart and %d others say that they are isolated, want %d and none; evidence %q", when, in, out, want, evidence)
					}
				}
				check("before", 0)
				b.Net.Partition(func(a netip.AddrPort) int {
					switch i := int(a.Addr().As4()[3]) - 1; {
					case i < tt.part:
						return 1
					case i >= n-tt.lost:
						return 2 + i // each for itself, which is as good as dead
					default:
						return 0
					}
				})
				start := time.Now()
				for time.Since(start) < tt.within {
					time.Sleep(time.Second)
					if in, out, _ := isolated(); out > 0 {
						t.Fatalf("after %v %d of the larger part say that they are isolated", time.Since(start), out)
					} else if in == tt.isolated && in > 0 {
						break
					}
				}
				check(fmt.Sprintf("after %v", time.Since(start)), tt.isolated)
				if tt.part == 1 {
					time.Sleep(2 * time.Minute) // until it lists no other member as alive
					if resp, err := b.Agents[name(0)].Session().KVStatus(t.Context(), api.KVStatusRequest{}); err != nil || resp.OK || resp.Isolated == "" {
						t.Errorf("the isolated agent compares its entries: %+v, %v", resp, err)
					}
				}
				b.Net.Partition(func(netip.AddrPort) int { return 0 })
				b.Sees(n, inmemory.Everyone, 10*time.Minute)
				time.Sleep(15 * time.Second)
				check("healed", 0)
			})
		})
	}
}
