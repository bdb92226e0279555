package zone_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/dnsserver/zone"
)

// withSites returns a zone in eu, with the sites us (up), ap (stale) and za (down).
func withSites(t testing.TB) *zone.Zone {
	cfg := zone.Config{Origin: "gossip.", Datacenter: "eu", Alt: []string{"consul."}, ServiceTTL: time.Minute}
	fill := func(z *zone.Zone, err error, network byte) *zone.Zone {
		if err != nil {
			t.Fatal(err)
		}
		return z.Update([]zone.Change{{Name: "a", Member: &zone.Member{
			Live: true, Addrs: []netip.Addr{netip.AddrFrom4([4]byte{10, network, 0, 1})},
			Services: []zone.Service{{Name: "web", Port: 80, Tags: []string{"v1"}}, {Name: "db", Port: 1}},
		}}})
	}
	sites := zone.Sites{Zones: map[string]*zone.Zone{}, Routes: map[string]zone.Route{"web": {Site: "us"}, "lost": {Unsure: true}}}
	for i, name := range []string{"us", "ap", "za"} {
		z, err := zone.NewSite(cfg, name)
		sites.Zones[name] = fill(z, err, byte(i+1)).WithTrust([]zone.Trust{zone.Trusted, zone.Doubtful, zone.NotReady}[i])
	}
	z, err := zone.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return fill(z.WithSites(sites), nil, 0) // an update keeps the sites
}

func TestSites(t *testing.T) {
	t.Parallel()
	z := withSites(t)
	for name, want := range map[string]string{
		"web.service.gossip":        "[10.0.0.1] 60",
		"web.service.eu.gossip":     "[10.0.0.1] 60",
		"WEB.service.US.gossip":     "[10.1.0.1] 60",
		"v1.web.service.us.gossip":  "[10.1.0.1] 60",
		"a.node.us.gossip":          "[10.1.0.1] 0",
		"web.service.us.dc.consul":  "[10.1.0.1] 60",
		"web.service.ap.gossip":     "[10.2.0.1] 5 stale",
		"web.service.ap.consul":     "[10.2.0.1] 5 stale",
		"none.service.us.gossip":    "nxdomain",
		"none.service.ap.gossip":    "unsure",
		"web.service.za.gossip":     "unsure",
		"web.service.za.consul":     "unsure",
		"web.service.xx.gossip":     "unsure",
		"web.service.us.eu.gossip":  "nxdomain",
		"web.service.xx.dc.consul":  "unsure",
		"web.query.xx.consul":       "unsure",
		"_web._tcp.xx.consul":       "unsure",
		"none.service.eu.consul":    "nxdomain",
		"web.service.gossip.gossip": "nxdomain",
		"web.service.consul.gossip": "nxdomain",
		"www.example.com.gossip":    "nxdomain",
		"none.service.tag.gossip":   "nxdomain",
		"none.node.service.gossip":  "nxdomain",
		"web.service._xx.gossip":    "nxdomain",
		"service.xx.gossip":         "nxdomain",
		"none.service.us.consul":    "nxdomain",
		"web.service.xx.us.consul":  "nxdomain",
		"none.query.eu.consul":      "nxdomain",
		"v1.web.query.eu.consul":    "nxdomain",
		"status.us.gossip":          "nxdomain",
		"us.gossip":                 "nodata",
		"service.us.gossip":         "nodata",

		"web.query.gossip":    "[10.1.0.1] 60",
		"web.query.consul":    "[10.1.0.1] 60",
		"web.query.eu.gossip": "[10.1.0.1] 60",
		"web.query.ap.gossip": "[10.2.0.1] 5 stale",
		"db.query.gossip":     "[10.0.0.1] 60",
		"lost.query.gossip":   "unsure",
		"lost.query.consul":   "unsure",
		"none.query.gossip":   "nxdomain",
		"v1.web.query.gossip": "nxdomain",
		"query.gossip":        "nodata",

		"_web._tcp.query.gossip":      "a.node.us.gossip.",
		"_web._tcp.query.consul":      "a.node.us.consul.",
		"_web._tcp.service.us.gossip": "a.node.us.gossip.",
		"_web._tcp.us.consul":         "a.node.us.consul.",
	} {
		wire, err := zone.ParseName(name)
		if err != nil {
			t.Fatal(err)
		}
		r := z.Lookup(wire, map[bool]zone.Type{false: zone.TypeA, true: zone.TypeSRV}[name[0] == '_'])
		got := r.Outcome.String()
		if set := r.Answer; set != nil && set.Type == zone.TypeSRV {
			got = set.SRV[0].Target.Name
		} else if set != nil {
			got = fmt.Sprint(set.Addrs, " ", set.TTL, map[bool]string{true: " stale"}[set.Stale])
		}
		if origin := r.Zone.Origin(); got != want || origin != name[len(name)-len("gossip"):]+"." {
			t.Errorf("%s: %s in %s, want %s", name, got, origin, want)
		}
	}
}

