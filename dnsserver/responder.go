package dnsserver

import (
	"net/netip"
	"time"

	"github.com/miekg/dns"

	"github.com/gossip/gossip/dnsserver/internal/cookie"
	"github.com/gossip/gossip/dnsserver/internal/forward"
	"github.com/gossip/gossip/dnsserver/internal/record"
	"github.com/gossip/gossip/dnsserver/internal/rrl"
	"github.com/gossip/gossip/dnsserver/tsig"
	"github.com/gossip/gossip/dnsserver/zone"
)

// queryContext describes how and when a query arrived, and the keys to answer it with.
type queryContext struct {
	tcp    bool // otherwise UDP
	tls    bool
	client netip.Addr
	now    time.Time      // with monotonic clock
	keys   *serverKeys    // set by slowPath
	tsig   *tsig.Exchange // signs the reply; nil if the query is not signed
	// send sends a message before the last one, for zone transfers over TCP. It must not keep the
	// packet.
	send func(packet []byte) error
	// udpLimit is the maximum length of UDP replies; the client's own limit applies too.
	udpLimit int
	// idle is the idle time-out of the connection.
	idle time.Duration
}

// replySettings are the settings for replies. The zero value has no cookies and no rate limit. It
// may be shared.
type replySettings struct {
	Config
	cookies *cookie.Authenticator // nil: cookies are off
	limiter *rrl.Limiter          // nil: no limit
	started time.Time             // zero point of the limiter's clock
	keys    *serverKeysRef

	forwarder *forward.Forwarder // nil: no recursors
}

// responder answers queries. It is used by one goroutine; several may share a source.
type responder struct {
	source   func() *zone.Zone
	settings replySettings
	stats    *counters
	fastPath *fastPath // tried first; nil in some tests

	ownHost ownHostView
	picker  picker
	buffer  []byte       // of the last reply
	pending pendingReply // see takePending
}

// respond returns the reply to a packet, or nil if there is none. The reply is valid until the next
// call. After nil, the caller must call takePending.
func (r *responder) respond(packet []byte, qc queryContext) []byte {
	if qc.now.IsZero() {
		qc.now = time.Now()
	}
	if r.fastPath != nil {
		if r.buffer == nil {
			r.buffer = make([]byte, fastReplySize)
		}
		z := r.ownHost.forClient(r.source(), qc.client)
		if reply, ok := r.fastPath.respond(r.buffer, packet, z, qc); ok {
			r.stats.latency.observe(time.Since(qc.now))
			return reply
		}
	}
	return r.slowPath(packet, qc)
}

// slowPath answers every kind of query: it parses the packet, and builds, packs and signs the reply.
// It returns nil if there is nothing to send: the packet is not a query, the query was forwarded,
// the rate limit drops the reply, or an error occurred.
func (r *responder) slowPath(packet []byte, qc queryContext) []byte {
	if len(packet) < headerSize || packet[2]&0x80 != 0 {
		// Too short for a header, or a response. Answering responses could start an endless loop.
		r.stats.silent.Add(1)
		return nil
	}

	req := parseRequest(packet)
	qc.keys = r.settings.keys.load()
	tsigErr := verifyTSIG(&req, &qc)
	if r.isTransfer(&req, qc) {
		return r.sendTransfer(&req, qc)
	}

	rep := newReply(&req, qc)
	rep.addressVerified = qc.tsig != nil
	rep.recursionAllowed = r.settings.forwardsFor(qc.client)
	if tsigErr == nil {
		r.answer(&req, rep, qc)
	} else {
		rep.rcode = dns.RcodeNotAuth
	}
	if r.pending != nil {
		r.pending = signPending(r.pending, qc.tsig)
		return nil // forwarded; the caller gets the reply from takePending
	}
	if !r.applyRateLimit(rep) {
		return nil
	}

	out := rep.pack(r.buffer[:cap(r.buffer)])
	if out == nil {
		r.stats.errors.Add(1)
		return nil
	}
	r.buffer = out
	out = signTSIG(out, packet, qc, tsigErr)

	r.stats.count(&req, rep)
	r.stats.latency.observe(time.Since(qc.now))
	return out
}

