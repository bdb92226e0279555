package dnsserver

import (
	"net/netip"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/gossip/gossip/dnsserver/transfer"
	"github.com/gossip/gossip/dnsserver/tsig"
	"github.com/gossip/gossip/dnsserver/zone"
)

func TestWrongTSIGPassesOnlyRulesWithoutKey(t *testing.T) {
	t.Parallel()
	good, keys := keyring(t, "good", 'a')
	wrong, _ := keyring(t, "good", 'b')
	unknown, _ := keyring(t, "unknown", 'a')
	now := time.Now()
	packets := map[string][]byte{
		"wrong secret": tsig.NewExchange(wrong).Sign(query(t, "gossip.", dns.TypeAXFR), now),
		"unknown key":  tsig.NewExchange(unknown).Sign(query(t, "gossip.", dns.TypeAXFR), now),
		"wrong time":   tsig.NewExchange(good).Sign(query(t, "gossip.", dns.TypeAXFR), now.Add(-time.Hour)),
	}

	z := testZone(t, 0, zone.OrderRandom)
	source := func() *zone.Zone { return z }
	transfers := transfer.New(transfer.Config{Source: source})
	s := start(t, Config{Addr: "127.0.0.1:0", Source: source, Keys: keys, Transfers: transfers})
	r := s.responder(s.counters.add())
	qc := queryContext{tcp: true, client: netip.MustParseAddr("192.0.2.1"), now: now}

	for text, want := range map[string]int{
		"192.0.2.0/24":          dns.RcodeSuccess,
		"192.0.2.0/24 key=good": dns.RcodeNotAuth,
		"key=good":              dns.RcodeNotAuth,
		"key=unknown":           dns.RcodeNotAuth,
	} {
		rule, err := transfer.ParseRule(text)
		if err != nil {
			t.Fatal(err)
		}
		otherNetwork := transfer.Rule{Network: netip.MustParsePrefix("198.51.100.0/24")}
		transfers.SetRules([]transfer.Rule{otherNetwork, rule})

		for name, packet := range packets {
			m := respond(t, r, packet, qc)
			if m.Rcode != want || (len(m.Answer) > 0) != (want == dns.RcodeSuccess) {
				t.Errorf("rule %q, %s: %s with %d records", text, name, dns.RcodeToString[m.Rcode], len(m.Answer))
			}
		}
	}
}
