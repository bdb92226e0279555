package decide

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/guard"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/desired"
	"github.com/gossip/gossip/lbsync/internal/instance"
	"github.com/gossip/gossip/lbsync/internal/pool"
)

// service decides which servers the load balancers get for one service. It tracks each server
// between steps, because a removal depends on history: grace times, drains, and recent removals.
//
// In this file, the "ask" of a server is what its member asks for or reports, such as traffic, a
// drain, or that it has failed. A "ring" is a pool of twemproxy, in which each change moves keys.
type service struct {
	cfg             config.Service
	rules           instance.Rules
	instances       map[string]*tracked // by the name of the server
	set             pool.Service        // the servers for the load balancers, built from instances
	gen             uint64              // generation of set
	known           bool                // set is the result of a decision, or of the saved state
	whyNotEmpty     string              // why a first set without servers must not be applied; "" allows it
	selection       string              // hash of the settings in cfg that select instances
	provenSelection string              // the last selection that found an instance; empty if unknown
	roles           Roles
	unsaved         bool // state has changed that a crash must not lose
	changes         debounce
	window          guard.Window         // counts recent removals for max_removal
	heldSince       map[string]time.Time // since when the removal of each server is held
	released        map[string]bool      // servers that the agent holds, but whose removal was allowed
	damped          int                  // flapping servers without traffic, in the last step
	status          Status               // of the last step
}

// tracked is an instance and the generation of its last change.
type tracked struct {
	instance.Instance
	gen uint64
}

// newService returns a service that continues from the saved state in in.Last.
func newService(cfg config.Service, in Initial) *service {
	in.Last = in.Last.migrate(cfg)
	cfg.Spec.HighWeights = cmp.Or(cfg.Spec.HighWeights, in.Last.HighWeights)

	g := cfg.Guard
	s := &service{
		cfg:         cfg,
		known:       in.Known,
		whyNotEmpty: in.Unsure,
		gen:         1,
		instances:   map[string]*tracked{},
		rules: instance.Rules{
			FailedGrace:  g.FailedGrace,
			DrainTimeout: cfg.Drain.Timeout,
			Interrupted:  cfg.Drain.Interrupted,
			Flap:         instance.Flap(g.Flap),
		},
		window:          guard.Window{Length: g.Window, Ratio: g.MaxRemoval},
		heldSince:       map[string]time.Time{},
		released:        map[string]bool{},
		status:          Status{Waiting: "no members received yet"},
		selection:       cfg.Spec.Selection(),
		provenSelection: in.Last.Selection,
	}

	if cfg.TCP {
		s.roles = in.Last.Roles
	}
	s.window.Resume(in.Last.Window)
	for _, i := range in.Last.Instances {
		s.instances[i.Server.Name] = &tracked{i, s.gen}
	}
	if g.AllowEmpty {
		s.whyNotEmpty = ""
	}

	s.set = s.build("")
	return s
}

