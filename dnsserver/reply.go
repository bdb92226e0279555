package dnsserver

import (
	"net"
	"net/netip"
	"time"

	"github.com/miekg/dns"

	"github.com/gossip/gossip/dnsserver/internal/fastpath"
	"github.com/gossip/gossip/dnsserver/internal/record"
	"github.com/gossip/gossip/dnsserver/internal/rrl"
	"github.com/gossip/gossip/dnsserver/zone"
)

// reply is a reply under construction. It tracks its length on the wire, so that large record sets
// are not packed only to find out how many records fit.
type reply struct {
	req           *request
	rcode         int
	authoritative bool
	truncated     bool
	stale         bool
	answer        []dns.RR
	authority     []dns.RR
	additional    []dns.RR
	options       []dns.EDNS0 // empty if the client does not use EDNS
	padding       bool
	compact       bool // the CO bit

	recursionAllowed, authenticated, checkingDisabled bool // the bits RA, AD and CD

	limit int // in octets
	size  int // octets so far; an upper bound
	tcp   bool

	client          netip.Addr
	now             time.Time
	addressVerified bool // by a valid cookie or signature
	rateCounted     bool // countReply was called
	action          rrl.Action
}

func newReply(req *request, qc queryContext) *reply {
	rep := &reply{
		req:    req,
		tcp:    qc.tcp,
		limit:  qc.limit(req) - qc.tsigSize(),
		size:   headerSize,
		client: qc.client,
		now:    qc.now,
	}
	if rep.echoesQuestion() {
		rep.size += len(req.wireName) + questionTail
	}
	if req.edns.present {
		rep.size += optSize
	}
	return rep
}

// limit returns the maximum length of the reply in octets.
func (qc *queryContext) limit(req *request) int {
	switch {
	case qc.tcp:
		return maxMessage
	case !req.edns.present:
		return minUDP
	}
	// Values below 512 mean 512: RFC 6891 section 6.2.3.
	return max(minUDP, min(int(req.edns.size), qc.udpLimit))
}

// Sizes on the wire. The owner of an answer is a pointer to the question.
const (
	optSize     = 11
	optionHead  = 4
	rrHead      = 10 // type, class, TTL, length
	pointerSize = 2
	// Compression pointers cannot refer to names at or beyond this offset (RFC 1035 section 4.1.4).
	maxPointer = 1 << 14
)

// echoesQuestion reports whether the reply repeats the question: only if there is exactly one and
// it is valid.
func (rep *reply) echoesQuestion() bool {
	return rep.req.questions == 1 && rep.req.wireName != nil
}

// fail sets an error code and adds an Extended DNS Error.
func (rep *reply) fail(rcode int, code uint16, text string) {
	rep.rcode = rcode
	rep.addEDE(code, text)
}

func (rep *reply) clearRecords() {
	rep.answer = nil
	rep.authority = nil
	rep.additional = nil
}

func (rep *reply) header(rrtype uint16, ttl uint32) dns.RR_Header {
	return dns.RR_Header{Name: rep.req.question.Name, Rrtype: rrtype, Class: dns.ClassINET, Ttl: ttl}
}

// addSOA adds the SOA record of a negative answer: RFC 2308 section 3.
func (rep *reply) addSOA(z *zone.Zone) {
	// The owner is the end of the question with its upper and lower case, so that it can be
	// compressed.
	owner := rep.req.question.Name[len(rep.req.question.Name)-len(z.Origin()):]
	rep.authority = []dns.RR{record.New(owner, z.SOA(), 0)}
}

// addDown adds the records of the empty answer for a name that is down. c-ares 1.31 and later ignore
// the SOA record of an empty NOERROR, and cache it for an hour unless another record has a shorter
// TTL. That record is TXT, because Unbound drops an NS record there. The SOA record also has the TTL
// 0, because dnsmasq would otherwise repeat the answer from its cache, with only that record.
//
// The other answers do worse. With NXDOMAIN, c-ares does not recover behind dnsmasq, musl goes on
// to a wildcard in its search domains, and scripts see another code. A CNAME makes 'gossip resolve'
// succeed, and SERVFAIL looks like a broken agent.
func (rep *reply) addDown(z *zone.Zone) {
	rep.addSOA(z)
	soa := rep.authority[0].Header()
	soa.Ttl = 0

	header := dns.RR_Header{Name: soa.Name, Rrtype: dns.TypeTXT, Class: dns.ClassINET, Ttl: 0}
	rep.authority = append(rep.authority, &dns.TXT{Hdr: header, Txt: []string{fastpath.DownText}})
}

// addAnswer adds the record set to the answer section, as far as it fits. If all wanted records fit,
// it also adds the addresses of SRV targets and name servers to the additional section.
func (r *responder) addAnswer(rep *reply, set *zone.RRset) {
	// The zone may limit the number of records. Otherwise, a resolver gets no more than it accepts.
	wanted := set.Len()
	if set.Answers > 0 {
		wanted = min(wanted, set.Answers)
	} else if fastpath.FromResolver(int(rep.req.edns.size), rep.req.edns.do, rep.req.rd) {
		wanted = min(wanted, fastpath.ResolverRecords)
	}

	// No more records than this can fit, even if they have no data.
	fit := (rep.limit - rep.size) / (pointerSize + rrHead)
	var hosts []*zone.Host
	for _, i := range r.picker.pick(set, min(wanted, fit), wanted) {
		size := recordSize(set, int(i))
		if rep.size+size > rep.limit {
			break
		}
		rep.size += size
		rep.answer = append(rep.answer, record.New(rep.req.question.Name, set, int(i)))
		switch set.Type {
		case zone.TypeSRV:
			hosts = append(hosts, set.SRV[i].Target)
		case zone.TypeNS:
			hosts = append(hosts, set.NS[i])
		}
	}

	if len(rep.answer) < wanted {
		rep.truncate()
		return
	}
	rep.addAdditional(hosts)
}

