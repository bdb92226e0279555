package monitoring

import (
	"maps"
	"slices"

	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// Traffic adds the numbers of instances by service, state and traffic. expected names the services
// that should have instances, because they have a release or a load balancer misses them.
func (p *Page) Traffic(snap *view.Snapshot, expected ...string) {
	counts := map[[3]string]int{}
	listed := map[string]bool{}
	candidates := snap.Candidates(service.Selector{})
	for _, d := range service.SelectEach(candidates) {
		counts[[3]string{d.Instance.Name, string(d.State), string(d.Traffic)}]++
		listed[d.Instance.Name] = true
	}

	// An expected service without instances still gets a series, with the value 0. It is the series
	// of instances that are down, because alerts test whether the series of active ones is absent.
	for _, name := range expected {
		if !listed[name] {
			counts[[3]string{name, string(service.StateDown), string(service.TrafficNone)}] = 0
		}
	}

	samples := make([]Sample, 0, len(counts))
	byLabels := func(a, b [3]string) int { return slices.Compare(a[:], b[:]) }
	for _, key := range slices.SortedFunc(maps.Keys(counts), byLabels) {
		samples = append(samples, Sample{
			Value:  float64(counts[key]),
			Labels: []string{"service", key[0], "state", key[1], "traffic", key[2]},
		})
	}
	p.Gauge("gossip_service_traffic", "Instances by state, and by whether they get traffic.", samples...)
}
