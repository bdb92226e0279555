package zone_test

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/dnsserver/zone"
)

func newZone(t testing.TB, members ...*zone.Member) *zone.Zone {
	t.Helper()
	z, err := zone.New(zone.Config{
		Origin: "gossip.", Self: "web1",
		NodeTTL: 5 * time.Second, ServiceTTL: 0, NegativeTTL: 2 * time.Second, Serial: 100,
	})
	if err != nil {
		t.Fatal(err)
	}
	return z.Update(adds(members...))
}

// configured returns the zone "gossip." with these settings and members.
func configured(t testing.TB, cfg zone.Config, members ...*zone.Member) *zone.Zone {
	t.Helper()
	cfg.Origin = cmp.Or(cfg.Origin, "gossip.")
	z, err := zone.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return z.Update(adds(members...))
}

// live returns a live member with one address.
func live(name, addr string, services ...zone.Service) *zone.Member {
	return &zone.Member{Name: name, Addrs: addrs(addr), Live: true, Services: services}
}

func adds(members ...*zone.Member) []zone.Change {
	var changes []zone.Change
	for _, m := range members {
		changes = append(changes, zone.Change{Name: m.Name, Member: m})
	}
	return changes
}

func addrs(texts ...string) []netip.Addr {
	var out []netip.Addr
	for _, s := range texts {
		out = append(out, netip.MustParseAddr(s))
	}
	return out
}

// cluster returns the members for the lookup tests.
func cluster() []*zone.Member {
	web := func(port, weight, priority uint16) zone.Service {
		return zone.Service{Name: "web", Port: port, Weight: weight, Priority: priority}
	}
	return []*zone.Member{
		{Name: "web1", Addrs: addrs("10.0.0.1"), Live: true, Services: []zone.Service{web(8080, 100, 0)},
			Tags: map[string]string{"dc": "eu", "version": "2.1", "role": "web"}},
		{Name: "web2", Addrs: addrs("10.0.0.2", "fd00::2"), Live: true, Nameserver: true, Services: []zone.Service{web(8081, 50, 1)},
			Tags: map[string]string{"dc": "us", "version": "2.1"}},
		{Name: "web3", Addrs: addrs("::ffff:10.0.0.3"), Live: true, Tags: map[string]string{"dc": "eu"},
			Services: []zone.Service{{Name: "web", Port: 8082, Weight: 100, Drain: true}, {Name: "old", Port: 1, Drain: true}}},
		{Name: "web4", Addrs: addrs("10.0.0.4"), Live: false, Services: []zone.Service{web(8083, 100, 0), {Name: "last", Port: 2}},
			Tags: map[string]string{"dc": "asia"}},
		{Name: "cache1", Addrs: addrs("10.0.0.5"), Live: true, Services: []zone.Service{{Name: "cache"}}, Tags: map[string]string{"empty": ""}},
		{Name: "six", Addrs: addrs("fd00::6"), Live: true, Services: []zone.Service{{Name: "v6", Port: 53, Weight: 1}}},
		{Name: "db1.example", Addrs: addrs("10.0.0.7"), Live: true, Services: []zone.Service{{Name: "My DB", Port: 5432, Weight: 0}}},
		{Name: "nowhere", Live: true, Services: []zone.Service{{Name: "dark", Port: 9}}},
	}
}

// lines returns an answer in zone file form without the owner.
func lines(r zone.Result) []string {
	out := []string{}
	if r.Answer == nil {
		return out
	}
	add := func(t, format string, args ...any) {
		out = append(out, fmt.Sprintf("%d %s ", r.Answer.TTL, t)+fmt.Sprintf(format, args...))
	}
	for _, a := range r.Answer.Addrs {
		add(map[zone.Type]string{zone.TypeA: "A", zone.TypeAAAA: "AAAA"}[r.Answer.Type], "%v", a)
	}
	for _, s := range r.Answer.SRV {
		add("SRV", "%d %d %d %s", s.Priority, s.Weight, s.Port, s.Target.Name)
	}
	for _, s := range r.Answer.TXT {
		add("TXT", "%q", s)
	}
	for _, n := range r.Answer.Names {
		add(map[zone.Type]string{zone.TypePTR: "PTR", zone.TypeCNAME: "CNAME"}[r.Answer.Type], "%s", n)
	}
	for _, h := range r.Answer.NS {
		add("NS", "%s", h.Name)
	}
	if s := r.Answer.SOA; s != nil {
		add("SOA", "%s %s %d %d %d %d %d", s.Primary, s.Mailbox, s.Serial, s.Refresh, s.Retry, s.Expire, s.Minimum)
	}
	return out
}

