package transfer

import (
	"net/netip"
	"testing"

	"github.com/gossip/gossip/dnsserver/zone"
)

func TestRuleString(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"10.0.0.0/8", "key=a.", "10.0.0.0/8 key=a."} {
		if r, err := ParseRule(text); err != nil || r.String() != text {
			t.Errorf("%s: got %s, %v", text, r, err)
		}
	}
}

func TestDeprecatedConfigAndStats(t *testing.T) {
	t.Parallel()
	p := newPrimary(t, 3)
	p.server = New(Config{Source: p.zone.Load, MaxTransfers: 1, Allow: []Rule{{Network: netip.MustParsePrefix("192.0.2.0/24")}}})
	var s secondary
	s.refresh(t, p, "gossip.", Request{TCP: true})
	p.zone.Store(p.zone.Load().Update([]zone.Change{member(1, 1)}))
	s.refresh(t, p, "gossip.", Request{TCP: true})
	p.server.running <- struct{}{} // a transfer in progress
	if _, err := p.ask(t, axfr("gossip."), Request{TCP: true}); err != nil {
		t.Fatal(err)
	}
	if got := p.server.Stats(); got.Changes != 1 || got.Bytes == 0 || got.Busy != 1 {
		t.Errorf("got %+v", got)
	}
}
