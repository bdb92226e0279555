package setup

import (
	"fmt"
	"hash/crc32"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
)

// This file has the text of a server block, with its forwarding headers. They are tested in
// lbsync/cmd/gossip-lbsync/init_routes_linux_test.go.

// site is a file of nginx that init has written, with one server block. Without a host name it gets
// all other names, and without a backend it answers 404.
type site struct {
	route
	inherited
	buffering
	file        change
	plain, tls  []netip.AddrPort
	trusted     []string
	http2       http2Form
	certbot     uint16 // port for challenges
	passes      passing
	layout      layout
	userHeaders []string    // those of claimedHeaders that the user sets, in the place of init
	cacheKey    bool        // it has cacheKeyLine
	block       []directive // its server block in the file, with included files
	bypass      bypass      // zero if all requests meet the user's rules
	legacy      bool        // it has the form of version 0.5.0
	origin      origin
}

// options returns what the record stores. A field that text uses must be here, unless it is the same
// for all sites.
func (s *site) options() options {
	return options{
		"host":          &s.host,
		"backend":       &s.backend,
		"cert":          &s.cert.chain,
		"key":           &s.cert.key,
		"listen":        &s.plain,
		"listen_tls":    &s.tls,
		"http2":         &s.http2,
		"trusted":       &s.trusted,
		"passes":        &s.passes,
		"user_headers":  &s.userHeaders,
		"real_ip":       &s.realIP,
		"underscores":   &s.underscores,
		"layout":        &s.layout,
		"large_headers": &s.largeHeaders,
		"pings":         &s.pings,
		"events":        &s.events,
		"cache_key":     &s.cacheKey,
	}
}

// key names the site in the record.
func (s site) key() string { return "site " + s.file.path }

// claimedHeaders are removed unless a trusted proxy sends them. nginx cannot remove by a pattern.
var claimedHeaders = []string{"Forwarded", "X-Real-IP", "X-Forwarded-Host", "X-Forwarded-Port", "X-Forwarded-Prefix",
	"X-Forwarded-Protocol", "X-Forwarded-Scheme", "X-Forwarded-Ssl"}

// trustVariable returns the variable of nginx that is 1 for requests from a trusted proxy.
func (s site) trustVariable() string { return s.geoVariable("trusted") }

// privateVariable returns the variable that is 1 for requests from privateNetworks.
func (s site) privateVariable() string { return s.geoVariable("private") }

// geoVariable returns a name that no other site has, because geo defines a variable for all sites.
func (s site) geoVariable(name string) string {
	return fmt.Sprintf("$lbsync_%s_%08x", name, crc32.ChecksumIEEE([]byte(filepath.Base(s.file.path))))
}

// geo returns a block that sets a variable to 1 for connections from the networks. By default, it
// tests $remote_addr. If the realip module may have taken that from a header, it tests the address
// of the real peer instead.
func (s site) geo(variable string, networks []string) string {
	if s.realIP {
		variable = peerVariable + " " + variable
	}
	return fmt.Sprintf("geo %s {\n    %s 1;\n}\n", variable, strings.Join(networks, " 1;\n    "))
}

// text returns the file as init writes it, without edits of the user. Sites without a record are
// compared with it, too. So before you change a line that they have, copy it to
// stored_unrecorded_site.go, and raise currentForm.
func (s site) text() string {
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, "    "+format+"\n", args...) }
	b.WriteString(markOf(s.passes) + "\n")

	if len(s.trusted) > 0 {
		b.WriteString(s.geo(s.trustVariable(), s.trusted))
	}
	if s.passes == passPrivate {
		b.WriteString(s.geo(s.privateVariable(), privateNetworks))
	}

	options := " ssl"
	if s.http2 == http2Option {
		options += " http2"
	}
	b.WriteString("server {\n" + listenLines(s.plain, "") + listenLines(s.tls, options))
	if s.http2 == http2Directive {
		line("http2 on;")
	}
	if s.host == "" {
		line(`server_name "" ~^; # all names that no other site has, if nginx reads this file last`)
	} else {
		line("server_name %s;", s.host)
	}
	if s.secure() {
		line(`ssl_certificate "%s";`, s.cert.chain)
		line(`ssl_certificate_key "%s";`, s.cert.key)
	}

	if len(s.trusted) > 0 {
		line("location = %s { return 200; }", healthPath)
	}
	// Send ACME challenges to certbot, unless one service takes all host names, and so gets them
	// too.
	if s.host != "" || s.backend == "" {
		line("location ^~ %s { proxy_pass http://127.0.0.1:%d; }", challengePath, s.certbot)
	}
	if s.backend == "" {
		line("location / { return 404; }")
	} else {
		s.writeLocations(line)
	}
	return b.String() + "}\n"
}

