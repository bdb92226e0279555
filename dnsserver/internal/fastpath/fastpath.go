// Package fastpath answers plain queries from record sets in wire format. It replies exactly like
// the slow path of the server, except for random orders and the case of names in SOA records, or
// leaves the query to it. It does no I/O.
//
// The wire format of a record set is built at its first use and stored in the set
// (zone.RRset.WireFormat). So it is shared by all generations of the zone that contain the set, and
// costs nothing when the zone changes.
package fastpath

import (
	"encoding/binary"
	"math/rand/v2"

	"github.com/gossip/gossip/dnsserver/zone"
)

// maxReply is the longest reply of the fast path: compression pointers reach all of it (RFC 1035
// section 4.1.4).
const maxReply = 1 << 14

// Config has the settings of the slow path that affect plain queries.
type Config struct {
	// Size is the UDP payload size to advertise.
	Size int
	// Cookies turns DNS cookies on.
	Cookies bool
}

// Sizes in octets: a client cookie, and one with a server cookie (RFC 9018 section 4).
const (
	ClientCookie = 8
	CookieSize   = 24
)

// Options describe how a query arrived and what applies to it now.
type Options struct {
	// TCP replies are never truncated.
	TCP bool
	// UDPLimit is the maximum length of UDP replies; the client's own limit applies too.
	UDPLimit int
	// Signed says that DNSSEC is on: queries with the DO bit or for DNSSEC types need the slow
	// path.
	Signed bool
	// NoFirstCookie ignores a client cookie without a server cookie.
	NoFirstCookie bool
}

// Result describes a reply.
type Result struct {
	Type      uint16 // of the question
	Outcome   zone.Outcome
	Rcode     uint8
	Truncated bool
	// Cookie is the client's cookie, of ClientCookie or CookieSize octets. It aliases the packet,
	// and is nil if there is none or cookies are off. The reply then ends with CookieSize octets
	// for the caller to fill.
	Cookie []byte

	questionEnd int // end of the question
	optLen      int // size of the OPT record
}

// badCookie is the response code BADCOOKIE (RFC 7873 section 8), which is split between header and
// OPT record.
const badCookie = 23

// Slip removes all records from a reply over the rate limit. It sets the TC bit, so that a real
// client retries over TCP. For clients with cookies it sets BADCOOKIE instead, and they retry with
// the cookie of the reply.
func (r *Result) Slip(reply []byte) []byte {
	// Move the OPT record to the end of the question, and clear the record counts.
	end := r.questionEnd + copy(reply[r.questionEnd:], reply[len(reply)-r.optLen:])
	clear(reply[6:headerSize])

	r.Rcode = 0
	r.Truncated = r.Cookie == nil
	reply[2] &^= flagTC
	if r.Truncated {
		reply[2] |= flagTC
	} else {
		r.Rcode = badCookie
		reply[r.questionEnd+extendedCode] = badCookie >> 4
	}
	if r.optLen > 0 {
		reply[11] = 1 // ARCOUNT
	}
	reply[3] = r.Rcode & 0xf
	return reply[:end]
}

// Responder answers queries. It is used by one goroutine.
type Responder struct {
	cfg    Config
	random rand.PCG
	cache  answerCache
	// ownHostCache is for zone.Zone.ForOwnHost. Otherwise alternating clients would empty the cache.
	ownHostCache answerCache
	order        [maxRecords]uint16
}

// New returns a Responder without a cache, see EnableCache.
func New(cfg Config) *Responder {
	return &Responder{cfg: cfg, random: *rand.NewPCG(rand.Uint64(), rand.Uint64())}
}

