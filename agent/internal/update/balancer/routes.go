package balancer

import (
	"cmp"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
)

// This file keeps the routes from tags that load balancers report. They are only shown to users.

// maxRouteBytes limits the routes in an entry. Further ones are left out.
const maxRouteBytes = 64 << 10

// boundedRoutes returns routes by service that are fit for an entry.
func boundedRoutes(reported []api.BalancerRoute) (routes map[string][]string) {
	size := 0
	for _, r := range reported {
		size += len(r.Route) + len(r.Service) + len(`"":[""],`)
		if size > maxRouteBytes {
			break
		}
		if routes == nil {
			routes = map[string][]string{}
		}
		service := printable(r.Service)
		routes[service] = append(routes[service], printable(r.Route))
	}
	return routes
}

// routeList returns the routes of an announcement in no order.
func (a announcement) routeList() (list []api.BalancerRoute) {
	for service, routes := range a.Routes {
		for _, route := range routes {
			list = append(list, api.BalancerRoute{Route: route, Service: service})
		}
	}
	return list
}

func sortedRoutes(list []api.BalancerRoute) []api.BalancerRoute {
	slices.SortFunc(list, func(a, b api.BalancerRoute) int {
		return cmp.Or(strings.Compare(a.Route, b.Route), strings.Compare(a.Service, b.Service))
	})
	return slices.Compact(list)
}

// Routes returns the routes of all load balancers in States, sorted. It asks no other agent.
func (b *Balancers) Routes() (list []api.BalancerRoute) {
	noRule := func(string) bool { return false }
	for _, s := range b.States(noRule, false) {
		list = append(list, s.Routes...)
	}
	return sortedRoutes(list)
}

// RoutesOf returns the routes that lead to a service, sorted.
func (b *Balancers) RoutesOf(service string) (routes []string) {
	for _, r := range b.Routes() {
		if strings.EqualFold(r.Service, service) {
			routes = append(routes, r.Route)
		}
	}
	return routes
}
