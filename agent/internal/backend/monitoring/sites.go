package monitoring

import (
	"time"

	"github.com/gossip/gossip/agent/api"
)

// Sites adds the states of other sites, and the services that have failed over to them.
func (p *Page) Sites(sites []api.Site, failovers []api.Failover) {
	var up, age, instances, roundTrip, gateways, problems, faults, expiry, active []Sample
	for _, site := range sites {
		sample := func(s Sample, labels ...string) Sample {
			s.Labels = append([]string{"site", site.Name}, labels...)
			return s
		}

		up = append(up, sample(Bool(site.State == api.SiteUp)))
		instances = append(instances, sample(Value(site.Instances)))
		if site.Age != nil {
			age = append(age, sample(Value(time.Duration(*site.Age).Seconds())))
		}
		if site.RoundTrip > 0 {
			roundTrip = append(roundTrip, sample(Value(time.Duration(site.RoundTrip).Seconds())))
		}

		for _, g := range site.Gateways {
			gateways = append(gateways, sample(Bool(g.Connected), "gateway", g.Node))
			problems = append(problems, sample(Value(len(g.Problems)), "gateway", g.Node))
			faults = append(faults, sample(Value(len(g.Faults)), "gateway", g.Node))
			if !g.Expires.IsZero() {
				expiry = append(expiry, sample(Value(float64(g.Expires.Unix())), "gateway", g.Node))
			}
		}
	}

	for _, f := range failovers {
		active = append(active, Sample{Value: 1, Labels: []string{"service", f.Service, "site", f.Site}})
	}

	p.Gauge("gossip_site_up", "1 if the copy of another site is current.", up...)
	p.Gauge("gossip_site_copy_age_seconds", "Time since the copy was current; 0 while the site is up.", age...)
	p.Gauge("gossip_site_instances", "Instances in the copy.", instances...)
	p.Gauge("gossip_site_round_trip_seconds", "Round trip from the nearest gateway.", roundTrip...)
	p.Gauge("gossip_site_gateway_connected", "1 if a gateway follows the site.", gateways...)
	p.Gauge("gossip_site_gateway_problems", "Problems that a gateway reports; see 'gossip sites'.", problems...)
	p.Gauge("gossip_site_gateway_faults", "Problems that will end a connection that still works.", faults...)
	p.Gauge("gossip_site_gateway_expiry_timestamp_seconds",
		"When the first token or certificate of the link expires.", expiry...)
	p.Gauge("gossip_failover_active", "1 for a service whose clients get the instances of another site.", active...)
}

// FailoverChecks adds whether the failover rules can work.
func (p *Page) FailoverChecks(checks []api.FailoverCheck) {
	var works, standby []Sample
	for _, c := range checks {
		works = append(works, Sample{Value: Bool(c.Level != api.LevelFault).Value, Labels: []string{"rule", c.Rule}})
		for _, f := range c.Services {
			standby = append(standby, Sample{
				Value:  float64(f.Healthy),
				Labels: []string{"rule", c.Rule, "service", f.Service},
			})
		}
	}
	p.Gauge("gossip_failover_rule_works", "1 if the rule can work; see 'gossip failover check'.", works...)
	p.Gauge("gossip_failover_standby_instances", "Healthy instances in the site that would take over.", standby...)
}
