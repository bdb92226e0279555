package dnsserver

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/gossip/gossip/dnsserver/dnssec"
	"github.com/gossip/gossip/dnsserver/internal/rrl"
	"github.com/gossip/gossip/dnsserver/zone"
)

// withDatabase returns testZone with the member db1. Its only service is db.
func withDatabase(t *testing.T, critical bool) *zone.Zone {
	t.Helper()
	m := &zone.Member{Name: "db1", Live: true, Addrs: []netip.Addr{netip.MustParseAddr("10.0.0.9")},
		Services: []zone.Service{{Name: "db", Port: 5432, Critical: critical}}}
	return testZone(t, 0, zone.OrderStable).Update([]zone.Change{{Name: m.Name, Member: m}})
}

var (
	emptyAuthority = []string{"gossip. 2 SOA ns-web1.gossip. hostmaster.gossip. 102 60 10 86400 2"}
	downAuthority  = []string{
		"gossip. 0 SOA ns-web1.gossip. hostmaster.gossip. 102 60 10 86400 2",
		`gossip. 0 TXT "no available instance"`,
	}
)

// The repeats fill the cache of the fast path, and a change of the zone follows.
func TestAnswerForNameThatIsDown(t *testing.T) {
	t.Parallel()
	for _, fast := range []bool{false, true} {
		r := newResponder(nil)
		if fast {
			r.fastPath = newFastPath(&r.settings, r.stats)
			r.fastPath.responder.EnableCache()
		}
		for _, tt := range []struct {
			critical bool
			qtype    uint16
			want     []string
		}{
			{true, dns.TypeA, downAuthority},
			{true, dns.TypeSRV, downAuthority},
			{true, dns.TypeANY, downAuthority},
			{true, dns.TypeAAAA, downAuthority},
			{false, dns.TypeAAAA, emptyAuthority},
			{true, dns.TypeAAAA, downAuthority},
		} {
			z := withDatabase(t, tt.critical)
			r.source = func() *zone.Zone { return z }
			for range 1100 {
				m := ask(t, r, new(dns.Msg).SetQuestion("db.service.gossip.", tt.qtype), overUDP)
				isEmpty := m.Rcode == dns.RcodeSuccess && m.Authoritative && len(m.Answer) == 0
				if !isEmpty || !slices.Equal(section(m.Ns), tt.want) {
					t.Fatalf("fast %t, critical %t: got\n%v", fast, tt.critical, m)
				}
			}
		}
	}
}

// Clients retry hardest in an outage, and no resolver caches this answer.
func TestNameThatIsDownTakesTheFastPath(t *testing.T) {
	packet, err := new(dns.Msg).SetQuestion("db.service.gossip.", dns.TypeA).Pack()
	if err != nil {
		t.Fatal(err)
	}
	z, out := withDatabase(t, true), make([]byte, fastReplySize)
	r := newResponder(z)
	fast := newFastPath(&r.settings, r.stats)

	allocations := testing.AllocsPerRun(10, func() {
		if _, ok := fast.respond(out, packet, z, overUDP); !ok {
			t.Fatal("the query needs the slow path")
		}
	})
	if allocations > 0 {
		t.Errorf("an answer allocates %v times", allocations)
	}
}

// An outage must not use up the rate of the answers for healthy services.
func TestNameThatIsDownCountsAsEmptyAnswer(t *testing.T) {
	t.Parallel()
	for _, fast := range []bool{false, true} {
		r := newResponder(withDatabase(t, true))
		r.settings.limiter = rrl.New(rrl.Config{Rate: 2})
		r.settings.started = time.Unix(1e9, 0)
		if fast {
			r.fastPath = newFastPath(&r.settings, r.stats)
		}
		from := queryContext{udpLimit: DefaultUDPSize, client: netip.MustParseAddr("192.0.2.1"), now: r.settings.started}

		var answered []bool
		for _, name := range []string{"db.service.", "db.service.", "db.service.", "service.", "web.service.", "nope."} {
			m := ask(t, r, new(dns.Msg).SetQuestion(name+"gossip.", dns.TypeA), from)
			answered = append(answered, m != nil)
		}
		if want := []bool{true, true, false, false, true, true}; !slices.Equal(answered, want) {
			t.Errorf("fast %t: answered %v, want %v", fast, answered, want)
		}
		if got := r.stats.read().Counts["replies_noerror"]; got != 3 {
			t.Errorf("fast %t: counted %d replies with NOERROR, want 3", fast, got)
		}
	}
}

func TestSignedAnswerForNameThatIsDown(t *testing.T) {
	t.Parallel()
	key := newKey(t, "gossip", dnssec.ECDSAP256)
	r := newResponder(withDatabase(t, true))
	r.signWith(newSigner(t, key))

	m := ask(t, r, secureQuery("db.service.gossip.", dns.TypeA), overUDP)
	newVerifier(t, key).check(m)
	var got []string
	for _, rr := range m.Ns {
		got = append(got, fmt.Sprint(dns.Type(rr.Header().Rrtype), " ", rr.Header().Ttl))
	}
	want := []string{"SOA 0", "RRSIG 0", "TXT 0", "RRSIG 0", "NSEC 0", "RRSIG 0"}
	if m.Rcode != dns.RcodeSuccess || !slices.Equal(got, want) {
		t.Errorf("got\n%v\nwant the types and TTLs %q", m, want)
	}

	// The name still has the records of each name in a signed zone.
	for _, qtype := range []uint16{dns.TypeNSEC, dns.TypeRRSIG} {
		m := ask(t, r, secureQuery("db.service.gossip.", qtype), overUDP)
		if len(m.Answer) == 0 || m.Answer[0].Header().Rrtype != qtype {
			t.Errorf("got\n%v", m)
		}
	}
}
