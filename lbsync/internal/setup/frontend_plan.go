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

// wanted reports whether a section is the frontend of the request.
func (h *haproxyPlanner) wanted(s conf.Section) bool {
	return slices.Contains(conf.Binds([]conf.Section{s}), h.at) &&
		(s.Has("default_backend", h.Name) || len(h.Hosts) > 0 && s.Has("use_backend", h.Name))
}

// addFrontend adds the request to the frontend of its port, which may be new.
func (h *haproxyPlanner) addFrontend() error {
	sections, err := h.sections(h.generated.path)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(sections, func(s conf.Section) bool { return s.IsBackend(h.Name) }) {
		return fmt.Errorf("haproxy has a backend %s already; choose another name with -name", h.Name)
	}
	h.listens = h.onlyPort() && slices.ContainsFunc(sections, h.wanted)
	if h.listens {
		return nil
	}
	old, err := h.frontendOfPort(sections)
	if err != nil {
		return err
	}
	next := old
	if next.front, err = old.with(h.Request, h.cert); err != nil {
		return err
	}
	if next.secure() && len(next.tls) == 0 {
		next.tls = withPort(next.plain, h.tlsPort)
		next.crtList = filepath.Join(filepath.Dir(h.main.path), certDir, next.name+".list")
		if !cli.Word(next.crtList) {
			return fmt.Errorf("the path %q cannot be used in a crt-list; move the configuration of haproxy", next.crtList)
		}
		if s, ok := binding(sections, next.tls); ok {
			return fmt.Errorf("%s %s of haproxy uses port %d already; add the certificate there by hand, or choose another address with -listen", s.Kind, s.Name, h.tlsPort)
		}
		h.opens = next.tls
	}
	h.front = next.front
	h.tls = next.tls
	if next.equal(old.front) {
		return nil
	}
	next.passing = (old.passing || !h.listens) && next.onlyPort() && !next.tcp
	if old.earlier || old.passing && !next.passing {
		h.noteHeaders(old.fallback, next.front)
	}
	if old.earlier || !h.listens {
		next.idleClose = h.knowsOption(idleClose)
	}
	next.earlier = false
	next.named = old.named || len(next.routes) > 0
	if !h.listens {
		h.main.add(next.text())
	} else if err := h.main.merge(old.span, old.text(), next.text()); err != nil {
		return err
	}
	if next.named && !slices.ContainsFunc(sections, func(s conf.Section) bool { return s.IsBackend(next.localBackend()) }) {
		h.main.add(next.localText(h.certbotPort, h.mainDefaults()))
	}
	return h.listCertificates(old, next)
}

// mainDefaults returns what a section at the end of the main file inherits.
func (h *haproxyPlanner) mainDefaults() conf.Section {
	return conf.Defaults(conf.Parse(string(h.main.old)))
}

// frontendOfPort returns the frontend that init has written for the address, or an empty one.
func (h *haproxyPlanner) frontendOfPort(sections []conf.Section) (frontend, error) {
	for _, fe := range h.frontends(h.main) {
		h.listens = slices.Contains(fe.plain, h.at) && !fe.tcp && !h.tcp
		if h.listens {
			return fe, nil
		}
	}
	fe := frontend{plain: h.addresses(), tcp: h.tcp, tcplog: h.mainDefaults().Has("option", "httplog")}
	if s, ok := binding(sections, fe.plain); ok {
		return fe, fmt.Errorf("%s %s of haproxy uses port %d already, and init cannot extend it; add the service there by hand, or choose another -listen", s.Kind, s.Name, h.at.Port())
	}
	stem := h.Name
	if len(h.Hosts) > 0 {
		stem = "http"
	}
	fe.name = unused(fmt.Sprintf("%s-%d", stem, h.at.Port()), func(name string) bool {
		return serviceOf(h.target, name) != "" || slices.ContainsFunc(sections, func(s conf.Section) bool { return s.Name == name })
	})
	h.addsIPv6 = len(fe.plain) > 1
	return fe, nil
}

// binding returns a section that uses one of the addresses. HAProxy would accept a second one, and
// divide the connections between them.
func binding(sections []conf.Section, list []netip.AddrPort) (conf.Section, bool) {
	for _, s := range sections {
		for _, at := range conf.Binds([]conf.Section{s}) {
			if slices.ContainsFunc(list, func(o netip.AddrPort) bool { return overlap(at, o) }) {
				return s, true
			}
		}
	}
	return conf.Section{}, false
}

// removeRoutes takes the service out of the frontends of init.
func (h *haproxyPlanner) removeRoutes() error {
	var routes []route
	var locals []string
	for _, old := range slices.Backward(h.frontends(h.main)) { // a change moves the lines after it
		if !h.selects(old.plain) {
			continue
		}
		lines := h.main.lines()[old.span.from:old.span.to]
		next := old
		edits := h.main.edits(old.span, old.text())
		next.front = old.without(h.Request, func(host string) bool {
			return !slices.ContainsFunc(lines, func(line string) bool { return sameLine(line, old.rule(host)) }) || !old.named && len(edits) > 0
		})
		if len(edits) > 0 && (next.empty() || !old.named && old.fallback == h.Name) {
			h.noteEdits("frontend "+old.name+" in "+h.main.path, edits)
		}
		if next.equal(old.front) {
			continue
		}
		if !next.secure() {
			next.tls = nil
		}
		next.named = len(next.routes)+len(edits) > 0
		if !next.named { // edited lines may use the rules for names
			locals = append(locals, old.localText(h.certbotPort, h.mainDefaults()))
		}
		if next.empty() && len(edits) == 0 {
			h.main.cut(old.span)
		} else if err := h.main.merge(old.span, old.text(), next.text()); err != nil {
			return err
		}
		if err := h.listCertificates(old, next); err != nil {
			return err
		}
		routes = append(routes, old.routes...)
	}
	for _, text := range locals {
		h.cutSection(text)
	}
	if !strings.Contains(string(h.main.next), certDir) {
		h.dropHooks(h.facts, routes)
	}
	return nil
}

// cutSection removes a section, unless it was edited. Lines that were added at its end would become part
// of the section before it.
func (h *haproxyPlanner) cutSection(text string) {
	written := conf.Parse(text)[0]
	for _, s := range conf.Parse(string(h.main.next)) {
		if s.Kind == written.Kind && s.Name == written.Name && (len(s.Lines) != len(written.Lines) || !h.main.cutText(text)) {
			h.note("Left %s %s in %s, because it was edited.", s.Kind, s.Name, h.main.path)
		}
	}
}

// users returns the lines that may still send requests to the backend.
func (h *haproxyPlanner) users() (found []string, err error) {
	for _, path := range h.configFiles("") {
		c := h.main
		if path != c.path {
			if c, err = edit(h.files, path); err != nil {
				return nil, err
			}
		}
		for _, s := range conf.Parse(string(c.next)) {
			for _, l := range s.Lines {
				if len(l.Words) > 1 && (l.Is("use_backend") || l.Is("default_backend")) && (l.Words[1] == h.Name || strings.ContainsAny(l.Words[1], "%$")) {
					found = append(found, fmt.Sprintf("%s:%d: %s", path, l.Number, strings.Join(l.Words, " ")))
				}
			}
		}
	}
	return found, nil
}