// Respond writes the reply into out, up to its capacity, and returns it. It returns nil if the
// packet needs the slow path. It allocates only at the first use of a record set.
func (r *Responder) Respond(out, packet []byte, z *zone.Zone, opts Options) ([]byte, Result) {
	var q question
	if !q.parse(packet) {
		return nil, Result{}
	}
	if opts.Signed && (q.do || q.isDNSSECType()) {
		return nil, Result{} // only the slow path signs
	}
	set, outcome, ok := r.lookup(packet[headerSize:q.end-questionTail], q.qtype, z)
	if !ok {
		return nil, Result{}
	}

	// The reply starts with the query's header and question, and keeps room for the OPT record.
	if !r.cfg.Cookies || (opts.NoFirstCookie && len(q.cookie) == ClientCookie) {
		q.cookie = nil
	}
	limit := q.limit(opts)
	optLen := q.replyOPTSize()
	room := min(limit, cap(out), maxReply)
	if room < q.end+optLen {
		return nil, Result{}
	}
	m := message{
		responder:   r,
		out:         append(out[:0], packet[:q.end]...),
		start:       q.end,
		room:        room - optLen,
		roomIsLimit: room == limit,
		tcp:         opts.TCP,
	}

	result := Result{Type: q.qtype, Outcome: outcome, Cookie: q.cookie, questionEnd: q.end, optLen: optLen}
	if outcome == zone.Success {
		if !m.addSet(set) {
			return nil, Result{}
		}

		tooManyForResolver := set.count > ResolverRecords && m.answers >= ResolverRecords
		if tooManyForResolver && FromResolver(q.size, q.do, packet[2]&flagRD != 0) {
			return nil, Result{} // the slow path selects the records that a resolver gets
		}
		result.Truncated = m.truncated
	} else {
		if outcome == zone.NXDomain {
			result.Rcode = rcodeNXDomain
		}
		soa := z.SOA().WireFormat(packSOA).(*soaRecord)
		if outcome == zone.Down {
			m.out = soa.appendDownTo(m.out)
			m.authority = 2
		} else {
			m.out = soa.appendTo(m.out)
			m.authority = 1
		}
		if len(m.out) > m.room {
			return nil, Result{}
		}
	}
	return m.finish(&q, result.Rcode, r.cfg.Size), result
}

const rcodeNXDomain = 3

// replyOPTSize returns the size of the OPT record of the reply.
func (q *question) replyOPTSize() int {
	switch {
	case !q.hasOPT:
		return 0
	case q.cookie == nil:
		return optSize
	default:
		return optSize + cookieHead + CookieSize
	}
}

func (q *question) limit(opts Options) int {
	if opts.TCP {
		return maxMessage
	}
	return max(minUDP, min(q.size, opts.UDPLimit))
}

const maxMessage = 65535

// message is a reply under construction.
type message struct {
	responder   *Responder
	out         []byte
	start       int  // start of the answer section
	room        int  // maximum size without the OPT record
	roomIsLimit bool // room is the client's limit, not that of the buffer
	tcp         bool

	answers, authority, additional int
	truncated                      bool
}

// finish appends an OPT record if the query has one, turns the query's header into that of the
// reply, and returns the reply. size is the UDP payload size to advertise.
func (m *message) finish(q *question, rcode uint8, size int) []byte {
	out := m.out
	if q.hasOPT {
		var do byte
		if q.do {
			do = doBit // RFC 3225 section 3
		}
		var length byte
		if q.cookie != nil {
			length = cookieHead + CookieSize
		}
		out = append(out,
			0, // owner: the root
			0, typeOPT,
			byte(size>>8), byte(size),
			0, 0, // extended response code, version
			do, 0, // flags
			0, length, // length of the options
		)
		if q.cookie != nil {
			var blank [CookieSize]byte // the caller of Respond fills it
			out = append(out, 0, optionCookie, 0, CookieSize)
			out = append(out, blank[:]...)
		}
		m.additional++
	}

	flags := flagQR | flagAA | (out[2] & flagRD)
	if m.truncated {
		flags |= flagTC
	}
	out[2] = flags
	out[3] = rcode
	binary.BigEndian.PutUint16(out[6:], uint16(m.answers))
	binary.BigEndian.PutUint16(out[8:], uint16(m.authority))
	binary.BigEndian.PutUint16(out[10:], uint16(m.additional))
	return out
}

