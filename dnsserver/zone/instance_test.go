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

// instances returns members with several instances of services.
func instances() []*zone.Member {
	tags := func(tags ...string) []string { return tags }
	return []*zone.Member{
		{Name: "n1", Addrs: addrs("10.0.0.1"), Live: true, Tags: map[string]string{"dc": "eu"}, Services: []zone.Service{
			{Name: "web", Port: 8001, Weight: 100, Tags: tags("v1", "eu")},
			{Name: "web", Port: 8002, Weight: 200, Tags: tags("v2", "eu", "EU", "tcp")},
			{Name: "web", Port: 8003, Weight: 100, Tags: tags("v2"), Address: "10.0.9.9"},
			{Name: "web", Port: 8004, Weight: 100, Tags: tags("v3"), Critical: true},
			{Name: "db", Port: 5432, Address: "DB.example.com"},
		}},
		{Name: "n2", Addrs: addrs("10.0.0.2"), Live: true, Services: []zone.Service{
			{Name: "web", Port: 8001, Weight: 100, Tags: tags("v1"), Address: "::ffff:10.0.0.2"},
			{Name: "web", Port: 8003, Weight: 100, Tags: tags("v2"), Address: "10.0.9.9"},
			{Name: "mixed", Port: 1, Address: "fd00::9"}, {Name: "mixed", Port: 2, Address: "x.example.com."},
			{Name: "resolved", Port: 1}, {Name: "resolved", Port: 2, Address: "y.example.com", Resolved: addrs("10.0.8.8")},
			{Name: "inside", Port: 1, Address: "n1.node.gossip"}, {Name: "chain", Port: 1, Address: "inside.service.consul"},
			{Name: "loop", Port: 1, Address: "loop.service.gossip"}, {Name: "to-dead", Port: 1, Address: "dead.service.gossip"},
			{Name: "bad", Port: 1, Address: "not a name"}, {Name: "bad", Port: 2, Address: "0.0.0.0"},
			{Name: "sick", Port: 1, Critical: true, Tags: tags("v1")}, {Name: "dead", Port: 1, Critical: true},
		}},
		{Name: "db1.example", Addrs: addrs("10.0.0.3"), Live: true, Flapping: true, Services: []zone.Service{
			{Name: "web", Port: 8001, Weight: 100, Tags: tags("v4")}, {Name: "sick", Port: 2, Critical: true, Tags: tags("v2.1")},
		}},
	}
}

