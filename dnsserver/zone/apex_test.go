package zone_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/gossip/gossip/dnsserver/zone"
)

func TestNSSet(t *testing.T) {
	t.Parallel()
	// No member serves the zone, not even this one.
	z := newZone(t)
	if got := lines(lookup(t, z, "gossip", zone.TypeNS)); !slices.Equal(got, []string{"5 NS ns.gossip."}) {
		t.Errorf("alone: got %q", got)
	}
	// No member has Nameserver set: the serving member is the name server.
	z = z.Update(adds(&zone.Member{Name: "web1", Addrs: addrs("10.0.0.1"), Live: true}))
	if got := lines(lookup(t, z, "gossip", zone.TypeNS)); !slices.Equal(got, []string{"5 NS ns-web1.gossip."}) {
		t.Errorf("self: got %q", got)
	}
	// The NS set is limited, and a leaving member is not in it.
	var members []*zone.Member
	for i := range 20 {
		members = append(members, &zone.Member{Name: fmt.Sprintf("n%02d", i), Addrs: addrs("10.0.0.9"), Live: i != 0, Nameserver: true})
	}
	z = z.Update(adds(members...))
	got := lines(lookup(t, z, "gossip", zone.TypeNS))
	if len(got) != 13 || got[0] != "5 NS ns-n01.gossip." {
		t.Errorf("many: got %q", got)
	}
}

func TestNSSetFollowsItsMembers(t *testing.T) {
	t.Parallel()
	a, b := live("a", "10.0.0.1"), live("b", "10.0.0.2")
	a.Nameserver, b.Nameserver = true, true
	z := newZone(t, a, b)

	tagged := *a
	tagged.Tags = map[string]string{"dc": "eu"}
	z = z.Update([]zone.Change{{Name: "a", Member: &tagged}, {Name: "b"}})
	checkAnswers(t, z, map[string]string{
		"gossip NS":     "5 NS ns-a.gossip.",
		"ns-a.gossip A": "5 A 10.0.0.1",
		"ns-b.gossip A": "nxdomain",
	})
}
