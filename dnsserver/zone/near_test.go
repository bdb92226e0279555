package zone_test

import (
	"slices"
	"testing"

	"github.com/gossip/gossip/dnsserver/zone"
)

func near(m *zone.Member) *zone.Member {
	m.Near = true
	return m
}

func TestOwnHostGetsNearInstancesUnderEachName(t *testing.T) {
	t.Parallel()
	web := zone.Service{Name: "web", Port: 80, Tags: []string{"v1"}, NearMinimum: 1}
	backup := zone.Service{Name: "web", Port: 81, Priority: 1}
	a, b := near(live("a", "10.0.0.1", web, backup)), live("b", "10.0.0.2", web)
	a.Tags = map[string]string{"env": "prod", "os": "linux"}
	b.Tags = a.Tags
	b.Addrs = addrs("10.0.0.2", "fd00::2")
	alias := live("c", "10.0.0.3", zone.Service{Name: "alias", Address: "web.service.gossip"})

	cfg := zone.Config{Origin: "gossip.", Datacenter: "eu", Alt: []string{"consul."}}
	us, err := zone.NewSite(cfg, "us")
	if err != nil {
		t.Fatal(err)
	}
	sites := zone.Sites{Zones: map[string]*zone.Zone{"us": us.Update(adds(a, b))}}
	z := configured(t, cfg, a, b, alias).WithSites(sites)

	const (
		nearA   = "0 A 10.0.0.1"
		allA    = "0 A 10.0.0.1, 0 A 10.0.0.2"
		nearSRV = "0 SRV 0 256 80 a.node.gossip."
		bothSRV = nearSRV + ", 0 SRV 0 256 80 b.node.gossip."
		allSRV  = bothSRV + ", 0 SRV 1 256 81 a.node.gossip."
	)
	ownHost := map[string]string{
		"web.service.gossip A":                   nearA,
		"v1.web.service.gossip A":                nearA,
		"prod.env.web.service.gossip A":          nearA,
		"linux.os.prod.env.web.service.gossip A": nearA,
		"web.query.gossip A":                     nearA,
		"web.service.eu.gossip A":                nearA,
		"web.service.consul A":                   nearA,
		"web.query.consul A":                     nearA,
		"alias.service.gossip A":                 nearA,
		"_web._tcp.service.gossip SRV":           nearSRV,
		"_active._web._tcp.service.gossip SRV":   nearSRV,
		"web.service.consul SRV":                 "0 SRV 1 1 80 a.node.consul.",

		"web.service.gossip AAAA": "0 AAAA fd00::2", // no near instance has such an address
		"_web._tcp.gossip SRV":    allSRV,
		"prod.env.tag.gossip A":   allA,
		"web.service.us.gossip A": allA,
		"web.service.us.consul A": allA,
	}
	others := map[string]string{
		"web.service.gossip A":                 allA,
		"web.query.gossip A":                   allA,
		"_web._tcp.service.gossip SRV":         allSRV,
		"_active._web._tcp.service.gossip SRV": bothSRV,
		"web.service.consul SRV":               "0 SRV 1 1 80 a.node.consul., 0 SRV 1 1 80 b.node.consul., 0 SRV 2 1 81 a.node.consul.",
	}
	for range 2 { // neither view may get the cached records of the other
		checkAnswers(t, z.ForOwnHost(), ownHost)
		checkAnswers(t, z, others)
	}

	sites.Routes = map[string]zone.Route{"web": {Site: "us"}}
	checkAnswers(t, z.WithSites(sites).ForOwnHost(), map[string]string{"web.query.gossip A": allA})
}

// The snippet for HAProxy appends each of these suffixes to its two names.
func TestNamesOfHAProxyExistInEachZone(t *testing.T) {
	t.Parallel()
	a := near(live("a", "10.0.0.1", zone.Service{Name: "web", Port: 80, NearMinimum: 1}))
	b := live("b", "10.0.0.2", zone.Service{Name: "web", Port: 81}, zone.Service{Name: "web", Port: 82, Priority: 1})
	cfg := zone.Config{Origin: "gossip.", Datacenter: "eu", Alt: []string{"consul."}}
	us, err := zone.NewSite(cfg, "us")
	if err != nil {
		t.Fatal(err)
	}
	sites := zone.Sites{Zones: map[string]*zone.Zone{"us": us.Update(adds(a, b))}}
	z := configured(t, cfg, a, b).WithSites(sites).ForOwnHost()

	for suffix, active := range map[string][]uint16{
		"gossip": {80}, "eu.gossip": {80}, "us.gossip": {80, 81},
		"consul": {80}, "eu.consul": {80}, "us.consul": {80, 81},
	} {
		for name, want := range map[string][]uint16{"_active._web._tcp.service.": active, "_web._tcp.": {80, 81, 82}} {
			var got []uint16
			if r := lookup(t, z, name+suffix, zone.TypeSRV); r.Answer != nil {
				for _, rr := range r.Answer.SRV {
					got = append(got, rr.Port)
				}
			}
			if slices.Sort(got); !slices.Equal(got, want) {
				t.Errorf("%s%s: got the ports %v, want %v", name, suffix, got, want)
			}
		}
	}
}

func TestHasNearOnlyWhileANearInstanceHasAMinimum(t *testing.T) {
	t.Parallel()
	plain := zone.Service{Name: "web", Port: 80}
	asks := zone.Service{Name: "web", Port: 80, NearMinimum: 1}
	z := newZone(t)
	for i, step := range []struct {
		member *zone.Member
		want   bool
	}{
		{near(live("a", "10.0.0.1", plain)), false},
		{near(live("a", "10.0.0.1", asks)), true},
		{live("a", "10.0.0.1", asks), false},
		{near(live("a", "10.0.0.1", asks)), true},
		{near(live("a", "10.0.0.1", plain)), false},
		{near(live("a", "10.0.0.1", asks)), true},
		{nil, false},
	} {
		z = z.Update([]zone.Change{{Name: "a", Member: step.member}})
		if z.HasNear() != step.want {
			t.Errorf("step %d: got %v", i, z.HasNear())
		}
	}
}