func TestInstances(t *testing.T) {
	t.Parallel()
	z, err := zone.New(zone.Config{Origin: "gossip.", Self: "n1", NodeTTL: 5 * time.Second, NegativeTTL: 2 * time.Second, Alt: []string{"Consul"}})
	if err != nil {
		t.Fatal(err)
	}
	z = z.Update(adds(instances()...))
	for _, tt := range []struct {
		question string // name and type
		want     string
	}{
		{"web.service.gossip A", "0 A 10.0.0.1, 0 A 10.0.9.9, 0 A 10.0.0.2"},
		{"web.service.gossip SRV", "0 SRV 0 25600 8001 n1.node.gossip., 0 SRV 0 51200 8002 n1.node.gossip., " +
			"0 SRV 0 25600 8003 0a000909.addr.gossip., 0 SRV 0 25600 8001 n2.node.gossip."},
		{"0a000909.addr.gossip A", "5 A 10.0.9.9"},
		{"0a000001.addr.gossip A", "nxdomain"},

		// Tags of instances, and of members.
		{"v1.web.service.gossip A", "0 A 10.0.0.1, 0 A 10.0.0.2"},
		{"V2.web.service.gossip SRV", "0 SRV 0 51200 8002 n1.node.gossip., 0 SRV 0 25600 8003 0a000909.addr.gossip."},
		{"eu.web.service.gossip SRV", "0 SRV 0 25600 8001 n1.node.gossip., 0 SRV 0 51200 8002 n1.node.gossip."},
		{"_web._eu.service.gossip SRV", "0 SRV 0 25600 8001 n1.node.gossip., 0 SRV 0 51200 8002 n1.node.gossip."},
		{"_web._eu.service.gossip A", "nodata"},
		{"eu.dc.web.service.gossip A", "0 A 10.0.0.1, 0 A 10.0.9.9"},
		{"dc.web.service.gossip A", "nodata"},
		{"v9.web.service.gossip A", "nxdomain"},
		{"_web._v9.service.gossip SRV", "nxdomain"},

		// Host names: CNAME only if there is no address.
		{"db.service.gossip A", "0 CNAME db.example.com."},
		{"db.service.gossip AAAA", "0 CNAME db.example.com."},
		{"db.service.gossip SRV", "0 SRV 0 256 5432 db.example.com."},
		{"db.service.gossip TXT", "nodata"},
		{"mixed.service.gossip A", "nodata"},
		{"mixed.service.gossip AAAA", "0 AAAA fd00::9"},
		{"mixed.service.gossip SRV", "0 SRV 0 256 1 fd000000000000000000000000000009.addr.gossip., 0 SRV 0 256 2 x.example.com."},
		{"resolved.service.gossip A", "0 A 10.0.0.2, 0 A 10.0.8.8"},
		{"resolved.service.gossip SRV", "0 SRV 0 256 1 n2.node.gossip., 0 SRV 0 256 2 y.example.com."},
		{"inside.service.gossip A", "0 A 10.0.0.1"},
		{"inside.service.gossip AAAA", "nodata"},
		{"chain.service.consul A", "0 A 10.0.0.1"},
		{"loop.service.gossip A", "nodata"},
		{"to-dead.service.gossip A", "nodata"},
		{"bad.service.gossip A", "nodata"},

		// Critical instances are not in answers. Flapping members are, if too few are steady.
		{"v3.web.service.gossip A", "nodata"},
		{"v4.web.service.gossip A", "0 A 10.0.0.3"},
		{"sick.service.gossip A", "nodata"},
		{"v1.sick.service.gossip A", "nodata"},
		{"dead.service.gossip A", "nodata"},

		// Consul's names.
		{"web.service.consul A", "0 A 10.0.0.1, 0 A 10.0.9.9, 0 A 10.0.0.2"},
		{"WEB.service.dc1.CONSUL SRV", "0 SRV 1 1 8001 n1.node.consul., 0 SRV 1 2 8002 n1.node.consul., " +
			"0 SRV 1 1 8003 0a000909.addr.consul., 0 SRV 1 1 8001 n2.node.consul."},
		{"v1.web.service.consul A", "0 A 10.0.0.1, 0 A 10.0.0.2"},
		{"v1.web.service.dc1.dc.consul A", "0 A 10.0.0.1, 0 A 10.0.0.2"},
		{"v2.1.sick.service.consul A", "nxdomain"},
		{"_web._tcp.service.consul SRV", "0 SRV 1 1 8001 n1.node.consul., 0 SRV 1 2 8002 n1.node.consul., " +
			"0 SRV 1 1 8003 0a000909.addr.consul., 0 SRV 1 1 8001 n2.node.consul."},
		{"_web._v1.consul SRV", "0 SRV 1 1 8001 n1.node.consul., 0 SRV 1 1 8001 n2.node.consul."},
		{"db.service.consul A", "0 CNAME db.example.com."},
		{"db.service.consul SRV", "0 SRV 1 1 5432 db.example.com."},
		{"n1.node.consul A", "5 A 10.0.0.1"},
		{"n1.node.dc1.consul TXT", `5 TXT ["dc=eu"]`},
		{"n1.node.consul AAAA", "nodata"},
		{"db1.example.node.consul A", "5 A 10.0.0.3"},
		{"db1_x2eexample.node.consul A", "5 A 10.0.0.3"},
		{"0a000909.addr.dc1.consul A", "5 A 10.0.9.9"},
		{"consul SOA", "2 SOA ns-n1.gossip. hostmaster.gossip. 1 60 10 86400 2"},
		{"consul NS", "5 NS ns-n1.gossip."},
		{"consul A", "nodata"},
		{"service.consul A", "nodata"},
		{"dc1.consul A", "nodata"},
		{"dc.consul A", "nodata"},
		{"_tcp.service.consul A", "nodata"},
		{"dead.service.consul A", "nxdomain"},
		{"eu.dc.web.service.consul A", "nxdomain"},
		{"eu.dc.tag.consul A", "nxdomain"},
		{"web.service.dc2.consul A", "nxdomain"},
		{"web.service.dc2.dc.consul A", "nxdomain"},
		{"status.consul TXT", "nxdomain"},
		{"web.query.consul A", "nxdomain"},
		{"nope.service.consul A", "nxdomain"},
		{"example A", "refused"},
	} {
		name, qtype, _ := strings.Cut(tt.question, " ")
		r := lookup(t, z, name, types[qtype])
		got := strings.Join(lines(r), ", ")
		if r.Answer == nil {
			got = r.Outcome.String()
		}
		if got != tt.want {
			t.Errorf("%s:\ngot  %s\nwant %s", tt.question, got, tt.want)
		}
		if r.Zone != nil && !strings.HasSuffix(strings.ToLower(name)+".", r.Zone.Origin()) {
			t.Errorf("%s: answered by the zone %s", tt.question, r.Zone.Origin())
		}
	}
	for trust, want := range map[zone.Trust]zone.Outcome{zone.Doubtful: zone.Unsure, zone.NotReady: zone.Unready} {
		for _, name := range []string{"dead.service.consul", "nope.node.consul"} {
			if got := lookup(t, z.WithTrust(trust), name, zone.TypeA).Outcome; got != want {
				t.Errorf("%s with trust %d: got %v, want %v", name, trust, got, want)
			}
		}
	}
}