// addSet adds the records, as far as they fit. It reports false if the reply needs the slow path.
func (m *message) addSet(set *wireSet) bool {
	order := m.responder.order[:set.count]
	copy(order, ascending[:])
	shuffle := set.shuffle && set.count > 1
	if set.recordSize > 0 {
		m.addFixedSize(set, order, shuffle)
	} else {
		m.addVariableSize(set, order, shuffle)
	}

	if m.answers < set.count {
		m.truncated = !m.tcp
		return m.roomIsLimit // if only the buffer is too small, the slow path can send more
	}
	if set.targets == nil {
		return true
	}
	// The slow path limits the addresses of a reply that may exceed maxReply without compression.
	return m.addAdditional(set, order) && len(m.out) <= maxReply/2
}

var ascending = func() (order [maxRecords]uint16) {
	for i := range order {
		order[i] = uint16(i)
	}
	return order
}()

// pickNext moves a random element of order[i:end] to i and returns it.
func (r *Responder) pickNext(order []uint16, i, end int) int {
	// Multiplying is faster than a remainder, and even enough for so few records.
	j := i + int((r.random.Uint64()>>32)*uint64(end-i)>>32)
	order[i], order[j] = order[j], order[i]
	return int(order[i])
}

// addFixedSize adds as many records as fit from a set whose records all have the same size.
func (m *message) addFixedSize(set *wireSet, order []uint16, shuffle bool) {
	n := min(set.count, (m.room-len(m.out))/set.recordSize)
	if !shuffle {
		m.out = append(m.out, set.rrs[:n*set.recordSize]...)
		m.answers = n
		return
	}

	at := len(m.out)
	m.out = m.out[:at+n*set.recordSize]
	for i := range n {
		src := m.responder.pickNext(order, i, set.count) * set.recordSize
		if set.recordSize == addrRR { // a constant size compiles to one move
			*(*[addrRR]byte)(m.out[at:]) = *(*[addrRR]byte)(set.rrs[src:])
		} else {
			copy(m.out[at:], set.rrs[src:src+set.recordSize])
		}
		at += set.recordSize
	}
	m.answers = n
}

// addVariableSize adds records until one does not fit. It shuffles only among records of the same
// SRV priority, and leaves the chosen order in order.
func (m *message) addVariableSize(set *wireSet, order []uint16, shuffle bool) {
	for i := range set.count {
		k := i
		if shuffle {
			k = m.responder.pickNext(order, i, int(set.priorityEnds[i]))
		}
		start := uint32(0)
		if k > 0 {
			start = set.ends[k-1]
		}
		rr := set.rrs[start:set.ends[k]]
		if len(m.out)+len(rr) > m.room {
			return
		}
		m.out = append(m.out, rr...)
		m.answers++
	}
}

// addAdditional adds the addresses of the SRV targets to the additional section. order has the
// indexes of the SRV records as they appear in the answer. It reports false if the reply needs the
// slow path.
func (m *message) addAdditional(set *wireSet, order []uint16) bool {
	offset := m.start // of the current SRV record in the reply
	for _, k := range order {
		// The name of each address record is a compression pointer to the target in its SRV record.
		addrs := &set.targets[k]
		owner := pointerMark | uint16(offset+srvTarget)

		// Advance by the size of SRV record k.
		start := uint32(0)
		if k > 0 {
			start = set.ends[k-1]
		}
		offset += int(set.ends[k] - start)

		// Addresses beyond the client's limit are left out. If only the buffer is too small, the
		// slow path can send them.
		at := int(addrs.start)
		for n := addrs.v4; n > 0; n-- {
			if !m.addAddress(set.additional[at:at+addrRR], owner) {
				return m.roomIsLimit
			}
			at += addrRR
		}
		for n := addrs.v6; n > 0; n-- {
			if !m.addAddress(set.additional[at:at+addr6RR], owner) {
				return m.roomIsLimit
			}
			at += addr6RR
		}
	}
	return true
}

func (m *message) addAddress(rr []byte, owner uint16) bool {
	at := len(m.out)
	if at+len(rr) > m.room {
		return false
	}
	m.out = append(m.out, rr...)
	binary.BigEndian.PutUint16(m.out[at:], owner)
	m.additional++
	return true
}
