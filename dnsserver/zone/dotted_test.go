package zone_test

import (
	"cmp"
	"net/netip"
	"strings"
	"testing"

	"github.com/gossip/gossip/dnsserver/zone"
)

func dottedZone(t *testing.T) *zone.Zone {
	t.Helper()
	members := adds(
		&zone.Member{
			Name: "Db1.example.com", Addrs: addrs("10.0.0.1"), Live: true,
			Tags: map[string]string{"version": "2.1"},
			Services: []zone.Service{
				{Name: "web", Port: 80, Tags: []string{"v1.2.3", "eu.dc", "a.rack.eu.dc", "x.y.os"}},
			},
		},
		&zone.Member{
			Name: "com", Addrs: addrs("10.0.0.2"), Live: true,
			Tags:     map[string]string{"dc": "eu", "rack": "a", "os": "x.y"},
			Services: []zone.Service{{Name: "web"}},
		},
		&zone.Member{
			Name: "a..b", Addrs: addrs("10.0.0.3"), Live: true,
			Services: []zone.Service{{Name: "odd", Port: 80}},
		},
	)
	cfg := zone.Config{
		Origin: "gossip.", Alt: []string{"consul"},
		Reverse: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/24")},
	}
	z, err := zone.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	us, err := zone.NewSite(cfg, "us")
	if err != nil {
		t.Fatal(err)
	}
	return z.Update(members).WithSites(zone.Sites{Zones: map[string]*zone.Zone{"us": us.Update(members)}})
}

func TestNamesWithDots(t *testing.T) {
	t.Parallel()
	const first, second = "0 A 10.0.0.1", "0 A 10.0.0.2"
	z := dottedZone(t)
	for question, want := range map[string]string{
		"db1.example.com.node.gossip A":       first,
		"db1.example.com.node.us.gossip A":    first,
		"db1_x2eexample_x2ecom.node.gossip A": first,
		"db1.example.com.node.consul A":       first,
		"db2.example.com.node.gossip A":       "nxdomain",
		"com.node.gossip A":                   second,

		"web.service.gossip SRV":    "0 SRV 0 256 80 db1.example.com.node.gossip.",
		"web.service.us.gossip SRV": "0 SRV 0 256 80 db1.example.com.node.us.gossip.",
		"web.service.consul SRV":    "0 SRV 1 1 80 db1.example.com.node.consul.",
		"odd.service.gossip SRV":    "0 SRV 0 256 80 a_x2e_x2eb.node.gossip.",
		"1.0.0.10.in-addr.arpa PTR": "0 PTR db1.example.com.node.gossip.",
		"_web._tcp.gossip PTR":      "0 PTR db1_x2eexample_x2ecom._web._tcp.gossip.",

		"v1.2.3.web.service.gossip A":       first,
		"v1.2.3.web.service.us.gossip A":    first,
		"v1_x2e2_x2e3.web.service.gossip A": first,
		"v1.2.3.web.service.gossip TXT":     "nodata",
		"v2.2.3.web.service.gossip A":       "nxdomain",
		"2.1.version.web.service.gossip A":  first,
		"2.1.version.web.service.consul A":  "nxdomain",
		"2.1.version.tag.gossip A":          first,

		// Empty non-terminals.
		"example.com.node.gossip A": "nodata",
		"example.com.node.consul A": "nodata",
		"3.web.service.gossip A":    "nodata",
		"2.3.web.service.gossip A":  "nodata",
		"2.3.web.service.consul A":  "nodata",
		"1.version.tag.gossip A":    "nodata",

		// Names with two meanings.
		"eu.dc.web.service.gossip A":        second,
		"a.rack.eu.dc.web.service.gossip A": second,
		"eu.dc.web.service.consul A":        first,
		"x.y.os.web.service.gossip A":       first,
	} {
		name, qtype, _ := strings.Cut(question, " ")
		r := lookup(t, z, name, types[qtype])
		if got := cmp.Or(strings.Join(lines(r), ", "), r.Outcome.String()); got != want {
			t.Errorf("%s: got %s, want %s", question, got, want)
		}
	}
}

func TestNamesWithDotsFollowTheirMember(t *testing.T) {
	t.Parallel()
	z := dottedZone(t).WithTrust(zone.Doubtful)
	without := dottedZone(t).Update([]zone.Change{{Name: "Db1.example.com"}})
	for _, name := range []string{"db1.example.com.node", "v1.2.3.web.service", "2.1.version.tag"} {
		if got := lookup(t, z, name+".gossip", zone.TypeA).Outcome; got != zone.Success {
			t.Errorf("%s in a doubtful zone: %v", name, got)
		}
		_, parent, _ := strings.Cut(name, ".")
		if got := lookup(t, without, parent+".gossip", zone.TypeA).Outcome; got != zone.NXDomain {
			t.Errorf("%s without the member: %v", parent, got)
		}
	}
}
