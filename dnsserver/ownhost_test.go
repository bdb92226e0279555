package dnsserver

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/gossip/gossip/dnsserver/transfer"
	"github.com/gossip/gossip/dnsserver/zone"
)

// withZonedService adds the service "zoned" with 60 instances, of which 20 are near.
func withZonedService(z *zone.Zone) *zone.Zone {
	var changes []zone.Change
	for i := range byte(60) {
		changes = append(changes, zone.Change{Name: fmt.Sprintf("zoned%03d", i), Member: &zone.Member{
			Addrs: []netip.Addr{netip.AddrFrom4([4]byte{10, 2, 0, i})}, Live: true, Near: i%3 == 0,
			Services: []zone.Service{{Name: "zoned", Port: 80, Weight: 100, NearMinimum: 2}},
		}})
	}
	return z.Update(changes)
}

func cachingResponder(z *zone.Zone) *responder {
	r := newResponder(z)
	r.fastPath = newFastPath(&r.settings, r.stats)
	r.fastPath.responder.EnableCache()
	return r
}

func TestOnlyLoopbackGetsNearInstances(t *testing.T) {
	t.Parallel()
	z := withZonedService(testZone(t, 0, zone.OrderRandom))
	packet := query(t, "zoned.service.gossip.", dns.TypeA)
	for name, r := range map[string]*responder{"slow path": newResponder(z), "fast path": cachingResponder(z)} {
		for range 600 { // until the caches are in use
			for client, want := range map[string]int{"127.0.0.1": 20, "::1": 20, "10.0.0.1": 60, "fd00::1": 60} {
				qc := queryContext{tcp: true, client: netip.MustParseAddr(client)}
				if got := len(respond(t, r, packet, qc).Answer); got != want {
					t.Fatalf("%s: %s gets %d records, want %d", name, client, got, want)
				}
			}
		}
	}
}

func TestLoopbackSocketsGetNearInstancesAndTransfersAll(t *testing.T) {
	t.Parallel()
	z := withZonedService(testZone(t, 0, zone.OrderRandom))
	source := func() *zone.Zone { return z }
	transfers := transfer.New(transfer.Config{Source: source})
	transfers.SetRules([]transfer.Rule{{Network: netip.MustParsePrefix("127.0.0.0/8")}})
	s := start(t, Config{Addr: "127.0.0.1:0", Source: source, Transfers: transfers})

	const name = "zoned.service.gossip."
	for _, network := range []string{"udp", "tcp"} {
		client := dns.Client{Net: network, Timeout: time.Minute}
		reply, _, err := client.Exchange(new(dns.Msg).SetQuestion(name, dns.TypeA).SetEdns0(DefaultUDPSize, false), s.Addr())
		if err != nil || len(reply.Answer) != 20 {
			t.Errorf("%s: got %v and %v", network, reply, err)
		}
	}

	messages, err := (&dns.Transfer{ReadTimeout: time.Minute}).In(new(dns.Msg).SetAxfr("gossip."), s.Addr())
	if err != nil {
		t.Fatal(err)
	}
	records := 0
	for m := range messages {
		for _, rr := range m.RR {
			if h := rr.Header(); h.Name == name && h.Rrtype == dns.TypeA {
				records++
			}
		}
	}
	if records != 60 {
		t.Errorf("the transfer has %d addresses, want 60", records)
	}
}

// BenchmarkOwnZone compares answers of 20 records on the fast path: from a service without a
// preference, and from the near third of a service with one. The second may cost 1.2 times the first.
func BenchmarkOwnZone(b *testing.B) {
	plain := testZone(b, 20, zone.OrderRandom)
	zoned := withZonedService(plain)
	loopback, remote := netip.MustParseAddr("127.0.0.1"), netip.MustParseAddr("10.0.0.1")
	for _, c := range []struct {
		name, service string
		zone          *zone.Zone
		clients       [2]netip.Addr
	}{
		{"plain", "many", plain, [2]netip.Addr{loopback, loopback}},
		{"preferred", "zoned", zoned, [2]netip.Addr{loopback, loopback}},
		{"plain with alternating views", "many", zoned, [2]netip.Addr{loopback, remote}},
	} {
		for _, qtype := range []uint16{dns.TypeA, dns.TypeSRV} {
			b.Run(c.name+"/"+dns.TypeToString[qtype], func(b *testing.B) {
				r := cachingResponder(c.zone)
				packet := benchQuery(b, c.service+".service.gossip.", qtype)
				qc := overUDP
				b.ReportAllocs()
				for i := 0; b.Loop(); i++ {
					qc.client = c.clients[i%2]
					r.respond(packet, qc)
				}
			})
		}
	}
}