// step makes one decision for the service. It computes what the members ask for, lets the guards
// limit the removals, and commits the changes whose waiting time is over. With immediately, changes
// do not wait. It also returns when to decide again without an event; zero means never.
func (s *service) step(at time.Time, view View, immediately bool) (Status, time.Time) {
	over := view.Overrides[s.cfg.Name]
	facts := view.Facts[s.cfg.Name]

	// Find the servers that the members offer.
	s.cfg.Spec.Drained = over.Drain
	want := desired.Evaluate(s.cfg.Spec, view.Members)
	s.damped = want.Damped
	view.Distrust = s.distrust(view, want)
	trusted := view.Distrust == ""
	want = s.followPrimary(at, view, want)

	st := Status{
		Service:  s.set,
		Gen:      s.gen,
		Before:   s.set,
		Known:    s.known,
		Refused:  want.Rejected,
		Failover: s.failover(view, want),
	}

	// The first decision finds no server. Wait, if there is a reason to doubt that the service is
	// really empty. For an untrusted list of members, the guards below decide that.
	startsEmpty := !s.known && len(want.Servers) == 0
	if startsEmpty && trusted && s.whyNotEmpty != "" {
		st.Waiting = "no member offers it, and " + s.whyNotEmpty
		return st, time.Time{}
	}

	// Decide which servers may have traffic.
	s.updateAsks(at, want, trusted)
	s.updateInterrupted(at, want)
	route := routeOf(want)
	decision := s.applyGuard(at, view, want, route, over, facts)
	if decision.Wait {
		st.Waiting = decision.Reason
		return st, view.Until
	}

	s.proveSelection(want)

	// Report the held removals, with the hash by which "gossip-lbsync ack" can allow them.
	st.Held = decision.Held
	if decision.releasable() {
		st.HeldSet = SetHash(st.Held)
	}

	// Plan the moves: the changes of the state or data of each server.
	next := s.plan(at, decision, want, route, facts)
	st.report(next)

	// Changes that affect the load balancers wait until they are due, so that several are applied
	// together. The first decision and a switch to another site do not wait.
	waits := shorten(s.cfg.Wait, view.Urgent[s.cfg.Name])
	due, hasChanges := s.changes.due(at, waits, next.kinds())
	firstDecision := !s.known
	notDueYet := hasChanges && at.Before(due)
	mayWait := !firstDecision && !immediately
	switch {
	case notDueYet && mayWait && !s.switchesSite(route):
		next = postpone(at, due, next, &st)
	case hasChanges || firstDecision:
		s.endWait(at, decision, &st)
	}

	st.DrainTimeouts = next.drainTimeouts(facts)
	s.commit(at, next, &st, decision.Reason)
	return st, s.nextDeadline(at, view, st)
}

// postpone marks the moves that affect the load balancers as pending until due. It returns the
// other moves, which can be committed at once.
func postpone(at, due time.Time, next moves, st *Status) moves {
	st.Added = nil
	st.Updated = nil
	st.Removed = nil
	st.Pending = true
	st.Due = due

	next.setPending(at)
	return next.internal()
}

// endWait prepares the commit of all pending changes. It reports when the first of them occurred,
// and counts the removals of failed servers towards max_removal.
func (s *service) endWait(at time.Time, decided decision, st *Status) {
	st.Caused = s.changes.first
	if st.Caused.IsZero() {
		st.Caused = at
	}
	s.changes.reset()
	s.window.Spend(at, decided.size, decided.Failed)
	st.AckSpent = decided.acked
}

// proveSelection remembers if the configured service name and tags have matched an instance, which
// shows that they are not misspelled.
func (s *service) proveSelection(want desired.Result) {
	if len(want.Servers) > 0 && s.provenSelection != s.selection {
		s.provenSelection = s.selection
		s.unsaved = true
	}
}

// distrust returns why a server that is missing from want must not be taken as gone, or "".
func (s *service) distrust(view View, want desired.Result) string {
	if view.Distrust != "" {
		return view.Distrust
	}
	if why := s.distrustIfForgotten(want); why != "" {
		return why
	}
	return s.distrustIfUnmatched(want)
}

// distrustIfForgotten returns why servers that the agent does not know must not be removed, as a
// clause. An agent that restarted without a snapshot knows no other members until it joins again.
func (s *service) distrustIfForgotten(want desired.Result) string {
	alive := want.Alive
	lost := 0
	all := 0
	for _, i := range s.instances {
		if !i.Traffic() || i.Server.Site != "" { // a new connection lists only the sites in use
			continue
		}
		all++
		if _, known := want.Members[i.Server.Member]; !known && !i.Ask.Announced() {
			lost++
		}
	}

	if !guard.Isolated(alive, lost) {
		return ""
	}
	return fmt.Sprintf("the agent does not know %d of %d servers any more, although they did not fail or leave, "+
		"and sees %d alive members; it has probably restarted or left the cluster", lost, all, alive)
}

