package setup

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
)

// sitePlanner plans the sites on one port of nginx.
type sitePlanner struct {
	facts
	*plan
	inherited
	buffering                  // of new sites
	dir       string           // for new sites
	own       []site           // the sites of init on the port
	old       front            // their routes, before the changes
	http      []directive      // the section that the sites inherit from
	all       []directive      // the whole configuration
	blocks    []directive      // all server blocks
	others    []directive      // those outside the files of own
	address   []netip.AddrPort // where they listen for plain HTTP; nil until it is known
}

// sitesAt returns a planner for the address of the request. It separates the sites of init on that
// port from all other server blocks, and collects their routes and addresses. dir is for new sites.
func (p *plan) sitesAt(f facts, all []directive, dir string) *sitePlanner {
	n := &sitePlanner{
		facts:     f,
		plan:      p,
		inherited: inheritedFrom(all),
		buffering: bufferingFor(all),
		dir:       dir,
		all:       all,
		http:      httpBlock(all),
		blocks:    f.serverBlocks(all, all),
	}
	n.others = slices.Clone(n.blocks)

	for _, s := range f.sites(all, p.written) {
		if !n.isOnPort(s) {
			continue
		}

		n.own = append(n.own, s)
		n.old.trusted = union(n.old.trusted, s.trusted)
		n.others = slices.DeleteFunc(n.others, func(d directive) bool { return filepath.Clean(d.file) == s.file.path })
		if s.host != "" {
			n.old.routes = append(n.old.routes, s.route)
		} else {
			n.old.fallback = cmp.Or(n.old.fallback, s.backend)
		}
		if n.address == nil {
			n.address = s.plain
		}
		if n.tls == nil {
			n.tls = s.tls
		}
	}
	n.taken = allAddresses(n.others)
	return n
}

// isOnPort reports whether a site of init belongs to the address of the request.
func (n *sitePlanner) isOnPort(s site) bool {
	if slices.Contains(s.plain, n.at) {
		return true
	}

	// The site that answers unknown names with 404 may listen only for HTTPS. Then the name of its
	// file shows to which port it belongs.
	onlyTLS := len(s.plain) == 0 && slices.Contains(s.tls, netip.AddrPortFrom(n.at.Addr(), n.tlsPort))
	return onlyTLS && s.backend == "" && strings.HasPrefix(filepath.Base(s.file.path), n.stem(route{}))
}

// stem returns the name of a new file, without its extension. It begins with zz, because the sites
// of init must be read last: of the sites with a regular expression, the first wins.
func (n *sitePlanner) stem(r route) string {
	return fmt.Sprintf("zz-%s-%d", cmp.Or(r.host, r.backend, "unknown-names"), n.at.Port())
}

// otherSitesAt returns the other sites that can get connections for an address, apart from those that
// have only its loopback part.
func (n *sitePlanner) otherSitesAt(list ...netip.AddrPort) []directive {
	overlapsList := func(o netip.AddrPort) bool {
		return slices.ContainsFunc(list, func(at netip.AddrPort) bool {
			return o.Addr().Is4() == at.Addr().Is4() && overlap(o, at) && !isBeside(o, at)
		})
	}
	return slices.DeleteFunc(slices.Clone(n.others), func(s directive) bool {
		return !slices.ContainsFunc(addresses(s), overlapsList)
	})
}

// noOtherSitesAt reports whether the addresses have no other sites, apart from Debian's welcome
// page.
func (n *sitePlanner) noOtherSitesAt(list []netip.AddrPort) bool {
	return !slices.ContainsFunc(n.otherSitesAt(list...), func(s directive) bool { return !isWelcomePage(n.files, s) })
}

// usableAddresses returns the addresses for a new site, of which the second is that for IPv6. It
// drops IPv6 if other sites have only IPv4, because the new site would get the requests for their
// names there.
func (n *sitePlanner) usableAddresses(list []netip.AddrPort) []netip.AddrPort {
	if len(n.otherSitesAt(list[0])) > 0 && len(n.otherSitesAt(list[1:]...)) == 0 {
		return list[:1]
	}
	return list
}

