package monitoring

import (
	"maps"
	"slices"

	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// Traffic adds the numbers of instances by service, state and traffic.
func (p *Page) Traffic(snap *view.Snapshot) {
	counts := map[[3]string]int{}
	for _, d := range service.SelectEach(snap.Candidates(service.Selector{})) {
		counts[[3]string{d.Instance.Name, string(d.State), string(d.Traffic)}]++
	}
	samples := make([]Sample, 0, len(counts))
	for _, key := range slices.SortedFunc(maps.Keys(counts), func(a, b [3]string) int { return slices.Compare(a[:], b[:]) }) {
		samples = append(samples, Sample{Value: float64(counts[key]), Labels: []string{"service", key[0], "state", key[1], "traffic", key[2]}})
	}
	p.Gauge("gossip_service_traffic", "Instances by state, and by whether they get traffic.", samples...)
}
