package zone_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/dnsserver/zone"
)

func TestLookup(t *testing.T) {
	t.Parallel()
	z := newZone(t, cluster()...)
	tests := []struct {
		question string // name and type
		outcome  zone.Outcome
		want     []string
	}{
		// Nodes.
		{"web1.node.gossip. A", zone.Success, []string{"5 A 10.0.0.1"}},
		{"WEB1.Node.GoSSiP. A", zone.Success, []string{"5 A 10.0.0.1"}},
		{"web1.node.gossip. AAAA", zone.NoData, nil},
		{"web2.node.gossip. AAAA", zone.Success, []string{"5 AAAA fd00::2"}},
		{"web3.node.gossip. A", zone.Success, []string{"5 A 10.0.0.3"}},
		{"web3.node.gossip. AAAA", zone.NoData, nil},
		{"web4.node.gossip. A", zone.Success, []string{"5 A 10.0.0.4"}},
		{"six.node.gossip. A", zone.NoData, nil},
		{"nowhere.node.gossip. A", zone.NoData, nil},
		{"web1.node.gossip. SRV", zone.NoData, nil},
		{"web1.node.gossip. MX", zone.NoData, nil},
		{"web1.node.gossip. TXT", zone.Success, []string{`5 TXT ["dc=eu"]`, `5 TXT ["role=web"]`, `5 TXT ["version=2.1"]`}},
		{"six.node.gossip. TXT", zone.NoData, nil},
		{"db1_x2eexample.node.gossip. A", zone.Success, []string{"5 A 10.0.0.7"}},
		{"web9.node.gossip. A", zone.NXDomain, nil},
		{"x.web1.node.gossip. A", zone.NXDomain, nil},

		// Services.
		{"web.service.gossip. A", zone.Success, []string{"0 A 10.0.0.1"}}, // web2 is a backup
		{"web.service.gossip. AAAA", zone.NoData, nil},
		{"us.dc.web.service.gossip. AAAA", zone.Success, []string{"0 AAAA fd00::2"}},
		{"web.service.gossip. SRV", zone.Success, []string{"0 SRV 0 25600 8080 web1.node.gossip.", "0 SRV 1 12800 8081 web2.node.gossip."}},
		{"web.service.gossip. TXT", zone.NoData, nil},
		{"_web._tcp.service.gossip. SRV", zone.Success, []string{"0 SRV 0 25600 8080 web1.node.gossip.", "0 SRV 1 12800 8081 web2.node.gossip."}},
		{"_Web._UDP.service.gossip. SRV", zone.Success, []string{"0 SRV 0 25600 8080 web1.node.gossip.", "0 SRV 1 12800 8081 web2.node.gossip."}},
		{"_web._tcp.service.gossip. A", zone.NoData, nil},
		{"_web._sctp.service.gossip. SRV", zone.NXDomain, nil},
		{"_active._web._tcp.service.gossip. SRV", zone.Success, []string{"0 SRV 0 25600 8080 web1.node.gossip."}},
		{"_active._web._tcp.service.gossip. A", zone.NoData, nil},
		{"_active._nope._tcp.service.gossip. SRV", zone.NXDomain, nil},
		{"_active.web.service.gossip. SRV", zone.NXDomain, nil},
		{"web._tcp.service.gossip. SRV", zone.NXDomain, nil},
		{"_._tcp.service.gossip. SRV", zone.NXDomain, nil},
		{"_nope._tcp.service.gossip. SRV", zone.NXDomain, nil},
		{"x._web._tcp.service.gossip. SRV", zone.NXDomain, nil},
		{"cache.service.gossip. A", zone.Success, []string{"0 A 10.0.0.5"}},
		{"cache.service.gossip. SRV", zone.NoData, nil},
		{"_cache._tcp.service.gossip. SRV", zone.NoData, nil},
		{"v6.service.gossip. A", zone.NoData, nil},
		{"v6.service.gossip. AAAA", zone.Success, []string{"0 AAAA fd00::6"}},
		{"dark.service.gossip. A", zone.NoData, nil},
		{"dark.service.gossip. SRV", zone.Success, []string{"0 SRV 0 256 9 nowhere.node.gossip."}},
		{"my_x20db.service.gossip. SRV", zone.Success, []string{"0 SRV 0 256 5432 db1.example.node.gossip."}},
		{"nope.service.gossip. A", zone.NXDomain, nil},

		// Drained or leaving: no records, but the name exists.
		{"old.service.gossip. A", zone.NoData, nil},
		{"old.service.gossip. SRV", zone.NoData, nil},
		{"last.service.gossip. A", zone.NoData, nil},
		{"asia.dc.tag.gossip. A", zone.NoData, nil},
		{"asia.dc.web.service.gossip. A", zone.NoData, nil},

		// Services by tag.
		{"eu.dc.web.service.gossip. A", zone.Success, []string{"0 A 10.0.0.1"}},
		{"US.DC.WEB.service.gossip. SRV", zone.Success, []string{"0 SRV 1 12800 8081 web2.node.gossip."}},
		{"2_x2e1.version.web.service.gossip. A", zone.Success, []string{"0 A 10.0.0.1"}}, // web2 is a backup
		{"2_x2e1.version.eu.dc.web.service.gossip. A", zone.Success, []string{"0 A 10.0.0.1"}},
		{"2_x2e1.version.mars.dc.web.service.gossip. A", zone.NXDomain, nil},
		{"mars.dc.web.service.gossip. A", zone.NXDomain, nil},
		{"eu.dc.nope.service.gossip. A", zone.NXDomain, nil},
		{"eu.dc.2_x2e1.version.eu.dc.web.service.gossip. A", zone.Success, []string{"0 A 10.0.0.1"}},
		{"2_x2e1.version.us.dc.web.service.gossip. SRV", zone.Success, []string{"0 SRV 1 12800 8081 web2.node.gossip."}},
		{"2_x2e1.version.asia.dc.web.service.gossip. A", zone.NXDomain, nil},
		{"eu.dc.web.role.web.service.gossip. AAAA", zone.NoData, nil},

		// Tags.
		{"eu.dc.tag.gossip. A", zone.Success, []string{"0 A 10.0.0.1", "0 A 10.0.0.3"}},
		{"us.dc.tag.gossip. AAAA", zone.Success, []string{"0 AAAA fd00::2"}},
		{"eu.dc.tag.gossip. SRV", zone.NoData, nil},
		{"mars.dc.tag.gossip. A", zone.NXDomain, nil},
		{"x.empty.tag.gossip. A", zone.NXDomain, nil},

		// Empty non-terminals.
		{"node.gossip. A", zone.NoData, nil},
		{"service.gossip. A", zone.NoData, nil},
		{"tag.gossip. A", zone.NoData, nil},
		{"_tcp.service.gossip. SRV", zone.NoData, nil},
		{"dc.tag.gossip. A", zone.NoData, nil},
		{"dc.web.service.gossip. A", zone.NoData, nil},
		{"version.eu.dc.web.service.gossip. A", zone.NoData, nil},
		{"nope.tag.gossip. A", zone.NXDomain, nil},
		{"nope.web.service.gossip. A", zone.NXDomain, nil},
		{"version.mars.dc.web.service.gossip. A", zone.NXDomain, nil},

		{"role.eu.dc.web.service.gossip. A", zone.NoData, nil},
		{"role.us.dc.web.service.gossip. A", zone.NXDomain, nil},
		{"x.role.eu.dc.web.service.gossip. A", zone.NXDomain, nil},
		{"role.2_x2e1.version.eu.dc.web.service.gossip. A", zone.NoData, nil},
		{"_udp.gossip. A", zone.NoData, nil},
		{"_dns-sd._udp.gossip. A", zone.NoData, nil},

		// DNS-SD.
		{"_services._dns-sd._udp.gossip. PTR", zone.Success, []string{"0 PTR _dark._tcp.gossip.", "0 PTR _my_x20db._tcp.gossip.", "0 PTR _v6._tcp.gossip.", "0 PTR _web._tcp.gossip."}},
		{"b._dns-sd._udp.gossip. PTR", zone.Success, []string{"5 PTR gossip."}},
		{"lb._dns-sd._udp.gossip. PTR", zone.Success, []string{"5 PTR gossip."}},
		{"x._dns-sd._udp.gossip. PTR", zone.NXDomain, nil},
		{"_web._tcp.gossip. PTR", zone.Success, []string{"0 PTR web1._web._tcp.gossip.", "0 PTR web2._web._tcp.gossip."}},
		{"_WEB._tcp.gossip. SRV", zone.Success, []string{"0 SRV 0 25600 8080 web1.node.gossip.", "0 SRV 1 12800 8081 web2.node.gossip."}},
		{"_web._tcp.gossip. TXT", zone.NoData, nil},
		{"_web._udp.gossip. PTR", zone.NXDomain, nil},
		{"_cache._tcp.gossip. PTR", zone.NoData, nil},
		{"_old._tcp.gossip. PTR", zone.NoData, nil},
		{"_nope._tcp.gossip. PTR", zone.NXDomain, nil},
		{"web2._web._tcp.gossip. SRV", zone.Success, []string{"0 SRV 1 12800 8081 web2.node.gossip."}},
		{"web2._web._tcp.gossip. TXT", zone.Success, []string{`0 TXT ["dc=us" "version=2.1"]`}},
		{"six._v6._tcp.gossip. TXT", zone.Success, []string{`0 TXT [""]`}},
		{"web2._web._tcp.gossip. A", zone.NoData, nil},
		{"web3._web._tcp.gossip. SRV", zone.NXDomain, nil},
		{"web4._web._tcp.gossip. SRV", zone.NXDomain, nil},
		{"cache1._cache._tcp.gossip. SRV", zone.NXDomain, nil},

		// The server's status.
		{"status.gossip. TXT", zone.Dynamic, nil},
		{"status.gossip. A", zone.Dynamic, nil},
		{"x.status.gossip. A", zone.NXDomain, nil},

		// The apex and name servers.
		{"gossip. SOA", zone.Success, []string{"2 SOA ns-web1.gossip. hostmaster.gossip. 101 60 10 86400 2"}},
		{"gossip. NS", zone.Success, []string{"5 NS ns-web2.gossip."}},
		{"gossip. A", zone.NoData, nil},
		{"ns-web2.gossip. A", zone.Success, []string{"5 A 10.0.0.2"}},
		{"ns-web2.gossip. AAAA", zone.Success, []string{"5 AAAA fd00::2"}},
		{"ns-web1.gossip. A", zone.Success, []string{"5 A 10.0.0.1"}},
		{"ns-web3.gossip. A", zone.NXDomain, nil},
		{"ns-web2.gossip. TXT", zone.NoData, nil},
		{"nope.gossip. A", zone.NXDomain, nil},

		// Outside the zone.
		{"example.com. A", zone.Refused, nil},
		{"xgossip. A", zone.Refused, nil},
		{"gossip.example. A", zone.Refused, nil},
		{". NS", zone.Refused, nil},
	}
	for _, tt := range tests {
		t.Run(tt.question, func(t *testing.T) {
			t.Parallel()
			name, qtype, _ := strings.Cut(tt.question, " ")
			got := lookup(t, z, name, types[qtype])
			if got.Outcome != tt.outcome {
				t.Errorf("outcome: got %v, want %v", got.Outcome, tt.outcome)
			}
			if got := lines(got); !slices.Equal(got, tt.want) {
				t.Errorf("got  %q\nwant %q", got, tt.want)
			}
		})
	}
}

