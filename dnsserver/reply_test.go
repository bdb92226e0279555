package dnsserver

import (
	"strings"
	"testing"

	"github.com/miekg/dns"

	"github.com/gossip/gossip/dnsserver/zone"
)

// TestTruncation: TC is set only if a required record was left out.
func TestTruncation(t *testing.T) {
	t.Parallel()
	r := newResponder(testZone(t, 300, zone.OrderRandom))
	tests := []struct {
		name    string
		qname   string
		qtype   uint16
		payload uint16 // EDNS payload size; 0: no EDNS
		path    queryContext
		limit   int
		tc      bool
		answers int // minimum
	}{
		{"no EDNS, SRV", "many.service.gossip.", dns.TypeSRV, 0, overUDP, 512, true, 10},
		{"no EDNS", "many.service.gossip.", dns.TypeA, 0, overUDP, 512, true, 29},
		{"small payload counts as 512", "many.service.gossip.", dns.TypeA, 100, overUDP, 512, true, 28},
		{"payload 1232", "many.service.gossip.", dns.TypeA, 1232, overUDP, 1232, true, 74},
		{"payload 4096 is limited to 1232", "many.service.gossip.", dns.TypeA, 4096, overUDP, 1232, true, 74},
		{"loopback takes what is asked", "many.service.gossip.", dns.TypeA, 8192, queryContext{udpLimit: maxUDP}, 8192, false, 300},
		{"SRV", "many.service.gossip.", dns.TypeSRV, 1232, overUDP, 1232, true, 28},
		{"SRV whole, addresses cut", "many.service.gossip.", dns.TypeSRV, 13000, queryContext{udpLimit: maxUDP}, 13000, false, 300},
		{"TCP", "many.service.gossip.", dns.TypeSRV, 8192, overTCP, 65535, false, 300},
		{"TCP with a small payload", "many.service.gossip.", dns.TypeSRV, 4096, overTCP, 65535, false, 300},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			m := new(dns.Msg).SetQuestion(tt.qname, tt.qtype)
			if tt.payload > 0 {
				m.SetEdns0(tt.payload, false)
			}
			packet, err := m.Pack()
			if err != nil {
				t.Fatal(err)
			}
			out := r.respond(packet, tt.path)
			got := new(dns.Msg)
			if err := got.Unpack(out); err != nil {
				t.Fatal(err)
			}
			if len(out) > tt.limit || got.Truncated != tt.tc || len(got.Answer) < tt.answers {
				t.Errorf("%d octets, TC %v, %d answers; want at most %d, %v, at least %d",
					len(out), got.Truncated, len(got.Answer), tt.limit, tt.tc, tt.answers)
			}
			seen := map[string]bool{}
			for _, rr := range got.Answer {
				if seen[rr.String()] {
					t.Errorf("twice: %v", rr)
				}
				seen[rr.String()] = true
			}
		})
	}
}

// TestMoreThanTCPHolds: an answer too large for TCP is a sample without the TC bit, as there is no
// larger transport.
func TestMoreThanTCPHolds(t *testing.T) {
	t.Parallel()
	r := newResponder(testZone(t, 6000, zone.OrderRandom))
	first := map[string]int{}
	for range 3 {
		got := ask(t, r, new(dns.Msg).SetQuestion("many.service.gossip.", dns.TypeA).SetEdns0(8192, false), overTCP)
		if got.Truncated || len(got.Answer) < 4000 {
			t.Fatalf("TC %v, %d answers", got.Truncated, len(got.Answer))
		}
		for _, rr := range got.Answer {
			first[rr.String()]++
		}
	}
	if len(first) < 5500 {
		t.Errorf("three samples held only %d of 6000 records", len(first))
	}
	if got := ask(t, r, new(dns.Msg).SetQuestion("many.service.gossip.", dns.TypeSRV).SetEdns0(8192, false), overTCP); len(got.Answer) < 1000 || got.Truncated {
		t.Errorf("SRV: TC %v, %d answers", got.Truncated, len(got.Answer))
	}
}

// systemd-resolved drops a reply that has addresses after 16 KiB. HAProxy uses them.
func TestAddressesOfManyTargets(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		instances   int
		payload     uint16
		least, most int // addresses
	}{
		{150, 1232, 150, 150},
		{280, 1232, 100, 200},
		{600, 1232, 0, 0},
		{600, 65508, 0, 0},
		{600, 65535, 600, 600},
	} {
		r := newResponder(testZone(t, tt.instances, zone.OrderRandom))
		r.fastPath = newFastPath(&r.settings, r.stats)
		r.buffer = make([]byte, maxMessage)
		got := ask(t, r, new(dns.Msg).SetQuestion("many.service.gossip.", dns.TypeSRV).SetEdns0(tt.payload, false), overTCP)
		if addresses := len(got.Extra) - 1; len(got.Answer) != tt.instances || addresses < tt.least || addresses > tt.most {
			t.Errorf("%+v: %d records and %d addresses", tt, len(got.Answer), addresses)
		}
	}
}

// A limit above the number of instances gives resolvers all records, and keeps the fast path.
func TestHighLimitOfAnswers(t *testing.T) {
	t.Parallel()
	z, err := zone.New(zone.Config{Origin: "gossip.", Answers: 1000})
	if err != nil {
		t.Fatal(err)
	}
	m := &zone.Member{Live: true, Services: []zone.Service{{Name: "few", Port: 80}}}
	for port := range uint16(150) {
		m.Services = append(m.Services, zone.Service{Name: "many", Port: 1 + port})
	}
	r := newResponder(z.Update([]zone.Change{{Name: "a", Member: m}}))
	r.fastPath = newFastPath(&r.settings, r.stats)

	if got := ask(t, r, secureQuery("many.service.gossip.", dns.TypeSRV), overTCP); len(got.Answer) != 150 {
		t.Errorf("a resolver gets %d of 150 records", len(got.Answer))
	}
	packet, err := secureQuery("few.service.gossip.", dns.TypeSRV).Pack()
	if err != nil {
		t.Fatal(err)
	}
	if _, ok := r.fastPath.respond(make([]byte, fastReplySize), packet, r.source(), overUDP); !ok {
		t.Error("a small service needs the slow path")
	}
}

// TestLongNames: the longest possible names, in mixed case so that little can be compressed, stay
// within 512 octets.
func TestLongNames(t *testing.T) {
	t.Parallel()
	origin := strings.Repeat("zone567890.", 13) + "x."
	z, err := zone.New(zone.Config{Origin: origin, Self: strings.Repeat("n", 60)})
	if err != nil {
		t.Fatal(err)
	}
	z = z.Update([]zone.Change{{Name: strings.Repeat("n", 60), Member: &zone.Member{Live: true,
		Services: []zone.Service{{Name: "web", Port: 1}}}}})
	r := newResponder(z)
	for _, qname := range []string{"web.service." + strings.ToUpper(origin), "nope." + strings.ToUpper(origin),
		strings.Repeat("abcdefghi.", 10) + strings.ToUpper(origin)} {
		for _, qtype := range []uint16{dns.TypeSRV, dns.TypeNS} {
			m := new(dns.Msg).SetQuestion(qname, qtype)
			packet, err := m.Pack()
			if err != nil {
				t.Fatal(err)
			}
			out := r.respond(packet, overUDP)
			if len(out) == 0 || len(out) > 512 {
				t.Errorf("%s: %d octets", qname, len(out))
			}
		}
	}
}
