package monitoring

import "github.com/gossip/gossip/agent/api"

// RefusedInstances adds the instances of other sites that get no traffic because of their address.
func (p *Page) RefusedInstances(sites []api.Site) {
	var samples []Sample
	for _, site := range sites {
		count := 0
		for _, r := range site.Refused {
			count += r.Count
		}
		samples = append(samples, Sample{Value: float64(count), Labels: []string{"site", site.Name}})
	}
	p.Gauge("gossip_site_refused_instances",
		"Instances of another site that get no traffic because of their address; see 'gossip sites'.", samples...)
}
