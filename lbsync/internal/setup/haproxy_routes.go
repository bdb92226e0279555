package setup

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/haproxy"
	"github.com/gossip/gossip/lbsync/internal/haproxy/cli"
	"github.com/gossip/gossip/lbsync/internal/record"
	tagroute "github.com/gossip/gossip/lbsync/internal/route"
)

// This file has what is special about "init haproxy -routes". For the rest of the package, each domain
// is the host name *.DOMAIN of the service "routes".

const (
	routesName   = "routes"
	domainPrefix = "*."

	routeVariable = "txn.lbsync_route"
	// routedBackend is the one computed name of a backend that init writes.
	routedBackend = "%[var(" + routeVariable + ")]"
	isRouted      = "{ var(" + routeVariable + ") -m found }"
)

// checkRoutes checks the flags -routes and -domain, and fills in the service.
func (r *Request) checkRoutes() error {
	switch {
	case !r.Routes && len(r.Domains) > 0:
		return errors.New("-domain requires -routes")
	case !r.Routes:
		return nil
	case r.Kind != config.KindHAProxy:
		return errors.New("-routes requires haproxy; for nginx, a template can loop over service \"*\"")
	case r.Service != "" || r.Name != "" || len(r.Hosts) > 0 || r.Mode != "":
		return errors.New("-routes takes the services from their tags; omit -service, -name, -host and -mode")
	case r.Remove && len(r.Domains) > 0:
		return errors.New("-routes -remove takes all domains away; omit -domain")
	case !r.Remove && len(r.Domains) == 0:
		return errors.New("-routes requires -domain, such as -domain example.com")
	}

	r.Service = routesName
	var domains []string
	for _, given := range r.Domains {
		domain := strings.ToLower(strings.TrimSuffix(given, "."))
		if !tagroute.IsDomain(domain) {
			return fmt.Errorf("-domain is %q; want a name such as example.com, "+
				"in ASCII, and without a scheme, port or wildcard", given)
		}
		domains = union(domains, []string{domain})
	}
	r.Domains = domains
	for _, domain := range domains {
		r.Hosts = append(r.Hosts, domainPrefix+domain)
	}
	return nil
}

// domain returns the domain of a route of -routes, or "".
func (r route) domain() string {
	if domain, ok := strings.CutPrefix(r.host, domainPrefix); ok {
		return domain
	}
	return ""
}

// domains returns the routes of -routes.
func (f front) domains() []route {
	return slices.DeleteFunc(slices.Clone(f.routes), func(r route) bool { return r.domain() == "" })
}

// hosts returns the routes of -host.
func (f front) hosts() []route {
	return slices.DeleteFunc(slices.Clone(f.routes), func(r route) bool { return r.domain() != "" })
}

// usesTagsFor reports whether the requests for a host name follow routes from tags.
func (f front) usesTagsFor(host string) bool {
	inDomain := func(r route) bool { return strings.HasSuffix(host, r.domain()) }
	return f.route(host).host == "" && slices.ContainsFunc(f.domains(), inDomain)
}

// checkHiddenRoutes returns an error if a new name of -host would take the requests of a route that
// another service owns. It reads the saved table, because HAProxy also serves that without gossip-lbsync.
func (r *run) checkHiddenRoutes() error {
	if r.TakeOver || len(r.routedHosts) == 0 {
		return nil
	}
	cfg, err := record.Expand(r.cfg)
	if err != nil {
		return err
	}

	for _, c := range cfg.Table.Claims {
		host, _, _ := strings.Cut(c.Route, "/")
		inUse := cfg.Table.Owners[c.Route] == c.Service
		if inUse && c.Service != r.Service && slices.Contains(r.routedHosts, host) {
			return fmt.Errorf("%s gets the requests for %s because of its tag; choose another -host, "+
				"or use -take-over, which ends all routes of %s", c.Service, c.Route, host)
		}
	}
	return nil
}

func domainRule(domain string) string { return "acl route_domain var(txn.host) -m end " + domain }

// lookupLines returns the lines that find the route of a request, and redirect it to HTTPS.
func (fe frontend) lookupLines() (lines []string) {
	domains := fe.domains()
	if len(domains) == 0 {
		return nil
	}
	for _, r := range domains {
		lines = append(lines, domainRule(r.domain()))
	}

	// The key ends with a slash, as those of the map do. A slash in the host would match a path.
	lines = append(lines,
		"http-request set-var(txn.lbsync_path) path if { path_beg / }",
		fmt.Sprintf("http-request set-var(%s) var(txn.host),concat(,txn.lbsync_path,/),map_beg(%s) "+
			"if route_domain !{ var(txn.host) -m sub / }", routeVariable, fe.routeMap))

	// A name of -host always wins. With a route, a claim could still redirect it to HTTPS.
	for _, r := range fe.hosts() {
		lines = append(lines, fmt.Sprintf("http-request unset-var(%s) if %s", routeVariable, r.condition()))
	}
	if domains[0].secure() {
		lines = append(lines, "http-request redirect prefix https://%[var(txn.host)] code 308 if !https !challenge "+isRouted)
	}
	return lines
}

