package backend

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/backend/monitoring"
	"github.com/gossip/gossip/agent/internal/sites"
	"github.com/gossip/gossip/agent/internal/sites/failover"
	"github.com/gossip/gossip/agent/internal/sites/record"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/suggest"
)

// UnknownSiteError means that no gateway follows a site.
type UnknownSiteError struct{ Name string }

func (e UnknownSiteError) Error() string {
	return fmt.Sprintf("there is no site %.64q; '%s' lists them",
		e.Name, suggest.Command("gossip sites"))
}

// Datacenter returns the name of this agent's site.
func (b *Backend) Datacenter() string { return b.cfg.View.Datacenter() }

// SiteView is View for a datacenter, which may be that of this agent.
func (s Session) SiteView(name string) (*view.Store, error) {
	local, err := s.View()
	if err != nil || name == "" || name == s.b.Datacenter() {
		return local, err
	}
	if site := s.b.cfg.Sites.Load().Site(name); site != nil {
		return s.scoped(name, site.View), nil
	}
	if err := s.b.cfg.Entries.Synced(); err != nil { // the store may still lack the site
		return nil, err
	}
	return nil, UnknownSiteError{name}
}

// ErrNotExported means that the link to a site may not copy a service.
var ErrNotExported = errors.New("is not exported")

// SeeSiteServices is SeeServices for a datacenter, which may be that of this agent.
func (s Session) SeeSiteServices(datacenter string, names ...string) error {
	if err := s.SeeServices(names...); err != nil || datacenter == "" {
		return err
	}
	if site := s.b.cfg.Sites.Load().Site(datacenter); site != nil {
		if at := slices.IndexFunc(names, site.Withholds); at >= 0 {
			return fmt.Errorf("the service %.64q %w by the site %s; add it to the token of the link with -service",
				names[at], ErrNotExported, datacenter)
		}
	}
	return nil
}

// FailoverView is View with the failover rules of some services applied. It changes only when refresh
// is called, which returns how to wait for the next change.
func (s Session) FailoverView(services []string, allSites bool) (_ *view.Store, refresh func() sites.Changes, _ error) {
	if err := s.SeeServices(services...); err != nil {
		return nil, nil, err
	}
	merged := s.b.cfg.Sites.Merge(services, allSites)
	if s.caller.Scope != nil {
		return merged.View.Only(s.seesService), merged.Refresh, nil
	}
	return merged.View, merged.Refresh, nil
}

// Route returns where the clients of a service go, and how to wait for a change.
func (s Session) Route(name string) (failover.Route, sites.Changes, error) {
	if err := s.SeeServices(name); err != nil {
		return failover.Route{}, sites.Changes{}, err
	}
	state, changes := s.b.cfg.Sites.Watch()
	return state.Route(strings.ToLower(name)), changes, nil
}

// SiteChanges returns how to wait for the next change of Sites or FailoverList.
func (s Session) SiteChanges() (sites.Changes, error) {
	if err := s.allow(access.See, access.Members, ""); err != nil {
		return sites.Changes{}, err
	}
	_, changes := s.b.cfg.Sites.Watch()
	return changes, nil
}

// Sites lists the other sites.
func (s Session) Sites(context.Context, api.SitesRequest) (api.SitesResponse, error) {
	if err := s.allow(access.See, access.Members, ""); err != nil {
		return api.SitesResponse{}, err
	}
	resp := api.SitesResponse{Datacenter: s.b.Datacenter(), Sites: s.describeSites()}
	for _, check := range s.checkRules(s.b.cfg.Sites.Load()) {
		resp.Warnings = append(resp.Warnings, check.Warnings()...)
	}
	return resp, s.b.cfg.Entries.Synced()
}

// SiteAge returns how old the copy of a site is, or 0 without one.
func (s Session) SiteAge(name string) (age time.Duration, _ error) {
	if err := s.allow(access.See, access.Members, ""); err != nil {
		return 0, err
	}
	if site := s.b.cfg.Sites.Load().Site(name); site != nil {
		age, _ = site.Age(time.Now())
	}
	return age, s.b.cfg.Entries.Synced()
}

