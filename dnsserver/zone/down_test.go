package zone_test

import (
	"testing"

	"github.com/gossip/gossip/dnsserver/zone"
)

func TestQueryTellsDownFromNoData(t *testing.T) {
	t.Parallel()
	a := live("a", "10.0.0.1",
		zone.Service{Name: "web", Port: 80},
		zone.Service{Name: "web", Port: 81, Tags: []string{"v2", "v2.1"}, Critical: true},
		zone.Service{Name: "db", Port: 5432, Critical: true},
		zone.Service{Name: "drained", Drain: true},
		zone.Service{Name: "kept", Critical: true, KeepCritical: true},
		zone.Service{Name: "flapping", Flapping: true},
		zone.Service{Name: "backup", Priority: 1},
		alias("to-web", "web.service.gossip"), alias("to-db", "db.service.gossip"), alias("to-none", "none.service.gossip"))
	a.Tags = map[string]string{"dc": "eu", "env": "prod"}
	failed := live("failed", "10.0.0.2", zone.Service{Name: "lost"})
	failed.Down = true
	failed.Tags = map[string]string{"dc": "us"}
	z := configured(t, zone.Config{Datacenter: "dc1", Alt: []string{"consul"}}, a, failed).WithSites(zone.Sites{})

	for want, names := range map[zone.Outcome][]string{
		zone.Down: {
			"db.service.gossip", "_db._tcp.service.gossip", "drained.service.gossip", "lost.service.gossip",
			"v2.web.service.gossip", "v2.1.web.service.gossip", "eu.dc.db.service.gossip", "eu.dc.prod.env.db.service.gossip",
			"db.query.gossip", "db.service.dc1.gossip", "to-db.service.gossip", "to-none.service.gossip",
			"us.dc.tag.gossip", "failed.node.gossip", "failed.node.consul",
		},
		zone.NoData: {
			"web.service.gossip", "kept.service.gossip", "flapping.service.gossip", "backup.service.gossip",
			"eu.dc.prod.env.web.service.gossip", "web.query.gossip", "to-web.service.gossip", "eu.dc.tag.gossip",
			"a.node.gossip", "service.gossip", "gossip", "web.service.consul",
		},
		zone.NXDomain: {"none.service.gossip", "db.service.consul"},
	} {
		for _, name := range names {
			wire, err := zone.ParseName(name)
			if err != nil {
				t.Fatal(err)
			}
			if got := z.Query(wire, zone.TypeAAAA).Outcome; got != want {
				t.Errorf("Query of %s: got %v, want %v", name, got, want)
			}
			if want != zone.Down {
				continue
			}

			if got := z.Lookup(wire, zone.TypeAAAA).Outcome; got != zone.NoData {
				t.Errorf("Lookup of %s: got %v, want nodata", name, got)
			}
			if got := z.WithTrust(zone.Doubtful).Query(wire, zone.TypeAAAA).Outcome; got != zone.Unsure {
				t.Errorf("Query of %s in an incomplete zone: got %v, want unsure", name, got)
			}
		}
	}
}
