package transfer

import (
	"fmt"
	"time"

	"github.com/miekg/dns"

	"github.com/gossip/gossip/dnsserver/internal/record"
	"github.com/gossip/gossip/dnsserver/zone"
)

const (
	// fullMessage is the size of the records in one message before compression. Compression needs
	// names in the first 16 KiB and removes most of the size.
	fullMessage = 32 << 10
	// advertised is the UDP payload size in replies (DNS flag day 2020).
	advertised = 1232
)

// sender builds the messages of one answer. At most one of its send methods may be called.
type sender struct {
	req   Request
	query *dns.Msg
	write func([]byte) error

	batch []dns.RR
	size  int // of the batch, before compression

	// Statistics for the log.
	serial                    uint32
	records, messages, octets int
}

// refuse sends an error code without records.
func (o *sender) refuse(rcode int, ede uint16, why string) error {
	m := new(dns.Msg).SetRcode(o.query, rcode)
	o.addOPT(m, &dns.EDNS0_EDE{InfoCode: ede, ExtraText: why})
	return o.send(m)
}

// sendSOA sends only the current SOA record.
func (o *sender) sendSOA(z *zone.Zone) error {
	o.serial = z.Serial()
	if err := o.add(record.Of(z.Origin(), z.SOA())...); err != nil {
		return err
	}
	return o.flush()
}

// sendZone sends the whole zone, between two copies of its SOA record: RFC 5936 section 2.2.
func (o *sender) sendZone(z *zone.Zone) error {
	o.serial = z.Serial()
	soa := record.Of(z.Origin(), z.SOA())
	if err := o.add(soa...); err != nil {
		return err
	}

	for owner, set := range z.RRsets() {
		if set.Type == zone.TypeSOA {
			continue
		}
		if err := o.add(record.Of(owner, set)...); err != nil {
			return err
		}
	}
	if err := o.add(delegations(z)...); err != nil {
		return err
	}

	if err := o.add(soa...); err != nil {
		return err
	}
	return o.flush()
}

// delegations returns the records of zone.Delegations.
func delegations(z *zone.Zone) (records []dns.RR) {
	for owner, set := range z.Delegations() {
		records = append(records, record.Of(owner, set)...)
	}
	return records
}

// fits reports whether an increment fits into one UDP message.
func (o *sender) fits(records []dns.RR) bool {
	limit := o.req.Limit
	if o.req.Signed != nil {
		limit -= o.req.Signed.Overhead()
	}
	return len(records)*minRecord <= limit && o.message(records).Len() <= limit
}

// minRecord is the minimum size of a record: a compressed name and the fields before the data.
const minRecord = 2 + 10

// sendIncrement sends the records of an increment to z.
func (o *sender) sendIncrement(z *zone.Zone, records []dns.RR) error {
	o.serial = z.Serial()
	if err := o.add(records...); err != nil {
		return err
	}
	return o.flush()
}

// add adds records to the answer. Full messages are sent at once.
func (o *sender) add(rrs ...dns.RR) error {
	for _, rr := range rrs {
		size := dns.Len(rr)
		full := len(o.batch) > 0 && o.size+size > fullMessage
		if full && o.req.TCP { // an answer over UDP is one message
			if err := o.flush(); err != nil {
				return err
			}
		}
		o.batch = append(o.batch, rr)
		o.size += size
	}
	return nil
}

func (o *sender) flush() error {
	m := o.message(o.batch)
	o.records += len(o.batch)
	o.batch = o.batch[:0]
	o.size = 0
	return o.send(m)
}

// message builds the next message. Only the first one repeats the question (RFC 5936 section
// 2.2.1).
func (o *sender) message(answer []dns.RR) *dns.Msg {
	m := new(dns.Msg).SetReply(o.query)
	m.Authoritative = true
	m.Compress = true
	m.Answer = answer
	if o.messages > 0 {
		m.Question = nil
	} else {
		o.addOPT(m)
	}
	return m
}

// addOPT adds an OPT record if the query has one.
func (o *sender) addOPT(m *dns.Msg, options ...dns.EDNS0) {
	if o.query.IsEdns0() == nil {
		return
	}
	opt := &dns.OPT{Hdr: dns.RR_Header{Name: ".", Rrtype: dns.TypeOPT}, Option: options}
	opt.SetUDPSize(advertised)
	m.Extra = append(m.Extra, opt)
}

func (o *sender) send(m *dns.Msg) error {
	packet, err := m.Pack()
	if err != nil {
		return fmt.Errorf("message %d cannot be packed: %w", o.messages+1, err)
	}
	if o.req.Signed != nil {
		packet = o.req.Signed.Sign(packet, time.Now())
	}
	o.messages++
	o.octets += len(packet)
	return o.write(packet)
}
