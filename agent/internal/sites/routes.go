package sites

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/sites/failover"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// tally counts the instances of each service, by its name in lower case.
type tally map[string]count

// count has the instances that can take requests, those that an update has drained, and all.
type count struct{ usable, updating, all int }

// healthy is the number that failover rules use. An update must not move the traffic to another site,
// or a release would be watched without requests. But a site needs an instance that takes them.
func (c count) healthy() int {
	if c.usable == 0 {
		return 0
	}
	return c.usable + c.updating
}

// update applies the changes between two snapshots. It returns the earlier counts of the services
// whose count has changed.
func (t tally) update(old, next *view.Snapshot) (before tally) {
	delta := tally{}
	for was, is := range view.NodeChanges(old, next) {
		delta.add(was, old, -1)
		delta.add(is, next, 1)
	}
	before = tally{}
	for name, d := range delta {
		if d == (count{}) {
			continue
		}
		was := t[name]
		before[name] = was
		t[name] = count{was.usable + d.usable, was.updating + d.updating, was.all + d.all}
		if t[name] == (count{}) {
			delete(t, name)
		}
	}
	return before
}

// add counts the instances of a node n times. m may be nil.
func (t tally) add(m *view.Member, snap *view.Snapshot, n int) {
	if m == nil || m.Status == view.StatusLeft {
		return
	}
	node := m.Node(snap.Marks.Of(m.Name))
	instances, _ := m.Instances() // the DNS server logs tags that cannot be read
	for _, i := range instances {
		name := strings.ToLower(i.Name)
		c := t[name]
		switch state, _ := service.Classify(node, i); {
		case state.Usable():
			c.usable += n
		case state == service.StateDraining && i.Updating:
			c.updating += n
		}
		c.all += n
		t[name] = c
	}
}

// router applies the failover rules.
type router struct {
	log      hclog.Logger
	rules    failover.Rules   // immutable
	invalid  map[string]error // immutable; see State.invalid
	counted  *view.Snapshot
	local    tally
	trackers map[string]failover.Tracker // without zero values
}

func newRouter(log hclog.Logger) router {
	return router{log: log, counted: &view.Snapshot{}, local: tally{}, trackers: map[string]failover.Tracker{}}
}

// update sets the routes of next. It reports whether they differ from those of last, and when they expire.
func (r *router) update(now time.Time, next, last *State, rulesChanged bool) (changed bool, due time.Time) {
	if len(r.rules) == 0 {
		clear(r.trackers)
	}
	// An agent that was alone is not synced for a moment when its members return. Its trackers stay, or
	// traffic would return at once (TestReturnWaitsAcrossUnreadiness).
	if len(r.rules) == 0 || !next.Local.Confidence.Synced {
		if r.counted.Rev > 0 {
			r.counted = &view.Snapshot{}
			r.local = tally{}
		}
		return len(last.Routes) > 0, due
	}
	changed = len(last.Routes) != len(r.trackers)
	all := rulesChanged || r.counted.Rev == 0 || !slices.EqualFunc(next.Sites, last.Sites, sameRank)
	before := r.local.update(r.counted, next.Local)
	r.counted = next.Local
	for name := range r.affected(now, next, last, before, all) {
		changed = r.track(now, next, name, before[name].healthy() > 0) || changed
	}
	next.Routes = last.Routes
	if changed {
		next.Routes = make(map[string]failover.Route, len(r.trackers))
	}
	for name, t := range r.trackers {
		due = earliest(due, t.Return)
		if changed {
			next.Routes[name] = t.Route
		}
	}
	return changed, due
}

// sameRank reports whether two sites differ at most in their instances.
func sameRank(a, b *Site) bool {
	return a.Name == b.Name && a.State == b.State && a.Followed == b.Followed && a.Partial == b.Partial && a.RoundTrip == b.RoundTrip &&
		slices.Equal(a.Exports, b.Exports)
}

// affected returns the services whose route may change. Unless all is set, only counts have changed.
func (r *router) affected(now time.Time, next, last *State, local tally, all bool) map[string]bool {
	names := map[string]bool{}
	addChanged := func(counts, other tally) {
		for name, n := range counts {
			if other[name] != n {
				names[name] = true
			}
		}
	}
	for name := range local {
		names[name] = true
	}
	if all {
		addChanged(r.local, nil)
	}
	for name, t := range r.trackers {
		if all || !t.Return.IsZero() && !now.Before(t.Return) {
			names[name] = true
		}
	}
	for name := range r.rules { // with api.AnyService, which stands for the services that no site has
		if all {
			names[name] = true
		}
	}
	for i, site := range next.Sites {
		if all {
			addChanged(site.healthy, nil)
		} else if was := last.Sites[i]; was != site {
			addChanged(site.healthy, was.healthy)
			addChanged(was.healthy, site.healthy)
		}
	}
	return names
}

