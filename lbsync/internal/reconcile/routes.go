package reconcile

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/x/suggest"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/decide"
	"github.com/gossip/gossip/lbsync/internal/route"
)

// This file reports routes and found services: in the status, as problems, and for "why".

// The values of api.BalancerProblem.Code. The agent keeps one problem for each code that begins with
// api.RouteProblemPrefix, and each service.
const (
	codeRouteEmpty     = "balancer-route-no-instance"
	codeRouteConflict  = "balancer-route-conflict"
	codeRouteUnwritten = "balancer-route-unwritten"
	codeRouteLimit     = "balancer-route-limit"
	codeRouteBlocked   = "balancer-route-table-fails"
	codeRouteWaits     = "balancer-route-table-waits"
	codeRouteTaken     = "balancer-route-taken"
	codeRouteRefused   = "balancer-route-refused"
	codeSkipped        = "balancer-service-skipped"
)

// RouteStatus is a claim on a route, or a route without one.
type RouteStatus struct {
	Route   string `json:"route"`
	Service string `json:"service"`
	Owner   bool   `json:"owner"`             // the entry names this service
	Backend string `json:"backend,omitempty"` // as in the logs of HAProxy
}

// IsRouteProblem reports whether a problem concerns routes or found services.
func IsRouteProblem(p api.BalancerProblem) bool {
	return strings.HasPrefix(p.Code, api.RouteProblemPrefix) || p.Code == codeSkipped
}

// routeWorker returns the first worker whose target has routes, or nil.
func (l *Loop) routeWorker() *worker {
	for _, w := range l.workers {
		if w.Config().HasRoutes() {
			return w
		}
	}
	return nil
}

// routeStatus returns the claims and the owners, sorted by route. The caller holds mu.
func (l *Loop) routeStatus() (list []RouteStatus) {
	block := ""
	for _, t := range l.cfg.Targets {
		if t.HAProxy != nil {
			block = cmp.Or(block, t.HAProxy.RouteBackend)
		}
	}

	table := l.cfg.Table
	withoutBackend := maps.Clone(table.Owners)
	for _, c := range table.Claims {
		owns := table.Owners[c.Route] == c.Service
		if owns {
			delete(withoutBackend, c.Route)
		}
		list = append(list, RouteStatus{c.Route, c.Service, owns, route.Backend(block, c.Number)})
	}
	for name, owner := range withoutBackend {
		list = append(list, RouteStatus{Route: name, Service: owner, Owner: true})
	}
	slices.SortFunc(list, func(a, b RouteStatus) int {
		return cmp.Or(strings.Compare(a.Route, b.Route), strings.Compare(a.Service, b.Service))
	})
	return list
}

// ownedRoutes returns the routes that lead to a backend, for the agent.
func (l *Loop) ownedRoutes() (list []api.BalancerRoute) {
	names := l.seenHostNames()
	table := l.Config().Table
	for _, c := range table.Claims {
		host, _, _ := strings.Cut(c.Route, "/")
		if table.Owners[c.Route] == c.Service && !slices.Contains(names, host) {
			list = append(list, api.BalancerRoute{Route: c.Route, Service: c.Service})
		}
	}
	return list
}

// routeProblems returns the problems of routes and found services. The caller holds mu.
func (l *Loop) routeProblems() (list []api.BalancerProblem) {
	if l.finder == nil {
		return nil
	}
	table := l.cfg.Table
	list = l.finder.Findings().problems(table)

	w := l.routeWorker()
	if w != nil {
		list = append(list, l.emptyRoutes()...)
		list = append(list, l.hiddenRoutes()...)
	} else if at := slices.IndexFunc(l.workers, func(w *worker) bool { return w.Config().FollowsAll }); at >= 0 {
		w = l.workers[at]
	} else {
		return nil
	}
	for i := range list {
		list[i].Target = w.ID()
	}
	return list
}

// maxAbandoned is how many routes without instances are reported one by one. The agent passes on only
// 16 problems, and routes that were not retired must not hide the others.
const maxAbandoned = 3