func TestLookupOfWhatIsNoName(t *testing.T) {
	t.Parallel()
	z := newZone(t, cluster()...)
	if got := z.Lookup([]byte("\x0bweb\x00service\x06gossip\x00"), zone.TypeA); got.Outcome != zone.NXDomain {
		t.Errorf("a zero within a label: got %v", got.Outcome)
	}
	if got := z.Lookup([]byte("\x0bservice\x00web\x06gossip\x00"), zone.TypeA); got.Outcome != zone.NXDomain {
		t.Errorf("a zero between the labels of a key: got %v", got.Outcome)
	}
	longLabel := []byte("\x40" + strings.Repeat("a", 64) + "\x06gossip\x00")
	if got := z.Lookup(longLabel, zone.TypeA); got.Outcome != zone.Refused {
		t.Errorf("a label of 64 octets in the zone: got %v", got.Outcome)
	}
	for _, wire := range []string{"", "\x01", "\x03ab", "\x06gossip", "\x06gossip\x00\x00", "\x40" + strings.Repeat("a", 64) + "\x00",
		"\xc0\x0c", strings.Repeat("\x01a", 127) + "\x01", strings.Repeat("\x01a", 128) + "\x00"} {
		if got := z.Lookup([]byte(wire), zone.TypeA); got.Outcome != zone.Refused {
			t.Errorf("%q: got %v, want refused", wire, got.Outcome)
		}
	}
}

