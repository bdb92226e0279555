// Package failover decides which site serves a service, and has the entries of the rules. It is pure.
package failover

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/format"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/registry/definition"
)

// Limits of a rule.
const (
	maxSites       = 64
	maxReturnAfter = 24 * time.Hour
)

// Key returns the key of the rule for a service.
func Key(service string) string { return kv.FailoverPrefix + strings.ToLower(service) }

// Normalize returns a rule as it is saved, or its first mistake.
func Normalize(r api.FailoverRule) (api.FailoverRule, error) {
	r.Service, r.MinHealthy, r.Sites = strings.ToLower(r.Service), cmp.Or(r.MinHealthy, 1), slices.Clone(r.Sites)
	if r.Service != api.AnyService {
		if err := (definition.Service{ID: "id", Name: r.Service, Weights: definition.Weights{Passing: 1}}).Validate(); err != nil {
			return r, fmt.Errorf("name a service, or * for all: %w", err)
		}
	}
	switch {
	case r.MinHealthy < 1:
		return r, errors.New("the minimum of healthy instances must be at least 1")
	case r.ReturnAfter < 0 || time.Duration(r.ReturnAfter) > maxReturnAfter:
		return r, fmt.Errorf("the time before the return must be from 0s to %v", maxReturnAfter)
	case len(r.Sites) > maxSites:
		return r, fmt.Errorf("a rule can name at most %d sites", maxSites)
	}
	for i, site := range r.Sites {
		r.Sites[i] = strings.ToLower(site)
		if err := config.CheckDatacenter(r.Sites[i]); err != nil {
			return r, fmt.Errorf("site: %w", err)
		}
		if slices.Contains(r.Sites[:i], r.Sites[i]) {
			return r, fmt.Errorf("the site %q is named twice", site)
		}
	}
	return r, nil
}

// Parse reads and validates the entry of a rule. Format version 1 is the JSON of api.FailoverRule.
func Parse(key string, value []byte) (r api.FailoverRule, err error) {
	if err := cmp.Or(format.CheckJSON("the failover rule", value, 1), json.Unmarshal(value, &r)); err != nil {
		return r, err
	}
	r, err = Normalize(r)
	if err == nil && Key(r.Service) != key {
		err = fmt.Errorf("the rule for %q must have the key %q", r.Service, Key(r.Service))
	}
	return r, err
}

// Validate checks an entry that a client writes.
func Validate(key string, value []byte) error {
	if _, err := Parse(key, value); err != nil {
		return fmt.Errorf("%q is not a failover rule: %w", key, err)
	}
	return nil
}

// Rules are by service.
type Rules map[string]api.FailoverRule

// For returns the rule that applies to a service in lower case.
func (rs Rules) For(service string) (api.FailoverRule, bool) {
	if r, ok := rs[service]; ok {
		return r, true
	}
	r, ok := rs[api.AnyService]
	return r, ok
}

// Site is another site, with regard to one service.
type Site struct {
	Name       string
	Reachable  bool
	RoundTrip  time.Duration // 0 if unknown
	Healthy    int           // if it is unreachable, in its last copy
	Unknown    bool          // it has no copy, so it may have any service
	Unfollowed bool          // its copy is stale because this site has lost all its gateways
	Withholds  bool          // it does not export the service, so it may have instances
	Partial    bool          // its copy is from isolated agents, so it may have further instances
	Missing    bool          // the rule names it, but no gateway follows it

	// Only Check uses these.
	Instances int    // in any state
	Dangling  string // the address of an instance that is not counted because it leads nowhere
	Refused   string // why instances are left out for their address; see api.RefusedInstances
	LinkFault bool   // see api.SiteGateway.Faults
}

// Route is where the clients of a service go.
type Route struct {
	Site string // "" is this site
	// Attempts is the position of Site among the sites of the rule, from 1.
	Attempts int
	// Unsure means that only unreachable, partial or missing sites may have healthy instances.
	Unsure bool
}

// order returns the sites of a rule. Missing sites are left out.
func order(r api.FailoverRule, sites []Site) []Site {
	if len(r.Sites) == 0 {
		distance := func(s Site) time.Duration { return cmp.Or(s.RoundTrip, time.Hour) }
		return slices.SortedFunc(slices.Values(sites), func(a, b Site) int {
			return cmp.Or(cmp.Compare(distance(a), distance(b)), strings.Compare(a.Name, b.Name))
		})
	}
	var ordered []Site
	for _, name := range r.Sites {
		if i := slices.IndexFunc(sites, func(s Site) bool { return s.Name == name && !s.Missing }); i >= 0 {
			ordered = append(ordered, sites[i])
		}
	}
	return ordered
}

// Choose returns the first site with enough healthy instances, or else that with the most. This site
// has local of them, and comes first. With away it comes last, because traffic has not returned yet.
func Choose(r api.FailoverRule, sites []Site, local int, away bool) Route {
	if local >= r.MinHealthy && !away {
		return Route{}
	}
	best := Route{Unsure: local == 0 && slices.ContainsFunc(sites, func(s Site) bool { return s.Missing })}
	most := local
	if away && local >= r.MinHealthy {
		most = r.MinHealthy - 1 // only a site with enough keeps the traffic
	}
	var lastResort Route
	for i, s := range order(r, sites) {
		if s.Unfollowed && s.Healthy > 0 && lastResort.Site == "" {
			lastResort = Route{Site: s.Name, Attempts: i + 1}
		}
		switch {
		case s.Withholds, s.Reachable && s.Partial && s.Healthy == 0:
			best.Unsure = best.Unsure || most == 0 && local == 0
		case !s.Reachable:
			best.Unsure = best.Unsure || most == 0 && local == 0 && (s.Healthy > 0 || s.Unknown)
		case s.Healthy >= r.MinHealthy:
			return Route{Site: s.Name, Attempts: i + 1}
		case s.Healthy > most:
			best = Route{Site: s.Name, Attempts: i + 1}
			most = s.Healthy
		}
	}
	if most == 0 && local == 0 && lastResort.Site != "" { // nothing suggests that the site has failed
		return lastResort
	}
	return best
}

// Backup returns the other site that would follow some sites, or "".
func Backup(r api.FailoverRule, sites []Site, before ...string) string {
	others := slices.DeleteFunc(slices.Clone(sites), func(s Site) bool { return slices.Contains(before, s.Name) })
	return Choose(r, others, 0, false).Site
}

// Tracker applies a rule over time. The zero value begins in this site.
type Tracker struct {
	Route Route
	// Return is when traffic returns if this site stays healthy; zero if that is not in sight.
	Return time.Time
}

// Next returns the state after a change, or at the time Return.
func (t Tracker) Next(now time.Time, r api.FailoverRule, sites []Site, local int) Tracker {
	away := t.Route.Site != ""
	if !away || local < r.MinHealthy {
		return Tracker{Route: Choose(r, sites, local, away)}
	}
	if latest := now.Add(time.Duration(r.ReturnAfter)); t.Return.IsZero() || t.Return.After(latest) {
		t.Return = latest
	}
	t.Route = Choose(r, sites, local, now.Before(t.Return))
	if t.Route.Site == "" {
		return Tracker{}
	}
	return t
}