// routingLines returns the lines that pass a request to the backend of its route. If a stale map
// names a missing backend, HAProxy would use default_backend. So that request gets the empty one.
func (fe frontend) routingLines() []string {
	if len(fe.domains()) == 0 {
		return nil
	}
	return []string{
		"use_backend " + fe.localBackend() + " if challenge " + isRouted,
		"use_backend " + routedBackend + " if { var(" + routeVariable + "),nbsrv ge 0 }",
		"use_backend " + routesName + " if " + isRouted,
	}
}

// useMap gives a frontend the map of the target, if the request is for routes.
func (h *haproxyPlanner) useMap(fe *frontend) error {
	if !h.Routes {
		return nil
	}
	fe.routeMap = cmp.Or(fe.routeMap, config.MapPath(h.generated.path))
	if !cli.Word(fe.routeMap) || strings.ContainsAny(fe.routeMap, ",()") {
		return fmt.Errorf("the path %q cannot be used for a map; choose another directory with -dir", fe.routeMap)
	}

	domains := fe.domains()
	plain := slices.IndexFunc(domains, func(r route) bool { return !r.secure() })
	if plain >= 0 && slices.ContainsFunc(domains, route.secure) {
		return fmt.Errorf("with a certificate, all routes redirect to HTTPS; give -domain %s a -cert, too", domains[plain].domain())
	}
	return nil
}

func routesLine(domains []string) string {
	return `  routes = ["` + strings.Join(domains, `", "`) + "\"]\n"
}

// routesBlock returns the service block for routes.
func routesBlock(domains []string) string {
	return strings.Replace(serviceBlock(routesName, modeHTTP), "  failover = true\n", routesLine(domains), 1)
}

// domainsOf returns the domains of the block "routes", or none.
func domainsOf(cfg *config.Config) []string {
	for _, s := range cfg.Services {
		if s.Name == routesName {
			return s.Spec.Domains
		}
	}
	return nil
}

// addDomains adds the domains of the request to the block "routes", and plans the map that the
// frontend refers to.
func (h *haproxyPlanner) addDomains() error {
	have := domainsOf(h.cfg)
	switch {
	case !h.Routes && h.Service == routesName && len(have) > 0:
		return fmt.Errorf("%s uses the name %s for -routes", h.Config, routesName)
	case !h.Routes:
		return nil
	case len(have) == 0:
		return fmt.Errorf("%s has a service %q without routes; rename that block", h.Config, routesName)
	}

	if want := union(have, h.Domains); len(want) > len(have) {
		s, found := h.daemonConfig.find(routesLine(have))
		if !found {
			return fmt.Errorf("the line with routes in %s was edited; add the domain there, and repeat the command", h.Config)
		}
		h.daemonConfig.replace(s, []string{routesLine(want)})
		if err := h.parse(h.facts, h.target.Name); err != nil {
			return err
		}
	}

	routeMap, err := readForEdit(h.files, config.MapPath(h.generated.path))
	if routeMap.old == nil {
		routeMap.next = []byte(haproxy.EmptyMap)
		h.support = append(h.support, routeMap)
	}
	return err
}

// isNumbered reports whether a backend in the generated file belongs to the routes of a target.
func isNumbered(t config.Target, backend string) bool {
	return t.HAProxy != nil && t.HAProxy.RouteBackend != "" && tagroute.NumberOf(t.HAProxy.RouteBackend, backend) > 0
}

// covers reports whether a certificate is valid for a host name. For *.DOMAIN, the domain itself is
// enough: all routes may be paths of it.
func covers(cert *x509.Certificate, host string) bool {
	return cert.VerifyHostname(host) == nil || cert.VerifyHostname(strings.TrimPrefix(host, domainPrefix)) == nil
}

// certificateLacks reports whether there is a certificate, and it is not valid for the host name.
func (r *run) certificateLacks(host string) bool {
	return r.chain != nil && r.chain[0].VerifyHostname(host) != nil
}

// certifiedPart returns DOMAIN for *.DOMAIN if the certificate is not valid for the names below it.
// Otherwise it returns the host name.
func (r *run) certifiedPart(host string) string {
	if r.certificateLacks(host) {
		return strings.TrimPrefix(host, domainPrefix)
	}
	return host
}

// noteUncovered names the hosts of routes for which clients will refuse the certificate.
func (r *run) noteUncovered() {
	for _, domain := range r.Domains {
		for _, host := range []string{domain, domainPrefix + domain} {
			if r.certificateLacks(host) {
				r.note("The certificate is not valid for %s, so use no routes there.", host)
			}
		}
	}
}

// sniNames returns the names for the line of a route in a crt-list. A name of -host keeps its own
// certificate.
func (f front) sniNames(r route) string {
	if domain := r.domain(); domain != "" && !f.route(domain).secure() {
		return r.host + " " + domain
	}
	return r.host
}

// removeMap deletes the map after the removal of routes, when gossip-lbsync no longer writes it. Unless
// gossip-lbsync has done so, it also deletes their records, which a later init must not find.
func (r *run) removeMap() error {
	if !r.Routes || !r.daemonConfig.differs() {
		return nil
	}
	routeMap, err := readForEdit(r.files, config.MapPath(r.generated.path))
	if err != nil {
		return err
	}
	routeMap.next = nil
	if err := r.write(routeMap); err != nil {
		return err
	}
	if r.daemonRuns && !r.stopsDaemon() {
		return nil
	}
	return record.Peek(r.cfg.StateDir).Prune(r.cfg, &config.Config{})
}