// describeSites returns the state of each other site. It counts and names only the services that
// the caller may read.
func (s Session) describeSites() []api.Site {
	list := []api.Site{}
	for _, site := range s.b.cfg.Sites.Load().Sites {
		one := api.Site{
			Name:      site.Name,
			State:     site.State,
			Problem:   site.Problem,
			RoundTrip: api.Duration(site.RoundTrip),
			Gateways:  site.Gateways,
			Tokenless: site.Tokenless,
		}
		hiddenFromCaller := func(r api.RefusedInstances) bool { return !s.seesService(r.Service) }
		one.Refused = slices.DeleteFunc(slices.Clone(site.Refused), hiddenFromCaller)
		if age, copied := site.Age(time.Now()); copied {
			one.Age = new(api.Duration(age))
		}

		// Count the instances. A node can register them, or declare them in its tags. m.Instances
		// merges both kinds, which is needed only if the tags declare some.
		visible := s.scoped(site.Name, site.View).Load()
		for _, m := range visible.Nodes() {
			fromTags, _ := service.FromTags(m.Tags) // the DNS server logs tags that cannot be read
			if len(fromTags) == 0 {
				one.Instances += len(m.Registered)
			} else {
				all, _ := m.Instances()
				one.Instances += len(all)
			}
		}
		list = append(list, one)
	}
	return list
}

// SiteForget deletes the copy of a site whose gateways are gone.
func (s Session) SiteForget(_ context.Context, req api.SiteForgetRequest) (api.Done, error) {
	if err := s.allow(access.Change, access.Members, ""); err != nil {
		return api.Done{}, err
	}
	err := s.b.cfg.Gateway.Forget(req.Name)
	return api.Done{}, s.logChange("site-forget", err, req.Name)
}

// siteSample caches the hashes of some members, by which gateways recognise this cluster. Each
// gateway asks for them twice a second.
type siteSample struct {
	mu     sync.Mutex
	rev    uint64 // of the member list that the hashes are from
	hashes []uint32
}

// of returns the sample of a list of members. It computes that only once for each revision.
func (c *siteSample) of(roster *view.Snapshot) []uint32 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if roster.Rev != c.rev {
		c.rev = roster.Rev
		c.hashes = record.Sample(roster.Members)
	}
	return c.hashes
}

// SiteIdentity answers the gateway of another site. It returns what identifies this cluster, and
// the services and the expiry of the gateway's token. It also records the failovers that the
// gateway reports for its own site.
func (s Session) SiteIdentity(_ context.Context, req api.SiteIdentityRequest) (api.SiteIdentity, error) {
	if err := s.allow(access.See, access.Members, ""); err != nil {
		return api.SiteIdentity{}, err
	}

	identity := api.SiteIdentity{
		Datacenter: s.b.Datacenter(),
		Sample:     s.b.sample.of(s.b.cfg.View.Roster()),
		Services:   []string{access.All},
		Store:      s.b.cfg.Entries.Own().ID,
		Addr:       s.b.gossipAddr().String(),
	}
	if s.caller.Scope != nil {
		identity.Services = s.caller.Scope.Services
	}
	if !s.caller.Expires.IsZero() {
		identity.TokenExpires = s.caller.Expires.Unix()
	}

	// A failover makes deploys refuse, so it counts only within the gateway's scope.
	if req.Datacenter != "" && req.Datacenter != s.b.Datacenter() {
		outsideScope := func(name string) bool { return name != api.AnyService && !s.seesService(name) }
		failovers := slices.DeleteFunc(slices.Clone(req.Failovers.All()), outsideScope)
		s.b.cfg.Balancers.RecordFailovers(req.Datacenter, failovers, identity.Services)
	}
	return identity, nil
}

// FailoverList returns the rules that concern the services of the caller, and their effect.
func (s Session) FailoverList(context.Context, api.FailoverListRequest) (api.FailoverListResponse, error) {
	if err := s.allowSome(access.See, access.Services, ""); err != nil {
		return api.FailoverListResponse{}, err
	}
	state := s.b.cfg.Sites.Load()
	resp := api.FailoverListResponse{
		Rules:  []api.FailoverRule{},
		Active: s.visibleFailovers(state),
		Checks: s.checkRules(state),
	}
	for _, name := range slices.Sorted(maps.Keys(state.Rules)) {
		if name == api.AnyService || s.seesService(name) {
			resp.Rules = append(resp.Rules, state.Rules[name])
		}
	}
	return resp, s.b.cfg.Entries.Ready()
}

