package zone_test

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/gossip/gossip/dnsserver/zone"
)

// longOrigin is almost the longest allowed origin, so that not all names fit.
var longOrigin = strings.Repeat("zone567890.", 12) + "x."

// FuzzMembers publishes two members with any names, services and tags. Every name in the zone must
// be valid, every target must have the addresses of its member, and removing the members must
// restore the zone.
func FuzzMembers(f *testing.F) {
	f.Add("web1", "WEB1", "http", "dc", "eu", "v2", "")
	f.Add("db1.example.com", "a b", "My App", "version", "2.1", "tcp", "db.example.com")
	f.Add(cloudName, "a_x64", "api.v2", "a", "a", "a.a.a.a", "")
	f.Add("_x2e", "_X2E", "_tcp", "", "\x00", "dc", "10.0.0.1")
	f.Add("é", "É", strings.Repeat("s", 63), "node", "service", "\x00", "fd00::1%eth0")
	f.Add(strings.Repeat("n", 63), strings.Repeat("N", 63), "", "tag", strings.Repeat("v", 400), strings.Repeat("t", 63), "..")
	f.Fuzz(func(t *testing.T, one, two, service, key, value, tag, address string) {
		empty, err := zone.New(zone.Config{Origin: longOrigin, Self: one, Reverse: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/31")}})
		if err != nil {
			t.Fatal(err)
		}
		other := zone.Service{Name: service, Port: 81, Tags: []string{tag, key}, Address: address}
		byAddr := map[netip.Addr]string{}
		z := empty
		for i, name := range []string{one, two} {
			addr := netip.AddrFrom4([4]byte{10, 0, 0, byte(i)})
			byAddr[addr] = name
			z = z.Update(adds(&zone.Member{Name: name, Addrs: []netip.Addr{addr}, Live: true, Tags: map[string]string{key: value},
				Services: []zone.Service{{Name: service, Port: 80, Weight: uint16(i)}, other}}))
		}
		checkOrder(t, z)
		for owner, set := range z.RRsets() {
			for _, name := range set.Names { // checkOrder has looked up each owner
				if _, err := zone.ParseName(name); err != nil {
					t.Fatalf("%s %d: %v", owner, set.Type, err)
				}
			}
			for _, rr := range set.SRV {
				if !strings.HasSuffix(rr.Target.Name, ".node."+longOrigin) {
					continue // the service's own address
				}
				got := lookup(t, z, rr.Target.Name, zone.TypeA)
				if got.Outcome != zone.Success || got.Answer != rr.Target.A || len(got.Answer.Addrs) != 1 {
					t.Fatalf("%s: target %s is %v", owner, rr.Target.Name, got.Outcome)
				}
			}
			if rest, ok := strings.CutSuffix(owner, ".node."+longOrigin); ok && set.Type == zone.TypeA {
				name := byAddr[set.Addrs[0]]
				spellsName := strings.EqualFold(unlabel(rest), name) || strings.EqualFold(rest, name) || rest == zone.MemberLabel(name)
				if !spellsName && strings.ToValidUTF8(name, "") == name {
					t.Fatalf("%s is %q, and reads as %q", owner, name, unlabel(rest))
				}
			}
		}
		if l, ok := zone.Label(service); ok {
			if got := lookup(t, z, l+".service."+longOrigin, zone.TypeA); got.Outcome != zone.Success {
				t.Fatalf("%s.service: %v", l, got.Outcome)
			}
		}
		z = z.Update([]zone.Change{{Name: one}, {Name: two}})
		for owner := range records(z) {
			if _, was := records(empty)[owner]; !was {
				t.Fatalf("%s is left", owner)
			}
		}
	})
}