// track updates the route of a service, and reports whether it has changed.
func (r *router) track(now time.Time, state *State, name string, hadLocal bool) bool {
	was, next, local := r.trackers[name], failover.Tracker{}, r.local[name].healthy()
	rule, ruled := r.rules.For(name)
	if ruled {
		next = was.Next(now, rule, state.candidates(name), local)
	}
	r.trackers[name] = next
	if next == (failover.Tracker{}) {
		delete(r.trackers, name)
	}
	// The rule for all services also applies to those that only other sites run.
	if next.Route.Site != was.Route.Site && (rule.Service == name || hadLocal || local > 0) {
		r.log.Info("failover", "service", name, "site", cmp.Or(next.Route.Site, "(local)"), "local_healthy", local)
	}
	return next.Route != was.Route
}

// Route returns where the clients of a service in lower case go. Unsure applies only to an empty answer.
func (s *State) Route(name string) failover.Route {
	route, routed := s.Routes[name]
	if _, ruled := s.Rules[name]; !routed && !ruled {
		route.Unsure = s.Routes[api.AnyService].Unsure
	}
	return route
}

// RoutedTo returns the services whose clients go to a site, in any order.
func (s *State) RoutedTo(site string) (services []string) {
	for name, route := range s.Routes {
		if route.Site == site {
			services = append(services, name)
		}
	}
	return services
}

// candidates returns the other sites for a service in lower case, with the missing ones of its rule.
func (s *State) candidates(name string) []failover.Site {
	list := make([]failover.Site, 0, len(s.Sites))
	for _, site := range s.Sites {
		next := failover.Site{
			Name:       site.Name,
			Reachable:  site.State == api.SiteUp,
			Unknown:    site.State == api.SiteDown,
			RoundTrip:  site.RoundTrip,
			Healthy:    site.Healthy(name),
			Unfollowed: site.State == api.SiteStale && !site.Followed,
			Partial:    site.Partial,
			Withholds:  site.Withholds(name),
			Instances:  site.healthy[name].all,
			Dangling:   site.dangling[name],
			LinkFault:  slices.ContainsFunc(site.Gateways, func(g api.SiteGateway) bool { return len(g.Faults) > 0 }),
		}
		for _, refused := range site.Refused {
			if strings.EqualFold(refused.Service, name) {
				next.Refused = refused.Reason
			}
		}
		list = append(list, next)
	}
	rule, _ := s.Rules.For(name)
	for _, site := range s.Missing(rule) {
		list = append(list, failover.Site{Name: site, Missing: true})
	}
	return list
}

// Missing returns the other sites of a rule that no gateway follows.
func (s *State) Missing(rule api.FailoverRule) (missing []string) {
	for _, name := range rule.Sites {
		if name != s.datacenter && s.Site(name) == nil {
			missing = append(missing, name)
		}
	}
	return missing
}

// Check returns what each rule would do if the local instances failed now, sorted. It considers only the
// services that sees accepts.
func (s *State) Check(sees func(service string) bool) []api.FailoverCheck {
	checks := []api.FailoverCheck{}
	local := tally{}
	if len(s.Rules) > 0 {
		local.update(&view.Snapshot{}, s.Local)
	}
	for name, rule := range s.Rules {
		names := []string{name}
		if name == api.AnyService {
			names = slices.DeleteFunc(s.withoutRule(local), func(name string) bool { return !sees(name) })
		} else if !sees(name) {
			continue
		}
		services := make([]failover.Service, len(names))
		for i, name := range names {
			services[i] = failover.Service{Name: name, Local: local[name].healthy(), Sites: s.candidates(name)}
		}
		checks = append(checks, failover.Check(rule, s.datacenter, s.candidates(name), services))
	}
	for name, err := range s.invalid {
		if name == api.AnyService || sees(name) {
			checks = append(checks, failover.Unreadable(name, err))
		}
	}
	slices.SortFunc(checks, func(a, b api.FailoverCheck) int { return strings.Compare(a.Rule, b.Rule) })
	return checks
}

// withoutRule returns the services that run here or have failed over, and have no rule of their own.
func (s *State) withoutRule(local tally) []string {
	names := slices.Collect(maps.Keys(local))
	for name, route := range s.Routes {
		if route.Site != "" {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool {
		_, ruled := s.Rules[name]
		return ruled
	})
}

// Failovers returns the services that are in another site, sorted.
func (s *State) Failovers() []api.Failover {
	list := []api.Failover{}
	local := tally{}
	if len(s.Routes) > 0 {
		local.update(&view.Snapshot{}, s.Local)
	}
	for _, name := range slices.Sorted(maps.Keys(s.Routes)) {
		if site := s.Site(s.Routes[name].Site); site != nil {
			list = append(list, api.Failover{
				Service:      name,
				Site:         site.Name,
				Healthy:      site.Healthy(name),
				LocalHealthy: local[name].healthy(),
			})
		}
	}
	return list
}