// emptyRoutes returns the faults for the routes whose owners have no server. The caller holds mu.
func (l *Loop) emptyRoutes() []api.BalancerProblem {
	table := l.cfg.Table
	idle := l.finder.idleRoutes()
	var broken, abandoned []string // with and without instances
	for name, owner := range table.Owners {
		claim := route.Claim{Service: owner, Route: name}.Name()
		if !l.decider.Has(claim) {
			abandoned = append(abandoned, name)
			continue
		}

		switch st := l.decider.Status(claim); {
		case !st.Known || st.Service.HasReady():
			// It works, or is not decided yet.
		case idle[name]:
			abandoned = append(abandoned, name)
		default:
			broken = append(broken, name)
		}
	}

	if len(abandoned) <= maxAbandoned {
		return emptyRouteProblems(table, append(broken, abandoned...))
	}
	return append(emptyRouteProblems(table, broken), abandonedProblem(table, abandoned))
}

// abandonedProblem returns one fault for more than maxAbandoned routes without instances. It names the
// first ones with their owners: without a service, the agent would show it for all services.
func abandonedProblem(table route.Table, routes []string) api.BalancerProblem {
	slices.Sort(routes)
	named := routes[:maxAbandoned]
	p := api.BalancerProblem{Level: api.LevelFault, Code: codeRouteEmpty}
	for _, name := range named {
		if owner := table.Owners[name]; owner != "" && !slices.Contains(p.Services, owner) {
			p.Services = append(p.Services, owner)
		}
	}

	p.Text = fmt.Sprintf("%d routes answer 503, because their owners have no instance with the tag: %s and others",
		len(routes), strings.Join(named, ", "))
	p.Remedy = fmt.Sprintf("start such instances; to retire a route, run `%s`; on the load balancer, `%s` lists all routes",
		suggest.Command("gossip kv rm", route.Prefix+named[0]), suggest.Command("gossip-lbsync status"))
	return p
}

// emptyRouteProblems returns a fault for each of these routes without a server.
func emptyRouteProblems(table route.Table, routes []string) (list []api.BalancerProblem) {
	slices.Sort(routes)
	for _, name := range routes {
		p := api.BalancerProblem{Level: api.LevelFault, Code: codeRouteEmpty}
		retire := "to retire the route, run `" + suggest.Command("gossip kv rm", route.Prefix+name) + "`"
		if owner := table.Owners[name]; owner == "" {
			p.Text = fmt.Sprintf("route %s answers 503, because its entry is not the name of a service", name)
			p.Remedy = fmt.Sprintf("run `%s`; %s", moveCommand(name, "SERVICE"), retire)
		} else {
			p.Services = []string{owner}
			p.Text = fmt.Sprintf("route %s answers 503, because its owner %s has no working instance with that tag", name, owner)
			p.Remedy = "start or repair such an instance; " + retire
		}
		list = append(list, p)
	}
	return list
}

// hiddenRoutes returns a warning for each claim on a name that "init -host" has given away. The
// caller holds mu.
func (l *Loop) hiddenRoutes() (list []api.BalancerProblem) {
	names := l.seenHostNames()
	for _, c := range l.cfg.Table.Claims {
		if host, _, _ := strings.Cut(c.Route, "/"); slices.Contains(names, host) {
			list = append(list, api.BalancerProblem{
				Level:    api.LevelWarn,
				Code:     codeRouteRefused,
				Services: []string{c.Service},
				Text:     fmt.Sprintf("route %s of %s gets no requests, because -host has given %s to a service", c.Route, c.Service, host),
				Remedy:   "change the tag, or remove that -host",
			})
		}
	}
	return list
}

func moveCommand(name, service string) string {
	return suggest.Command("gossip kv put", route.Prefix+name, service)
}

// problems returns the findings that need an operator, without a target.
func (f Findings) problems(table route.Table) (list []api.BalancerProblem) {
	if f.Err != nil {
		list = append(list, api.BalancerProblem{
			Level:  api.LevelFault,
			Code:   codeRouteBlocked,
			Text:   "no routes or services are added or removed: " + f.Err.Error(),
			Remedy: "correct the cause; the token of gossip-lbsync must be allowed to read " + route.Prefix,
		})
	}
	if f.Waits != "" {
		list = append(list, api.BalancerProblem{
			Level:  api.LevelWarn,
			Code:   codeRouteWaits,
			Text:   "no routes or services are added or removed: " + f.Waits,
			Remedy: "if it lasts, run `" + suggest.Command("gossip doctor") + "` on that host",
		})
	}
	for _, finding := range f.List {
		if p := f.problemOf(finding, table); p.Text != "" {
			list = append(list, p)
		}
	}
	return list
}

