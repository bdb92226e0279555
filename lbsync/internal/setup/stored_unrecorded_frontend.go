package setup

import (
	"cmp"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/gossip/gossip/lbsync/internal/haproxy/conf"
)

// This file reads and renders the frontends of versions up to 0.11.0, which have no record. They are
// stored data, so a new option or line does not belong here. For a frontend with a record, the reader
// only shows which options were edited.

var mapOfRule = regexp.MustCompile(`map_beg\((.*)\)$`)

// readFrontend reads the options from a section and the comment above it. recorded has the routes in
// its record, if there is one.
func readFrontend(comment string, s conf.Section, recorded front) frontend {
	fe := readDirectives(s, recorded)
	switch {
	case sameLine(comment, grpcMark):
		fe.mode = modeGRPC
	case sameLine(comment, passingMark) && s.Has("acl", "private_peer"):
		fe.passes = passPrivate
	case sameLine(comment, passingMark):
		fe.passes = passAll
	}
	fe.barePort = fe.mode != modeHTTP && slices.ContainsFunc(s.Lines, bindsBarePort)
	fe.legacy = !sameLine(comment, fe.mark())
	if fe.legacy {
		fe.passes = passAll
	}
	return fe
}

// bindsBarePort reports whether a line is "bind :PORT", and names no interface either. For TCP and
// gRPC, that exposes a service by accident, while "bind 0.0.0.0:PORT" records the user's choice.
func bindsBarePort(l conf.Line) bool {
	return l.Is("bind") && len(l.Words) > 1 && strings.LastIndex(l.Words[1], ":") == 0 && !slices.Contains(l.Words, "interface")
}

// readDirectives ignores lines of other forms than those of init, which the user has added.
func readDirectives(s conf.Section, recorded front) frontend {
	fe := frontend{
		name:      s.Name,
		named:     s.Has("http-request", setHost),
		mode:      modeHTTP,
		tcplog:    s.Has("option", "tcplog"),
		idleClose: s.Has(strings.Fields(idleClose)...),
	}
	if s.Has("mode", modeTCP) {
		fe.mode = modeTCP
	}

	for _, l := range s.Lines {
		at := conf.Binds([]conf.Section{{Lines: []conf.Line{l}}}) // empty unless this is a bind line
		switch w := l.Words; {
		case len(w) < 2 || w[1] == fe.localBackend():
			// Lines without arguments, and rules for the local backend, hold no setting.
		case l.Is("bind") && isOwnList(option(w, "crt-list")):
			fe.tls = append(fe.tls, at...)
			fe.crtList = option(w, "crt-list")
		case l.Is("bind") && !slices.Contains(w, "ssl"):
			fe.plain = append(fe.plain, at...)
		case l.Is("acl", "trusted_proxy", "src"):
			fe.trusted = union(fe.trusted, w[3:])
		case len(w) == 6 && l.Is("acl", "route_domain"):
			fe.routes = append(fe.routes, route{host: domainPrefix + w[5], backend: routesName})
		case len(w) > 2 && l.Is("http-request", "set-var("+routeVariable+")") && mapOfRule.MatchString(w[2]):
			fe.routeMap = mapOfRule.FindStringSubmatch(w[2])[1]
		case l.Is("default_backend"):
			fe.fallback = w[1]
		case fe.isRuleOfInit(l, s, recorded):
			// Only the last rule for a host name is from init. The user has added any rule before
			// it, to send some paths elsewhere.
			host := w[7]
			fe.routes = slices.DeleteFunc(fe.routes, func(r route) bool { return r.host == host })
			fe.routes = append(fe.routes, route{host: host, backend: w[1]})
		}
	}

	return fe
}

// isRuleOfInit reports whether a line of a section is the rule of -host for a name.
//
// A rule with a further condition is usually the user's, and sends some paths elsewhere. The name may
// belong to a route from a tag. But the user may also have restricted the rule of init. That shows in
// the record, or in the other lines that init writes for each name.
func (fe frontend) isRuleOfInit(l conf.Line, s conf.Section, recorded front) bool {
	host, whole := hostOfRule(l)
	if host == "" || whole {
		return whole
	}

	hasWholeRule := slices.ContainsFunc(s.Lines, func(other conf.Line) bool {
		name, whole := hostOfRule(other)
		return name == host && whole
	})
	has := func(rule string) bool { return s.Has(strings.Fields(rule + " " + unrecordedCondition(host))...) }
	hasOtherLine := has("use_backend "+fe.localBackend()+" if challenge") ||
		has("http-request unset-var(txn.lbsync_route) if") ||
		has("http-request redirect prefix https://"+host+" code 308 if !https !challenge")
	return !hasWholeRule && (hasOtherLine || recorded.route(host).host != "")
}

// hostOfRule returns the name for which a line selects a backend, or "". whole means that the line has
// no further condition.
func hostOfRule(l conf.Line) (host string, whole bool) {
	w := l.Words
	if len(w) < 9 || !l.Is("use_backend", w[1], "if", "{", "var(txn.host)", "-m", "str") {
		return "", false
	}
	return w[7], len(w) == 9
}

// unrecordedText returns the section as these versions wrote it.
func (fe frontend) unrecordedText() string {
	if fe.legacy {
		return fe.earlierText()
	}

	lines := fe.unrecordedListeners()
	if fe.mode != modeTCP {
		lines = slices.Concat(lines, fe.unrecordedHeaders(), fe.unrecordedLookup(), fe.unrecordedRules())
	}
	lines = append(lines, "default_backend "+cmp.Or(fe.fallback, fe.localBackend()))
	return fmt.Sprintf("%s\nfrontend %s\n    %s\n", fe.mark(), fe.name, strings.Join(lines, "\n    "))
}