// A server without sites neither denies their names, nor answers them with local instances.
func TestUnknownSites(t *testing.T) {
	t.Parallel()
	z := withSites(t).WithSites(zone.Sites{Unknown: true})
	for name, want := range map[string]zone.Outcome{
		"web.service.gossip": zone.Success, "web.service.eu.consul": zone.Success, "none.service.gossip": zone.NXDomain,
		"web.service.us.gossip": zone.Unsure, "web.service.eu.gossip": zone.Unsure, "web.service.us.consul": zone.Unsure,
		"web.query.gossip": zone.Unsure, "query.gossip": zone.Unsure, "web.query.consul": zone.Unsure, "web.query.eu.consul": zone.Unsure,
	} {
		wire, err := zone.ParseName(name)
		if err != nil {
			t.Fatal(err)
		}
		if got := z.Lookup(wire, zone.TypeA).Outcome; got != want {
			t.Errorf("%s: %v, want %v", name, got, want)
		}
	}
}

// A site that does not export a service may still run it, so the name must not be denied.
func TestWithheldServices(t *testing.T) {
	t.Parallel()
	us, err := zone.NewSite(zone.Config{Origin: "gossip."}, "us")
	if err != nil {
		t.Fatal(err)
	}
	z := newZone(t).WithSites(zone.Sites{
		Zones:     map[string]*zone.Zone{"us": us.Update(adds(live("a", "10.1.0.1", zone.Service{Name: "web"})))},
		Withholds: func(site, service string) bool { return site != "us" || service != "public" },
	})

	checkAnswers(t, z, map[string]string{
		"web.service.us.gossip A":            "0 A 10.1.0.1",
		"secret.service.us.gossip A":         "unsure",
		"v1.secret.service.us.gossip A":      "unsure",
		"_secret._tcp.service.us.gossip SRV": "unsure",
		"public.service.us.gossip A":         "nxdomain",
		"v1.public.service.us.gossip A":      "nxdomain",
		"_public._tcp.service.us.gossip SRV": "nxdomain",
		"_v1.service.us.gossip SRV":          "nxdomain",
		"secret.node.us.gossip A":            "nxdomain",
		"secret.service.dc1.gossip A":        "nxdomain",
	})
}

func TestRoutesOfQueries(t *testing.T) {
	t.Parallel()
	cfg := zone.Config{Origin: "gossip.", ServiceTTL: time.Minute}
	services := []zone.Service{
		{Name: "web", Port: 80}, {Name: "db"}, {Name: "cache"}, {Name: "mail"}, alias("www", "a.node.gossip"),
	}
	us, err := zone.NewSite(cfg, "us")
	if err != nil {
		t.Fatal(err)
	}
	z := configured(t, cfg, live("a", "10.0.0.1", services...)).WithSites(zone.Sites{
		Zones:  map[string]*zone.Zone{"us": us.Update(adds(live("u", "10.1.0.1", services...)))},
		Routes: map[string]zone.Route{"db": {}, "cache": {Unsure: true}, "mail": {Site: "gone"}},
		Others: zone.Route{Site: "us"},
	})

	checkAnswers(t, z, map[string]string{
		"web.query.gossip A":         "60 A 10.1.0.1",
		"_web._udp.query.gossip SRV": "60 SRV 0 256 80 u.node.us.gossip.",
		"db.query.gossip A":          "60 A 10.0.0.1",
		"_db._udp.query.gossip SRV":  "nodata",
		"db.query.us.gossip A":       "60 A 10.1.0.1",
		"cache.query.gossip A":       "60 A 10.0.0.1", // local records are not stale
		"mail.query.gossip A":        "60 A 10.0.0.1",
		"www.query.gossip A":         "0 A 10.0.0.1",
	})
	checkAnswers(t, z.WithTrust(zone.NotReady), map[string]string{
		"web.query.gossip A":      "unready",
		"web.service.us.gossip A": "unready",
	})
}