// answer checks the form of the message and its cookie, and fills in the reply for its opcode.
func (r *responder) answer(req *request, rep *reply, qc queryContext) {
	switch {
	case req.edns.present && req.edns.version > 0:
		rep.rcode = dns.RcodeBadVers // RFC 6891 section 6.1.3; the rest may have another format
		return
	case req.broken:
		rep.fail(dns.RcodeFormatError, dns.ExtendedErrorCodeOther, "malformed message")
		return
	case req.edns.badOption != "":
		rep.fail(dns.RcodeFormatError, dns.ExtendedErrorCodeOther, "invalid length of option "+req.edns.badOption)
		return
	}

	if !r.checkCookie(req, rep, qc) {
		return
	}
	r.addOptions(req, rep, qc)

	switch req.opcode {
	case dns.OpcodeQuery:
		r.query(req, rep, qc)
	case dns.OpcodeNotify, dns.OpcodeUpdate:
		r.refuseChange(req, rep)
	default:
		// Also for DSO, RFC 8490 section 5.1.1.
		rep.fail(dns.RcodeNotImplemented, dns.ExtendedErrorCodeNotSupported, "")
	}
}

// refuseChange refuses NOTIFY and UPDATE: only members change the zone.
func (r *responder) refuseChange(req *request, rep *reply) {
	updateWithoutZone := req.opcode == dns.OpcodeUpdate && req.question.Qtype != dns.TypeSOA
	if req.questions != 1 || updateWithoutZone {
		// RFC 2136 section 3.1.1
		rep.fail(dns.RcodeFormatError, dns.ExtendedErrorCodeOther, "the message must name one zone")
		return
	}

	z := r.source()
	if z != nil && (req.question.Qclass != dns.ClassINET || !isZoneName(z, req.wireName)) {
		rep.fail(dns.RcodeNotAuth, dns.ExtendedErrorCodeNotAuthoritative, "")
		return
	}
	rep.fail(dns.RcodeRefused, dns.ExtendedErrorCodeProhibited, "only cluster members change this zone")
}

// isZoneName reports whether a name is the origin of a zone.
func isZoneName(z *zone.Zone, name []byte) bool {
	o := z.Lookup(name, zone.TypeSOA).Outcome
	return o == zone.Success || o == zone.Unready // an unready zone cannot tell
}

// query handles the opcode QUERY. It rejects the classes and types that the server does not serve,
// and answers all other questions from the zone.
func (r *responder) query(req *request, rep *reply, qc queryContext) {
	if req.questions != 1 { // RFC 9619
		rep.fail(dns.RcodeFormatError, dns.ExtendedErrorCodeOther, "a query must have one question")
		return
	}

	switch req.question.Qclass {
	case dns.ClassINET, dns.ClassANY:
		// These are answered below.
	case dns.ClassCHAOS:
		r.chaos(req, rep)
		return
	default:
		rep.fail(dns.RcodeRefused, dns.ExtendedErrorCodeNotAuthoritative, "only class IN is supported")
		return
	}

	switch req.question.Qtype {
	case dns.TypeAXFR, dns.TypeIXFR:
		// slowPath has already served the transfers that are allowed.
		rep.fail(dns.RcodeRefused, dns.ExtendedErrorCodeProhibited, "")
		return
	case dns.TypeMAILA, dns.TypeMAILB:
		// Obsolete, RFC 1035 section 3.2.3.
		rep.fail(dns.RcodeNotImplemented, dns.ExtendedErrorCodeNotSupported, "")
		return
	case dns.TypeNone, dns.TypeOPT, dns.TypeNXNAME, dns.TypeTSIG, dns.TypeTKEY:
		// Not valid in a question: RFC 6895 section 3.1, RFC 9824 section 3.2.
		rep.fail(dns.RcodeFormatError, dns.ExtendedErrorCodeInvalidQueryType, "")
		return
	}

	z := r.source()
	if z == nil {
		// Not NXDOMAIN: the name may exist.
		rep.fail(dns.RcodeServerFailure, dns.ExtendedErrorCodeNotReady, r.settings.NotReady)
		return
	}
	r.answerFromZone(r.ownHost.forClient(z, qc.client), req, rep, qc)
}

func (r *responder) answerFromZone(z *zone.Zone, req *request, rep *reply, qc queryContext) {
	result := lookup(z, req.wireName, req.question.Qtype)
	if result.Outcome == zone.Refused {
		r.answerOutside(req, rep)
		return
	}

	// An answer for class ANY is never authoritative (RFC 1035 section 6.2).
	rep.authoritative = req.question.Qclass == dns.ClassINET
	if kind := kindOf(result.Outcome); kind != rrl.Error && !r.countReply(rep, kind) {
		return // over the rate limit
	}
	if s := r.signedZone(result.Zone, qc); s != nil {
		s.answer(result, rep)
		return
	}
	r.addResult(result, rep)
}

