package dnsserver

import (
	"github.com/miekg/dns"

	"github.com/gossip/gossip/dnsserver/internal/record"
	"github.com/gossip/gossip/dnsserver/internal/rrl"
)

// chaos answers queries of class CH for the server's version and identifier (RFC 4892). Without a
// configured value the query is refused, so that attackers cannot search for vulnerable versions.
func (r *responder) chaos(req *request, rep *reply) {
	var text string
	switch dns.CanonicalName(req.question.Name) {
	case "version.bind.", "version.server.":
		text = r.settings.Version
	case "hostname.bind.", "id.server.":
		text = r.settings.NSID
	}
	if text == "" {
		rep.fail(dns.RcodeRefused, dns.ExtendedErrorCodeProhibited, "")
		return
	}

	rep.authoritative = true
	if t := req.question.Qtype; t != dns.TypeTXT && t != dns.TypeANY {
		return
	}
	if !r.countReply(rep, rrl.Answer) {
		return // over the rate limit
	}

	h := rep.header(dns.TypeTXT, 0)
	h.Class = dns.ClassCHAOS
	rep.answer = []dns.RR{&dns.TXT{Hdr: h, Txt: []string{record.Escape(text)}}}
	rep.size += pointerSize + rrHead + 1 + len(text)
}
