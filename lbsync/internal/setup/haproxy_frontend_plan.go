package setup

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gossip/gossip/lbsync/internal/haproxy/cli"
	"github.com/gossip/gossip/lbsync/internal/haproxy/conf"
)

// servesRequest reports whether a section is the frontend of the request.
func (h *haproxyPlanner) servesRequest(s conf.Section) bool {
	if !slices.Contains(conf.Binds([]conf.Section{s}), h.at) {
		return false
	}
	return s.Has("default_backend", h.Name) || (len(h.Hosts) > 0 && s.Has("use_backend", h.Name))
}

// addFrontend adds the request to the frontend of its port, which may be new.
func (h *haproxyPlanner) addFrontend() error {
	sections, err := h.sections(h.generated.path)
	if err != nil {
		return err
	}
	if hasBackend(sections, h.Name) {
		return fmt.Errorf("haproxy has a backend %s already; choose another name with -name", h.Name)
	}

	if fe, found := h.frontendWithBarePort(); found && !h.barePort() {
		return h.setAddress(fe)
	}

	// Without -host and -trusted-proxy, any frontend that sends the port to the backend is enough,
	// unless it must be converted.
	old, exists := h.sharableFrontend()
	converts := exists && old.passes == passAll
	h.alreadyListens = h.onlyPort() && slices.ContainsFunc(sections, h.servesRequest)
	if h.alreadyListens && !converts {
		return nil
	}

	h.alreadyListens = exists
	if !exists {
		if old, err = h.newFrontend(sections); err != nil {
			return err
		}
	}

	// Add the request to the routes of the port.
	next := old
	if next.front, err = old.with(h.Request, h.cert); err != nil {
		return err
	}
	if err := h.useMap(&next); err != nil {
		return err
	}
	if next.secure() && len(next.tls) == 0 {
		if err := h.addHTTPS(&next, sections); err != nil {
			return err
		}
	}
	h.routedHosts = slices.DeleteFunc(slices.Clone(h.Hosts), func(host string) bool { return !old.usesTagsFor(host) })
	h.front = next.front
	h.tls = next.tls
	if next.equal(old.front) && !converts {
		return nil
	}

	if exists {
		h.adaptFrontend(old, &next)
	} else {
		next.idleClose = h.knowsLine(idleClose)
		if next.mode == modeHTTP {
			next.passes = next.passing()
		}
	}
	next.named = old.named || len(next.routes) > 0

	// Write the frontend. With host names, it also needs the local backend, which leads to certbot.
	if !exists {
		h.main.add(next.text())
		h.recordFrontend(next)
	} else if err := h.rewriteFrontend(old, next); err != nil {
		return err
	}
	if next.named && !hasBackend(sections, next.localBackend()) {
		h.main.add(next.localText(h.certbotPort, h.mainDefaults()))
	}
	return h.listCertificates(old, next)
}

// rewriteFrontend changes the lines of init in the section of old to those of next, and records them.
func (h *haproxyPlanner) rewriteFrontend(old, next frontend) error {
	base := old.base(h.main)
	text := next.text()
	h.recordFrontend(next)
	if base == text {
		return nil
	}
	return h.main.merge(old.span, base, text)
}

func (h *haproxyPlanner) recordFrontend(fe frontend) {
	h.written.put(fe.key(), fe.text(), fe.options())
	h.wroteFrontend = true
}

// renewFrontend gives the frontend at the requested address the current form and a record, even if
// the request changes none of its options.
func (h *haproxyPlanner) renewFrontend() error {
	for _, fe := range h.frontends(h.main, h.written) {
		if !slices.Contains(fe.plain, h.at) || fe.legacy {
			continue
		}
		h.written.putFound(fe.localKey(), h.main, fe.localText(h.certbotPort, h.mainDefaults()))
		if !h.wroteFrontend { // otherwise it is current, and its new certificates are not listed yet
			return h.rewriteFrontend(fe, fe)
		}
	}
	return nil
}

// adaptFrontend adapts the settings of an existing frontend to its new routes in next. It warns the
// user if the service will get other headers than before.
func (h *haproxyPlanner) adaptFrontend(old frontend, next *frontend) {
	// Once a frontend replaces the client's headers, it always does.
	if old.passes != passNone {
		next.passes = next.passing()
	}
	if next.passes != old.passes {
		h.noteHeaders(old.fallback, next.front)
	}

	if old.legacy { // a frontend of version 0.5.0 gets the current form
		next.idleClose = h.knowsLine(idleClose)
		next.legacy = false
	}
}

