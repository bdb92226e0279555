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
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/x/format"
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
	r.Service = strings.ToLower(r.Service)
	r.MinHealthy = cmp.Or(r.MinHealthy, 1)
	r.Sites = slices.Clone(r.Sites)

	if r.Service != api.AnyService {
		// Validate the name as part of a definition whose other fields are valid.
		example := definition.Service{ID: "id", Name: r.Service, Weights: definition.Weights{Passing: 1}}
		if err := example.Validate(); err != nil {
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
	errFormat := format.CheckJSON("the failover rule", value, 1)
	errJSON := json.Unmarshal(value, &r)
	if err := cmp.Or(errFormat, errJSON); err != nil {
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

// order returns the sites that a rule names, in its order and without missing ones. If the rule
// names none, it returns all sites, the nearest first.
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

// Choose returns the route to the first site with enough healthy instances, or else to the site
// with the most. local is the number of healthy instances in this site, which normally comes first.
// away means that traffic has failed over and must not return yet; then this site comes last.
//
// If no healthy instance is known anywhere, but a site without a full and current copy may have
// one, the route stays in this site and is marked as Unsure.
func Choose(r api.FailoverRule, sites []Site, local int, away bool) Route {
	if local >= r.MinHealthy && !away {
		return Route{}
	}

	// best begins as this site. Another site must have more than toBeat instances to replace it.
	isMissing := func(s Site) bool { return s.Missing }
	best := Route{Unsure: local == 0 && slices.ContainsFunc(sites, isMissing)}
	toBeat := local
	if away && local >= r.MinHealthy {
		// This site has recovered, so traffic stays away only for a site that meets the minimum.
		toBeat = r.MinHealthy - 1
	}

	ordered := order(r, sites)
	for i, s := range ordered {
		route := Route{Site: s.Name, Attempts: i + 1}
		switch {
		case s.mayHaveUncountedInstances():
			noneHealthySoFar := local == 0 && toBeat == 0
			best.Unsure = best.Unsure || noneHealthySoFar
		case !s.Reachable:
			// Its last copy has no healthy instance either.
		case s.Healthy >= r.MinHealthy:
			return route
		case s.Healthy > toBeat:
			best = route
			toBeat = s.Healthy
		}
	}

	if noneHealthy := local == 0 && toBeat == 0; noneHealthy {
		if route, found := lastResort(ordered); found {
			return route
		}
	}
	return best
}

// mayHaveUncountedInstances reports whether the site may have healthy instances that failover cannot
// count on, because its copy is not complete or not current.
func (s Site) mayHaveUncountedInstances() bool {
	switch {
	case s.Withholds:
		return true
	case s.Reachable:
		return s.Partial && s.Healthy == 0
	}
	return s.Healthy > 0 || s.Unknown
}

// lastResort returns the route to the first site that had healthy instances when the local gateways
// were lost. Its copy is stale, but nothing suggests that the site has failed. So it is better than
// no instance at all.
func lastResort(ordered []Site) (route Route, found bool) {
	for i, s := range ordered {
		if s.Unfollowed && s.Healthy > 0 {
			return Route{Site: s.Name, Attempts: i + 1}, true
		}
	}
	return Route{}, false
}

// Backup returns the site that would take over if this site and those in before failed, or "".
func Backup(r api.FailoverRule, sites []Site, before ...string) string {
	others := slices.DeleteFunc(slices.Clone(sites), func(s Site) bool { return slices.Contains(before, s.Name) })
	const localHealthy = 0
	const away = false
	return Choose(r, others, localHealthy, away).Site
}

// Tracker delays the return of traffic until this site has been healthy for the rule's ReturnAfter.
// The zero value means that this site serves.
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

	// This site is healthy again. Start the wait, or shorten it if the rule has changed.
	if latest := now.Add(time.Duration(r.ReturnAfter)); t.Return.IsZero() || t.Return.After(latest) {
		t.Return = latest
	}
	stillWaiting := now.Before(t.Return)
	t.Route = Choose(r, sites, local, stillWaiting)
	if t.Route.Site == "" {
		return Tracker{}
	}
	return t
}