// FailoverCheck reports what the rules that concern the services of the caller would do now.
func (s Session) FailoverCheck(context.Context, api.FailoverCheckRequest) (api.FailoverCheckResponse, error) {
	if err := s.allowSome(access.See, access.Services, ""); err != nil {
		return api.FailoverCheckResponse{}, err
	}
	checks := s.checkRules(s.b.cfg.Sites.Load())
	faulty := slices.ContainsFunc(checks, func(c api.FailoverCheck) bool { return c.Level == api.LevelFault })
	return api.FailoverCheckResponse{Healthy: !faulty, Checks: checks}, s.b.cfg.Entries.Ready()
}

// checkRules returns nothing to a caller that may read no service.
func (s Session) checkRules(state *sites.State) []api.FailoverCheck {
	if access.AllowSome(s.caller, access.See, access.Services, "") != nil {
		return nil
	}
	return state.Check(s.seesService)
}

func (s Session) visibleFailovers(state *sites.State) []api.Failover {
	return slices.DeleteFunc(state.Failovers(), func(f api.Failover) bool { return !s.seesService(f.Service) })
}

// allowRule checks a change of the rule for a service. That for all services needs all of them.
func (s Session) allowRule(name string) error {
	if name == api.AnyService {
		name = ""
	}
	return s.allow(access.Change, access.Failover, strings.ToLower(name))
}

// FailoverSet adds or replaces a rule. When it returns, the rule is saved, applies on this agent,
// and is on another member.
func (s Session) FailoverSet(ctx context.Context, rule api.FailoverRule) (resp api.FailoverSetResponse, err error) {
	if err := s.allowRule(rule.Service); err != nil {
		return resp, err
	}
	if resp.Rule, err = failover.Normalize(rule); err != nil {
		return resp, err
	}

	value, err := json.Marshal(resp.Rule)
	if err == nil {
		err = s.b.writeInternal(ctx, api.KVWrite{Key: failover.Key(rule.Service), Value: value})
	}

	// Report whether the new rule can work.
	state := s.b.cfg.Sites.Load()
	resp.Unknown = state.Missing(resp.Rule)
	for _, check := range s.checkRules(state) {
		if check.Rule == resp.Rule.Service {
			resp.Check = &check
		}
	}
	if err := s.logChange("failover-set", err, resp.Rule.Service); err != nil {
		return resp, err
	}
	return resp, s.b.awaitCopy(ctx, failover.Key(rule.Service))
}

// FailoverDelete deletes a rule.
func (s Session) FailoverDelete(ctx context.Context, req api.FailoverDeleteRequest) (api.Done, error) {
	if err := s.allowRule(req.Service); err != nil {
		return api.Done{}, err
	}
	key := failover.Key(req.Service)
	var err error
	if e := s.b.cfg.Entries.Stored(key); e == nil || e.Deleted {
		// A store that is not ready may still lack the rule, so that error comes first.
		errMissing := fmt.Errorf("there is no failover rule for %.64q", req.Service)
		err = cmp.Or(s.b.cfg.Entries.Ready(), errMissing)
	} else {
		err = s.b.writeInternal(ctx, api.KVWrite{Key: key, Delete: true})
	}
	if err := s.logChange("failover-delete", err, req.Service); err != nil {
		return api.Done{}, err
	}
	return api.Done{}, s.b.awaitCopy(ctx, key)
}

// collectSites adds the metrics of other sites and of failover rules, if there are any.
func (s Session) collectSites(p *monitoring.Page) {
	p.FailoverChecks(s.checkRules(s.b.cfg.Sites.Load()))
	if list := s.describeSites(); len(list) > 0 {
		p.RefusedInstances(list)
		p.Sites(list, s.visibleFailovers(s.b.cfg.Sites.Load()))
	}
}