// Distances are known only in this site, and so are the name servers and the reverse zones.
func TestAnswersOfAStaleSite(t *testing.T) {
	t.Parallel()
	cfg := zone.Config{
		Origin: "gossip.", Self: "a", NodeTTL: time.Second, Order: zone.OrderNearest, Answers: 2,
		Services: map[string]zone.Policy{"db": {Order: zone.OrderNearest}, "cache": {Order: zone.OrderStable}},
		Reverse:  []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")},
	}
	m := live("a", "10.1.0.1",
		zone.Service{Name: "web", Port: 80, Weight: 7}, zone.Service{Name: "db"}, zone.Service{Name: "cache"},
		alias("far", "db.example"))
	m.Tags = map[string]string{"dc": "us"}
	us, err := zone.NewSite(cfg, "us")
	if err != nil || len(us.All()) != 1 {
		t.Fatalf("got %v, or reverse zones", err)
	}
	us = us.Update(adds(m)).WithTrust(zone.Doubtful)
	z := configured(t, cfg).WithSites(zone.Sites{Zones: map[string]*zone.Zone{"us": us}})

	checkAnswers(t, z, map[string]string{
		"a.node.us.gossip TXT":      `1 TXT ["dc=us"] (stale)`,
		"web.service.us.gossip SRV": "0 SRV 0 1792 80 a.node.us.gossip. (stale)",
		"far.service.us.gossip A":   "0 CNAME db.example. (stale)",
	})
	for service, want := range map[string]zone.Order{
		"web": zone.OrderRandom, "db": zone.OrderRandom, "cache": zone.OrderStable,
	} {
		if got := lookup(t, z, service+".service.us.gossip", zone.TypeA).Answer.Order; got != want {
			t.Errorf("%s: the order is %d, want %d", service, got, want)
		}
	}

	set := lookup(t, z, "web.service.us.gossip", zone.TypeA).Answer
	if set.Answers != 2 || !slices.Equal(set.Weights, []uint16{7}) {
		t.Errorf("got %+v", set)
	}
}

// Secondaries refer to the name servers for computed names, so a change of these needs a new serial.
func TestDelegations(t *testing.T) {
	t.Parallel()
	z := newZone(t)
	sites := func(names ...string) *zone.Sites {
		zones := map[string]*zone.Zone{}
		for _, name := range names {
			zones[name] = z
		}
		return &zone.Sites{Zones: zones}
	}

	for n, step := range []struct {
		sites    *zone.Sites
		want     string
		serial   uint32
		hasSites bool
	}{
		{nil, "", 100, false},
		{&zone.Sites{Unknown: true}, "query", 100, false},
		{sites(), "dc1 query", 101, false},
		{sites("us", "ap"), "ap dc1 query us", 102, true},
		{sites("us", "ap", "dc1", "node"), "ap dc1 query us", 102, true},
	} {
		if step.sites != nil {
			z = z.WithSites(*step.sites)
		}

		var labels []string
		for owner, ns := range z.Delegations() {
			labels = append(labels, strings.TrimSuffix(owner, ".gossip."))
			if ns != lookup(t, z, "gossip", zone.TypeNS).Answer {
				t.Errorf("step %d: %s refers to %+v", n, owner, ns)
			}
		}
		if strings.Join(labels, " ") != step.want || z.Serial() != step.serial || z.HasSites() != step.hasSites {
			t.Errorf("step %d: got %q, serial %d, HasSites %t", n, labels, z.Serial(), z.HasSites())
		}
	}
}