func hasBackend(sections []conf.Section, name string) bool {
	return slices.ContainsFunc(sections, func(s conf.Section) bool { return s.IsBackend(name) })
}

// addHTTPS gives a frontend the addresses for HTTPS and a crt-list, for its first certificate.
func (h *haproxyPlanner) addHTTPS(fe *frontend, sections []conf.Section) error {
	fe.tls = withPort(fe.plain, h.tlsPort)
	fe.crtList = filepath.Join(filepath.Dir(h.main.path), certDir, fe.name+".list")
	if !cli.Word(fe.crtList) {
		return fmt.Errorf("the path %q cannot be used in a crt-list; move the configuration of haproxy", fe.crtList)
	}
	if s, ok := sectionBinding(sections, fe.tls); ok {
		return fmt.Errorf("%s %s of haproxy uses port %d already; "+
			"add the certificate there by hand, or choose another address with -listen", s.Kind, s.Name, h.tlsPort)
	}
	h.newTLS = fe.tls
	return nil
}

// mainDefaults returns what a section at the end of the main file inherits.
func (h *haproxyPlanner) mainDefaults() conf.Section {
	return conf.Defaults(conf.Parse(string(h.main.old)))
}

// sharableFrontend returns the frontend that init has written for the requested address, if the
// service can share it. Only HTTP services can share a frontend.
func (h *haproxyPlanner) sharableFrontend() (frontend, bool) {
	for _, fe := range h.frontends(h.main, h.written) {
		if slices.Contains(fe.plain, h.at) && fe.mode == modeHTTP && h.backendMode == modeHTTP {
			return fe, true
		}
	}
	return frontend{}, false
}

// addressChoices describes the values of -listen for TCP and gRPC.
func addressChoices(port uint16) string {
	return fmt.Sprintf("-listen IP:%d with a private or floating address, or -listen 0.0.0.0:%[1]d for all addresses", port)
}

// frontendWithBarePort returns the frontend that a version up to 0.10.0 has written for the backend
// and the port of the request, without an address.
func (h *haproxyPlanner) frontendWithBarePort() (frontend, bool) {
	all := netip.AddrPortFrom(netip.IPv4Unspecified(), h.at.Port())
	for _, fe := range h.frontends(h.main, h.written) {
		if fe.barePort && fe.fallback == h.Name && slices.Contains(fe.plain, all) {
			return fe, true
		}
	}
	return frontend{}, false
}

// setAddress gives a frontend with a bare port the address of the request. With 0.0.0.0, it keeps
// all its addresses, and so its clients on IPv6.
func (h *haproxyPlanner) setAddress(old frontend) error {
	h.alreadyListens = true
	next := old
	if !slices.Contains(old.plain, h.at) || !h.at.Addr().IsUnspecified() {
		replaced := func(at netip.AddrPort) bool {
			return at == h.at || (at.Addr().IsUnspecified() && at.Port() == h.at.Port())
		}
		next.plain = append(slices.DeleteFunc(slices.Clone(old.plain), replaced), h.at)
		h.note("%s no longer accepts connections on other addresses than %s.", h.Name, h.at)
	}
	next.barePort = false
	return h.rewriteFrontend(old, next)
}

// newFrontend returns a frontend for the requested address, with a free name and no routes. It
// fails if another section has the port.
func (h *haproxyPlanner) newFrontend(sections []conf.Section) (frontend, error) {
	fe := frontend{plain: h.addresses(), mode: h.backendMode, tcplog: h.mainDefaults().Has("option", "httplog")}
	if fe.mode != modeHTTP && h.barePort() {
		return fe, fmt.Errorf("-listen %s would open %s to each network of this host; use %s",
			h.Listen, h.Service, addressChoices(h.at.Port()))
	}
	if s, ok := sectionBinding(sections, fe.plain); ok {
		return fe, fmt.Errorf("%s %s of haproxy uses port %d already, and init cannot extend it; "+
			"add the service there by hand, or choose another -listen", s.Kind, s.Name, h.at.Port())
	}

	stem := h.Name
	if len(h.Hosts) > 0 {
		stem = "http"
	}
	fe.name = freeName(fmt.Sprintf("%s-%d", stem, h.at.Port()), func(name string) bool {
		return serviceOf(h.target, name) != "" ||
			slices.ContainsFunc(sections, func(s conf.Section) bool { return s.Name == name })
	})
	h.addsIPv6 = len(fe.plain) > 1
	return fe, nil
}

