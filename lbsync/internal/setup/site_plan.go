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
	buffering        // of new sites
	dir       string // for new sites
	own       []site
	old       front       // of own
	others    []directive // all other server blocks
	address   []netip.AddrPort
}

func (p *plan) sitesAt(f facts, all []directive, dir string) *sitePlanner {
	n := &sitePlanner{
		facts:     f,
		plan:      p,
		inherited: inheritedFrom(all),
		buffering: bufferingFor(all),
		dir:       dir,
		others:    servers(all),
	}
	for _, s := range f.sites(all) {
		onlyTLS := len(s.plain) == 0 && s.backend == "" && slices.Contains(s.tls, netip.AddrPortFrom(f.at.Addr(), f.tlsPort))
		if !slices.Contains(s.plain, f.at) && (!onlyTLS || !strings.HasPrefix(filepath.Base(s.file.path), n.stem(route{}))) {
			continue
		}
		n.own, n.old.trusted = append(n.own, s), union(n.old.trusted, s.trusted)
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
	return n
}

// stem begins the name of a new file. Of the sites with a regular expression the first wins, so those
// of init must be the last.
func (n *sitePlanner) stem(r route) string {
	return fmt.Sprintf("zz-%s-%d", cmp.Or(r.host, r.backend, "unknown-names"), n.at.Port())
}

// sharing returns the other sites that can get connections for an address.
func (n *sitePlanner) sharing(list ...netip.AddrPort) []directive {
	return slices.DeleteFunc(slices.Clone(n.others), func(s directive) bool {
		return !slices.ContainsFunc(addresses(s), func(o netip.AddrPort) bool {
			return slices.ContainsFunc(list, func(at netip.AddrPort) bool {
				return o.Addr().Is4() == at.Addr().Is4() && overlap(o, at)
			})
		})
	})
}

// alone reports whether only sites of init need requests at the addresses.
func (n *sitePlanner) alone(list []netip.AddrPort) bool {
	return !slices.ContainsFunc(n.sharing(list...), func(s directive) bool { return !onlyWelcomes(n.files, s) })
}

// usable drops IPv6 if other sites have only IPv4. There, a new site would get the requests for their names.
func (n *sitePlanner) usable(list []netip.AddrPort) []netip.AddrPort {
	if len(n.sharing(list[0])) > 0 && len(n.sharing(list[1:]...)) == 0 {
		return list[:1]
	}
	return list
}

// add plans the sites that the request lacks.
func (n *sitePlanner) add() (err error) {
	n.listens = n.onlyPort() && slices.ContainsFunc(n.others, func(s directive) bool {
		return slices.Contains(addresses(s), n.at) && proxiesTo(s.block, n.Name)
	})
	if n.listens {
		return nil
	}
	n.listens = n.address != nil || len(n.sharing(n.at)) > 0
	if n.front, err = n.old.with(n.Request, n.cert); err != nil {
		return err
	}
	if n.front.equal(n.old) && n.onlyPort() {
		return nil
	}
	if n.address == nil {
		n.address = n.usable(n.addresses())
		n.addsIPv6 = len(n.address) > 1 && len(n.sharing(n.address[1])) == 0
	}
	if n.tls == nil && n.front.secure() {
		n.tls = n.usable(withPort(n.address, n.tlsPort))
		n.opens = slices.DeleteFunc(slices.Clone(n.tls), func(at netip.AddrPort) bool { return len(n.sharing(at)) > 0 })
	}
	if err := n.checkSharing(); err != nil {
		return err
	}
	return n.write(n.front)
}

// checkSharing returns an error if new sites would change what other sites get.
func (n *sitePlanner) checkSharing() error {
	for _, at := range n.address {
		for _, s := range n.sharing(at) {
			if err := mayShare(n.facts, s, at); err != nil && n.front.fallback != n.old.fallback {
				return err
			}
		}
	}
	for _, r := range n.front.routes {
		var list []netip.AddrPort
		if n.old.route(r.host).host == "" {
			list = n.address
		}
		if r.secure() && !n.old.route(r.host).secure() {
			list = slices.Concat(list, n.tls)
		}
		for _, at := range list {
			if err := n.mayAddName(r, at); err != nil {
				return err
			}
		}
	}
	return nil
}

// mayAddName returns an error unless a site with a name fits beside the other sites at an address.
func (n *sitePlanner) mayAddName(r route, at netip.AddrPort) error {
	sharing := n.sharing(at)
	if len(sharing) == 0 {
		return nil
	}
	var options []string
	keepsDefault := false // without default_server, the first site gets all unknown names
	for _, s := range sharing {
		names := arguments(s.block, "server_name")
		if slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, r.host) }) {
			return fmt.Errorf("a site in %s has the name %s already; remove it there", s.file, r.host)
		}
		if !slices.Contains(addresses(s), at) {
			return fmt.Errorf("a site in %s uses port %d on another address; set -listen to that address", s.file, at.Port())
		}
		options = append(options, listenOptions(s, at)...)
		included := filepath.Dir(s.file) != filepath.Dir(n.target.Nginx.Main)
		keepsDefault = keepsDefault || slices.Contains(names, "~^") || included && s.file < filepath.Join(n.dir, n.stem(r))
	}
	has := func(word string) bool { return slices.Contains(options, word) }
	switch secure := slices.Contains(n.tls, at); {
	case has("proxy_protocol") || has("ssl") != secure || has("http2") && !secure:
		return fmt.Errorf("a site in %s uses port %d with another protocol; choose another -listen", sharing[0].file, at.Port())
	case !keepsDefault && !has("default_server") && !has("default") && !n.TakeOver:
		return fmt.Errorf("the site in %s would lose the requests for unknown names; add default_server to its listen for port %d, or use -take-over", sharing[0].file, at.Port())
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

// wantedSites returns a site for each name, and one for all other names.
func (n *sitePlanner) wantedSites(next front) (all []site) {
	rest := site{route: route{backend: next.fallback}}
	exists := slices.ContainsFunc(n.own, func(s site) bool { return s.host == "" && s.backend == "" && s.plain != nil })
	if next.fallback != "" || !next.empty() && (exists || n.alone(n.address) || n.TakeOver) {
		rest.plain = n.address
	}
	byName := func(a, b route) int { return strings.Compare(a.host, b.host) }
	for _, r := range slices.SortedFunc(slices.Values(next.routes), byName) {
		s := site{route: r, plain: n.address}
		if r.secure() {
			s.tls = n.tls
			if !rest.secure() && n.alone(n.tls) {
				rest.tls = n.tls
				rest.cert = r.cert
			}
		}
		all = append(all, s)
	}
	if rest.plain != nil || rest.tls != nil {
		all = append(all, rest)
	}
	return all
}

// write plans the files for the new state of the port.
func (n *sitePlanner) write(next front) error {
	left := slices.Clone(n.own)
	for _, s := range n.wantedSites(next) {
		s.trusted, s.certbot, s.http2 = next.trusted, n.certbotPort, n.newHTTP2(s)
		s.inherited, s.buffering = n.inherited, n.buffering
		i := slices.IndexFunc(left, func(o site) bool { return o.host == s.host && o.backend == s.backend })
		if i < 0 {
			s.passing = next.onlyPort()
			if err := n.create(s); err != nil {
				return err
			}
			continue
		}
		if err := n.update(left[i], s, next); err != nil {
			return err
		}
		left = slices.Delete(left, i, i+1)
	}
	for _, s := range left {
		switch edits := s.edits(); {
		case len(edits) == 0:
			s.file.next = nil
			s.file.hideCopy = true
			n.balancer = append(n.balancer, s.file)
		case n.Remove:
			n.noteEdits(s.file.path, edits)
		default:
			return fmt.Errorf("%s gets all other names on port %d, and was edited; delete it, or use -host", s.file.path, n.at.Port())
		}
	}
	return nil
}

// create plans a new site. If its service has got these requests through the site for all names, it
// gets the edits of that site, because they may be access rules.
func (n *sitePlanner) create(s site) error {
	s.file.path = unused(filepath.Join(n.dir, n.stem(s.route)), func(stem string) bool { return n.exists(stem + ".conf") }) + ".conf"
	text := s.text()
	i := slices.IndexFunc(n.own, func(o site) bool { return o.host == "" && o.backend == s.backend })
	if i >= 0 && len(n.own[i].edits()) > 0 {
		edited := n.own[i].file
		s.buffering = n.own[i].buffering // the edits may have these settings
		if err := edited.merge(edited.whole(), n.own[i].text(), s.text()); err != nil {
			return err
		}
		text = string(edited.next)
		n.note("%s has a copy of your edits in %s.", s.file.path, edited.path)
	}
	s.file.add(text)
	n.balancer = append(n.balancer, s.file)
	return nil
}

// update plans the change of an existing site.
func (n *sitePlanner) update(old, s site, next front) error {
	s.file = old.file
	s.plain = old.plain
	if !old.earlier {
		s.buffering = old.buffering
	}
	s.passing = old.passing && (next.onlyPort() || n.Remove)
	// The site for other names borrows the certificate of a name, unless the user has given it one.
	has := func(f front) bool {
		return slices.ContainsFunc(f.routes, func(r route) bool { return r.cert == old.cert })
	}
	if s.host == "" && old.secure() && (has(next) || !has(n.old)) {
		s.cert = old.cert
	}
	if s.secure() && old.secure() {
		s.tls = old.tls
		s.http2 = old.http2
	}
	if !old.secure() && old.http2 == http2Directive { // a line of the user
		s.http2 = old.http2
	}
	if s.text() == old.text() || old.earlier && n.Remove {
		return nil
	}
	if old.earlier || old.passing && !s.passing {
		n.noteHeaders(old.backend, next)
	}
	if old.earlier {
		s.file.replace(s.file.whole(), linesOf(s.text()))
	} else if err := s.file.merge(s.file.whole(), old.text(), s.text()); err != nil {
		return err
	}
	s.file.hideCopy = true
	n.balancer = append(n.balancer, s.file)
	return nil
}

// removeSites takes the service out of the sites of init. It returns the directives that still use it.
func (p *plan) removeSites(f facts, all []directive) (users []string, err error) {
	var done []netip.AddrPort
	var routes []route
	sites := f.sites(all)
	for _, s := range sites {
		if s.backend != f.Name || len(s.plain) == 0 || !f.selects(s.plain) || slices.Contains(done, s.plain[0]) {
			continue
		}
		port := f
		port.at = s.plain[0]
		p.tls = nil
		done = append(done, s.plain...)
		n := p.sitesAt(port, all, filepath.Dir(s.file.path))
		next := n.old.without(f.Request, func(host string) bool {
			own := n.own[slices.IndexFunc(n.own, func(o site) bool { return o.host == host && o.backend == f.Name })]
			edits := own.edits()
			if len(edits) > 0 {
				p.noteEdits(own.file.path, edits)
			}
			return len(edits) > 0
		})
		if err := n.write(next); err != nil {
			return nil, err
		}
		routes = append(routes, n.old.routes...)
	}
	p.dropLongNames(f, all)
	if !slices.ContainsFunc(sites, func(s site) bool { return s.host != "" && s.secure() && !p.deletes(s.file.path) }) {
		p.dropHooks(f, routes)
	}
	for _, d := range passes(all) {
		if host := hostOf(d.words[1]); !p.deletes(d.file) && (host == "" || strings.EqualFold(host, f.Name)) {
			users = union(users, []string{d.file + ": " + strings.Join(d.words, " ")})
		}
	}
	return users, nil
}

// deletes reports whether the plan deletes a file of the load balancer.
func (p *plan) deletes(path string) bool {
	return slices.ContainsFunc(p.balancer, func(c change) bool {
		return c.path == filepath.Clean(path) && c.next == nil
	})
}

// mayShare returns an error unless the new site may use the port of another one.
func mayShare(f facts, s directive, at netip.AddrPort) error {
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
	case f.TakeOver || onlyWelcomes(f.files, s):
		return nil
	}
	return fmt.Errorf("%s. With -take-over, that site keeps only the requests for its server_name, and %s gets all others", taken, f.Service)
}

// onlyWelcomes reports whether a site can serve nothing but Debian's welcome page.
func onlyWelcomes(files fs.FS, s directive) bool {
	var static func(list []directive) bool
	static = func(list []directive) bool {
		return !slices.ContainsFunc(list, func(d directive) bool {
			return !slices.Contains([]string{"listen", "root", "index", "server_name", "location", "try_files"}, d.words[0]) || !static(d.block)
		})
	}
	roots := arguments(s.block, "root")
	if !static(s.block) || len(roots) != 1 {
		return false
	}
	entries, err := fs.ReadDir(files, inFS(roots[0]))
	return err == nil && len(entries) == 1 && entries[0].Name() == "index.nginx-debian.html"
}