// distrustIfUnmatched returns why no server must be removed after a change of the configuration, as
// a clause. A selection that has never found an instance is probably misspelled.
func (s *service) distrustIfUnmatched(want desired.Result) string {
	if !s.known || len(want.Servers) > 0 || s.provenSelection == "" || s.provenSelection == s.selection {
		return ""
	}
	return "no member offers the service since its configuration changed; check select, tags, meta and endpoint"
}

// updateAsks records the Ask of each server: that it wants traffic, or why it does not. It starts
// to track new servers. A failure counts as a flap only if the list of members is trusted, and the
// agent does not hold the server, that is, keep it in the service despite the failure.
func (s *service) updateAsks(at time.Time, want desired.Result, trusted bool) {
	for _, srv := range want.Servers {
		i := s.instances[srv.Name]
		if i == nil {
			i = &tracked{Instance: instance.Instance{Server: srv.Server, Since: at}}
			s.instances[srv.Name] = i
		}
		failureCounts := trusted && !srv.Held()
		i.CountFlap(at, srv.Ask, failureCounts, s.rules.Flap)
		i.SetAsk(at, srv.Ask)
	}

	// Update the servers that no member offers any more.
	for name, i := range s.instances {
		if _, ok := want.Server(name); ok {
			continue
		}
		ask := s.askOfAbsent(name, i, want)
		i.CountFlap(at, ask, trusted, s.rules.Flap)
		i.SetAsk(at, ask)
		if slices.Contains(want.Replaced, name) {
			i.Expel() // another member has its address, so there is nothing to drain
		}
	}
}

// askOfAbsent returns why a tracked server is missing from want.Servers.
func (s *service) askOfAbsent(name string, i *tracked, want desired.Result) instance.Ask {
	ask, known := want.Members[i.Server.Member]
	if !known {
		ask = instance.Vanished
		if i.Ask == instance.Left { // it had left before the agent removed it from the member list
			ask = instance.Left
		}
	}

	// For a server with traffic, a critical check or maintenance overrides the status of the member,
	// because no guard may delay such a removal.
	if unfit := want.Unfit[name]; unfit != "" && i.Traffic() {
		ask = unfit
	}

	// A failed server keeps its place in a twemproxy ring, and force-leave cannot remove a member
	// that the agents have forgotten. So "gossip-lbsync drain" also works for a failed server there.
	if s.cfg.Spec.Ring && ask.Dead() && s.cfg.Spec.Drains(i.Server) {
		ask = instance.Drains
	}
	return ask
}

// updateInterrupted marks the servers of a ring that are expected to return.
func (s *service) updateInterrupted(at time.Time, want desired.Result) {
	for name, i := range s.instances {
		outOfService := i.Ask.Dead()
		if srv, offered := want.Server(name); offered {
			outOfService = srv.Interrupted()
		}
		onRing := s.cfg.Spec.Ring && i.State.In()
		interrupted := outOfService && onRing && !s.cfg.Spec.Drains(i.Server)

		if interrupted != i.Interrupted {
			s.unsaved = true
		}
		i.SetInterrupted(at, interrupted, s.rules)
	}
}

// decision is the result of package guard.
type decision struct {
	guard.Decision
	size    int      // number of servers with traffic before the decision, without standby sites
	acked   bool     // an operator's ack has allowed the held removals
	standby []string // servers of sites without traffic that stay or are added, besides Apply
}

// releasable reports whether an ack can allow removals. It cannot end a hold of an operator, or
// remove the last server.
func (v decision) releasable() bool {
	byOperator := func(h guard.Held) bool { return h.Rule == guard.RuleOperator }
	return len(v.Held) > 0 && len(v.Apply) > 1 && !slices.ContainsFunc(v.Held, byOperator)
}