func FuzzLookup(f *testing.F) {
	z := newZone(f, cluster()...)
	for _, s := range []string{"web.service.gossip", "eu.dc.web.service.gossip", "_web._tcp.service.gossip", "gossip", "a.b.c.d"} {
		wire, err := zone.ParseName(s)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(wire, uint16(1))
	}
	f.Fuzz(func(t *testing.T, wire []byte, qtype uint16) {
		r := z.Lookup(wire, zone.Type(qtype))
		if (r.Outcome == zone.Success) != (r.Answer != nil && r.Answer.Len() > 0) {
			t.Errorf("%q: %v with %+v", wire, r.Outcome, r.Answer)
		}
	})
}

// While the member list may be incomplete, a negative answer is given only if more members could
// not change it.
func TestLookupWithoutTrust(t *testing.T) {
	t.Parallel()
	down := live("down", "10.0.0.2", zone.Service{Name: "web", Port: 80}, zone.Service{Name: "db", Port: 1})
	down.Down, down.Tags = true, map[string]string{"dc": "us", "os": "bsd"}
	up := live("up", "10.0.0.1", zone.Service{Name: "web", Port: 80})
	up.Tags = map[string]string{"dc": "eu", "os": "bsd"}
	z := newZone(t, down, up)

	for question, want := range map[string][3]string{ // trusted, doubtful, not ready
		"up.node.gossip A":                     {"5 A 10.0.0.1", "5 A 10.0.0.1", "unready"},
		"up.node.gossip AAAA":                  {"nodata", "nodata", "unready"},
		"down.node.gossip A":                   {"nodata", "unsure", "unready"},
		"down.node.gossip TXT":                 {"nodata", "unsure", "unready"},
		"none.node.gossip A":                   {"nxdomain", "unsure", "unready"},
		"web.service.gossip AAAA":              {"nodata", "nodata", "unready"},
		"db.service.gossip SRV":                {"nodata", "unsure", "unready"},
		"us.dc.tag.gossip A":                   {"nodata", "unsure", "unready"},
		"eu.dc.bsd.os.web.service.gossip AAAA": {"nodata", "nodata", "unready"},
		"us.dc.bsd.os.web.service.gossip A":    {"nodata", "unsure", "unready"},
		"us.dc.eu.dc.web.service.gossip A":     {"nxdomain", "unsure", "unready"},
		"service.gossip A":                     {"nodata", "nodata", "unready"},
		"status.gossip TXT":                    {"dynamic", "dynamic", "dynamic"},
	} {
		for n, trust := range []zone.Trust{zone.Trusted, zone.Doubtful, zone.NotReady} {
			// An update keeps the level of trust.
			updated := z.WithTrust(trust).Update(adds(live("new", "10.0.0.3")))
			if got := answer(t, updated, question); got != want[n] {
				t.Errorf("%s with trust %d: got %s, want %s", question, trust, got, want[n])
			}
		}
	}
}
