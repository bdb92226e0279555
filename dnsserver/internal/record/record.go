// Package record converts the record sets of a zone to resource records: for the DNS library, and
// in a compact form that can be compared and stored. It does no I/O.
package record

import (
	"fmt"
	"strings"

	"github.com/miekg/dns"

	"github.com/gossip/gossip/dnsserver/zone"
)

// Record is a resource record in uncompressed wire format. Equal records are equal strings.
type Record string

// Of returns the records of a set in order; none for a nil set. The owner must be fully qualified.
func Of(owner string, set *zone.RRset) []dns.RR {
	if set == nil {
		return nil
	}
	rrs := make([]dns.RR, set.Len())
	for i := range rrs {
		rrs[i] = New(owner, set, i)
	}
	return rrs
}

// New returns record i of a set with this owner.
func New(owner string, set *zone.RRset, i int) dns.RR {
	h := dns.RR_Header{Name: owner, Rrtype: uint16(set.Type), Class: dns.ClassINET, Ttl: set.TTL}

	switch set.Type {
	case zone.TypeA:
		return &dns.A{Hdr: h, A: set.Addrs[i].AsSlice()}
	case zone.TypeAAAA:
		return &dns.AAAA{Hdr: h, AAAA: set.Addrs[i].AsSlice()}
	case zone.TypeSRV:
		s := &set.SRV[i]
		return &dns.SRV{Hdr: h, Priority: s.Priority, Weight: s.Weight, Port: s.Port, Target: s.Target.Name}
	case zone.TypeTXT:
		txt := make([]string, len(set.TXT[i]))
		for j, s := range set.TXT[i] {
			txt[j] = Escape(s)
		}
		return &dns.TXT{Hdr: h, Txt: txt}
	case zone.TypePTR:
		return &dns.PTR{Hdr: h, Ptr: set.Names[i]}
	case zone.TypeCNAME:
		return &dns.CNAME{Hdr: h, Target: set.Names[i]}
	case zone.TypeNS:
		return &dns.NS{Hdr: h, Ns: set.NS[i].Name}
	default: // SOA is the only other type in a zone
		s := set.SOA
		return &dns.SOA{
			Hdr:     h,
			Ns:      s.Primary,
			Mbox:    s.Mailbox,
			Serial:  s.Serial,
			Refresh: s.Refresh,
			Retry:   s.Retry,
			Expire:  s.Expire,
			Minttl:  s.Minimum,
		}
	}
}

// Pack converts a record to wire format.
func Pack(rr dns.RR) (Record, error) {
	buf := make([]byte, dns.Len(rr))
	n, err := dns.PackRR(rr, buf, 0, nil, false)
	if err != nil {
		return "", fmt.Errorf("record of %s: %w", rr.Header().Name, err)
	}
	return Record(buf[:n]), nil
}

// RR converts the record for the DNS library.
func (r Record) RR() dns.RR {
	rr, _, err := dns.UnpackRR([]byte(r), 0)
	if err != nil {
		// Not made by Pack.
		return &dns.ANY{Hdr: dns.RR_Header{Name: ".", Rrtype: dns.TypeANY, Class: dns.ClassINET}}
	}
	return rr
}

// String returns the record as a line of a zone file.
func (r Record) String() string { return r.RR().String() }

// Escape returns a string with the escapes of zone files, as the DNS library expects it.
func Escape(s string) string {
	first := strings.IndexFunc(s, func(r rune) bool { return r < ' ' || r > '~' || r == '\\' || r == '"' })
	if first < 0 {
		return s
	}

	b := append(make([]byte, 0, len(s)+8), s[:first]...)
	for i := first; i < len(s); i++ {
		switch c := s[i]; {
		case c == '\\' || c == '"':
			b = append(b, '\\', c)
		case c < ' ' || c > '~':
			b = append(b, '\\', '0'+c/100, '0'+c/10%10, '0'+c%10) // \DDD, in decimal
		default:
			b = append(b, c)
		}
	}
	return string(b)
}