// applyGuard decides which servers may have traffic. It first applies all guards. If an operator's
// ack or apply_after allows some of the removals that they hold, it decides again with these
// allowed. An operator's hold stops all removals.
func (s *service) applyGuard(
	at time.Time, view View, want desired.Result, route route, over Overrides, facts Facts,
) decision {
	working := s.holdsByEvidence(view, want, facts) // servers of failed members that may still work
	in := s.guardInput(at, view, route)
	// The budget is the number of failed servers that max_removal still allows to remove.
	s.window.Refund(in.size)
	in.request.Budget = s.window.Budget(at, in.size)
	trusted := in.request.Distrust == ""

	// decide runs package guard, and then the rules that use the health checks of the load
	// balancers.
	decide := func(request guard.Request, released []string) guard.Decision {
		d := decideWithHolds(request, working, released)
		d.Removed = append(d.Removed, in.unguarded...)
		slices.Sort(d.Removed)
		d = s.holdUntilServing(at, d, facts, released)
		d = s.removeDown(d, facts, trusted)
		return s.holdStarting(at, d, want, facts, released)
	}

	result := decision{Decision: decide(in.request, nil), size: in.size, standby: in.standby}
	if over.Hold != "" {
		return result.hold(over.Hold)
	}

	s.trackHeld(at, result.Held)
	released, acked := s.allowedRemovals(at, result.Held, over.Ack)
	result.acked = acked
	if len(released) == 0 {
		return result
	}

	for _, name := range released {
		s.released[name] = true
	}
	result.Decision = decide(s.relax(in.request, released), released)
	return result
}

// relax changes a request so that package guard lets the released servers go. They count as having
// left on purpose, and min_servers falls to 1.
func (s *service) relax(request guard.Request, released []string) guard.Request {
	request.Min = 1
	for _, name := range released {
		request.Left[name] = true

		// allow_empty lets the last server go only after announced removals, such as a leave or a
		// drain. A released failure must not pass for one of these.
		if !s.instances[name].Ask.Announced() {
			request.AllowEmpty = false
		}
	}
	return request
}

// guardInput is a request to package guard, and the servers that bypass it.
type guardInput struct {
	request   guard.Request
	unguarded []string // lose their traffic, whatever package guard decides
	standby   []string // stay or are added as backups in a site without traffic
	size      int      // number of servers with traffic, without standby sites
}

// addStandby decides about a backup in a site that gets no requests at present. Package guard must
// not count such servers, or a large site would allow the removal of all local servers.
func (in *guardInput) addStandby(name string, i *tracked, wanted, trusted bool) {
	// An untrusted list of members removes a server only if that server has announced it.
	heldByDistrust := !trusted && i.Traffic() && !i.Ask.Announced()
	if wanted || heldByDistrust {
		in.standby = append(in.standby, name)
	} else if i.Traffic() {
		in.unguarded = append(in.unguarded, name)
	}
}

// guardInput sorts the instances into a request to package guard. The caller sets its Budget.
func (s *service) guardInput(at time.Time, view View, route route) guardInput {
	in := guardInput{request: guard.Request{
		Known:    s.known,
		Distrust: view.Distrust,
		Left:     map[string]bool{},
		Policy:   guard.Policy{Min: s.cfg.Guard.MinServers, AllowEmpty: s.cfg.Guard.AllowEmpty},
	}}
	request := &in.request
	trusted := view.Distrust == ""

	for name, i := range s.instances {
		wanted := i.Wanted(at, s.rules)
		if route.standby(i.Server) {
			in.addStandby(name, i, wanted, trusted)
			continue
		}

		if i.Traffic() {
			in.size++
			if s.ignoresMinimum(i) {
				in.unguarded = append(in.unguarded, name)
			} else {
				request.Current = append(request.Current, name)
			}
		}
		if wanted {
			request.Wanted = append(request.Wanted, name)
		}

		// Left tells package guard which servers have announced their removal. But if the agent
		// drops the only site that still has servers, these merely seem to have left. The load
		// balancer may still reach them.
		if s.lastResort(route, i) {
			request.Distrust = cmp.Or(request.Distrust,
				"no site has another server, and perhaps only the link to the other site has failed")
		} else if i.Ask.Announced() {
			request.Left[name] = true
		}
	}
	return in
}