// writeHeaders writes the lines that decide which forwarding headers the service gets. Those of the
// request are replaced or removed, unless the site lets them pass, or they come from a trusted
// proxy.
func (s site) writeHeaders(line func(string, ...any)) {
	// Keep "set" and "if" on one line. A later init that stops trusting the header must then replace
	// this line, and refuses if the user has edited it. An edited "if" on a line of its own would
	// stay, and still accept the header.
	const passProto = "set $lbsync_proto $scheme; if ($http_x_forwarded_proto) { set $lbsync_proto $http_x_forwarded_proto; }"
	var trust string // the variable that is 1 if claimedHeaders pass
	switch s.passes {
	case passAll:
		line("set $lbsync_for $proxy_add_x_forwarded_for;")
		line(passProto)
	case passPrivate:
		trust = s.privateVariable()
		line("set $lbsync_for $remote_addr; if (%s) { set $lbsync_for $proxy_add_x_forwarded_for; }", trust)
		line(passProto)
	case passNone:
		line("set $lbsync_for $remote_addr;")
		line("set $lbsync_proto $scheme;")
	}

	// Take the value of the request if the proxy is trusted and the header is not empty. nginx has
	// no "and", so both are joined into one text for the test.
	if len(s.trusted) > 0 {
		trust = s.trustVariable()
		for _, name := range []string{"for", "proto"} {
			line(`set $lbsync_claim "%s:$http_x_forwarded_%s";`, trust, name)
			line(`if ($lbsync_claim ~ "^1:(?<lbsync_value>.+)") { set $lbsync_%s $lbsync_value; }`, name)
		}
	}

	line("proxy_set_header Host $http_host;")
	line("proxy_set_header X-Forwarded-For $lbsync_for;")
	line("proxy_set_header X-Forwarded-Proto $lbsync_proto;")
	s.removeUnderscores(line, "X-Forwarded-For", "X-Forwarded-Proto")
	if s.passes == passAll {
		return
	}

	// Remove the other forwarding headers. nginx omits a header whose value is empty.
	s.removeUnderscores(line, claimedHeaders...)
	for _, header := range claimedHeaders {
		value := `""`
		if trust != "" {
			name := strings.ToLower(strings.ReplaceAll(header, "-", "_"))
			value = "$lbsync_" + name
			line(`set %s ""; if (%s) { set %[1]s $http_%[3]s; }`, value, trust, name)
		}
		if !slices.Contains(s.userHeaders, header) { // nginx would send both values
			line("proxy_set_header %s %s;", header, value)
		}
	}
}

// findUserHeaders returns those of claimedHeaders for which the server block has a line of the user,
// and none of init. Only a line for all requests counts.
func (s site) findUserHeaders(server []directive) (headers []string) {
	lines := server
	if s.layout == oneLocation {
		lines = rootLocation(server)
	}
	ofInit := func(value string) bool { return isOwnVariable(value) || (value == "" && s.passes == passNone) }
	for _, header := range claimedHeaders {
		var values []string
		for _, d := range lines {
			if len(d.words) == 3 && d.words[0] == setHeader && strings.EqualFold(d.words[1], header) {
				values = append(values, d.words[2])
			}
		}
		if len(values) > 0 && !slices.ContainsFunc(values, ofInit) {
			headers = append(headers, header)
		}
	}
	return headers
}

