package transfer

import (
	"net/netip"
	"testing"

	"github.com/miekg/dns"

	"github.com/gossip/gossip/dnsserver/zone"
)

const largeZone = 10_000 // members, with about 180,000 records

// TestLargeZone: in a large zone a small change is a small increment. A change of all
// members causes one full transfer, after which increments are small again.
func TestLargeZone(t *testing.T) {
	if testing.Short() {
		t.Skip("tries many cases")
	}
	t.Parallel()
	p := newPrimary(t, largeZone, "192.0.2.1")
	tcp := Request{TCP: true, From: netip.MustParseAddr("192.0.2.1")}
	var s secondary
	s.refresh(t, p, "gossip.", tcp)
	change := func(version int, which ...int) {
		t.Helper()
		var changes []zone.Change
		for _, i := range which {
			changes = append(changes, member(i, version))
		}
		p.zone.Store(p.zone.Load().Update(changes))
	}
	small := func() {
		t.Helper()
		full := s.full
		before := s.serial
		s.refresh(t, p, "gossip.", tcp)
		if s.full != full {
			t.Error("a small change cost all of the zone")
		}
		// The wire format: one message with only the changes of the member.
		messages, err := p.ask(t, ixfr("gossip.", before), tcp)
		if err != nil || len(messages) != 1 {
			t.Fatalf("%d messages, %v", len(messages), err)
		}
		if n, size := len(messages[0].Answer), messages[0].Len(); n < 8 || n > 100 || size > 8<<10 {
			t.Errorf("%d records of %d octets for a change of one member", n, size)
		} else {
			t.Logf("%d records of %d octets", n, size)
		}
	}
	change(1, 4242)
	small()
	if n := p.server.Stats().Versions; n != 2 {
		t.Errorf("%d versions are kept, want 2", n)
	}

	all := make([]int, largeZone)
	for i := range all {
		all[i] = i
	}
	change(2, all...)
	s.refresh(t, p, "gossip.", tcp)
	if s.full != 2 {
		t.Errorf("%d transfers of all, want 2", s.full)
	}
	if stats := p.server.Stats(); stats.Fallback != 1 {
		t.Errorf("%+v", stats)
	}
	change(3, 17)
	small()
	s.is(t, p.zone.Load())
	t.Logf("%d records in the zone", len(s.records))
}

// BenchmarkIncrement10000 measures the increment for a change of one member, from the zone to the
// packet.
func BenchmarkIncrement10000(b *testing.B) {
	p := newPrimary(b, largeZone, "192.0.2.1")
	tcp := Request{TCP: true, From: netip.MustParseAddr("192.0.2.1")}
	if _, err := p.ask(b, axfr("gossip."), tcp); err != nil {
		b.Fatal(err)
	}
	packet, err := ixfr("gossip.", p.zone.Load().Serial()).Pack()
	if err != nil {
		b.Fatal(err)
	}
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		b.StopTimer()
		serial := p.zone.Load().Serial()
		p.zone.Store(p.zone.Load().Update([]zone.Change{member(4242, (i+1)%9)}))
		query := new(dns.Msg)
		if err := query.Unpack(packet); err != nil {
			b.Fatal(err)
		}
		query.Ns[0].(*dns.SOA).Serial = serial
		req := tcp
		if req.Packet, err = query.Pack(); err != nil {
			b.Fatal(err)
		}
		b.StartTimer()
		if err := p.server.Serve(req, func([]byte) error { return nil }); err != nil {
			b.Fatal(err)
		}
	}
	if s := p.server.Stats(); s.Incremental < uint64(b.N) {
		b.Errorf("%+v", s)
	}
}