// allowedRemovals returns the held servers that may be removed nevertheless. If ack is the hash of
// exactly this set, these are all of them, and acked is true. Otherwise they are the servers that
// have been held for apply_after.
func (s *service) allowedRemovals(at time.Time, held []guard.Held, ack string) (names []string, acked bool) {
	acked = ack != "" && len(held) > 0 && SetHash(held) == ack
	limit := s.cfg.Guard.ApplyAfter
	for _, h := range held {
		expired := limit > 0 && !at.Before(s.heldSince[h.Name].Add(limit))
		if acked || expired {
			names = append(names, h.Name)
		}
	}
	return names, acked
}

// ignoresMinimum reports whether a server loses its traffic even if too few others remain. The
// minimum protects against a wrong view of members, not against what an instance says of itself.
func (s *service) ignoresMinimum(i *tracked) bool {
	if i.Ask.Unfit() {
		return true
	}

	// A drain is held only by an explicit min_servers, on a ring, or if `gossip-lbsync drain`
	// ordered it.
	drainsItself := i.Ask == instance.Drains && !s.cfg.Spec.Drains(i.Server)
	return drainsItself && s.cfg.Guard.ObeyDrains && !s.cfg.Spec.Ring
}

// keepsWeights reports whether the server that sets the scale of the weights is down, but still on
// the ring. A new scale for the other servers would move keys.
func (s *service) keepsWeights(want desired.Result) bool {
	if !s.cfg.Spec.Ring || s.cfg.Spec.HighWeights == desired.WeightsCap {
		return false
	}
	return slices.ContainsFunc(s.set.Servers, func(srv pool.Server) bool {
		_, offered := want.Server(srv.Name)
		return !offered && srv.Weight == pool.MaxWeight
	})
}

// trackHeld records since when each removal is held.
func (s *service) trackHeld(at time.Time, held []guard.Held) {
	since := make(map[string]time.Time, len(held))
	for _, h := range held {
		first, ok := s.heldSince[h.Name]
		if !ok {
			first = at
		}
		since[h.Name] = first
	}
	s.heldSince = since
}

// hold holds all removals.
func (v decision) hold(why string) decision {
	for _, name := range v.Removed {
		v.Held = append(v.Held, guard.Held{Name: name, Reason: why, Rule: guard.RuleOperator})
		v.Apply = append(v.Apply, name)
	}
	sortHeld(v.Held)
	slices.Sort(v.Apply)
	if len(v.Held) > 0 {
		v.Reason = why
	}
	v.Removed = nil
	v.Failed = 0
	return v
}

func sortHeld(held []guard.Held) {
	slices.SortFunc(held, func(a, b guard.Held) int { return strings.Compare(a.Name, b.Name) })
}

// move is a change of an instance.
type move struct {
	*tracked                     // the instance, still in its old state
	to               pool.State  // its next state
	server           pool.Server // its next address, weight and other data
	kind             changeKind  // selects the waiting time, if the move affects the load balancers
	affectsBalancers bool        // the load balancers must follow this move
	why              string      // why the server loses its traffic; empty if it does not
}

type moves []move