// sectionBinding returns a section that uses one of the addresses. HAProxy would accept a second
// one, and divide the connections between them.
func sectionBinding(sections []conf.Section, list []netip.AddrPort) (conf.Section, bool) {
	for _, s := range sections {
		for _, at := range conf.Binds([]conf.Section{s}) {
			if slices.ContainsFunc(list, func(o netip.AddrPort) bool { return overlap(at, o) }) {
				return s, true
			}
		}
	}
	return conf.Section{}, false
}

// removeRoutes takes the service out of the frontends of init. It also removes what is then unused:
// an empty frontend, its local backend, certificate links and renewal hooks. Edits of the user
// stay.
func (h *haproxyPlanner) removeRoutes() error {
	var routes []route
	var withoutNames []frontend
	for _, old := range slices.Backward(h.frontends(h.main, h.written)) { // a change moves the lines after it
		if !h.selects(old.plain) {
			continue
		}

		edits := old.edits(h.main)
		edited := len(edits) > 0
		next := old
		next.front = h.remainingRoutes(old, edited)
		onlyForService := !old.named && old.fallback == h.Name
		if edited && (next.empty() || onlyForService) { // without the edits, the frontend would go
			h.noteEdits("frontend "+old.name+" in "+h.main.path, edits)
		}
		if next.equal(old.front) {
			continue
		}

		// Drop what the remaining routes do not need: the HTTPS addresses, and the rules for host
		// names with their local backend, which leads to certbot.
		if !next.secure() {
			next.tls = nil
		}
		next.named = len(next.routes) > 0 || edited // edited lines may use the rules for names
		if !next.named {
			withoutNames = append(withoutNames, old)
		}

		if next.empty() && !edited {
			h.main.cut(old.span)
			h.written.forget(old.key())
		} else if err := h.rewriteFrontend(old, next); err != nil {
			return err
		}
		if err := h.listCertificates(old, next); err != nil {
			return err
		}
		routes = append(routes, old.routes...)
	}

	for _, fe := range withoutNames {
		h.cutLocalBackend(fe)
	}
	if !strings.Contains(string(h.main.next), certDir) { // no frontend has a certificate of init
		h.dropHooks(h.facts, routes)
	}
	return nil
}

// remainingRoutes returns the routing of a frontend after the removal of the service. A route stays
// if the user has changed its rule. edited says whether the user has changed any line of fe.
func (h *haproxyPlanner) remainingRoutes(fe frontend, edited bool) front {
	lines := h.main.lines()[fe.span.from:fe.span.to]
	routeEdited := func(host string) bool {
		if edited && !fe.named {
			return true // without host names, each line belongs to the only route
		}
		return !slices.ContainsFunc(lines, func(line string) bool { return sameLine(line, fe.rule(host)) })
	}
	return fe.without(h.Request, routeEdited)
}

// cutLocalBackend removes the local backend of a frontend, unless it was edited. Lines that were added
// at its end would become part of the section before it.
func (h *haproxyPlanner) cutLocalBackend(fe frontend) {
	sections := conf.Parse(string(h.main.next))
	i := slices.IndexFunc(sections, func(s conf.Section) bool { return s.Kind == "backend" && s.Name == fe.localBackend() })
	forms := h.written.forms(fe.localKey(), fe.localText(h.certbotPort, h.mainDefaults()))
	h.written.forget(fe.localKey())
	if i < 0 {
		return
	}

	for _, text := range forms {
		written := conf.Parse(text)
		sameLength := len(written) == 1 && len(written[0].Lines) == len(sections[i].Lines)
		if sameLength && h.main.cutText(text) {
			return
		}
	}
	h.note("Left backend %s in %s, because it was edited.", fe.localBackend(), h.main.path)
}

// backendUsers returns the lines that may still send requests to the backend after the planned
// changes, each with its file and line number.
func (h *haproxyPlanner) backendUsers() (found []string, err error) {
	for _, path := range h.configFiles("") {
		c := h.main
		if path != c.path {
			if c, err = readForEdit(h.files, path); err != nil {
				return nil, err
			}
		}

		for _, s := range conf.Parse(string(c.next)) {
			for _, l := range s.Lines {
				selectsBackend := len(l.Words) > 1 && (l.Is("use_backend") || l.Is("default_backend"))
				if !selectsBackend {
					continue
				}
				ofRoutes := l.Words[1] == routedBackend
				computed := strings.ContainsAny(l.Words[1], "%$") && !ofRoutes // it may be any backend
				if l.Words[1] == h.Name || computed || (ofRoutes && h.Routes) {
					found = append(found, fmt.Sprintf("%s:%d: %s", path, l.Number, strings.Join(l.Words, " ")))
				}
			}
		}
	}
	return found, nil
}
