package forward

import (
	"testing"

	"github.com/miekg/dns"
)

// FuzzReadSections: no packet causes a panic, here or when its records are sent on.
func FuzzReadSections(f *testing.F) {
	m := new(dns.Msg).SetQuestion("www.example.", dns.TypeA).SetEdns0(udpSize, true)
	for _, text := range []string{"www.example. CNAME a.example.", "a.example. A 192.0.2.1", "example. SOA a.example. b.example. 1 2 3 4 5"} {
		rr, err := dns.NewRR(text)
		if err != nil {
			f.Fatal(err)
		}
		m.Answer = append(m.Answer, rr)
	}
	m.Compress = true
	packet, err := m.Pack()
	if err != nil {
		f.Fatal(err)
	}
	for size := headerSize; size <= len(packet); size++ {
		f.Add(packet[:size])
	}
	f.Fuzz(func(t *testing.T, packet []byte) {
		m := new(dns.Msg)
		if len(packet) < headerSize || readSections(m, packet) != nil {
			return
		}
		if m.IsEdns0() != nil || m.IsTsig() != nil {
			t.Errorf("a record for one hop is kept: %v", m)
		}
		m.Truncate(dns.MinMsgSize)
		_, _ = m.Pack()
	})
}

// A packet counts as the answer only if it is a response with the ID and the opcode of the query.
func TestHeaderMustMatchTheQuery(t *testing.T) {
	query := &dns.Msg{MsgHdr: dns.MsgHdr{Id: 7}}
	for name, tt := range map[string]struct {
		header dns.MsgHdr
		want   bool
	}{
		"the answer":     {dns.MsgHdr{Id: 7, Response: true}, true},
		"another ID":     {dns.MsgHdr{Id: 8, Response: true}, false},
		"no response":    {dns.MsgHdr{Id: 7}, false},
		"another opcode": {dns.MsgHdr{Id: 7, Response: true, Opcode: dns.OpcodeNotify}, false},
	} {
		packet, err := (&dns.Msg{MsgHdr: tt.header}).Pack()
		if err != nil {
			t.Fatal(err)
		}
		if got := readHeader(packet, query) != nil; got != tt.want {
			t.Errorf("%s: accepted is %t", name, got)
		}
	}
}