// wireName converts a name with any characters to wire format. It returns nil if a label or the name
// has an invalid length.
func wireName(name string) []byte {
	if name == "." {
		return []byte{0}
	}

	var wire []byte
	for label := range strings.SplitSeq(strings.TrimSuffix(name, "."), ".") {
		if label == "" || len(label) > 63 {
			return nil
		}
		wire = append(wire, byte(len(label)))
		wire = append(wire, label...)
	}
	if len(wire) >= 255 {
		return nil
	}
	return append(wire, 0)
}

func lookup(t testing.TB, z *zone.Zone, name string, qtype zone.Type) zone.Result {
	t.Helper()
	wire := wireName(name)
	if wire == nil {
		t.Fatalf("%q is not a domain name", name)
	}
	return z.Lookup(wire, qtype)
}

// answer returns the records for a question such as "a.node.gossip A", or else the outcome.
func answer(t testing.TB, z *zone.Zone, question string) string {
	t.Helper()
	name, qtype, _ := strings.Cut(question, " ")
	r := lookup(t, z, name, types[qtype])
	if r.Answer == nil {
		return r.Outcome.String()
	}

	text := strings.Join(lines(r), ", ")
	if r.Answer.Stale {
		text += " (stale)"
	}
	return text
}

// checkAnswers compares the result of answer for each question.
func checkAnswers(t *testing.T, z *zone.Zone, want map[string]string) {
	t.Helper()
	for question, want := range want {
		if got := answer(t, z, question); got != want {
			t.Errorf("%s:\ngot  %s\nwant %s", question, got, want)
		}
	}
}

var types = map[string]zone.Type{"A": 1, "NS": 2, "CNAME": 5, "SOA": 6, "MX": 15, "PTR": 12, "TXT": 16, "AAAA": 28, "SRV": 33, "ANY": 255}

func TestNewer(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		a, b uint32
		want bool
	}{
		{1, 0, true},
		{0, 1, false},
		{7, 7, false},
		{0, 0xffffffff, true},
		{0xffffffff, 0, false},
		{1<<31 - 1, 0, true},
		{1 << 31, 0, false}, // undefined by RFC 1982
		{0, 1 << 31, false},
		{5, 0x80000006, true},
	} {
		if got := zone.Newer(tt.a, tt.b); got != tt.want {
			t.Errorf("Newer(%d, %d) = %v", tt.a, tt.b, got)
		}
	}
}

// A secondary ignores a zone whose serial is not after its own.
func TestAdvanceMovesOnlyOneSerial(t *testing.T) {
	t.Parallel()
	const ten, eleven = "10.in-addr.arpa.", "11.in-addr.arpa."
	z := configured(t, zone.Config{Serial: 100, Reverse: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/7")}})
	for _, tt := range []struct {
		origin string
		past   uint32
		want   []uint32
	}{
		{"gossip.", 99, []uint32{100, 100, 100}},
		{"gossip.", 100, []uint32{101, 100, 100}},
		{ten, 500, []uint32{100, 501, 100}},
		{eleven, 500, []uint32{100, 100, 501}},
		{eleven, 99, []uint32{100, 100, 100}},
		{"other.", 500, []uint32{100, 100, 100}},
	} {
		next := z.Advance(tt.origin, tt.past)

		var got []uint32
		for _, one := range next.All() {
			got = append(got, lookup(t, next, one.Origin(), zone.TypeSOA).Answer.SOA.Serial)
		}
		unchanged := slices.Max(tt.want) == 100
		if !slices.Equal(got, tt.want) || (next == z) != unchanged {
			t.Errorf("%+v: got %v; the same zone: %t", tt, got, next == z)
		}
	}
}
