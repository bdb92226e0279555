package setup

import (
	"cmp"
	"fmt"
	"net/netip"
	"strings"

	"github.com/gossip/gossip/lbsync/internal/haproxy/conf"
)

// This file has the text of a frontend: host names, forwarding headers, the redirect to HTTPS and
// the path for certbot. They are tested in lbsync/cmd/gossip-lbsync/init_routes_linux_test.go.

// frontend is a frontend of HAProxy that init has written.
type frontend struct {
	front
	name       string
	plain, tls []netip.AddrPort
	crtList    string // path of the file that has the certificate of each name
	routeMap   string // path of the map of -routes
	named      bool   // it routes by host names
	mode       string
	passes     passing
	tcplog     bool // in the place of an inherited httplog
	idleClose  bool // it has the option idle-close-on-response
	barePort   bool // it is for TCP or gRPC, and listens on all addresses although the user has named none
	legacy     bool // it has the form of version 0.5.0
	span       span // in the main file
	origin     origin
}

// options returns what the record stores. A field that text uses must be here.
func (fe *frontend) options() options {
	return options{
		"mode":       &fe.mode,
		"listen":     &fe.plain,
		"listen_tls": &fe.tls,
		"bare_port":  &fe.barePort,
		"routes":     (*storedRoutes)(&fe.routes),
		"fallback":   &fe.fallback,
		"named":      &fe.named,
		"trusted":    &fe.trusted,
		"passes":     &fe.passes,
		"crt_list":   &fe.crtList,
		"map":        &fe.routeMap,
		"tcplog":     &fe.tcplog,
		"idle_close": &fe.idleClose,
	}
}

// key and localKey name the frontend and its local backend in the record.
func (fe frontend) key() string      { return "frontend " + fe.name }
func (fe frontend) localKey() string { return "local " + fe.name }

const (
	setHost = "set-var(txn.host)"
	// idleClose keeps a reload from cutting clients that reuse their connection.
	idleClose = "option idle-close-on-response"
	// deleteHeaders also matches underscores, which many applications read as hyphens.
	deleteHeaders = "http-request del-header '^(x.forwarded..*|forwarded|x.real.ip)$' -m reg"
)

// localBackend is the name of the backend for challenges and unknown names. No service can have it.
func (fe frontend) localBackend() string { return fe.name + ":local" }

func (r route) condition() string { return "{ var(txn.host) -m str " + r.host + " }" }

// rule returns the line that selects the backend of a name.
func (fe frontend) rule(host string) string {
	if host == "" {
		return "default_backend " + cmp.Or(fe.fallback, fe.localBackend())
	}
	r := fe.route(host)
	if domain := r.domain(); domain != "" {
		return domainRule(domain)
	}
	return "use_backend " + r.backend + " if " + r.condition()
}

// mark returns the comment above the section.
func (fe frontend) mark() string {
	if fe.mode == modeGRPC {
		return grpcMark
	}
	return markOf(fe.passes)
}

// text returns the section as init writes it, without edits of the user. To change it, raise
// currentForm, and keep no old lines: existing frontends get the difference at their next init.
func (fe frontend) text() string {
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, "    "+format+"\n", args...) }
	fmt.Fprintf(&b, "%s\nfrontend %s\n", fe.mark(), fe.name)
	if fe.mode == modeTCP {
		b.WriteString("    mode tcp\n" + fe.bindLines(fe.plain, ""))
		if fe.tcplog {
			line("option tcplog")
		}
		line("%s", fe.rule(""))
		return b.String()
	}

	b.WriteString("    mode http\n")
	b.WriteString(fe.bindLines(fe.plain, ""))
	b.WriteString(fe.bindLines(fe.tls, " ssl crt-list "+fe.crtList+" alpn h2,http/1.1"))
	// bind needs no "proto h2": HAProxy recognises HTTP/2 by its first bytes.
	if fe.mode == modeGRPC {
		line("timeout client 1h") // for idle streams
	}
	if fe.idleClose {
		line(idleClose)
	}
	line("option forwardfor if-none")

	// Trusted proxies keep their forwarding headers, and get a path for their probes.
	var unlessTrusted string
	for _, network := range fe.trusted {
		line("acl trusted_proxy src %s", network)
	}
	if len(fe.trusted) > 0 {
		unlessTrusted = " unless trusted_proxy"
		line("http-request return status 200 if { path %s }", healthPath)
	}

	// X-Forwarded-Proto is saved and set again, because a pattern with an exception needs PCRE.
	if fe.passes == passPrivate {
		line("acl private_peer src %s", strings.Join(privateNetworks, " "))
		line("http-request set-var(txn.claimed_proto) req.fhdr(x-forwarded-proto) unless private_peer")
		line("%s unless private_peer", deleteHeaders)
		line("http-request set-header X-Forwarded-Proto %%[var(txn.claimed_proto)] if { var(txn.claimed_proto) -m found }")
	}

	// If forwarding headers pass, append the address of the peer to X-Forwarded-For. Otherwise delete
	// them, unless they come from a trusted proxy.
	if fe.passes != passNone {
		line("http-request del-header '^x([^-]forwarded.|.forwarded[^-])for$' -m reg")
		// add-header would add a second line, and many applications read only the first.
		line(`http-request set-header X-Forwarded-For "%%[req.fhdr(x-forwarded-for,-1)], %%[src]" if { req.hdr(x-forwarded-for) -m found }`)
	} else {
		line("%s%s", deleteHeaders, unlessTrusted)
	}
	// Set the headers that are missing. "option forwardfor" is not enough, because it may inherit
	// another header name, or an exception.
	line("http-request set-header X-Forwarded-For %%[src] unless { req.hdr(x-forwarded-for) -m found }")
	line("http-request set-header X-Forwarded-Proto https if { ssl_fc } !{ req.hdr(x-forwarded-proto) -m found }")
	line("http-request set-header X-Forwarded-Proto http unless { req.hdr(x-forwarded-proto) -m found }")

	// Route by host name. ACME challenges are not redirected to HTTPS, but go to certbot.
	if fe.named {
		line("http-request %s req.fhdr(host),field(1,:),rtrim(.),lower", setHost)
		line("acl challenge path_beg %s", challengePath)
		line("acl https req.hdr(x-forwarded-proto,1) -i https")
	}
	for _, text := range fe.lookupLines() {
		line("%s", text)
	}
	for _, r := range fe.hosts() {
		if r.secure() {
			line("http-request redirect prefix https://%s code 308 if !https !challenge %s", r.host, r.condition())
		}
	}
	for _, r := range fe.hosts() {
		line("use_backend %s if challenge %s", fe.localBackend(), r.condition())
		line("%s", fe.rule(r.host))
	}
	for _, text := range fe.routingLines() {
		line("%s", text)
	}
	line("%s", fe.rule(""))
	return b.String()
}