// addResult fills the reply with the result of a lookup.
// Negative answers (NXDOMAIN, and no data of this type) get the zone's SOA record.
func (r *responder) addResult(result zone.Result, rep *reply) {
	switch result.Outcome {
	case zone.Success:
		if result.Answer.Stale {
			rep.stale = true
			rep.addEDE(dns.ExtendedErrorCodeStaleAnswer, r.cause(staleText))
		}
		r.addAnswer(rep, result.Answer)
	case zone.NXDomain:
		rep.rcode = dns.RcodeNameError
		rep.addSOA(result.Zone)
	case zone.Down:
		rep.addDown(result.Zone)
	case zone.Unready:
		rep.authoritative = false
		rep.fail(dns.RcodeServerFailure, dns.ExtendedErrorCodeNotReady, r.settings.NotReady)
	case zone.Unsure:
		rep.authoritative = false
		rep.fail(dns.RcodeServerFailure, dns.ExtendedErrorCodeNotReady, r.cause(uncertainText))
	case zone.Dynamic:
		// The name "status" has TXT records, which the server provides for each query.
		if t := rep.req.question.Qtype; r.settings.Status != nil && (t == dns.TypeTXT || t == dns.TypeANY) {
			r.addStatus(rep)
		} else {
			rep.addSOA(result.Zone)
		}
	default:
		rep.addSOA(result.Zone)
	}
}

// staleText explains answers with stale records. The cause may be an isolated agent, or a DNS
// server without a connection to its agent.
const staleText = "the cluster appears out of reach; last known data"

// uncertainText explains SERVFAIL for names that are not found while the member list may be
// incomplete.
const uncertainText = "the cluster appears out of reach, and the name is not known"

// cause returns the explanation for a stale or uncertain answer. text is staleText or
// uncertainText. If the local member list is trusted, the cause is another site, and the result
// says so.
func (r *responder) cause(text string) string {
	z := r.source()
	if z == nil || z.Trust() != zone.Trusted {
		return text
	}

	switch {
	case z.HasSites() && text == staleText:
		return "the copy of another site is not current"
	case text == uncertainText:
		return "the name depends on a site that this server does not know, or whose copy is not current"
	}
	return text
}

// addStatus adds the server's status: one TXT record per line, never cached.
func (r *responder) addStatus(rep *reply) {
	for _, line := range r.settings.Status() {
		line = line[:min(len(line), 255)]
		size := pointerSize + rrHead + 1 + len(line)
		if rep.size+size > rep.limit {
			rep.truncate()
			return
		}
		rep.size += size
		rep.answer = append(rep.answer, &dns.TXT{Hdr: rep.header(dns.TypeTXT, 0), Txt: []string{record.Escape(line)}})
	}
}

// anyOrder lists the types for queries of type ANY. The first that exists is the answer, RFC 8482
// section 4.1.
var anyOrder = []zone.Type{zone.TypeSOA, zone.TypeA, zone.TypeAAAA, zone.TypeSRV, zone.TypePTR, zone.TypeTXT}

func lookup(z *zone.Zone, name []byte, qtype uint16) zone.Result {
	if qtype != dns.TypeANY {
		return z.Query(name, zone.Type(qtype))
	}
	var result zone.Result
	for _, t := range anyOrder {
		result = z.Query(name, t)
		if result.Outcome != zone.NoData && result.Outcome != zone.Down {
			break
		}
	}
	return result
}

// countReply applies the rate limit to a reply and reports whether to add its records. Checking
// first keeps a flood of queries with long answers cheap.
func (r *responder) countReply(rep *reply, kind rrl.Kind) bool {
	rep.rateCounted = true
	if !rep.tcp && !rep.addressVerified { // otherwise the address cannot be spoofed
		rep.action = r.settings.limiter.Decide(rep.client, kind, rep.now.Sub(r.settings.started))
	}
	if rep.action == rrl.Slip {
		rep.truncated = kind != rrl.Error
	}
	return rep.action == rrl.Send
}

// applyRateLimit empties a reply over the limit. It returns false if the reply is dropped.
func (r *responder) applyRateLimit(rep *reply) bool {
	if !rep.rateCounted {
		r.countReply(rep, rrl.Error)
	}
	switch rep.action {
	case rrl.Drop:
		r.stats.dropped.Add(1)
		return false
	case rrl.Slip:
		r.stats.slipped.Add(1)
		if r.settings.answersCookie(rep.req, rep.client) && rep.rcode != dns.RcodeFormatError {
			// Clients with cookies retry with the new cookie instead of TCP.
			rep.rcode = dns.RcodeBadCookie
			rep.truncated = false
		}
	}
	return true
}
