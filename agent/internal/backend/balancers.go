package backend

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/update/balancer"
)

const hiddenDetails = "the details need a token without a scope"

// BalancerForget deletes the load balancers of a member that are gone for good.
func (s Session) BalancerForget(_ context.Context, req api.BalancerForgetRequest) (api.BalancerForgetResponse, error) {
	if err := s.allow(access.Change, access.Members, req.Node); err != nil {
		return api.BalancerForgetResponse{}, err
	}
	names, err := s.b.cfg.Balancers.Forget(req.Node)
	if err == nil && len(names) == 0 {
		err = fmt.Errorf("no load balancer is known on the member %.128q", req.Node)
	}
	return api.BalancerForgetResponse{Names: names}, s.logChange("balancer-forget", err, req.Node)
}

// Balancers returns the load balancers of a service, each with the problems that affect it. A caller
// with a scope gets no details, because these can name other services, and quote files.
func (s Session) Balancers(service string) ([]balancer.State, error) {
	if err := s.SeeServices(service); err != nil {
		return nil, err
	}

	includesService := func(names []string) bool {
		return slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, service) })
	}
	list := s.b.cfg.Balancers.States(s.b.hasFailoverRule, s.sees(access.Values, ""))
	unrelated := func(b balancer.State) bool {
		// A service whose only route is refused is named by a problem alone.
		names := func(p api.BalancerProblem) bool { return includesService(p.Services) }
		return !includesService(b.Services) && !slices.ContainsFunc(b.Problems, names)
	}
	list = slices.DeleteFunc(list, unrelated)

	hiddenFromCaller := func(name string) bool { return !s.seesService(name) }
	for i := range list {
		b := &list[i]
		b.Services = slices.DeleteFunc(b.Services, hiddenFromCaller)
		b.Routes = slices.DeleteFunc(b.Routes, func(r api.BalancerRoute) bool { return !strings.EqualFold(r.Service, service) })

		// Drop the problems that name only other services. A problem without names affects all.
		b.Problems = slices.DeleteFunc(b.Problems, func(p api.BalancerProblem) bool {
			return len(p.Services) > 0 && !includesService(p.Services)
		})
		for j, p := range b.Problems {
			if !s.sees(access.Diagnoses, "") {
				b.Problems[j] = api.BalancerProblem{Level: p.Level, Code: p.Code, Text: hiddenDetails}
			}
		}
	}
	return list, s.b.cfg.Entries.Synced()
}

func (b *Backend) hasFailoverRule(service string) bool {
	return b.cfg.Sites.Load().HasRule(strings.ToLower(service))
}

// recordBalancers publishes which load balancers outlive this agent. A failure does not stop the leave.
func (b *Backend) recordBalancers() {
	if err := b.cfg.Balancers.Leaving(); err != nil {
		b.cfg.Logs.Logger("services").Warn("updates will not wait for the load balancers of this agent", "err", err)
	}
}
