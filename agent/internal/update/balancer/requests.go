package balancer

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
)

// Uses reports whether a load balancer in States has the service. It asks no other agent.
func (b *Balancers) Uses(service string) bool {
	service = b.spelling(service)
	return service != "" && slices.ContainsFunc(b.members(service), func(member string) bool {
		why, down := b.down(member, service)
		removedWithMember := down && why == ""
		return !removedWithMember
	})
}

// spelling returns the name of a service as a load balancer has announced it, or "". Names ignore case.
// An exact match takes precedence.
func (b *Balancers) spelling(service string) (found string) {
	for _, key := range b.keys(prefix, api.BalancerQuestion{}) {
		for _, name := range announcementOf(b.cfg.Store.Get(key)).Services {
			if found != service && strings.EqualFold(name, service) {
				found = name
			}
		}
	}
	return found
}

// Requests asks the load balancers for the recent requests of a service. It takes at most countTime.
func (b *Balancers) Requests(ctx context.Context, service string) api.RequestsResponse {
	if !b.Uses(service) {
		return api.RequestsResponse{
			Instances: []api.InstanceRequests{},
			Uncounted: "no load balancer uses " + printable(service),
		}
	}

	answers, problem := b.survey(ctx, question{Service: b.spelling(service), Count: true, Rates: true})
	var rates []api.InstanceRequests
	for _, c := range answers {
		rates = append(rates, c.Rates...)
	}
	return api.RequestsResponse{Balanced: true, Instances: addRates(rates), Uncounted: problem, Routes: b.RoutesOf(service)}
}

// addRates returns one sum for each instance, sorted by node and ID.
func addRates(rates []api.InstanceRequests) []api.InstanceRequests {
	order := func(a, b api.InstanceRequests) int {
		return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.ID, b.ID))
	}
	slices.SortFunc(rates, order)

	sums := []api.InstanceRequests{}
	for _, r := range rates {
		if len(sums) == 0 || order(sums[len(sums)-1], r) != 0 {
			sums = append(sums, api.InstanceRequests{Node: r.Node, ID: r.ID})
		}
		if r.PerSecond > 0 {
			// The share is a running mean, weighted by the rates.
			sum := &sums[len(sums)-1]
			sum.PerSecond += r.PerSecond
			sum.FailedShare += (r.FailedShare - sum.FailedShare) * (r.PerSecond / sum.PerSecond)
		}
	}
	return sums
}
