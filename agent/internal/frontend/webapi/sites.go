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
	rules := failover.Rules{}
	for _, rule := range resp.Rules {
		rules[rule.Service] = rule
	}
	own := api.FailoverListResponse{Rules: []api.FailoverRule{}, Active: []api.Failover{}}
	if rule, found := rules.For(name); found {
		own.Rules = append(own.Rules, rule)
		own.Checks = slices.DeleteFunc(slices.Clone(resp.Checks), func(c api.FailoverCheck) bool {
			return c.Rule != rule.Service
		})
	}
	other := func(f api.Failover) bool { return !strings.EqualFold(f.Service, name) }
	for i, check := range own.Checks {
		own.Checks[i].Services = slices.DeleteFunc(slices.Clone(check.Services), other)
	}
	own.Active = slices.DeleteFunc(append(own.Active, resp.Active...), other)
	return own, nil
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

// ageless returns the list without the ages of the copies, which a client advances by itself.
func (l siteList) ageless() siteList {
	l.Sites = slices.Clone(l.Sites)
	for i, site := range l.Sites {
		if site.Age != nil {
			l.Sites[i].Age = new(api.Duration)
		}
	}
	return l
}

// sites sends "sites" at once, and after each change. Without sites, it has no timer.
func (s *session) sites(ctx context.Context, send func(message) bool) {
	var shown siteList
	for seesRules := true; ; {
		changes, err := s.backend.SiteChanges()
		if err != nil {
			return
		}
		// Before the agent has joined, the lists come with an error that is also the problem of each site.
		next := siteList{FailoverListResponse: api.FailoverListResponse{
			Rules:  []api.FailoverRule{},
			Active: []api.Failover{},
		}}
		next.SitesResponse, err = s.backend.Sites(ctx, api.SitesRequest{})
		if access.Denied(err) {
			return
		}
		if seesRules { // each refusal is logged
			rules, err := s.backend.FailoverList(ctx, api.FailoverListRequest{})
			seesRules = !access.Denied(err)
			if seesRules {
				next.FailoverListResponse = rules
			}
		}
		if ageless := next.ageless(); !reflect.DeepEqual(ageless, shown) {
			shown = ageless
			if !send(message{kind: "sites", data: next}) {
				return
			}
		}
		if len(next.Active)+len(next.Checks) == 0 { // only these count local instances
			changes.Local = nil
		}
		select {
		case <-changes.Sites:
		case <-changes.Local:
		case <-ctx.Done():
			return
		}
		if life.Sleep(ctx, sitesInterval) != nil {
			return
		}
	}
}