func isOwnVariable(word string) bool { return strings.HasPrefix(word, "$lbsync_") }

// writeProxy writes the settings for all requests to the upstream.
func (s site) writeProxy(line func(string, ...any)) {
	line(`set $lbsync_upgrade ""; set $lbsync_connection ""; # lets nginx reuse connections`)
	line(`if ($http_upgrade ~* "^websocket$") { set $lbsync_upgrade websocket; set $lbsync_connection upgrade; }`)
	line("proxy_set_header Upgrade $lbsync_upgrade;")
	line("proxy_set_header Connection $lbsync_connection;")
	line("proxy_http_version 1.1;")
	line("proxy_connect_timeout 2s; # then a request to a dead host goes to another server")
	line("proxy_next_upstream error timeout;")
	line("proxy_next_upstream_tries 3;")
	if s.largeHeaders {
		line(largeHeadersLine)
	}
	if s.cacheKey {
		line(cacheKeyLine)
	}
	if s.pings { // last, where the manual's conversion puts it
		line(pingsLine)
	}
}

func listenLines(list []netip.AddrPort, options string) (lines string) {
	for _, at := range list {
		lines += fmt.Sprintf("    listen %s%s;\n", strings.TrimPrefix(at.String(), "0.0.0.0:"), options)
	}
	return lines
}

// base returns the lines that init has written into the file.
func (s site) base() string {
	if s.legacy {
		return s.origin.unrecorded
	}
	return s.origin.base(s.file, s.file.whole(), s.text())
}

func (s site) edits() []string { return s.file.edits(s.file.whole(), s.base()) }

// servers returns the server blocks, without the servers of upstreams.
func servers(all []directive) []directive {
	return slices.DeleteFunc(findAll(all, "server"), func(d directive) bool { return len(d.words) > 1 })
}

// sites returns the sites of init in a configuration. Those of 0.5.0 count only without edits.
func (f facts) sites(all []directive, rec initRecord) (found []site) {
	firstOfEachFile := slices.CompactFunc(servers(all), func(a, b directive) bool { return a.file == b.file })
	for _, server := range firstOfEachFile {
		file, err := readForEdit(f.files, filepath.Clean(server.file))
		if err != nil || !strings.HasPrefix(string(file.old), mark) {
			continue
		}

		file.next = probeLine.ReplaceAll(file.old, nil)
		inFile := f.readSite(file, server)
		inFile.block = withIncludes(server.block, all)
		s := f.recallSite(inFile, rec)

		// These lines must not be in the file twice, so the file decides, and never the record.
		if !s.legacy {
			inFile.userHeaders = inFile.findUserHeaders(s.block)
			inFile.cacheKey = slices.Contains(arguments(server.block, "proxy_cache_key"), cacheKey)
			s.userHeaders = inFile.userHeaders
			s.cacheKey = inFile.cacheKey
			s.bypass = s.findBypass(s.block)
		}
		s.origin.unrecorded = inFile.unrecordedText()
		if !s.legacy || len(s.edits()) == 0 {
			found = append(found, s)
		}
	}
	return found
}

// recallSite returns a site that was read from its lines, with the options and the text of its record.
func (f facts) recallSite(s site, rec initRecord) site {
	w, ok := rec.get(s.key())
	directives, _ := parseNginx(w.Text)
	blocks := servers(directives)
	if !ok || s.legacy || len(blocks) != 1 {
		return s
	}

	inText := f.readSite(change{path: s.file.path, old: []byte(w.Text), next: []byte(w.Text)}, blocks[0])
	written := s
	if !written.options().set(w.Options) {
		return s
	}
	now := s
	now.options().set(w.withEdits(inText.options(), s.options()))
	now.origin = origin{recorded: w.Text, rerendered: written.text()}
	return now
}

// firstArgument returns the first argument of the directives of that name, or "".
func firstArgument(list []directive, name string) string {
	if all := arguments(list, name); len(all) > 0 {
		return all[0]
	}
	return ""
}
