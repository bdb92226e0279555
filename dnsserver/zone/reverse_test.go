package zone_test

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/dnsserver/zone"
)

// TestReverse: networks become zones of whole octets and nibbles, and other addresses are refused.
func TestReverse(t *testing.T) {
	t.Parallel()
	var networks []netip.Prefix
	for _, s := range []string{"10.1.2.3/16", "10.1.7.0/24", "192.0.2.64/30", "172.16.0.0/15", "fd00:1::/32", "fd00:2:8000::/34"} {
		networks = append(networks, netip.MustParsePrefix(s))
	}
	empty, err := zone.New(zone.Config{Origin: "gossip.", Self: "a", NodeTTL: 5 * time.Second, NegativeTTL: 2 * time.Second, Reverse: networks, Serial: 100})
	if err != nil {
		t.Fatal(err)
	}
	var origins []string
	for _, r := range empty.All()[1:] {
		origins = append(origins, r.Origin())
	}
	slices.Sort(origins)
	if want := []string{"1.0.0.0.0.0.d.f.ip6.arpa.", "1.10.in-addr.arpa.", "16.172.in-addr.arpa.", "17.172.in-addr.arpa.",
		"64.2.0.192.in-addr.arpa.", "65.2.0.192.in-addr.arpa.", "66.2.0.192.in-addr.arpa.", "67.2.0.192.in-addr.arpa.",
		"8.2.0.0.0.0.0.d.f.ip6.arpa.", "9.2.0.0.0.0.0.d.f.ip6.arpa.", "a.2.0.0.0.0.0.d.f.ip6.arpa.", "b.2.0.0.0.0.0.d.f.ip6.arpa."}; !slices.Equal(origins, want) {
		t.Errorf("zones: got %q", origins)
	}
	member := func(name string, addresses ...string) *zone.Member {
		return &zone.Member{Name: name, Addrs: addrs(addresses...), Live: name != "b", Nameserver: name == "a"}
	}
	z := empty.Update(adds(member("a", "10.1.0.1", "fd00:1::1"), member("b", "10.1.0.1", "192.0.2.65"), member("c", "10.2.0.1")))
	ask := func(z *zone.Zone, question string, outcome zone.Outcome, origin string, want ...string) {
		t.Helper()
		name, typ, _ := strings.Cut(question, " ")
		got := lookup(t, z, name, types[typ])
		if got.Outcome != outcome || !slices.Equal(lines(got), append([]string{}, want...)) || got.Zone == nil != (origin == "") || got.Zone != nil && got.Zone.Origin() != origin {
			t.Errorf("%s: got %v %q", question, got.Outcome, lines(got))
		}
	}
	const ten = "1.10.in-addr.arpa."
	ask(z, "1.0.1.10.in-addr.arpa. PTR", zone.Success, ten, "5 PTR a.node.gossip.", "5 PTR b.node.gossip.")
	ask(z, "1.0.1.10.IN-ADDR.arpa. A", zone.NoData, ten)
	ask(z, "0.1.10.in-addr.arpa. PTR", zone.NoData, ten)
	ask(z, "2.0.1.10.in-addr.arpa. PTR", zone.NXDomain, ten)
	ask(z, ten+" NS", zone.Success, ten, "5 NS ns-a.gossip.")
	ask(z, ten+" SOA", zone.Success, ten, "2 SOA ns-a.gossip. hostmaster.gossip. 101 60 10 86400 2")
	ask(z, "1.0.2.10.in-addr.arpa. PTR", zone.Refused, "")
	ask(z, "65.2.0.192.in-addr.arpa. PTR", zone.Success, "65.2.0.192.in-addr.arpa.", "5 PTR b.node.gossip.")
	ask(z, "65.2.0.192.in-addr.arpa. SOA", zone.Success, "65.2.0.192.in-addr.arpa.", "2 SOA ns-a.gossip. hostmaster.gossip. 101 60 10 86400 2")
	ask(z, "66.2.0.192.in-addr.arpa. PTR", zone.NoData, "66.2.0.192.in-addr.arpa.")
	ask(z, "68.2.0.192.in-addr.arpa. PTR", zone.Refused, "")
	ask(z, "1."+strings.Repeat("0.", 23)+"1.0.0.0.0.0.d.f.ip6.arpa. PTR", zone.Success, "1.0.0.0.0.0.d.f.ip6.arpa.", "5 PTR a.node.gossip.")

	// Serials change only if an address changes.
	tagged := member("b", "10.1.0.1", "192.0.2.65")
	tagged.Tags = map[string]string{"k": "v"}
	next := z.Update(adds(tagged))
	if next.Serial() != 102 {
		t.Errorf("serial %d", next.Serial())
	}
	for i, r := range next.All()[1:] {
		if r != z.All()[1:][i] {
			t.Errorf("%s changed by a tag", r.Origin())
		}
	}
	next = next.Update(adds(member("b", "10.1.0.2")))
	ask(next, "1.0.1.10.in-addr.arpa. PTR", zone.Success, ten, "5 PTR a.node.gossip.")
	ask(next, "2.0.1.10.in-addr.arpa. PTR", zone.Success, ten, "5 PTR b.node.gossip.")
	ask(next, "65.2.0.192.in-addr.arpa. PTR", zone.NoData, "65.2.0.192.in-addr.arpa.")
	for i, r := range next.All()[1:] {
		want := z.All()[1:][i].Serial()
		if r.Origin() == ten || r.Origin() == "65.2.0.192.in-addr.arpa." {
			want++
		}
		if r.Serial() != want {
			t.Errorf("%s: serial %d, want %d", r.Origin(), r.Serial(), want)
		}
	}
	if next = next.Update([]zone.Change{{Name: "b"}}).WithTrust(zone.Doubtful); next.All()[1:][0].Trust() != zone.Doubtful {
		t.Error("zones of addresses are trusted more than the names")
	}
	ask(next, "2.0.1.10.in-addr.arpa. PTR", zone.Unsure, ten)

	for _, bad := range []zone.Config{
		{Origin: "1.10.in-addr.arpa", Reverse: networks},
		{Origin: "x", Reverse: []netip.Prefix{{}}},
		{Origin: "x", Reverse: slices.Repeat(networks[3:4], 1)[:0]},
	} {
		if len(bad.Reverse) == 0 {
			for i := range 10 {
				bad.Reverse = append(bad.Reverse, netip.PrefixFrom(netip.AddrFrom4([4]byte{10, byte(i)}), 17))
			}
		}
		if _, err := zone.New(bad); err == nil {
			t.Errorf("%+v is taken", bad)
		}
	}
}

