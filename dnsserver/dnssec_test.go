package dnsserver

import (
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/gossip/gossip/dnsserver/dnssec"
	"github.com/gossip/gossip/dnsserver/zone"
)

func newKey(t *testing.T, name string, a dnssec.Algorithm) *dnssec.Key {
	t.Helper()
	k, err := dnssec.Generate(name, a)
	if err != nil {
		t.Fatal(err)
	}
	return k
}

func newSigner(t *testing.T, keys ...*dnssec.Key) *dnssec.Signer {
	t.Helper()
	s, err := dnssec.NewSigner(keys)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// signWith makes the responder sign with these keys.
func (r *responder) signWith(s *dnssec.Signer) {
	r.settings.keys = newServerKeysRef(serverKeys{dnssec: s})
}

// verifier checks the signatures of every record set in a reply, and returns its NSEC record, if
// any.
type verifier struct {
	t   *testing.T
	key *dns.DNSKEY
}

func newVerifier(t *testing.T, k *dnssec.Key) *verifier {
	t.Helper()
	rr, err := dns.NewRR(k.DNSKEY())
	if err != nil {
		t.Fatal(err)
	}
	key, ok := rr.(*dns.DNSKEY)
	if !ok {
		t.Fatalf("%v is no DNSKEY", rr)
	}
	return &verifier{t, key}
}

func (v *verifier) check(m *dns.Msg) (nsec *dns.NSEC) {
	v.t.Helper()
	for _, section := range [][]dns.RR{m.Answer, m.Ns, m.Extra} {
		sets := map[string][]dns.RR{}
		sigs := map[string]*dns.RRSIG{}
		for _, rr := range section {
			switch rr := rr.(type) {
			case *dns.OPT:
			case *dns.RRSIG:
				sigs[strings.ToLower(rr.Hdr.Name)+dns.Type(rr.TypeCovered).String()] = rr
			default:
				h := rr.Header()
				k := strings.ToLower(h.Name) + dns.Type(h.Rrtype).String()
				sets[k] = append(sets[k], rr)
				if n, ok := rr.(*dns.NSEC); ok {
					nsec = n
				}
			}
		}
		for k, set := range sets {
			if sig := sigs[k]; sig == nil {
				v.t.Errorf("no signature of %s in\n%v", k, m)
			} else if err := sig.Verify(v.key, set); err != nil || !sig.ValidityPeriod(time.Now()) {
				v.t.Errorf("%v: %v", sig, err)
			}
		}
	}
	return nsec
}

func secureQuery(name string, qtype uint16) *dns.Msg {
	m := new(dns.Msg).SetQuestion(name, qtype)
	m.SetEdns0(4096, true)
	return m
}

func TestSignedAnswers(t *testing.T) {
	t.Parallel()
	z := testZone(t, 100, zone.OrderRandom)
	k := newKey(t, "gossip", dnssec.ECDSAP256)
	v := newVerifier(t, k)
	r := newResponder(z)
	r.signWith(newSigner(t, k))
	r.fastPath = newFastPath(&r.settings, r.stats)
	for do, m := range map[bool]*dns.Msg{true: new(dns.Msg).SetQuestion("web1.node.gossip.", dns.TypeA), false: new(dns.Msg).SetQuestion("nope.gossip.", dns.TypeA)} {
		m.SetEdns0(4096, do)
		m.IsEdns0().SetCo()
		if got := ask(t, r, m, overUDP).IsEdns0(); got == nil || got.Co() != do {
			t.Errorf("asked with CO, and DO %v: %v", do, got)
		}
	}
	for _, tt := range []struct {
		name    string
		qtype   uint16
		answers int // without signatures
	}{
		{"web1.node.gossip.", dns.TypeA, 1},
		{"wEb1.nOde.gossip.", dns.TypeTXT, 2},
		{"web.service.gossip.", dns.TypeSRV, 3},
		{"many.service.gossip.", dns.TypeA, 100},
		{"eu.dc.web.service.gossip.", dns.TypeA, 1},
		{"gossip.", dns.TypeSOA, 1},
		{"gossip.", dns.TypeNS, 1},
		{"gossip.", dns.TypeDNSKEY, 1},
		{"gossip.", dns.TypeCDS, 1},
		{"gosSIP.", dns.TypeCDNSKEY, 1},
		{"web2.node.gossip.", dns.TypeANY, 1},
		{"web2.node.gossip.", dns.TypeNSEC, 1},
	} {
		for range 2 { // the second time from the cache
			m := ask(t, r, secureQuery(tt.name, tt.qtype), queryContext{tcp: true, udpLimit: 4096})
			v.check(m)
			if want := tt.answers + 1; len(m.Answer) != want || m.Rcode != dns.RcodeSuccess || m.AuthenticatedData || m.CheckingDisabled || !m.IsEdns0().Do() {
				t.Errorf("%s %s: %d answers, want %d\n%v", tt.name, dns.Type(tt.qtype), len(m.Answer), want, m)
			}
			if m.Answer[0].Header().Name != tt.name {
				t.Errorf("%s: the owner is spelled %s", tt.name, m.Answer[0].Header().Name)
			}
		}
		plain := ask(t, r, new(dns.Msg).SetQuestion(tt.name, tt.qtype), overTCP)
		if len(plain.Answer) != tt.answers {
			t.Errorf("%s %s without DO: %v", tt.name, dns.Type(tt.qtype), plain)
		}
	}
	sigs := ask(t, r, secureQuery("web2.node.gossip.", dns.TypeRRSIG), overTCP)
	if len(sigs.Answer) != 1 || sigs.Answer[0].Header().Rrtype != dns.TypeRRSIG {
		t.Errorf("RRSIG: %v", sigs)
	}
}

// TestSignedAdditional: additional records are signed while there is room, and never displace the
// answer.
func TestSignedAdditional(t *testing.T) {
	t.Parallel()
	k := newKey(t, "gossip", dnssec.Ed25519)
	v := newVerifier(t, k)
	r := newResponder(testZone(t, 30, zone.OrderRandom))
	r.signWith(newSigner(t, k))
	for _, limit := range []int{512, 1232, 1800, 2500, 4096} {
		q := secureQuery("many.service.gossip.", dns.TypeSRV)
		q.IsEdns0().SetUDPSize(uint16(limit))
		m := ask(t, r, q, queryContext{udpLimit: 4096})
		if m.Truncated {
			if limit > 1800 || len(m.Answer)+len(m.Extra) != 1 {
				t.Errorf("%d octets: truncated\n%v", limit, m)
			}
			continue
		}
		v.check(m)
		if hosts := len(m.Extra) / 2; hosts > maxSignedAdditional || limit == 4096 && hosts < maxSignedAdditional {
			t.Errorf("%d octets: addresses of %d hosts, want at most %d", limit, hosts, maxSignedAdditional)
		}
		if len(m.Answer) != 31 {
			t.Errorf("%d octets: %d answers", limit, len(m.Answer))
		}
	}
}

// TestHugeSignedAnswer: a set that exceeds 64 KiB is answered by a signed sample.
func TestHugeSignedAnswer(t *testing.T) {
	t.Parallel()
	k := newKey(t, "gossip", dnssec.ECDSAP256)
	r := newResponder(testZone(t, 5000, zone.OrderRandom))
	r.signWith(newSigner(t, k))
	q := secureQuery("many.service.gossip.", dns.TypeA)
	q.IsEdns0().SetUDPSize(dns.MaxMsgSize - 1)
	m := ask(t, r, q, overTCP)
	newVerifier(t, k).check(m)
	if len(m.Answer) < 4000 {
		t.Errorf("%d answers", len(m.Answer))
	}
}

func TestSignedDenial(t *testing.T) {
	t.Parallel()
	k := newKey(t, "gossip", dnssec.ECDSAP256)
	v := newVerifier(t, k)
	r := newResponder(testZone(t, 0, zone.OrderRandom))
	r.signWith(newSigner(t, k))
	r.fastPath = newFastPath(&r.settings, r.stats)
	for _, tt := range []struct {
		name  string
		qtype uint16
		types string
	}{
		{"web1.node.gossip.", dns.TypeAAAA, "A TXT RRSIG NSEC"},
		{"web1.node.gossip.", dns.TypeMX, "A TXT RRSIG NSEC"},
		{"web1.node.gossip.", dns.TypeDNSKEY, "A TXT RRSIG NSEC"},
		{"gossip.", dns.TypeA, "NS SOA RRSIG NSEC DNSKEY CDS CDNSKEY"},
		{"gossip.", dns.TypeDS, "NS SOA RRSIG NSEC DNSKEY CDS CDNSKEY"},
		{"service.gossip.", dns.TypeA, "RRSIG NSEC"},
		{"nOpe.gossip.", dns.TypeA, "RRSIG NSEC NXNAME"},
		{"*.gossip.", dns.TypeA, "RRSIG NSEC NXNAME"},
		{`\000.\255\032.service.gossip.`, dns.TypeA, "RRSIG NSEC NXNAME"},
	} {
		nonexistent := strings.HasSuffix(tt.types, "NXNAME")
		for _, compact := range []bool{false, true} {
			q := secureQuery(tt.name, tt.qtype)
			q.IsEdns0().SetCo(compact)
			m := ask(t, r, q, queryContext{udpLimit: 1232})
			nsec := v.check(m)
			if nsec == nil || len(m.Answer) > 0 || len(m.Ns) != 4 {
				t.Fatalf("%s %s: %v", tt.name, dns.Type(tt.qtype), m)
			}
			var types []string
			for _, typ := range nsec.TypeBitMap {
				types = append(types, dns.Type(typ).String())
			}
			if got := strings.Join(types, " "); got != tt.types || nsec.Hdr.Name != m.Question[0].Name {
				t.Errorf("%s: NSEC of %s with types %s, want %s", tt.name, nsec.Hdr.Name, got, tt.types)
			}
			want := dns.RcodeSuccess
			if nonexistent && compact {
				want = dns.RcodeNameError
			}
			if m.Rcode != want || nsec.Hdr.Ttl != 2 {
				t.Errorf("%s, compact %v: rcode %d, want %d; TTL %d", tt.name, compact, m.Rcode, want, nsec.Hdr.Ttl)
			}
			if m.IsEdns0().Co() != compact {
				t.Errorf("%s, compact %v: the reply says otherwise", tt.name, compact)
			}
		}
		plain := ask(t, r, new(dns.Msg).SetQuestion(tt.name, tt.qtype), overUDP)
		if (plain.Rcode == dns.RcodeNameError) != nonexistent || len(plain.Ns) != 1 {
			t.Errorf("%s without DO: %v", tt.name, plain)
		}
	}
}

// TestNSECOfNonexistentNames: in compact denial every name has the types NSEC and RRSIG, so queries
// for them get an answer.
func TestNSECOfNonexistentNames(t *testing.T) {
	t.Parallel()
	k := newKey(t, "gossip", dnssec.ECDSAP256)
	v := newVerifier(t, k)
	r := newResponder(testZone(t, 0, zone.OrderRandom))
	r.signWith(newSigner(t, k))
	for _, qtype := range []uint16{dns.TypeNSEC, dns.TypeRRSIG} {
		m := ask(t, r, secureQuery("nope.gossip.", qtype), queryContext{udpLimit: 1232})
		if m.Rcode != dns.RcodeSuccess || len(m.Answer) == 0 || m.Answer[0].Header().Rrtype != qtype || len(m.Ns) > 0 {
			t.Errorf("%s of a name that does not exist:\n%v", dns.Type(qtype), m)
		}
		if qtype == dns.TypeNSEC {
			v.check(m)
		}
	}
}

// TestSignedNXDomain: with Config.NXDomain the reply is NXDOMAIN, with proofs for the name and the
// wildcard.
func TestSignedNXDomain(t *testing.T) {
	t.Parallel()
	k := newKey(t, "gossip", dnssec.ECDSAP256)
	v := newVerifier(t, k)
	r := newResponder(testZone(t, 0, zone.OrderRandom))
	r.signWith(newSigner(t, k))
	r.settings.NXDomain = true
	long := strings.Repeat("x", 63)
	for _, tt := range []struct{ name, covers string }{
		{"nOpe.gossip.", `nopd\255.gossip. -> nope\000.gossip., \)\255.gossip. -> *\000.gossip.`},
		{"a.b.nope.service.gossip.", `nopd\255.service.gossip. -> nope\000.service.gossip., \)\255.service.gossip. -> *\000.service.gossip.`},
		{"www.example.com.gossip.", `col\255.gossip. -> com\000.gossip., \)\255.gossip. -> *\000.gossip.`},
		{"*.gossip.", `\)\255.gossip. -> *\000.gossip.`},
		{long + ".gossip.", `\255.` + long[1:] + `w.gossip. -> ` + long[1:] + `y.gossip., \)\255.gossip. -> *\000.gossip.`},
	} {
		m := ask(t, r, secureQuery(tt.name, dns.TypeA), queryContext{udpLimit: 1232})
		v.check(m)
		var covers []string
		for _, rr := range m.Ns {
			if nsec, ok := rr.(*dns.NSEC); ok {
				covers = append(covers, nsec.Hdr.Name+" -> "+nsec.NextDomain)
			}
		}
		if got := strings.Join(covers, ", "); got != tt.covers || m.Rcode != dns.RcodeNameError {
			t.Errorf("%s: %s\ncovers %s\nwant   %s", tt.name, dns.RcodeToString[m.Rcode], got, tt.covers)
		}
	}
	if m := ask(t, r, secureQuery(`\000.gossip.`, dns.TypeA), queryContext{udpLimit: 1232}); m.Rcode != dns.RcodeSuccess || v.check(m) == nil {
		t.Errorf("a name that is no host name gets no compact answer:\n%v", m)
	}
}

// TestUnsignedZones: a key signs only its own zone, and errors are not signed.
func TestUnsignedZones(t *testing.T) {
	t.Parallel()
	z, err := zone.New(zone.Config{Origin: "gossip.", Self: "web1", Reverse: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}})
	if err != nil {
		t.Fatal(err)
	}
	z = z.Update([]zone.Change{{Name: "web1", Member: &zone.Member{
		Name: "web1", Addrs: []netip.Addr{netip.MustParseAddr("10.0.0.1")}, Live: true,
	}}})
	reverse := newKey(t, "10.in-addr.arpa", dnssec.ECDSAP256)
	r := newResponder(z)
	r.signWith(newSigner(t, reverse))
	q := secureQuery("web1.node.gossip.", dns.TypeA)
	q.IsEdns0().SetCo()
	if m := ask(t, r, q, overUDP); len(m.Answer) != 1 || m.IsEdns0().Co() {
		t.Errorf("a zone without a key: %v", m)
	}
	m := ask(t, r, secureQuery("1.0.0.10.in-addr.arpa.", dns.TypePTR), overUDP)
	if newVerifier(t, reverse).check(m); len(m.Answer) != 2 {
		t.Errorf("a reverse zone: %v", m)
	}
	newVerifier(t, reverse).check(ask(t, r, secureQuery("2.0.0.10.in-addr.arpa.", dns.TypePTR), overUDP))
	if m := ask(t, r, secureQuery("example.com.", dns.TypeA), overUDP); m.Rcode != dns.RcodeRefused || len(m.Ns) > 0 {
		t.Errorf("out of zone: %v", m)
	}
	r.source = func() *zone.Zone { return z.WithTrust(zone.Doubtful) }
	if m := ask(t, r, secureQuery("3.0.0.10.in-addr.arpa.", dns.TypePTR), overUDP); m.Rcode != dns.RcodeServerFailure || len(m.Ns) > 0 {
		t.Errorf("in doubt: %v", m)
	}
}

