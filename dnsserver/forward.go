package dnsserver

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/miekg/dns"

	"github.com/gossip/gossip/dnsserver/internal/forward"
	"github.com/gossip/gossip/dnsserver/internal/rrl"
	"github.com/gossip/gossip/dnsserver/zone"
)

// Bits in the fourth octet of the header.
const (
	flagRA = 0x80
	flagAD = 0x20
	flagCD = 0x10
)

// pendingReply waits for the recursors and returns the reply, or nil. It must be called once.
type pendingReply func(context.Context) []byte

// forwardsFor reports whether a client may use the recursors.
func (s *replySettings) forwardsFor(client netip.Addr) bool {
	return s.forwarder != nil && (client.IsLoopback() ||
		slices.ContainsFunc(s.RecursorClients, func(p netip.Prefix) bool { return p.Contains(client.WithZone("")) }))
}

// answerOutside answers for a name that the zone refuses, or leaves the reply to r.pending.
func (r *responder) answerOutside(z *zone.Zone, req *request, rep *reply) {
	switch {
	case r.settings.forwarder == nil, !req.rd, req.signed, req.question.Qclass != dns.ClassINET, hasParentIn(z, req.wireName):
		rep.fail(dns.RcodeRefused, dns.ExtendedErrorCodeNotAuthoritative, "")
		return
	case !rep.recursive:
		if report := r.settings.RecursionRefused; report != nil {
			report(rep.client)
		}
		rep.fail(dns.RcodeRefused, dns.ExtendedErrorCodeProhibited, "this client may not use the recursors")
		return
	case !r.countReply(rep, rrl.Answer):
		return
	}
	q := forward.Question{
		Name: req.question.Name,
		Type: req.question.Qtype,
		DO:   req.edns.do,
		CD:   req.packet[3]&flagCD != 0,
	}
	wait, err := r.settings.forwarder.Start(rep.client, q, req.edns.via)
	switch {
	case errors.Is(err, forward.ErrLoop):
		r.stats.forwardLoops.Add(1)
		rep.fail(dns.RcodeRefused, dns.ExtendedErrorCodeOther, err.Error())
		return
	case err != nil:
		r.stats.forwardBusy.Add(1)
		rep.fail(dns.RcodeServerFailure, dns.ExtendedErrorCodeOther, err.Error())
		return
	}
	r.stats.forwarded.Add(1)
	own, later, stats := parseRequest(bytes.Clone(req.packet)), *rep, r.stats // the packet's buffer is reused
	later.req = &own
	r.pending = func(ctx context.Context) []byte {
		if m := wait(ctx); m != nil {
			later.relay(m)
		} else {
			stats.forwardFailed.Add(1)
			later.fail(dns.RcodeServerFailure, dns.ExtendedErrorCodeNoReachableAuthority, "no recursor has an answer")
		}
		out := later.pack(nil)
		stats.count(&own, &later)
		return out
	}
}

// takePending returns the reply to the last query if that was forwarded, or else nil.
func (r *responder) takePending() pendingReply {
	p := r.pending
	r.pending = nil
	return p
}

// hasParentIn reports whether a name is below a zone. Zones also refuse their own names if these
// have invalid labels.
func hasParentIn(z *zone.Zone, name []byte) bool {
	for name[0] != 0 {
		name = name[1+int(name[0]):]
		if z.Lookup(name, zone.TypeSOA).Outcome != zone.Refused {
			return true
		}
	}
	return false
}

// relay fills the reply with the answer of a recursor.
func (rep *reply) relay(m *dns.Msg) {
	flags := rep.req.packet[3]
	rep.rcode = m.Rcode
	rep.answer = m.Answer
	rep.authority = m.Ns
	rep.additional = m.Extra
	rep.checkingDisabled = flags&flagCD != 0
	rep.authenticated = m.AuthenticatedData && (rep.req.edns.do || flags&flagAD != 0) // RFC 6840 section 5.8
	if rep.message().Len() > rep.limit {
		rep.additional = nil
	}
	if whole := rep.message(); whole.Len() > rep.limit {
		whole.Truncate(rep.limit) // pack would remove one record at a time
		rep.answer = whole.Answer
		rep.authority = whole.Ns
		rep.truncate()
	}
}

// sendLater sends a pending reply over UDP when it is ready, so that other queries do not wait.
func (s *Server) sendLater(pending pendingReply, stats *counters, send func([]byte) error) {
	s.work(func() {
		if out := pending(s.ctx); out == nil || send(out) != nil {
			stats.errors.Add(1)
		}
	})
}

// CheckAddr returns an error if a listen address is malformed, or is that of a recursor.
func (cfg *Config) CheckAddr(addr string) error {
	host, port, err := splitAddr(addr)
	if err != nil {
		return err
	}
	ip := net.ParseIP(host)
	for _, r := range cfg.Recursors {
		own := ip.Equal(r.Addr().AsSlice()) || (host == "" || ip.IsUnspecified()) && r.Addr().IsLoopback()
		if own && int(r.Port()) == port {
			return fmt.Errorf("dns server: the recursor %s is this server itself; name another resolver", r)
		}
	}
	return nil
}

// RecursorProblems describes each recursor whose last query has failed within the last minute.
func (s *Server) RecursorProblems() []string {
	if s.settings.forwarder == nil {
		return nil
	}
	return s.settings.forwarder.Problems()
}
