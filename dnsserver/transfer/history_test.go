package transfer

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/miekg/dns"

	"github.com/gossip/gossip/dnsserver/zone"
)

func TestIncrementOfSites(t *testing.T) {
	t.Parallel()
	z, err := zone.New(zone.Config{Origin: "gossip.", Datacenter: "eu", Serial: 1})
	if err != nil {
		t.Fatal(err)
	}
	old := z.WithSites(zone.Sites{Zones: map[string]*zone.Zone{"us": z}})
	now := old.WithSites(zone.Sites{Zones: map[string]*zone.Zone{"ap": z}})
	now = now.WithSites(zone.Sites{Zones: map[string]*zone.Zone{"ap": old}}) // other instances need no transfer
	var got []any
	for _, rr := range append(delegations(old), ixfrRecords(old, now)...) {
		if soa, ok := rr.(*dns.SOA); ok {
			got = append(got, soa.Serial-old.Serial())
		} else {
			got = append(got, rr.Header().Name)
		}
	}
	if want := "[eu.gossip. query.gossip. us.gossip. 1 0 us.gossip. 1 ap.gossip. 1]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
}

// Agents number their versions independently, so the same serial can stand for other records.
func TestIncrementOnlyForTheClientThatReceivedTheVersion(t *testing.T) {
	t.Parallel()
	old := newPrimary(t, 2).zone.Load()
	now := old.Update([]zone.Change{member(1, 5)})

	here, elsewhere := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")
	clients := []client{{here, ""}, {here, "a."}, {here, "b."}, {elsewhere, ""}, {elsewhere, "a."}}
	for _, receiver := range clients {
		var h history
		h.addClient(old, receiver)

		for _, c := range clients {
			if got := h.increment(old.Serial(), now, c) != nil; got != (c == receiver) {
				t.Errorf("%v %q has received the version; %v %q gets an increment: %t",
					receiver.addr, receiver.key, c.addr, c.key, got)
			}
		}
	}
}