func (fe frontend) unrecordedListeners() []string {
	if fe.mode == modeTCP {
		lines := append([]string{"mode tcp"}, fe.unrecordedBinds(fe.plain, "")...)
		if fe.tcplog {
			lines = append(lines, "option tcplog")
		}
		return lines
	}

	lines := append([]string{"mode http"}, fe.unrecordedBinds(fe.plain, "")...)
	lines = append(lines, fe.unrecordedBinds(fe.tls, " ssl crt-list "+fe.crtList+" alpn h2,http/1.1")...)
	if fe.mode == modeGRPC {
		lines = append(lines, "timeout client 1h")
	}
	if fe.idleClose {
		lines = append(lines, "option idle-close-on-response")
	}
	return lines
}

func (fe frontend) unrecordedBinds(list []netip.AddrPort, options string) (lines []string) {
	for _, at := range list {
		address := fmt.Sprintf("%s:%d", at.Addr(), at.Port())
		if fe.mode == modeHTTP || fe.barePort {
			address = strings.TrimPrefix(address, "0.0.0.0")
		}
		if len(list) > 1 && at.Addr() == netip.IPv6Unspecified() {
			address += " v6only"
		}
		lines = append(lines, "bind "+address+options)
	}
	return lines
}

func (fe frontend) unrecordedHeaders() []string {
	const deleteAll = "http-request del-header '^(x.forwarded..*|forwarded|x.real.ip)$' -m reg"
	lines := []string{"option forwardfor if-none"}
	for _, network := range fe.trusted {
		lines = append(lines, "acl trusted_proxy src "+network)
	}
	if len(fe.trusted) > 0 {
		lines = append(lines, "http-request return status 200 if { path /lbsync-health }")
	}
	if fe.passes == passPrivate {
		lines = append(lines,
			"acl private_peer src 10.0.0.0/8 172.16.0.0/12 192.168.0.0/16 100.64.0.0/10 169.254.0.0/16 127.0.0.0/8 fc00::/7 fe80::/10 ::1",
			"http-request set-var(txn.claimed_proto) req.fhdr(x-forwarded-proto) unless private_peer",
			deleteAll+" unless private_peer",
			"http-request set-header X-Forwarded-Proto %[var(txn.claimed_proto)] if { var(txn.claimed_proto) -m found }")
	}

	switch {
	case fe.passes != passNone:
		lines = append(lines,
			"http-request del-header '^x([^-]forwarded.|.forwarded[^-])for$' -m reg",
			`http-request set-header X-Forwarded-For "%[req.fhdr(x-forwarded-for,-1)], %[src]" if { req.hdr(x-forwarded-for) -m found }`)
	case len(fe.trusted) > 0:
		lines = append(lines, deleteAll+" unless trusted_proxy")
	default:
		lines = append(lines, deleteAll)
	}
	return append(lines,
		"http-request set-header X-Forwarded-For %[src] unless { req.hdr(x-forwarded-for) -m found }",
		"http-request set-header X-Forwarded-Proto https if { ssl_fc } !{ req.hdr(x-forwarded-proto) -m found }",
		"http-request set-header X-Forwarded-Proto http unless { req.hdr(x-forwarded-proto) -m found }")
}

func (fe frontend) unrecordedLookup() (lines []string) {
	if fe.named {
		lines = append(lines,
			"http-request set-var(txn.host) req.fhdr(host),field(1,:),rtrim(.),lower",
			"acl challenge path_beg /.well-known/acme-challenge/",
			"acl https req.hdr(x-forwarded-proto,1) -i https")
	}
	domains := fe.domains()
	if len(domains) == 0 {
		return lines
	}

	for _, r := range domains {
		lines = append(lines, "acl route_domain var(txn.host) -m end "+r.domain())
	}
	lines = append(lines,
		"http-request set-var(txn.lbsync_path) path if { path_beg / }",
		"http-request set-var(txn.lbsync_route) var(txn.host),concat(,txn.lbsync_path,/),map_beg("+fe.routeMap+") "+
			"if route_domain !{ var(txn.host) -m sub / }")
	for _, r := range fe.hosts() {
		lines = append(lines, "http-request unset-var(txn.lbsync_route) if "+unrecordedCondition(r.host))
	}
	if domains[0].secure() {
		lines = append(lines,
			"http-request redirect prefix https://%[var(txn.host)] code 308 if !https !challenge { var(txn.lbsync_route) -m found }")
	}
	return lines
}

func (fe frontend) unrecordedRules() (lines []string) {
	for _, r := range fe.hosts() {
		if r.secure() {
			lines = append(lines,
				"http-request redirect prefix https://"+r.host+" code 308 if !https !challenge "+unrecordedCondition(r.host))
		}
	}
	for _, r := range fe.hosts() {
		lines = append(lines,
			"use_backend "+fe.localBackend()+" if challenge "+unrecordedCondition(r.host),
			"use_backend "+r.backend+" if "+unrecordedCondition(r.host))
	}
	if len(fe.domains()) > 0 {
		lines = append(lines,
			"use_backend "+fe.localBackend()+" if challenge { var(txn.lbsync_route) -m found }",
			"use_backend %[var(txn.lbsync_route)] if { var(txn.lbsync_route),nbsrv ge 0 }",
			"use_backend routes if { var(txn.lbsync_route) -m found }")
	}
	return lines
}

func unrecordedCondition(host string) string { return "{ var(txn.host) -m str " + host + " }" }
