package dnsserver

import (
	"encoding/binary"
	"encoding/hex"
	"net/netip"
	"time"

	"github.com/miekg/dns"

	"github.com/gossip/gossip/dnsserver/internal/cookie"
	"github.com/gossip/gossip/dnsserver/internal/forward"
)

// edns is the content of a query's OPT record (RFC 6891). Unknown options are ignored.
type edns struct {
	present   bool
	version   uint8
	size      uint16 // UDP payload size
	do        bool   // DO bit: the client asks for DNSSEC records (RFC 3225)
	compactOK bool   // CO bit: accepts NXDOMAIN in compact denial (RFC 9824 section 5.1)

	cookie    []byte // content of the COOKIE option (RFC 7873), aliases the packet; nil if absent
	via       []byte // content of forward.ViaOption, aliases the packet
	nsid      bool   // RFC 5001
	keepalive bool   // RFC 7828
	padding   bool   // RFC 7830
	badOption string // name of an option with an invalid length
}

// parse reads an OPT record. It returns false if an option exceeds the record.
func (e *edns) parse(rr wireRecord) bool {
	// The fields for class and TTL hold the size, the version and the flags.
	*e = edns{
		present:   true,
		size:      rr.class,
		version:   uint8(rr.ttl >> 16),
		do:        rr.ttl&0x8000 != 0,
		compactOK: rr.ttl&0x4000 != 0,
	}
	if e.version > 0 {
		return true // other versions may have another format
	}

	// Each option has a code, a length, and data.
	for data := rr.data; len(data) > 0; {
		if len(data) < optionHead {
			return false
		}
		code := binary.BigEndian.Uint16(data)
		size := int(binary.BigEndian.Uint16(data[2:]))
		data = data[optionHead:]
		if size > len(data) {
			return false
		}
		e.option(code, data[:size:size])
		data = data[size:]
	}
	return true
}

func (e *edns) option(code uint16, data []byte) {
	switch code {
	case dns.EDNS0COOKIE:
		if e.cookie == nil { // the first one counts, RFC 7873 section 5.2
			e.cookie = data
		}
	case forward.ViaOption:
		e.via = data
	case dns.EDNS0NSID:
		e.nsid = true
	case dns.EDNS0TCPKEEPALIVE:
		e.keepalive = true
		if len(data) != 0 && len(data) != 2 { // RFC 7828 section 3.1
			e.badOption = "edns-tcp-keepalive"
		}
	case dns.EDNS0PADDING:
		e.padding = true
	}
}

// advertisedSize is the UDP payload size in replies: messages of this size are not fragmented on
// common networks (DNS flag day 2020).
const advertisedSize = 1232

// opt builds the OPT record of a reply.
func (rep *reply) opt() *dns.OPT {
	opt := &dns.OPT{Hdr: dns.RR_Header{Name: ".", Rrtype: dns.TypeOPT}, Option: rep.options}
	opt.SetUDPSize(advertisedSize)
	if rep.req.edns.do {
		opt.SetDo() // RFC 3225 section 3
	}
	if rep.compact {
		opt.SetCo()
	}
	return opt
}

// addOption adds an option with this content length, if the client uses EDNS.
func (rep *reply) addOption(o dns.EDNS0, size int) {
	if rep.req.edns.present {
		rep.options = append(rep.options, o)
		rep.size += optionHead + size
	}
}

// addEDE adds an Extended DNS Error (RFC 8914).
func (rep *reply) addEDE(code uint16, text string) {
	rep.addOption(&dns.EDNS0_EDE{InfoCode: code, ExtraText: text}, 2+len(text))
}

// addOptions answers the query's NSID, keepalive and padding options.
func (r *responder) addOptions(req *request, rep *reply, qc queryContext) {
	if req.edns.nsid && r.settings.NSID != "" {
		rep.addOption(&dns.EDNS0_NSID{
			Code: dns.EDNS0NSID,
			Nsid: hex.EncodeToString([]byte(r.settings.NSID)),
		}, len(r.settings.NSID))
	}
	if req.edns.keepalive && qc.tcp { // not valid over UDP, RFC 7828 section 3.2.1
		units := min(qc.idle/keepaliveUnit, 1<<16-1)
		rep.addOption(&dns.EDNS0_TCP_KEEPALIVE{Code: dns.EDNS0TCPKEEPALIVE, Timeout: uint16(units)}, 2)
	}
	rep.padding = req.edns.padding && qc.tls
}

// keepaliveUnit is the unit of the idle time-out, RFC 7828 section 3.1.
const keepaliveUnit = 100 * time.Millisecond

// withholdsFirstCookie reports whether a client that has no server cookie yet gets none. A client that
// sends one always gets a new one, because c-ares would drop a reply without it.
func (s *replySettings) withholdsFirstCookie(client netip.Addr) bool {
	return s.NoLoopbackCookies && client.IsLoopback()
}

// answersCookie reports whether a query has a cookie that the server does not ignore.
func (s *replySettings) answersCookie(req *request, client netip.Addr) bool {
	if req.edns.cookie == nil || s.cookies == nil {
		return false // the client sent none, or cookies are off
	}
	return len(req.edns.cookie) != cookie.ClientSize || !s.withholdsFirstCookie(client)
}

// checkCookie checks the client's cookie and adds a new one to the reply. It reports whether to go
// on with the query. It returns false, with a complete reply, if the cookie is malformed, if the
// query only asks for a cookie, or if the policy requires a valid cookie and this one is not.
func (r *responder) checkCookie(req *request, rep *reply, qc queryContext) bool {
	if !r.settings.answersCookie(req, qc.client) {
		return true
	}

	status := r.settings.cookies.Check(req.edns.cookie, qc.client, qc.now)
	if status == cookie.Malformed {
		// RFC 7873 section 5.2.2.
		rep.fail(dns.RcodeFormatError, dns.ExtendedErrorCodeOther, "invalid cookie length")
		return false
	}

	fresh := r.settings.cookies.Make([cookie.ClientSize]byte(req.edns.cookie), qc.client, qc.now)
	rep.addOption(&dns.EDNS0_COOKIE{Code: dns.EDNS0COOKIE, Cookie: hex.EncodeToString(fresh[:])}, len(fresh))
	rep.addressVerified = rep.addressVerified || status == cookie.Good
	switch {
	case status == cookie.Good:
		r.stats.cookiesGood.Add(1)
	case status == cookie.Bad:
		r.stats.cookiesBad.Add(1)
	}

	switch {
	case req.questions == 0 && req.opcode == dns.OpcodeQuery:
		// A query for a cookie only: RFC 7873 section 5.4.
		if status == cookie.Bad {
			rep.rcode = dns.RcodeBadCookie
		}
		return false
	case !rep.addressVerified && r.settings.Cookies == CookiesRequire && !qc.tcp:
		// Over TCP the handshake has verified the address (RFC 7873 section 5.2.3).
		rep.rcode = dns.RcodeBadCookie
		return false
	}
	return true
}

// paddingBlock is the block size for padded replies over TLS, RFC 8467 section 4.1.
const paddingBlock = 468

// padded returns the reply padded to a multiple of paddingBlock.
func (rep *reply) padded(out, buf []byte) []byte {
	size := (paddingBlock - (len(out)+optionHead)%paddingBlock) % paddingBlock
	if len(out)+optionHead+size > rep.limit {
		return out
	}
	rep.options = append(rep.options, &dns.EDNS0_PADDING{Padding: make([]byte, size)})
	if longer, err := rep.message().PackBuffer(buf); err == nil {
		return longer
	}
	return out
}