// plan returns a move for each instance that the decision changes, sorted by name. The moves take
// effect in commit. Only the data of servers that no load balancer has is updated at once.
func (s *service) plan(at time.Time, decided decision, want desired.Result, route route, facts Facts) moves {
	keep := make(map[string]bool, len(decided.Apply))
	for _, name := range slices.Concat(decided.Apply, decided.standby) {
		keep[name] = true
	}

	var out moves
	keepWeights := s.keepsWeights(want)
	for _, name := range slices.Sorted(maps.Keys(s.instances)) {
		i := s.instances[name]
		to := i.Next(at, keep[name], facts.of(name, i.gen), s.rules)
		m := move{tracked: i, server: i.Server, to: to}

		// A selected server gets the current data of its member, except for a weight whose change
		// would move keys in twemproxy. Any other server keeps its last data, but becomes a backup
		// if another site has the traffic.
		if srv, ok := want.Server(name); ok && srv.Selected() {
			m.server = srv.Server
			if keepWeights && i.State.In() {
				m.server.Weight = i.Server.Weight
			}
		} else if i.Traffic() {
			m.server = route.demote(m.server, keep[name])
		}
		// Once a draining server is critical, it stays so until the drain ends.
		m.server.Critical = m.to == pool.Draining && (i.Ask == instance.Critical || i.Server.Critical)

		m.classify()
		if m.to != i.State || m.affectsBalancers {
			out = append(out, m)
		} else if !i.State.In() && !m.server.Equal(i.Server) {
			i.Server = m.server // no load balancer has it
		}
	}
	return out
}

// classify sets whether the move affects the load balancers, its kind, and the reason of a removal.
func (m *move) classify() {
	old := m.tracked
	getsTraffic := m.to == pool.Probation || m.to == pool.Active || m.to == pool.Suspect
	losesTraffic := old.Traffic() && !getsTraffic
	addedOrChanged := getsTraffic && (!old.Traffic() || !m.server.Equal(old.Server))
	becomesCritical := m.server.Critical && !old.Server.Critical
	drainEnds := old.State == pool.Draining && m.to != pool.Draining

	switch {
	case losesTraffic && old.Ask.Unfit(), becomesCritical:
		m.kind = changeUnfit
	case addedOrChanged:
		m.kind = changeAdd
	case losesTraffic && old.Ask.Announced(), drainEnds:
		m.kind = changeLeave
	case losesTraffic:
		m.kind = changeFail
	default:
		return // nothing changes for the load balancers
	}
	m.affectsBalancers = true

	if losesTraffic {
		m.why = string(old.Ask)
		if m.to == pool.Suppressed {
			m.why = whySuppressed
		}
	}
}

// internal returns the moves without effect on load balancers.
func (m moves) internal() moves {
	return slices.DeleteFunc(m, func(m move) bool { return m.affectsBalancers })
}

// setPending sets new servers to pending.
func (m moves) setPending(at time.Time) {
	for _, move := range m {
		if move.affectsBalancers && (move.State == instance.Out || move.State == pool.Suppressed) {
			move.Enter(at, pool.Pending)
		}
	}
}

// kinds describes the moves of each kind for debounce.
func (m moves) kinds() [changeKinds]string {
	var out [changeKinds]strings.Builder
	for _, move := range m {
		if move.affectsBalancers {
			srv := move.server
			fmt.Fprintf(&out[move.kind], "%s %s %s %d %d;", srv.Name, move.to, srv.HostPort(), srv.Weight, srv.Level)
		}
	}
	var texts [changeKinds]string
	for kind := range out {
		texts[kind] = out[kind].String()
	}
	return texts
}

// report adds the moves to the status.
func (st *Status) report(next moves) {
	for _, m := range next {
		switch {
		case !m.affectsBalancers:
			// Only changes for the load balancers are reported.
		case m.why != "":
			st.Removed = append(st.Removed, desired.Reason{Member: m.server.Name, Reason: m.why})
		case m.kind == changeAdd && m.Traffic():
			st.Updated = append(st.Updated, m.server.Name)
		case m.kind == changeAdd:
			st.Added = append(st.Added, m.server.Name)
		}
	}
}