// localText returns the section of localBackend.
func (fe frontend) localText(port uint16, defaults conf.Section) string {
	unwanted := append([]string{"ssl", "agent-check"}, proxyProtocol...)
	options := append([]string{"no-check"}, cancelInherited(defaults, unwanted)...)
	return fmt.Sprintf(`%s
backend %s
    mode http
    retries 0
    http-request return status 404 unless { path_beg %s }
    server certbot 127.0.0.1:%d %s
`, mark, fe.localBackend(), challengePath, port, strings.Join(options, " "))
}

// bindLines returns a line for each address. For TCP and gRPC it spells 0.0.0.0 out, which records
// that the user has asked for all addresses.
func (fe frontend) bindLines(list []netip.AddrPort, options string) (lines string) {
	for _, at := range list {
		address := fmt.Sprintf("%s:%d", at.Addr(), at.Port())
		if fe.mode == modeHTTP || fe.barePort {
			address = strings.TrimPrefix(address, "0.0.0.0")
		}
		if len(list) > 1 && at.Addr() == netip.IPv6Unspecified() {
			address += " v6only"
		}
		lines += "    bind " + address + options + "\n"
	}
	return lines
}

// frontends returns the frontends that init has written into a file. It recognises them by the
// comment above their heading. Those of version 0.5.0 count only without edits.
func (f facts) frontends(main change, rec initRecord) (all []frontend) {
	lines := main.lines()
	for _, s := range conf.Parse(string(main.next)) {
		if s.Kind != "frontend" || len(s.Lines) == 0 {
			continue
		}

		// Search upwards from the first directive for the index of the heading.
		head := s.Lines[0].Number - 1
		for head > 0 && !sameLine(lines[head], "frontend "+s.Name) {
			head--
		}
		if head == 0 || !strings.HasPrefix(lines[head-1], mark) {
			continue
		}

		fe := f.loadFrontend(lines[head-1], s, rec)
		fe.span = span{head - 1, s.Lines[len(s.Lines)-1].Number}
		if !fe.legacy || (fe.fallback != "" && len(fe.edits(main)) == 0) {
			all = append(all, fe)
		}
	}
	return all
}

// loadFrontend returns the frontend of a section and the comment above it: with the options of its
// record, as far as the lines do not contradict them.
func (f facts) loadFrontend(comment string, s conf.Section, rec initRecord) frontend {
	written := frontend{name: s.Name}
	w, recorded := rec.get(written.key())
	sections := conf.Parse(w.Text)
	recorded = recorded && len(sections) == 1 && written.options().set(w.Options)

	inFile := readFrontend(comment, s, written.front)
	fe := inFile
	if recorded && !inFile.legacy {
		inText := readFrontend(linesOf(w.Text)[0], sections[0], written.front)
		fe.options().set(w.withEdits(inText.options(), inFile.options()))
		fe.origin = origin{recorded: w.Text, rerendered: written.text()}
	}
	fe.origin.unrecorded = f.withCertificates(inFile).unrecordedText()
	return f.withCertificates(fe)
}

// base returns the lines that init has written into the section.
func (fe frontend) base(main change) string {
	if fe.legacy {
		return fe.origin.unrecorded
	}
	return fe.origin.base(main, fe.span, fe.text())
}

func (fe frontend) edits(main change) []string { return main.edits(fe.span, fe.base(main)) }
