package gateway

import (
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/sites"
)

// TestKinship: which sources may replace the copy of a site with the members 1, 2 and 3.
func TestKinship(t *testing.T) {
	t.Parallel()
	type step struct {
		state  api.SiteState
		sample []uint32 // of the source
		want   string
	}
	const up, stale, down = api.SiteUp, api.SiteStale, api.SiteDown
	own, other, alone := []uint32{2, 3, 4}, []uint32{8, 9}, []uint32{1}
	for name, steps := range map[string][]step{
		"same cluster":         {{up, own, ""}, {stale, own, ""}, {down, own, ""}},
		"reinstalled agent":    {{up, own, ""}, {up, alone, loneAgent}, {stale, alone, loneAgent}, {stale, own, ""}},
		"all members replaced": {{up, own, ""}, {stale, other, ""}},
		"changed on purpose":   {{up, other, otherCluster}, {stale, other, otherCluster}, {down, other, ""}},
		"rival in an outage":   {{up, other, otherCluster}, {up, other, otherCluster}, {down, other, rivalCluster}, {up, own, ""}},
		"agent that has moved": {{up, own, ""}, {up, other, otherCluster}, {up, other, otherCluster}, {stale, other, otherCluster}},
	} {
		l, s, now := new(link), new(source), time.Now()
		for i, step := range steps {
			site, sample := &sites.Site{Status: sites.Status{State: step.state}}, []uint32{1, 2, 3}
			if step.state == up {
				site.Writer = "g"
			} else if step.state == down {
				sample = nil
			}
			s.sample, now = step.sample, now.Add(rivalTime)
			if l.identify(now, s, site, sample); s.refusal != step.want {
				t.Errorf("%s, step %d: %q, want %q", name, i, s.refusal, step.want)
			}
		}
	}
}