func TestAddressesOfInstances(t *testing.T) {
	t.Parallel()
	m := live("a", "fd00::1",
		zone.Service{Name: "same", Port: 1, Address: "fd00::1"},
		zone.Service{Name: "two", Port: 1, Address: "10.9.9.1"}, zone.Service{Name: "two", Port: 2, Address: "10.9.9.2"},
		zone.Service{Name: "named", Port: 1, Address: "db.example", Resolved: addrs("10.9.9.3")},
		zone.Service{Name: "bad", Port: 1, Address: "not a name"},
		zone.Service{Name: "bad", Port: 2, Address: strings.Repeat("long.", 52)},
		zone.Service{Name: "bad", Port: 3, Address: "a{b.example"},
	)
	m.Addrs = append(m.Addrs, netip.Addr{})

	checkAnswers(t, newZone(t, m), map[string]string{
		"a.node.gossip AAAA":      "5 AAAA fd00::1",
		"same.service.gossip SRV": "0 SRV 0 256 1 a.node.gossip.",
		"0a090901.addr.gossip A":  "5 A 10.9.9.1",
		"0a090902.addr.gossip A":  "5 A 10.9.9.2",
		"db.addr.gossip A":        "nxdomain",
		"bad.service.gossip SRV":  "nodata",
		"bad.service.gossip AAAA": "nodata",
	})
}

// _tcp and _udp stand for all instances, even if some have such a tag.
func TestTagsThatAreProtocols(t *testing.T) {
	t.Parallel()
	tagged := live("a", "10.0.0.1", zone.Service{Name: "dns", Port: 53, Tags: []string{"tcp", "udp"}})
	z := newZone(t, tagged, live("b", "10.0.0.2", zone.Service{Name: "dns", Port: 53}))

	// The groups of one update are stored in any order, so remove only the tags in the next one.
	z = z.Update(adds(live("a", "10.0.0.1", zone.Service{Name: "dns", Port: 53})))
	const both = "0 SRV 0 256 53 a.node.gossip., 0 SRV 0 256 53 b.node.gossip."
	checkAnswers(t, z, map[string]string{"_dns._tcp.service.gossip SRV": both, "_dns._udp.service.gossip SRV": both})
}

func TestOnlyTheFirstTagsHaveNames(t *testing.T) {
	t.Parallel()
	s := zone.Service{Name: "web"}
	for n := range 65 {
		s.Tags = append(s.Tags, fmt.Sprint("t", n+1))
	}
	checkAnswers(t, newZone(t, live("a", "10.0.0.1", s)), map[string]string{
		"t64.web.service.gossip A": "0 A 10.0.0.1",
		"t65.web.service.gossip A": "nxdomain",
	})
}

// The additional section of an SRV answer has the addresses of the instances.
func TestAddressRecordsOfTargets(t *testing.T) {
	t.Parallel()
	m := live("a", "10.0.0.1",
		zone.Service{Name: "web", Port: 80, Address: "10.9.9.9"},
		zone.Service{Name: "web", Port: 81, Address: "fd00::9"})
	m.Stale = true
	records := lookup(t, newZone(t, m), "web.service.gossip", zone.TypeSRV).Answer.SRV

	for want, set := range map[string]*zone.RRset{
		"5 A 10.9.9.9":   records[0].Target.A,
		"5 AAAA fd00::9": records[1].Target.AAAA,
	} {
		if got := lines(zone.Result{Answer: set}); !slices.Equal(got, []string{want}) || !set.Stale {
			t.Errorf("got %q, stale %t; want %q, stale", got, set.Stale, want)
		}
	}
}