// add plans the sites that the request lacks.
func (n *sitePlanner) add() (err error) {
	// A site that passes forwarding headers is always planned again. That converts one of an earlier
	// version.
	passes := slices.ContainsFunc(n.own, func(s site) bool { return s.backend == n.Name && s.passes != passNone })

	// Without -host and -trusted-proxy, any site of the user that sends the port to the upstream is
	// enough.
	servedByUser := n.onlyPort() && slices.ContainsFunc(n.others, func(s directive) bool {
		return slices.Contains(addresses(s), n.at) && proxiesTo(s.block, n.Name)
	})
	if servedByUser && !passes {
		n.alreadyListens = true
		return nil
	}

	hasOwnSite := n.address != nil
	n.alreadyListens = hasOwnSite || len(n.otherSitesAt(n.at)) > 0

	// Add the request to the routes of the port.
	if n.front, err = n.old.with(n.Request, n.cert); err != nil {
		return err
	}

	if err := n.checkExistingNames(); err != nil {
		return err
	}

	// Stop if the routes are unchanged. But a request with -host or -trusted-proxy continues even
	// then, because repeating it adapts the sites to changed settings of nginx.
	if n.front.equal(n.old) && n.onlyPort() && !passes {
		return n.renewSites()
	}

	if err := n.checkLoopbackSites(n.chooseAddresses()); err != nil {
		return err
	}
	if err := n.checkSharing(); err != nil {
		return err
	}
	return n.planFiles(n.front)
}

// renewSites gives the sites on the port the current form and a record, and keeps their options.
func (n *sitePlanner) renewSites() error {
	for _, old := range n.own {
		if old.legacy {
			continue
		}
		if err := n.rewriteSite(old, old, n.old); err != nil {
			return err
		}
	}
	return nil
}

// chooseAddresses chooses the HTTP addresses if the port gets its first site, and the HTTPS
// addresses if it gets its first certificate. A second address is that for IPv6. addsIPv6 and newTLS
// record where nginx does not listen yet, so that init can check later that no other program does.
// It returns the addresses that it has chosen.
func (n *sitePlanner) chooseAddresses() (chosen []netip.AddrPort) {
	if n.address == nil {
		n.address = n.usableAddresses(n.addresses())
		n.addsIPv6 = len(n.address) > 1 && len(n.otherSitesAt(n.address[1])) == 0
		chosen = n.address
	}
	if n.tls == nil && n.front.secure() {
		n.tls = n.usableAddresses(withPort(n.address, n.tlsPort))
		n.newTLS = slices.DeleteFunc(slices.Clone(n.tls), func(at netip.AddrPort) bool { return len(n.otherSitesAt(at)) > 0 })
		chosen = slices.Concat(chosen, n.tls)
	}
	return chosen
}