// commit applies the moves to the instances, builds a new generation of the set if anything in it
// has changed, and completes the status. holdReason says why removals are held; empty if none are.
func (s *service) commit(at time.Time, next moves, st *Status, holdReason string) {
	for _, m := range next {
		if m.affectsBalancers {
			st.Changed = true
		}
		m.Server = m.server
		m.Enter(at, m.to)
		m.gen = s.gen + 1
	}

	// The first decision counts as a change, even without moves.
	st.Moved = len(next) > 0 || !s.known
	st.Changed = st.Changed || !s.known
	st.SaveNow = s.unsaved
	s.unsaved = false
	st.Lost = s.forget(at)
	s.known = true

	// Besides the servers, the set has the reason for holds and the addresses of former primaries.
	if st.Moved || s.set.HoldReason != holdReason || !slices.Equal(s.set.Fenced, s.fencedAddresses()) {
		s.gen++
		s.set = s.build(holdReason)
	}

	st.Service = s.set
	st.Gen = s.gen
	st.Known = true
	for _, srv := range s.set.Servers {
		if s.instances[srv.Name].Interrupted {
			st.Interrupted = append(st.Interrupted, srv.Name)
		}
	}
}

// forget deletes the instances that do not matter any more. A service without servers keeps its
// failed local ones. Otherwise its outage would look like a service that was never deployed, as
// soon as the agents forget these members. lost reports whether the agent has forgotten the member
// of such a server.
func (s *service) forget(at time.Time) (lost bool) {
	empty := true
	for _, i := range s.instances {
		empty = empty && !i.Traffic()
	}

	for name, i := range s.instances {
		if empty && i.Ask.Dead() && i.Server.Site == "" {
			lost = lost || i.Ask == instance.Vanished
		} else if i.Forgettable() && !i.HasFlapHistory(at, s.rules.Flap) {
			delete(s.instances, name)
		}
	}
	return lost
}

// build returns the servers for the load balancers.
func (s *service) build(holdReason string) pool.Service {
	set := pool.Service{
		Name:         s.cfg.Name,
		Force:        s.cfg.Drain.Force,
		DrainTimeout: s.cfg.Drain.Timeout,
		HoldReason:   holdReason,
	}
	for _, i := range s.list() {
		if i.State.In() {
			srv := i.Server
			srv.State = i.State
			set.Servers = append(set.Servers, srv)
		}
	}
	set.Fenced = s.fencedAddresses()
	pool.AssignIDs(set.Servers)
	return set
}

// list returns all instances, sorted by name.
func (s *service) list() []instance.Instance {
	out := make([]instance.Instance, 0, len(s.instances))
	for _, i := range s.instances {
		out = append(out, i.Instance)
	}
	slices.SortFunc(out, func(a, b instance.Instance) int { return strings.Compare(a.Server.Name, b.Server.Name) })
	return out
}

// nextDeadline returns when a decision can change without an event; zero means never.
func (s *service) nextDeadline(at time.Time, view View, st Status) time.Time {
	next := Earlier(st.Due, s.roles.deadline())
	for _, i := range s.instances {
		next = Earlier(next, i.Deadline(at, s.rules))
	}
	if len(st.Held) == 0 {
		return next
	}

	// A live server waits for other servers to come up at most for the drain timeout.
	for _, h := range st.Held {
		i := s.instances[h.Name]
		if h.Rule == RuleServing && !i.Ask.Dead() {
			next = Earlier(next, i.AskSince.Add(s.rules.DrainTimeout))
		}
	}

	// Other holds can end with the distrust, with the window of max_removal, or after apply_after.
	next = Earlier(next, view.Until)
	if ends := s.window.Ends(); ends.After(at) {
		next = Earlier(next, ends)
	}
	if limit := s.cfg.Guard.ApplyAfter; limit > 0 {
		for _, since := range s.heldSince {
			if end := since.Add(limit); end.After(at) {
				next = Earlier(next, end)
			}
		}
	}
	return next
}

// SetHash identifies a set of held removals, so that an operator can allow exactly these.
func SetHash(held []guard.Held) string {
	h := sha256.New()
	for _, one := range held {
		_, _ = fmt.Fprintln(h, one.Name)
	}
	return hex.EncodeToString(h.Sum(nil))[:12]
}