func (f Findings) problemOf(finding route.Finding, table route.Table) api.BalancerProblem {
	p := api.BalancerProblem{Level: api.LevelWarn, Services: finding.Services}
	name := finding.Route
	services := strings.Join(finding.Services, " and ")
	switch finding.Kind {
	case route.Free:
		if err := f.Unwritten[name]; err != nil {
			p.Level = api.LevelFault
			p.Code = codeRouteUnwritten
			p.Text = fmt.Sprintf("route %s of %s is not in use, because its entry cannot be written: %v", name, services, err)
			p.Remedy = fmt.Sprintf("to approve it, run `%s`", moveCommand(name, services))
		}
	case route.Conflict:
		p.Level = api.LevelFault
		p.Code = codeRouteConflict
		p.Text = fmt.Sprintf("route %s is not in use, because %s claim it, and it has no owner", name, services)
		p.Remedy = fmt.Sprintf("choose one: `%s`", moveCommand(name, finding.Services[0]))
	case route.OverLimit:
		p.Level = api.LevelFault
		p.Code = codeRouteLimit
		p.Text = fmt.Sprintf("route %s of %s exceeds a limit: %s", name, services, finding.Reason)
		p.Remedy = "retire other routes"
	case route.Taken:
		p.Code = codeRouteTaken
		p.Text = fmt.Sprintf("%s claims route %s, which belongs to %s", services, name, cmp.Or(table.Owners[name], "no service"))
		p.Remedy = fmt.Sprintf("remove the tag, or move the route: `%s`", moveCommand(name, services))
	case route.RefusedTag:
		p.Code = codeRouteRefused
		p.Text = fmt.Sprintf("the tag %.120q of %q is refused: %s", finding.Text, services, finding.Reason)
		p.Remedy = "change the tag to route=HOST/PATH, or remove it"
	case route.RefusedKey:
		p.Code = codeRouteRefused
		p.Text = fmt.Sprintf("the entry %q is ignored, because the key of that route is %s", finding.Text, route.Prefix+name)
		p.Remedy = fmt.Sprintf("delete it, and run `%s`", moveCommand(name, "SERVICE"))
	case route.Skipped:
		p.Code = codeSkipped
		p.Text = fmt.Sprintf("service %q is left out of %q: %s", services, config.AllServices, finding.Reason)
		p.Remedy = "rename the service, or give it a service block with select"
	}
	return p
}

// whyRouted explains which routes of a published service lead to a member, and which are refused. It
// returns false if the service has no route tag. The caller holds mu.
func (l *Loop) whyRouted(service, member string) (decide.Why, bool) {
	out := decide.Why{Service: service, Member: member, State: "out"}
	var clauses []string
	for _, c := range l.cfg.Table.Claims {
		if c.Service == service {
			w, _ := l.decider.Why(c.Name(), member)
			w = l.correctByOwner(w)
			out.In = out.In || w.In
			clauses = append(clauses, "for route "+c.Route+", "+w.Rule)
		}
	}
	for _, p := range l.routeProblems() {
		if slices.Contains(p.Services, service) {
			clauses = append(clauses, p.Text+"; "+p.Remedy)
		}
	}
	out.Rule = strings.Join(clauses, ".\n  Also, ")
	return out, len(clauses) > 0
}

// correctByOwner adjusts the explanation for a claim whose backend gets no requests. The caller
// holds mu.
func (l *Loop) correctByOwner(w decide.Why) decide.Why {
	claim, isClaim := route.ClaimOf(w.Service)
	host, _, _ := strings.Cut(claim.Route, "/")
	owner, hasEntry := l.cfg.Table.Owners[claim.Route]
	switch {
	case !isClaim:
		return w
	case slices.Contains(l.seenHostNames(), host):
		w.Rule = "-host has given " + host + " to a service"
	case !hasEntry:
		w.Rule = "the route has no owner"
	case owner != claim.Service:
		w.Rule = "the route belongs to " + cmp.Or(owner, "no service")
	default:
		return w
	}
	w.In = false
	return w
}