func TestReverseZonesFollowTheNameServers(t *testing.T) {
	t.Parallel()
	z := configured(t, zone.Config{Self: "self", Reverse: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}})
	server := live("a", "192.0.2.1")
	server.Nameserver = true

	z = z.Update(adds(server))
	checkAnswers(t, z, map[string]string{"10.in-addr.arpa NS": "0 NS ns-a.gossip."})

	z = z.Update(adds(live("self", "192.0.2.2")))
	checkAnswers(t, z, map[string]string{
		"10.in-addr.arpa SOA": "0 SOA ns-self.gossip. hostmaster.gossip. 2 60 10 86400 0",
	})
}

func TestZonesOfReverseNetworks(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ origin, networks, want string }{
		{"gossip", "10.1.0.0/16 10.0.0.0/8", "10.in-addr.arpa."},
		{"gossip", "0.0.0.0/0", "in-addr.arpa."},
		{"arpa", "10.0.0.0/8", "refused"},
		{"1.10.in-addr.arpa", "10.0.0.0/8", "refused"},
	} {
		cfg := zone.Config{Origin: tt.origin}
		for _, text := range strings.Fields(tt.networks) {
			cfg.Reverse = append(cfg.Reverse, netip.MustParsePrefix(text))
		}

		got := "refused"
		if z, err := zone.New(cfg); err == nil {
			got = ""
			for _, r := range z.All()[1:] {
				got += r.Origin()
			}
		}
		if got != tt.want {
			t.Errorf("%+v: got %q", tt, got)
		}
	}
}

func TestPTRRecordsFollowTheirMembers(t *testing.T) {
	t.Parallel()
	cfg := zone.Config{Self: "self", Reverse: []netip.Prefix{
		netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("192.0.2.1/32"),
	}}
	named, nameless := live(strings.Repeat("n", 63), "10.0.0.4"), live(strings.Repeat("N", 63), "10.0.0.2")
	z := configured(t, cfg, live("gone", "10.0.0.1"), named, nameless, live("single", "192.0.2.1"))

	// The new primary changes each reverse zone.
	z = z.Update([]zone.Change{{Name: "gone"}, {Name: "self", Member: live("self", "10.0.0.3")}})
	checkAnswers(t, z.WithSites(zone.Sites{}), map[string]string{
		"1.0.0.10.in-addr.arpa PTR":  "nxdomain",
		"2.0.0.10.in-addr.arpa PTR":  "nxdomain",
		"1.2.0.192.in-addr.arpa PTR": "0 PTR single.node.gossip.",

		// Only the main zone has sites.
		"query.10.in-addr.arpa A":          "nxdomain",
		"web.service.us.10.in-addr.arpa A": "nxdomain",
	})
}

func TestTrustLeavesEarlierReverseZonesAlone(t *testing.T) {
	t.Parallel()
	z := configured(t, zone.Config{Reverse: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}})

	z.WithTrust(zone.Doubtful)
	if got := z.All()[1].Trust(); got != zone.Trusted {
		t.Errorf("got %d", got)
	}
}

func TestReverseNameOfIPv4InIPv6Form(t *testing.T) {
	t.Parallel()
	if got := zone.ReverseName(netip.MustParseAddr("::ffff:10.0.0.1")); got != "1.0.0.10.in-addr.arpa." {
		t.Errorf("got %s", got)
	}
}