// checkSharing returns an error if new sites would change what other sites get.
func (n *sitePlanner) checkSharing() error {
	// A new service for all names takes requests from the other sites on the port.
	if n.front.fallback != n.old.fallback {
		for _, at := range n.address {
			for _, s := range n.otherSitesAt(at) {
				if err := checkSharedPort(n.facts, s, at); err != nil {
					return err
				}
			}
		}
	}

	// Check each name at the addresses where it is new.
	for _, r := range n.front.routes {
		before := n.old.route(r.host)
		var list []netip.AddrPort
		if before.host == "" {
			list = n.address
		}
		if r.secure() && !before.secure() {
			list = slices.Concat(list, n.tls)
		}
		for _, at := range list {
			if err := n.checkNewName(r, at); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkNewName returns an error unless a site with a name fits beside the other sites at an
// address.
func (n *sitePlanner) checkNewName(r route, at netip.AddrPort) error {
	if s, taken := n.siteWithName(n.blocks, r.host, at); taken {
		return nameTaken(s, r.host)
	}
	sharing := n.otherSitesAt(at)
	if len(sharing) == 0 {
		return nil
	}

	var options []string
	keepsDefault := false // another site still gets the unknown names
	for _, s := range sharing {
		if !slices.Contains(addresses(s), at) {
			return fmt.Errorf("a site in %s uses port %d on another address; set -listen to that address", s.file, at.Port())
		}
		options = append(options, listenOptions(s, at)...)

		// Without default_server, unknown names go to a site that matches all names, or else to the
		// first site. Included files are read in the order of their names.
		matchesAll := slices.Contains(arguments(s.block, "server_name"), "~^")
		included := filepath.Dir(s.file) != filepath.Dir(n.target.Nginx.Main)
		readEarlier := included && s.file < filepath.Join(n.dir, n.stem(r))
		if matchesAll || readEarlier {
			keepsDefault = true
		}
	}

	// The options of listen apply to all sites at the address.
	has := func(word string) bool { return slices.Contains(options, word) }
	secure := slices.Contains(n.tls, at)
	plainHTTP2 := has("http2") && !secure
	otherProtocol := has("proxy_protocol") || has("ssl") != secure || plainHTTP2
	hasDefaultServer := has("default_server") || has("default")
	switch {
	case otherProtocol:
		return fmt.Errorf("a site in %s uses port %d with another protocol; choose another -listen",
			sharing[0].file, at.Port())
	case !keepsDefault && !hasDefaultServer && !n.TakeOver:
		return fmt.Errorf("the site in %s would lose the requests for unknown names; "+
			"add default_server to its listen for port %d, or use -take-over", sharing[0].file, at.Port())
	}
	return nil
}

// listenOptions returns the options of a site for an address. They apply to all sites there.
func listenOptions(server directive, at netip.AddrPort) (words []string) {
	for _, d := range findAll(server.block, "listen") {
		if slices.Contains(addresses(directive{block: []directive{d}}), at) {
			words = append(words, d.words[2:]...)
		}
	}
	return words
}

// wantedSites returns a site for each name, and if needed a catch-all site for all other names.
// That passes them to the fallback backend, or answers 404 if there is none.
func (n *sitePlanner) wantedSites(next front) (all []site) {
	catchAll := site{route: route{backend: next.fallback}}
	if next.fallback != "" {
		catchAll.plain = n.address
	} else if !next.empty() {
		// Without a fallback, the catch-all site answers 404. Keep such a site if it exists. Create
		// one only if it takes no unknown names from other sites, or with -take-over.
		exists := slices.ContainsFunc(n.own, func(s site) bool { return s.host == "" && s.backend == "" && s.plain != nil })
		if exists || n.noOtherSitesAt(n.address) || n.TakeOver {
			catchAll.plain = n.address
		}
	}

	byName := func(a, b route) int { return strings.Compare(a.host, b.host) }
	for _, r := range slices.SortedFunc(slices.Values(next.routes), byName) {
		s := site{route: r, plain: n.address}
		if r.secure() {
			s.tls = n.tls
			// Unless other sites have HTTPS, the catch-all site gets it, with the first
			// certificate.
			if !catchAll.secure() && n.noOtherSitesAt(n.tls) {
				catchAll.tls = n.tls
				catchAll.cert = r.cert
			}
		}
		all = append(all, s)
	}
	if catchAll.plain != nil || catchAll.tls != nil {
		all = append(all, catchAll)
	}
	return all
}

// planFiles plans the files for the new routes of the port: it creates or updates each wanted site,
// and deletes the other sites of init, unless they were edited.
func (n *sitePlanner) planFiles(next front) error {
	unmatched := slices.Clone(n.own)
	for _, s := range n.wantedSites(next) {
		s.trusted = next.trusted
		s.certbot = n.certbotPort
		s.http2 = n.newHTTP2(s)
		s.inherited = n.inherited
		s.buffering = n.buffering

		i := slices.IndexFunc(unmatched, func(o site) bool { return o.host == s.host && o.backend == s.backend })
		if i < 0 {
			s.passes = next.passing()
			if err := n.create(s); err != nil {
				return err
			}
			continue
		}
		if err := n.update(unmatched[i], s, next); err != nil {
			return err
		}
		unmatched = slices.Delete(unmatched, i, i+1)
	}

	for _, s := range unmatched {
		switch edits := s.edits(); {
		case len(edits) == 0:
			s.file.next = nil
			s.file.hideCopy = true
			n.balancer = append(n.balancer, s.file)
			n.written.forget(s.key())
		case n.Remove:
			n.noteEdits(s.file.path, edits)
		default:
			// A new service for all names must replace the site that answers 404.
			return fmt.Errorf("%s gets all other names on port %d, and was edited; delete it, or use -host",
				s.file.path, n.at.Port())
		}
	}
	return nil
}

// create plans a new site. If its service has got these requests through the site for all names, it
// gets the edits of that site, because they may be access rules. It also gets its locations for
// streams, so that these keep working. To pass a refusal instead, the user would have to take
// access rules out of a running site.
func (n *sitePlanner) create(s site) error {
	taken := func(stem string) bool { return n.exists(stem + ".conf") }
	s.file.path = freeName(filepath.Join(n.dir, n.stem(s.route)), taken) + ".conf"

	n.adaptCacheKey(&s, nil)
	text := s.text()
	i := slices.IndexFunc(n.own, func(o site) bool { return o.host == "" && o.backend == s.backend })
	if i >= 0 && !n.own[i].legacy {
		catchAll := n.own[i]
		if err := catchAll.checkExtensible(); err != nil {
			return err
		}
		s.keepForm(catchAll)
		n.adaptCacheKey(&s, catchAll.block)
		edited := len(catchAll.edits()) > 0
		if s.layout == earlyJumps && !edited {
			s.layout = lateJumps // so that later access rules apply to streams
		}
		text = s.text()
		if edited {
			file := catchAll.file
			if err := file.merge(file.whole(), catchAll.base(), text); err != nil {
				return err
			}
			text = string(file.next)
			n.note("%s has a copy of your edits in %s.", s.file.path, file.path)
		}
	}

	s.file.add(text)
	n.planProbes(s)
	n.written.put(s.key(), s.text(), s.options())
	n.balancer = append(n.balancer, s.file)
	return nil
}

// update plans the change of the existing site old to the wanted site s, and keeps the edits of the
// user. next has the new routes of the port.
func (n *sitePlanner) update(old, s site, next front) error {
	s.file = old.file
	s.plain = old.plain
	if !old.legacy { // a legacy site is one of version 0.5.0
		s.keepForm(old)
	}

	// A site stops handing the client's forwarding headers on when a host name or a trusted proxy
	// is added to the port. A removal leaves the headers as they are.
	s.passes = old.passes
	if old.passes != passNone && !n.Remove {
		s.passes = next.passing()
	}

	isCatchAll := s.host == ""
	if isCatchAll && old.secure() && n.catchAllKeeps(old.cert, next) {
		s.cert = old.cert
	}

	// Keep the HTTPS addresses, and the way in which HTTP/2 is turned on.
	if s.secure() && old.secure() {
		s.tls = old.tls
		s.http2 = old.http2
	}
	if !old.secure() && old.http2 == http2Directive { // without HTTPS, the user has added that line
		s.http2 = old.http2
	}
	return n.rewriteSite(old, s, next)
}

// keepForm takes from another site what a merge with its file must not change. The user's edits may
// have the settings of optional lines, and another layout would move edits out of `location /`.
func (s *site) keepForm(old site) {
	s.buffering = old.buffering
	s.layout = old.layout
	s.userHeaders = old.userHeaders
}

// catchAllKeeps reports whether the site for all other host names keeps its certificate. init gives
// that site the certificate of a named site, which stays as long as a named site has it. Any other
// certificate was set by the user, and always stays.
func (n *sitePlanner) catchAllKeeps(cert keyPair, next front) bool {
	hasCert := func(r route) bool { return r.cert == cert }
	fromUser := !slices.ContainsFunc(n.old.routes, hasCert)
	return fromUser || slices.ContainsFunc(next.routes, hasCert)
}

// rewriteSite records the site s, and plans the change of its file from old, if they differ. It warns
// the user if the service will get other headers than before.
func (n *sitePlanner) rewriteSite(old, s site, next front) error {
	if old.legacy && n.Remove {
		return nil // a removal does not convert a site of version 0.5.0
	}
	if n.Remove {
		s.cacheKey = old.cacheKey
	} else {
		n.adaptCacheKey(&s, old.block)
	}
	base := old.base()
	n.written.put(s.key(), s.text(), s.options())
	if s.text() == base && !s.file.differs() { // it differs if it has lost the line of a probe
		return nil
	}

	if err := old.checkExtensible(); err != nil && !n.Remove {
		return err
	}

	if s.passes != old.passes {
		n.noteHeaders(old.backend, next)
	}
	if old.legacy { // such a site counts as one of init only without edits
		s.file.replace(s.file.whole(), linesOf(s.text()))
	} else if err := s.file.merge(s.file.whole(), base, s.text()); err != nil {
		return err
	}
	s.file.hideCopy = true
	n.balancer = append(n.balancer, s.file)
	n.planProbes(s)
	return nil
}

// removeSites takes the service out of the sites of init. It returns the directives that still use it.
func (p *plan) removeSites(f facts, all []directive) (users []string, err error) {
	var done []netip.AddrPort
	var routes []route
	sites := f.sites(all, p.written)
	for _, s := range sites {
		selected := s.backend == f.Name && len(s.plain) > 0 && f.selects(s.plain)
		if !selected || slices.Contains(done, s.plain[0]) {
			continue
		}
		done = append(done, s.plain...)

		// Plan all sites on the port of this one together.
		portFacts := f
		portFacts.at = s.plain[0]
		p.tls = nil // sitesAt sets it for this port
		n := p.sitesAt(portFacts, all, filepath.Dir(s.file.path))
		next := n.old.without(f.Request, n.noteIfEdited)
		if err := n.planFiles(next); err != nil {
			return nil, err
		}

		routes = append(routes, n.old.routes...)
	}

	// Drop the setting for long host names if it is unused, and the renewal hooks if no named site
	// keeps a certificate.
	p.dropLongNames(f, all)
	keepsCertificate := func(s site) bool { return s.host != "" && s.secure() && !p.deletes(s.file.path) }
	if !slices.ContainsFunc(sites, keepsCertificate) {
		p.dropHooks(f, routes)
	}

	// List the directives, such as proxy_pass, that remain and may lead to the upstream.
	for _, d := range passDirectives(all) {
		host := hostOf(d.words[1]) // "" for a variable, which may name any upstream
		mayUseService := host == "" || strings.EqualFold(host, f.Name)
		if mayUseService && !p.deletes(d.file) {
			users = union(users, []string{d.file + ": " + strings.Join(d.words, " ")})
		}
	}
	return users, nil
}

// noteIfEdited reports whether the user has edited the service's site for a host name. If so, it
// adds a note that the site stays.
func (n *sitePlanner) noteIfEdited(host string) bool {
	i := slices.IndexFunc(n.own, func(o site) bool { return o.host == host && o.backend == n.Name })
	edits := n.own[i].edits()
	if len(edits) == 0 {
		return false
	}
	n.noteEdits(n.own[i].file.path, edits)
	return true
}

// deletes reports whether the plan deletes a file of the load balancer.
func (p *plan) deletes(path string) bool {
	return slices.ContainsFunc(p.balancer, func(c change) bool {
		return c.path == filepath.Clean(path) && c.next == nil
	})
}

// checkSharedPort returns an error unless the new site may use the port of another one.
func checkSharedPort(f facts, s directive, at netip.AddrPort) error {
	taken := fmt.Sprintf("a site in %s uses port %d already; choose another -listen", s.file, at.Port())
	pattern := func(name string) bool { return strings.HasPrefix(name, "~") }
	special := func(word string) bool { return word == "ssl" || word == "http2" || word == "proxy_protocol" }
	switch {
	case !slices.Contains(addresses(s), at):
		return errors.New(taken + ". It listens on another address, so -take-over cannot share the port")
	case slices.ContainsFunc(arguments(s.block, "server_name"), pattern):
		return errors.New(taken + ". Its server_name has a regular expression, so -take-over cannot tell which requests remain")
	case slices.ContainsFunc(listenOptions(s, at), special):
		return errors.New(taken + ". Its options of listen would also apply to the new site, so -take-over cannot share the port")
	case f.TakeOver || isWelcomePage(f.files, s):
		return nil
	}
	return fmt.Errorf("%s. With -take-over, that site keeps only the requests for its server_name, "+
		"and %s gets all others", taken, f.Service)
}

// isWelcomePage reports whether a site can serve nothing but Debian's welcome page.
func isWelcomePage(files fs.FS, s directive) bool {
	roots := arguments(s.block, "root")
	if !onlyStatic(s.block) || len(roots) != 1 {
		return false
	}
	entries, err := fs.ReadDir(files, inFS(roots[0]))
	return err == nil && len(entries) == 1 && entries[0].Name() == "index.nginx-debian.html"
}

// onlyStatic reports whether the directives, at any depth, do no more than serve files.
func onlyStatic(list []directive) bool {
	static := []string{"listen", "root", "index", "server_name", "location", "try_files"}
	for _, d := range list {
		if !slices.Contains(static, d.words[0]) || !onlyStatic(d.block) {
			return false
		}
	}
	return true
}