// truncate sets the TC bit. The records that fit stay: some clients, such as HAProxy, ignore the TC
// bit and would treat an empty answer as a service without servers. Over TCP there is no larger
// transport to switch to, so the answer is a sample.
func (rep *reply) truncate() { rep.truncated = !rep.tcp }

// recordSize returns the maximum size of record i on the wire.
func recordSize(set *zone.RRset, i int) int {
	size := pointerSize + rrHead
	switch set.Type {
	case zone.TypeA:
		size += net.IPv4len
	case zone.TypeAAAA:
		size += net.IPv6len
	case zone.TypeSRV:
		size += 6 + wireLen(set.SRV[i].Target.Name) // priority, weight, port, and target
	case zone.TypeTXT:
		for _, s := range set.TXT[i] {
			size += 1 + len(s)
		}
	case zone.TypePTR, zone.TypeCNAME:
		size += wireLen(set.Names[i])
	case zone.TypeNS:
		size += wireLen(set.NS[i].Name)
	case zone.TypeSOA:
		size += wireLen(set.SOA.Primary) + wireLen(set.SOA.Mailbox) + 5*4 // serial and four times
	}
	return size
}

// wireLen returns the length of an uncompressed name. The zone has no names with escapes.
func wireLen(name string) int { return len(name) + 1 }

// allAddressesSize is the UDP payload size with which a client gets as many addresses as fit. HAProxy
// and package dnsclient announce it. systemd-resolved announces only what fits into a packet.
const allAddressesSize = maxMessage - 1

// addAdditional adds the addresses of targets while there is room. Missing ones do not set the TC
// bit: clients can ask for them (RFC 2181 section 9).
//
// systemd-resolved drops a reply if a name first appears beyond maxPointer and then repeats. It packs
// the reply anew, without pointers to SRV targets. So the addresses end before they could get there.
func (rep *reply) addAdditional(hosts []*zone.Host) {
	names := 0 // octets of the owners without compression
	seen := make(map[*zone.Host]struct{}, len(hosts))
	for _, h := range hosts {
		if _, dup := seen[h]; dup {
			continue
		}
		seen[h] = struct{}{}
		names += wireLen(h.Name)
		if rep.size+names > maxPointer && rep.req.edns.size < allAddressesSize {
			return
		}

		// The name of each record is compressed to a pointer to the target in the answer. In a long
		// reply, a pointer may not reach the target, so count the full name.
		ownerSize := pointerSize
		if rep.size > maxPointer {
			ownerSize = wireLen(h.Name)
		}
		for _, set := range []*zone.RRset{h.A, h.AAAA} {
			for i := range set.Addrs {
				size := ownerSize - pointerSize + recordSize(set, i)
				if rep.size+size > rep.limit {
					return
				}
				rep.size += size
				rep.additional = append(rep.additional, record.New(h.Name, set, i))
			}
		}
	}
}

// pack returns the reply in wire format, in buf if it is large enough. While the result exceeds the
// limit, it removes parts: first additional records, then answers, the authority section, and EDNS
// options. It returns nil if a record is invalid, or if even the empty reply is too long.
func (rep *reply) pack(buf []byte) []byte {
	out, err := rep.message().PackBuffer(buf)
	for err == nil && len(out) > rep.limit {
		switch {
		case len(rep.additional) > 0:
			rep.additional = rep.additional[:len(rep.additional)/2]
		case len(rep.answer) > 0:
			rep.answer = rep.answer[:len(rep.answer)-1]
			rep.truncate()
		case len(rep.authority) > 0:
			rep.authority = nil
			rep.truncated = !rep.tcp
		case len(rep.options) > 0:
			rep.options = rep.options[:len(rep.options)-1]
		default:
			return nil
		}
		out, err = rep.message().PackBuffer(buf)
	}
	if err != nil {
		return nil
	}

	if rep.padding {
		return rep.padded(out, buf)
	}
	return out
}

// message converts the reply to a message of the DNS library. It does not change the reply.
func (rep *reply) message() *dns.Msg {
	m := &dns.Msg{
		MsgHdr: dns.MsgHdr{
			Id:                 rep.req.id,
			Response:           true,
			Opcode:             rep.req.opcode,
			Authoritative:      rep.authoritative,
			Truncated:          rep.truncated,
			RecursionDesired:   rep.req.rd,
			RecursionAvailable: rep.recursionAllowed,
			AuthenticatedData:  rep.authenticated,
			CheckingDisabled:   rep.checkingDisabled,
			Rcode:              rep.rcode,
		},
		Compress: true,
		Answer:   rep.answer,
		Ns:       rep.authority,
		Extra:    rep.additional,
	}

	if rep.echoesQuestion() {
		m.Question = []dns.Question{rep.req.question}
	}
	if rep.req.edns.present {
		// The limited capacity keeps append from writing into the array of rep.additional.
		m.Extra = append(m.Extra[:len(m.Extra):len(m.Extra)], rep.opt())
	}
	return m
}
