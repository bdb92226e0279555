package config

import (
	"cmp"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/lbsync/internal/route"
)

// This file turns service "*" and a service with routes into ordinary services and backends. So the
// rest of the program needs no rules of its own for them.

// AllServices is the name of the block that stands for each service in the cluster.
const AllServices = "*"

// IsRoutes reports whether the service is the block with routes. It never has servers: it fills the
// backends that no claim uses.
func (s Service) IsRoutes() bool { return len(s.Spec.Domains) > 0 && s.Spec.Route == "" }

// HasRoutes reports whether Expand has given the target the backends of routes.
func (t Target) HasRoutes() bool { return t.HAProxy != nil && t.HAProxy.Routes != nil }

// MapPath returns the path of the map of routes that belongs to a generated file.
func MapPath(dest string) string { return dest + ".map" }

// Written returns the configuration as it was before Expand.
func (cfg *Config) Written() *Config { return cmp.Or(cfg.written, cfg) }

// Rules returns what the configuration looks for in the cluster.
func (cfg *Config) Rules() (r route.Rules) {
	written := cfg.Written()
	for _, s := range written.Services {
		used := slices.ContainsFunc(written.Targets, func(t Target) bool { return slices.Contains(t.Services, s.Name) })
		match := service.Selector{Tags: s.Spec.Filter.Tags, Meta: s.Spec.Filter.Meta}
		switch {
		case used && s.Name == AllServices:
			r.All = &route.All{Match: match, Portless: s.Spec.Port != 0 || s.Spec.PortTag != ""}
		case used && s.IsRoutes():
			r.Domains = s.Spec.Domains
			r.Routed = match
			r.ExactCase = written.exactCase()
		}
	}
	return r
}

// exactCase returns the services that have blocks in several spellings, by their names in lower case.
func (cfg *Config) exactCase() map[string]bool {
	names := map[string]bool{}
	for _, s := range cfg.Services {
		if s.Spec.ExactCase {
			names[strings.ToLower(s.Spec.Published)] = true
		}
	}
	return names
}

// Expand returns the configuration with the services and routes of a table, in place of those of an
// earlier one. It has the same targets as cfg.
func (cfg *Config) Expand(table route.Table) *Config {
	written := cfg.Written()
	out := *cfg
	out.written = written
	out.Table = table
	out.Services = written.expandServices(table)

	out.Targets = nil
	for _, t := range written.Targets {
		if !slices.ContainsFunc(cfg.Targets, func(kept Target) bool { return kept.ID() == t.ID() }) {
			continue
		}
		if t.HAProxy != nil && t.HAProxy.RouteBackend != "" {
			t = t.withRoutes(table)
		}
		if slices.Contains(t.Services, AllServices) {
			t = t.withAllServices(table)
		}
		out.Targets = append(out.Targets, t)
	}
	return &out
}

func (cfg *Config) expandServices(table route.Table) (services []Service) {
	for _, s := range cfg.Services {
		switch {
		case s.Name == AllServices:
			for _, name := range table.Services {
				if !slices.ContainsFunc(cfg.Services, func(own Service) bool { return own.Name == name }) {
					found := s.found(name, name)
					found.Spec.ExactCase = true // the list has each spelling
					services = append(services, found)
				}
			}
		case s.IsRoutes():
			services = append(services, s)
			exactCase := cfg.exactCase()
			for _, c := range table.Claims {
				claim := s.found(c.Name(), c.Service)
				claim.Spec.ExactCase = exactCase[strings.ToLower(c.Service)]
				claim.Spec.Route = c.Route
				claim.RouteTags = c.Tags
				services = append(services, claim)
			}
		default:
			services = append(services, s)
		}
	}
	return services
}

// found returns a service with the settings of s.
func (s Service) found(name, published string) Service {
	s.Name = name
	s.Found = true
	s.Spec.Name = name
	s.Spec.Published = published
	return s
}

func (t Target) withAllServices(table route.Table) Target {
	t.FollowsAll = true
	if !table.Known {
		t.Waits = "the list of services is not known yet"
	}
	named := slices.DeleteFunc(slices.Clone(t.Services), func(name string) bool { return name == AllServices })
	t.Services = slices.Compact(slices.Sorted(slices.Values(slices.Concat(named, table.Services))))
	return t
}

// withRoutes returns the target with the numbered backends, and with the map as its second file.
func (t Target) withRoutes(table route.Table) Target {
	h := *t.HAProxy
	t.HAProxy = &h
	block := h.Backends[slices.IndexFunc(h.Backends, func(b Backend) bool { return b.Name == h.RouteBackend })]
	if table.Lost {
		t.Waits = "the table of routes was lost, so HAProxy keeps its routes until gossip-lbsync has found them again"
	}

	routeMap := t.Files[0]
	routeMap.Dest = MapPath(routeMap.Dest)
	routeMap.Check = nil
	routeMap.Installed = nil
	t.Files = []File{t.Files[0], routeMap}

	// A route whose owner has no backend leads to the empty one, and never to a shorter route.
	h.Routes = map[string]string{}
	for name := range table.Owners {
		h.Routes[name] = block.Name
	}

	t.Services = slices.Clone(t.Services)
	services := map[int]string{}
	for _, c := range table.Claims {
		services[c.Number] = c.Name()
		t.Services = append(t.Services, c.Name())
		if table.Owners[c.Route] == c.Service {
			h.Routes[c.Route] = route.Backend(block.Name, c.Number)
		}
	}
	slices.Sort(t.Services)

	h.Backends = slices.Clone(h.Backends)
	for _, number := range table.Backends {
		numbered := block
		numbered.Name = route.Backend(block.Name, number)
		numbered.Service = cmp.Or(services[number], block.Service)
		h.Backends = append(h.Backends, numbered)
	}
	return t
}