// TestDelv validates signed answers with BIND's delv, from the DS record alone.
func TestDelv(t *testing.T) {
	t.Parallel()
	path := program(t, "delv", "bind9-dnsutils")
	for _, a := range []dnssec.Algorithm{dnssec.ECDSAP256, dnssec.Ed25519} {
		k := newKey(t, "gossip", a)
		z := testZone(t, 100, zone.OrderRandom)
		nxdomain := a == dnssec.Ed25519
		s := start(t, Config{Addr: "127.0.0.1:0", Source: func() *zone.Zone { return z }, Signer: newSigner(t, k), NXDomain: nxdomain})
		f := strings.Fields(k.Anchor())
		anchors := filepath.Join(t.TempDir(), "anchors")
		text := `trust-anchors { "gossip." static-ds ` + strings.Join(f[:3], " ") + ` "` + f[3] + `"; };`
		if err := os.WriteFile(anchors, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		addr := netip.MustParseAddrPort(s.Addr())
		for args, want := range map[string]string{
			"nope.gossip NSEC":             map[bool]string{false: "; fully validated", true: "; negative response, fully validated"}[nxdomain],
			"web1.node.gossip A":           "; fully validated",
			"wEb.service.gossip SRV":       "; fully validated",
			"_web._tcp.service.gossip SRV": "; fully validated",
			"many.service.gossip A":        "; fully validated",
			"gossip SOA":                   "; fully validated",
			"gossip DNSKEY":                "; fully validated",
			"web1.node.gossip AAAA":        "; negative response, fully validated",
			"service.gossip A":             "; negative response, fully validated",
			"nope.gossip A":                "; negative response, fully validated",
			"a.b.c.nope.gossip SRV":        "; negative response, fully validated",
		} {
			t.Run(a.String()+" "+args, func(t *testing.T) {
				t.Parallel()
				cmd := append([]string{"@127.0.0.1", "-p", strings.Split(addr.String(), ":")[1], "-a", anchors, "+root=gossip."}, strings.Fields(args)...)
				out, err := exec.CommandContext(t.Context(), path, cmd...).CombinedOutput()
				if err != nil || !strings.Contains(string(out), want) {
					t.Errorf("%v: no %q in\n%s", err, want, out)
				}
			})
		}
	}
}
