package webapi

import (
	"context"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/sites/failover"
	"github.com/gossip/gossip/agent/internal/system/life"
)

func (s *session) listSites(r *http.Request) (any, error) {
	return s.backend.Sites(r.Context(), api.SitesRequest{})
}

// listFailover lists all rules, or with ?service=NAME only the one that applies to that service.
func (s *session) listFailover(r *http.Request) (any, error) {
	resp, err := s.backend.FailoverList(r.Context(), api.FailoverListRequest{})
	name := strings.ToLower(r.FormValue("service"))
	if err != nil || name == "" {
		return resp, err
	}

	// Keep the rule that applies to the service, and the checks of that rule.
	rules := failover.Rules{}
	for _, rule := range resp.Rules {
		rules[rule.Service] = rule
	}
	selected := api.FailoverListResponse{Rules: []api.FailoverRule{}, Active: []api.Failover{}}
	if rule, found := rules.For(name); found {
		selected.Rules = append(selected.Rules, rule)
		otherRule := func(c api.FailoverCheck) bool { return c.Rule != rule.Service }
		selected.Checks = slices.DeleteFunc(slices.Clone(resp.Checks), otherRule)
	}

	// A rule can cover several services. Remove the others from its checks and the active failovers.
	otherService := func(f api.Failover) bool { return !strings.EqualFold(f.Service, name) }
	for i, check := range selected.Checks {
		selected.Checks[i].Services = slices.DeleteFunc(slices.Clone(check.Services), otherService)
	}
	selected.Active = append(selected.Active, resp.Active...)
	selected.Active = slices.DeleteFunc(selected.Active, otherService)
	return selected, nil
}

func (s *session) checkFailover(r *http.Request) (any, error) {
	return s.backend.FailoverCheck(r.Context(), api.FailoverCheckRequest{})
}

// sitesInterval is the least time between two lists, whose cost grows with the copies.
const sitesInterval = 500 * time.Millisecond

// siteList has the other sites and the failover rules.
type siteList struct {
	api.SitesResponse
	api.FailoverListResponse
}

// withoutAges returns the list without the ages of the copies, which a client advances by itself.
func (l siteList) withoutAges() siteList {
	l.Sites = slices.Clone(l.Sites)
	for i, site := range l.Sites {
		if site.Age != nil {
			l.Sites[i].Age = new(api.Duration)
		}
	}
	return l
}

// sites sends a "sites" message with the other sites and the failover rules, at once and after each
// change, but at most once per sitesInterval. While nothing changes, no timer runs.
func (s *session) sites(ctx context.Context, send func(message) bool) {
	var shown siteList
	seesRules := true
	for {
		began := time.Now()
		changes, err := s.backend.SiteChanges()
		if err != nil {
			return
		}

		// Only a refusal ends the stream. Before the agent has joined, Sites returns its list together
		// with an error, which each site in the list also shows as its problem.
		next := siteList{FailoverListResponse: api.FailoverListResponse{
			Rules:  []api.FailoverRule{},
			Active: []api.Failover{},
		}}
		next.SitesResponse, err = s.backend.Sites(ctx, api.SitesRequest{})
		if access.Denied(err) {
			return
		}

		// If the caller may not see the rules, do not ask again, because each refusal is logged.
		if seesRules {
			rules, err := s.backend.FailoverList(ctx, api.FailoverListRequest{})
			seesRules = !access.Denied(err)
			if seesRules {
				next.FailoverListResponse = rules
			}
		}

		pause := max(sitesInterval, restAfter(time.Since(began)))

		// The age of each site's data grows all the time, so compare without it.
		if ageless := next.withoutAges(); !reflect.DeepEqual(ageless, shown) {
			shown = ageless
			if !send(message{kind: "sites", data: next}) {
				return
			}
		}

		// Local changes matter only to active failovers and checks, which count local instances.
		if len(next.Active)+len(next.Checks) == 0 {
			changes.Local = nil
		}
		select {
		case <-changes.Sites:
		case <-changes.Local:
		case <-ctx.Done():
			return
		}
		if err := life.Sleep(ctx, pause); err != nil {
			return
		}
	}
}
