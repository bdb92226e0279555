package config

import (
	"slices"

	"github.com/hashicorp/hcl/v2"

	"github.com/gossip/gossip/lbsync/internal/route"
)

// This file checks the blocks that expand.go expands.

// checkPattern checks a service block that stands for many services, and sets what that implies.
func (b block) checkPattern(s *Service) {
	hasRoutes := b.has("routes")
	if s.Name != AllServices && !hasRoutes {
		return
	}
	s.Guard.AllowEmpty = true // services come and go

	if s.Spec.Failover || len(b.blocks["select"]) > 0 {
		b.d.fault(b.at, "service %q stands for many services, so it can have neither failover nor select", s.Name)
	}
	if hasRoutes && s.Name == AllServices {
		b.fault("routes", "service %q cannot have routes; give the block a name", s.Name)
	}
	if hasRoutes && len(s.Spec.Domains) == 0 {
		b.fault("routes", "routes is empty; list the domains, such as [\"example.com\"]")
	}
	for _, domain := range s.Spec.Domains {
		if !route.IsDomain(domain) {
			b.fault("routes", "routes has %q; want a domain in lower case, such as \"example.com\"", domain)
		}
	}
}

// checkPatternUse reports targets that cannot use service "*" or the service with routes. It also
// sets HAProxy.RouteBackend.
func (d *decoder) checkPatternUse(cfg *Config, services, targets hcl.Blocks) {
	routes := ""
	for i, s := range cfg.Services {
		if s.IsRoutes() && routes != "" {
			d.fault(services[i].DefRange, "service %q has routes already; list all domains there", routes)
		} else if s.IsRoutes() {
			routes = s.Name
		}
	}

	for i, t := range cfg.Targets {
		if t.Kind != KindTemplate && slices.Contains(t.Services, AllServices) {
			d.fault(targets[i].DefRange, "only a template target can use service %q", AllServices)
		}
		if routes != "" && slices.Contains(t.Services, routes) {
			d.checkRouteTarget(t, routes, targets[i].DefRange)
		}
	}
}

func (d *decoder) checkRouteTarget(t Target, service string, at hcl.Range) {
	templated := len(t.Files) > 0 && t.Files[0].Template != ""
	if !t.hasRuntimeAPI() || t.Reload.Timeout == 0 || templated {
		d.fault(at, "service %q has routes, which require an haproxy target with runtime and reload, "+
			"and without a template", service)
		return
	}

	for _, b := range t.HAProxy.Backends {
		switch {
		case b.Service != service:
			// An ordinary backend.
		case t.HAProxy.RouteBackend != "":
			d.fault(at, "service %q has routes, so a target can have only one backend for it", service)
		case b.Mode != ModeHTTP || b.Servers != ServersNamed:
			d.fault(at, "backend %q has routes, which require mode = %q and servers = %q", b.Name, ModeHTTP, ServersNamed)
		default:
			t.HAProxy.RouteBackend = b.Name
		}
	}
}
