package zone_test

import (
	"net/netip"
	"strings"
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
			wire := wireName(name)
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

// c-ares caches a plain empty answer for an hour, even if the other type has records.
func TestTypeIsDownWhileItsInstancesGetNoTraffic(t *testing.T) {
	t.Parallel()
	tags := map[string]string{"dc": "eu", "env": "prod"}
	four := live("four", "10.0.0.1", zone.Service{Name: "web"})
	four.Tags = tags
	sources := map[string]struct {
		member, address string
		resolved        []netip.Addr
	}{
		"of the member":   {member: "fd00::2"},
		"of the instance": {member: "10.0.0.2", address: "fd00::9"},
		"of a host name":  {member: "10.0.0.2", address: "web.example", resolved: addrs("fd00::9")},
	}

	for reason, exclude := range map[string]func(*zone.Member){
		"critical": func(m *zone.Member) { m.Services[0].Critical = true },
		"drained":  func(m *zone.Member) { m.Services[0].Drain = true },
		"flapping": func(m *zone.Member) { m.Services[0].Flapping = true },
		"backup":   func(m *zone.Member) { m.Services[0].Priority = 1 },
		"leaving":  func(m *zone.Member) { m.Live = false },
		"failed":   func(m *zone.Member) { m.Down = true },
	} {
		for source, from := range sources {
			six := func() *zone.Member {
				m := live("Six", from.member, zone.Service{Name: "web", Address: from.address, Resolved: from.resolved})
				m.Tags = tags
				return m
			}
			excluded := six()
			exclude(excluded)
			usable := configured(t, zone.Config{Alt: []string{"consul"}}, four, six())
			down := usable.Update(adds(excluded))

			for state, tt := range map[string]struct {
				zone *zone.Zone
				want zone.Outcome
			}{
				"usable":                {usable, zone.Success},
				"excluded":              {down, zone.Down},
				"in an incomplete zone": {down.WithTrust(zone.Doubtful), zone.Down},
				"with another label":    {down.Update(adds(live("six", "10.0.0.3"))), zone.Down},
				"removed":               {down.Update([]zone.Change{{Name: "Six"}}), zone.NoData},
			} {
				for _, name := range []string{"web.service.gossip", "web.service.consul", "eu.dc.prod.env.web.service.gossip"} {
					if got := tt.zone.Query(wireName(name), zone.TypeAAAA).Outcome; got != tt.want {
						t.Errorf("%s, address %s, %s: %s is %v, want %v", reason, source, state, name, got, tt.want)
					}
				}
			}
		}
	}
}

func TestOnlyTypesOfInstancesAreDown(t *testing.T) {
	t.Parallel()
	up := live("up", "10.0.0.1", zone.Service{Name: "web"}, zone.Service{Name: "web", Port: 80, Drain: true},
		zone.Service{Name: "four"}, zone.Service{Name: "four", Critical: true})
	up.Tags = map[string]string{"dc": "eu"}
	failed := live("failed", "10.0.0.2")
	failed.Down = true
	failed.Tags = up.Tags
	moved := *failed
	moved.Addrs = addrs("fd00::2")
	z := newZone(t, up, failed).Update(adds(&moved))

	for question, want := range map[string]zone.Outcome{
		"web.service.gossip SRV":       zone.Down,
		"_web._tcp.service.gossip SRV": zone.Down,
		"eu.dc.tag.gossip AAAA":        zone.Down,
		"four.service.gossip AAAA":     zone.NoData,
		"four.service.gossip SRV":      zone.NoData,
		"web.service.gossip TXT":       zone.NoData,
		"_web._tcp.service.gossip A":   zone.NoData,
	} {
		name, qtype, _ := strings.Cut(question, " ")
		if got := z.Query(wireName(name), types[qtype]).Outcome; got != want {
			t.Errorf("%s: got %v, want %v", question, got, want)
		}
	}
}
