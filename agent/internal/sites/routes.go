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

// add adds n for each instance of a node: 1 to count it, or -1 to take it back. m may be nil.
func (t tally) add(m *view.Member, snap *view.Snapshot, n int) {
	if m == nil || m.Status == view.StatusLeft {
		return
	}

	node := m.Node(snap.Marks.Of(m.Name))
	instances, _ := m.Instances() // the DNS server logs tags that cannot be read
	for _, i := range instances {
		name := strings.ToLower(i.Name)
		c := t[name]
		state, _ := service.Classify(node, i)
		switch {
		case state.Usable():
			c.usable += n
		case state == service.StateDraining && i.Updating:
			c.updating += n
		}
		c.all += n
		t[name] = c
	}
}

// router chooses the site of each service by the failover rules. It keeps its counts between calls,
// so that it only decides again about the services that a change affects.
type router struct {
	log      hclog.Logger
	rules    failover.Rules              // immutable
	invalid  map[string]error            // immutable; see State.invalid
	counted  *view.Snapshot              // the snapshot that local counts; its Rev is 0 before the first count
	local    tally                       // the instances in this site
	trackers map[string]failover.Tracker // by service; zero values, which mean "served here", are left out
}

func newRouter(log hclog.Logger) router {
	return router{log: log, counted: &view.Snapshot{}, local: tally{}, trackers: map[string]failover.Tracker{}}
}

// update sets the routes of next. It reports whether they differ from those of last. due is the
// next time at which traffic returns to this site, or zero.
func (r *router) update(now time.Time, next, last *State, rulesChanged bool) (changed bool, due time.Time) {
	if len(r.rules) == 0 {
		clear(r.trackers)
	}

	// There are no routes without rules, or while the agent is not synced with its cluster. Then the
	// local counts are dropped. The trackers, which remember each failover, are kept: an agent that
	// was alone is briefly not synced when its members return, and must still wait before traffic
	// comes back to this site (TestReturnWaitsAcrossUnreadiness).
	if len(r.rules) == 0 || !next.Local.Confidence.Synced {
		if r.counted.Rev > 0 {
			r.counted = &view.Snapshot{}
			r.local = tally{}
		}
		return len(last.Routes) > 0, due
	}

	// Each tracker has a route in last, unless last is from a time when the agent was not synced.
	changed = len(last.Routes) != len(r.trackers)

	// Count the local instances, and decide again about each service that a change affects.
	firstCount := r.counted.Rev == 0
	allAffected := rulesChanged || firstCount || !slices.EqualFunc(next.Sites, last.Sites, sameRank)
	before := r.local.update(r.counted, next.Local)
	r.counted = next.Local
	for name := range r.affected(now, next, last, before, allAffected) {
		hadLocal := before[name].healthy() > 0
		rerouted := r.track(now, next, name, hadLocal)
		changed = changed || rerouted
	}

	// States are immutable, so they share the map of routes until one changes.
	next.Routes = last.Routes
	if changed {
		next.Routes = r.currentRoutes()
	}
	for _, t := range r.trackers {
		due = earliest(due, t.Return)
	}
	return changed, due
}

// currentRoutes returns a new map with the route of each tracked service.
func (r *router) currentRoutes() map[string]failover.Route {
	routes := make(map[string]failover.Route, len(r.trackers))
	for name, t := range r.trackers {
		routes[name] = t.Route
	}
	return routes
}

// sameRank reports whether two sites differ at most in their instances.
func sameRank(a, b *Site) bool {
	return a.Name == b.Name &&
		a.State == b.State &&
		a.Followed == b.Followed &&
		a.Partial == b.Partial &&
		a.RoundTrip == b.RoundTrip &&
		slices.Equal(a.Exports, b.Exports)
}

// affected returns the services whose route may change between two states. With all, these are all
// known services. Otherwise both states must have the same sites, and only counts and the time
// matter. changedLocal has the services whose count in this site has changed.
func (r *router) affected(now time.Time, next, last *State, changedLocal tally, all bool) map[string]bool {
	names := map[string]bool{}
	for name := range changedLocal {
		names[name] = true
	}
	if all {
		r.addKnownServices(names, next)
		return names
	}

	for name, t := range r.trackers {
		returnIsDue := !t.Return.IsZero() && !now.Before(t.Return)
		if returnIsDue {
			names[name] = true
		}
	}
	for i, site := range next.Sites {
		if was := last.Sites[i]; was != site {
			addDiffering(names, site.healthy, was.healthy) // new and changed services
			addDiffering(names, was.healthy, site.healthy) // services that are gone
		}
	}
	return names
}

// addKnownServices adds to names each service that has instances in any site, a route or a rule.
func (r *router) addKnownServices(names map[string]bool, state *State) {
	addCounted(names, r.local)
	for _, site := range state.Sites {
		addCounted(names, site.healthy)
	}
	for name := range r.trackers {
		names[name] = true
	}
	for name := range r.rules { // with api.AnyService, which stands for the services that no site has
		names[name] = true
	}
}

// addCounted adds to names the services whose count is not zero.
func addCounted(names map[string]bool, counts tally) { addDiffering(names, counts, nil) }

// addDiffering adds to names the services in counts that have another count in other, or none.
func addDiffering(names map[string]bool, counts, other tally) {
	for name, n := range counts {
		if other[name] != n {
			names[name] = true
		}
	}
}

// track updates the route of a service, and reports whether it has changed. hadLocal means that the
// local count has just changed, and included healthy instances before.
func (r *router) track(now time.Time, state *State, name string, hadLocal bool) bool {
	was := r.trackers[name]
	local := r.local[name].healthy()
	var next failover.Tracker
	rule, ruled := r.rules.For(name)
	if ruled {
		next = was.Next(now, rule, state.candidates(name), local)
	}
	r.trackers[name] = next
	if next == (failover.Tracker{}) {
		delete(r.trackers, name)
	}

	// Log a change of the site only for a service that has its own rule, or has or had healthy
	// instances here. The rule for all services also routes services that only other sites run.
	concernsThisSite := rule.Service == name || hadLocal || local > 0
	if next.Route.Site != was.Route.Site && concernsThisSite {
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

// candidates describes each other site as a target for the failover of a service, whose name is in
// lower case. It includes the sites that the service's rule names, but that no gateway follows.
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
		if name != s.Datacenter && s.Site(name) == nil {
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
		local.update(&view.Snapshot{}, s.Local) // counts all local instances
	}

	for name, rule := range s.Rules {
		var names []string // the services with which the rule is checked
		switch {
		case name == api.AnyService: // this rule applies to each service without a rule of its own
			for _, covered := range s.withoutRule(local) {
				if sees(covered) {
					names = append(names, covered)
				}
			}
		case sees(name):
			names = []string{name}
		default:
			continue
		}

		services := make([]failover.Service, len(names))
		for i, name := range names {
			services[i] = failover.Service{Name: name, Local: local[name].healthy(), Sites: s.candidates(name)}
		}
		checks = append(checks, failover.Check(rule, s.Datacenter, s.candidates(name), services))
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
		local.update(&view.Snapshot{}, s.Local) // counts all local instances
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
