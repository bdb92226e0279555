package zone_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/dnsserver/zone"
)

// TestServiceList: a service is listed for DNS-SD while clients can connect to an instance.
func TestServiceList(t *testing.T) {
	t.Parallel()
	z := newZone(t)
	for _, step := range []struct {
		name string
		m    *zone.Member
		want []string
	}{
		{"a", &zone.Member{Live: true, Services: []zone.Service{{Name: "cache"}}}, nil},
		{"b", &zone.Member{Live: true, Services: []zone.Service{{Name: "cache", Port: 6379}}}, []string{"0 PTR _cache._tcp.gossip."}},
		{"c", &zone.Member{Live: true, Services: []zone.Service{{Name: "Cache", Port: 6379}, {Name: "api", Port: 1}}}, []string{"0 PTR _api._tcp.gossip.", "0 PTR _cache._tcp.gossip."}},
		{"b", nil, []string{"0 PTR _api._tcp.gossip.", "0 PTR _cache._tcp.gossip."}},
		{"c", &zone.Member{Live: true, Services: []zone.Service{{Name: "Cache", Port: 6379, Drain: true}, {Name: "api", Port: 2}}}, []string{"0 PTR _api._tcp.gossip."}},
		{"c", &zone.Member{Down: true, Services: []zone.Service{{Name: "Cache", Port: 6379}}}, nil},
		{"c", &zone.Member{Live: true, Services: []zone.Service{{Name: "Cache", Port: 6379}}}, []string{"0 PTR _cache._tcp.gossip."}},
	} {
		z = z.Update([]zone.Change{{Name: step.name, Member: step.m}})
		if got := lines(lookup(t, z, "_services._dns-sd._udp.gossip", zone.TypePTR)); !slices.Equal(got, step.want) {
			t.Errorf("after %s %+v: got %q, want %q", step.name, step.m, got, step.want)
		}
	}
}

func TestInstancesForDNSSD(t *testing.T) {
	t.Parallel()
	stale := live("a", "10.0.0.1", zone.Service{Name: "web", Port: 80})
	stale.Stale = true
	stale.Tags = map[string]string{"dc": "eu", "long": strings.Repeat("v", 300)}
	kept := live("b", "10.0.0.2", zone.Service{Name: "db", Port: 1, Critical: true, KeepCritical: true})
	portless := live("c", "10.0.0.3", zone.Service{Name: "db", Critical: true, KeepCritical: true})
	portless.Stale = true

	checkAnswers(t, configured(t, zone.Config{ServiceTTL: time.Minute}, stale, kept, portless), map[string]string{
		"_web._tcp.gossip PTR":   "5 PTR a._web._tcp.gossip. (stale)",
		"a._web._tcp.gossip TXT": `5 TXT ["dc=eu"] (stale)`, // a tag must fit into one string
		"_db._tcp.gossip PTR":    "60 PTR b._db._tcp.gossip.",
		"b._db._tcp.gossip SRV":  "60 SRV 0 256 1 b.node.gossip.",
	})
}

func TestDNSSDListsOnlyInstancesThatClientsCanReach(t *testing.T) {
	t.Parallel()
	z := newZone(t,
		live("a", "10.0.0.1", zone.Service{Name: "web", Port: 80}),
		live("b", "10.0.0.2", zone.Service{Name: "web", Port: 80, Critical: true}, zone.Service{Name: "web"}),
		live(strings.Repeat("n", 63), "10.0.0.4"),
		live(strings.Repeat("N", 63), "10.0.0.3", zone.Service{Name: "web", Port: 80}), // has no label
	)
	checkAnswers(t, z, map[string]string{
		"_web._tcp.gossip PTR":   "0 PTR a._web._tcp.gossip.",
		"b._web._tcp.gossip SRV": "nxdomain",
	})
}

func TestDNSSDFollowsTheLabelOfAMember(t *testing.T) {
	t.Parallel()
	z := newZone(t, live("A", "10.0.0.1", zone.Service{Name: "web", Port: 80, Address: "10.9.9.9"}))
	z = z.Update(adds(live("a", "10.0.0.2")))

	checkAnswers(t, z, map[string]string{
		"_web._tcp.gossip PTR":   "0 PTR _x41._web._tcp.gossip.",
		"a._web._tcp.gossip SRV": "nxdomain",
	})
}
