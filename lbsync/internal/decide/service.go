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

// service is the state of one service.
type service struct {
	cfg       config.Service
	rules     instance.Rules
	instances map[string]*tracked
	set       pool.Service // built from instances
	gen       uint64       // of set
	known     bool
	unsure    string
	selection string // of cfg
	proven    string // see Kept.Selection
	roles     Roles
	unsaved   bool // see Status.SaveNow
	changes   debounce
	window    guard.Window
	heldSince map[string]time.Time
	released  map[string]bool // servers that the agent holds, but whose removal was allowed
	damped    int             // flapping servers without traffic, in the last step
	status    Status          // of the last step
}

// tracked is an instance and the generation of its last change.
type tracked struct {
	instance.Instance
	gen uint64
}

func newService(cfg config.Service, in Initial) *service {
	in.Last = in.Last.migrate(cfg)
	cfg.Spec.HighWeights = cmp.Or(cfg.Spec.HighWeights, in.Last.HighWeights)
	g := cfg.Guard
	s := &service{
		cfg:       cfg,
		known:     in.Known,
		unsure:    in.Unsure,
		gen:       1,
		instances: map[string]*tracked{},
		rules: instance.Rules{
			FailedGrace:  g.FailedGrace,
			DrainTimeout: cfg.Drain.Timeout,
			Interrupted:  cfg.Drain.Interrupted,
			Flap:         instance.Flap(g.Flap),
		},
		window:    guard.Window{Length: g.Window, Ratio: g.MaxRemoval},
		heldSince: map[string]time.Time{},
		released:  map[string]bool{},
		status:    Status{Waiting: "no members received yet"},
	}
	s.selection = cfg.Spec.Selection()
	s.proven = in.Last.Selection
	if cfg.TCP {
		s.roles = in.Last.Roles
	}
	s.window.Resume(in.Last.Window)
	for _, i := range in.Last.Instances {
		s.instances[i.Server.Name] = &tracked{i, s.gen}
	}
	if g.AllowEmpty {
		s.unsure = ""
	}
	s.set = s.build("")
	return s
}

func (s *service) step(at time.Time, view View, now bool) (Status, time.Time) {
	s.cfg.Spec.Drained = view.Overrides[s.cfg.Name].Drain
	want := desired.Evaluate(s.cfg.Spec, view.Members)
	s.damped = want.Damped
	if view.Distrust == "" {
		view.Distrust = cmp.Or(s.forgotten(want), s.unmatched(want))
	}
	want = s.followPrimary(at, view, want)
	over := view.Overrides[s.cfg.Name]
	facts := view.Facts[s.cfg.Name]
	st := Status{
		Service:  s.set,
		Gen:      s.gen,
		Before:   s.set,
		Known:    s.known,
		Refused:  want.Rejected,
		Failover: s.failover(view, want),
	}
	if !s.known && len(want.Servers) == 0 && view.Distrust == "" && s.unsure != "" {
		st.Waiting = "no member offers it, and " + s.unsure
		return st, time.Time{}
	}
	s.updateAsks(at, want, view.Distrust == "")
	s.updateInterrupted(at, want)
	route := routeOf(want)
	decision := s.applyGuard(at, view, want, route, over, facts)
	if decision.Wait {
		st.Waiting = decision.Reason
		return st, view.Until
	}
	if len(want.Servers) > 0 && s.proven != s.selection {
		s.proven = s.selection
		s.unsaved = true
	}
	st.Held = decision.Held
	if decision.releasable() {
		st.HeldSet = SetHash(st.Held)
	}

	next := s.plan(at, decision, want, route, facts)
	st.report(next)
	due, gathers := s.changes.due(at, shorten(s.cfg.Wait, view.Urgent[s.cfg.Name]), next.kinds())
	if !gathers {
		s.changes.reset()
	}
	if gathers && s.known && !now && at.Before(due) && !s.switchesSite(route) {
		next.setPending(at)
		next = next.internal() // changes without effect on load balancers
		st.Added = nil
		st.Updated = nil
		st.Removed = nil
		st.Pending = true
		st.Due = due
	} else if gathers || !s.known {
		st.Caused = s.changes.first
		if st.Caused.IsZero() {
			st.Caused = at
		}
		s.changes.reset()
		s.window.Spend(at, decision.size, decision.Failed)
		st.AckSpent = decision.acked
	}
	st.DrainTimeouts = next.drainTimeouts(facts)
	s.commit(at, next, &st, decision.Reason)
	return st, s.wake(at, view, st)
}

// forgotten returns why servers that the agent does not know must not be removed, as a clause.
// An agent that restarted without a snapshot knows no other members until it joins again.
func (s *service) forgotten(want desired.Result) string {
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
	return fmt.Sprintf("the agent does not know %d of %d servers any more, although they did not fail or leave, and sees %d alive members; it has probably restarted or left the cluster", lost, all, alive)
}

// unmatched returns why no server must be removed after a change of the configuration, as a clause.
// A selection that has never found an instance is probably misspelled.
func (s *service) unmatched(want desired.Result) string {
	if !s.known || len(want.Servers) > 0 || s.proven == "" || s.proven == s.selection {
		return ""
	}
	return "no member offers the service since its configuration changed; check select, tags, meta and endpoint"
}

// updateAsks updates what each server asks for.
func (s *service) updateAsks(at time.Time, want desired.Result, trusted bool) {
	for _, srv := range want.Servers {
		i := s.instances[srv.Name]
		if i == nil {
			i = &tracked{Instance: instance.Instance{Server: srv.Server, Since: at}}
			s.instances[srv.Name] = i
		}
		i.CountFlap(at, srv.Ask, trusted && !srv.Held(), s.rules.Flap)
		i.SetAsk(at, srv.Ask)
	}
	for name, i := range s.instances {
		if _, ok := want.Server(name); ok {
			continue
		}
		ask, known := want.Members[i.Server.Member]
		if !known {
			ask = instance.Vanished
			if i.Ask == instance.Left { // removed from the member list
				ask = instance.Left
			}
		}
		if i.Traffic() {
			ask = cmp.Or(want.Unfit[name], ask)
		}
		if s.cfg.Spec.Ring && ask.Dead() && s.cfg.Spec.Drains(i.Server) {
			ask = instance.Drains // force-leave cannot remove a member that the agents have forgotten
		}
		i.CountFlap(at, ask, trusted, s.rules.Flap)
		i.SetAsk(at, ask)
		if slices.Contains(want.Replaced, name) {
			i.Expel()
		}
	}
}

// updateInterrupted marks the servers of a ring that are expected to return.
func (s *service) updateInterrupted(at time.Time, want desired.Result) {
	for name, i := range s.instances {
		interrupted := i.Ask.Dead()
		if srv, offered := want.Server(name); offered {
			interrupted = srv.Interrupted()
		}
		interrupted = interrupted && s.cfg.Spec.Ring && i.State.In() && !s.cfg.Spec.Drains(i.Server)
		s.unsaved = s.unsaved || interrupted != i.Interrupted
		i.SetInterrupted(at, interrupted, s.rules)
	}
}

// decision is the result of package guard.
type decision struct {
	guard.Decision
	size    int // servers before the decision
	acked   bool
	standby []string // stay or are added, besides Apply
}

// releasable reports whether an ack can allow removals. It cannot end a hold of an operator, or
// remove the last server.
func (v decision) releasable() bool {
	byOperator := func(h guard.Held) bool { return h.Rule == guard.RuleOperator }
	return len(v.Held) > 0 && len(v.Apply) > 1 && !slices.ContainsFunc(v.Held, byOperator)
}

// applyGuard asks package guard which servers may have traffic. Those of working stay in any case.
func (s *service) applyGuard(at time.Time, view View, want desired.Result, route route, over Overrides, facts Facts) decision {
	working := s.working(view, want, facts)
	r := guard.Request{
		Known:    s.known,
		Distrust: view.Distrust,
		Left:     map[string]bool{},
		Policy:   guard.Policy{Min: s.cfg.Guard.MinServers, AllowEmpty: s.cfg.Guard.AllowEmpty},
	}
	var unguarded, standby []string
	size := 0
	for name, i := range s.instances {
		if route.standby(i.Server) {
			if i.Wanted(at, s.rules) || i.Traffic() && !i.Ask.Announced() && view.Distrust != "" {
				standby = append(standby, name)
			} else if i.Traffic() {
				unguarded = append(unguarded, name)
			}
			continue
		}
		if i.Traffic() {
			size++
		}
		if i.Traffic() && s.ignoresMinimum(i) {
			unguarded = append(unguarded, name)
		} else if i.Traffic() {
			r.Current = append(r.Current, name)
		}
		if i.Wanted(at, s.rules) {
			r.Wanted = append(r.Wanted, name)
		}
		if s.lastResort(route, i) {
			r.Distrust = cmp.Or(r.Distrust, "no site has another server, and perhaps only the link to the other site has failed")
		} else if i.Ask.Announced() {
			r.Left[name] = true
		}
	}
	decide := func(released []string) guard.Decision {
		d := decideWith(r, working, released)
		d.Removed = append(d.Removed, unguarded...)
		slices.Sort(d.Removed)
		d = s.removeDown(s.holdUntilServing(at, d, facts, released), facts, r.Distrust == "")
		return s.holdStarting(at, d, want, facts, released)
	}
	v := decision{size: size, standby: standby}
	s.window.Refund(size)
	r.Budget = s.window.Budget(at, v.size)
	v.Decision = decide(nil)
	if over.Hold != "" {
		return v.hold(over.Hold)
	}
	s.trackHeld(at, v.Held)
	var release []string // held removals that are allowed, except for the last server
	if over.Ack != "" && len(v.Held) > 0 && SetHash(v.Held) == over.Ack {
		v.acked = true
		for _, h := range v.Held {
			release = append(release, h.Name)
		}
	} else if limit := s.cfg.Guard.ApplyAfter; limit > 0 {
		for _, h := range v.Held {
			if !at.Before(s.heldSince[h.Name].Add(limit)) {
				release = append(release, h.Name)
			}
		}
	}
	if len(release) == 0 {
		return v
	}
	for _, name := range release {
		r.Left[name] = true
		s.released[name] = true
	}
	r.Min, r.AllowEmpty = 1, s.cfg.Guard.AllowEmpty && !slices.ContainsFunc(release, func(name string) bool { return !s.instances[name].Ask.Announced() })
	v.Decision = decide(release)
	return v
}

// ignoresMinimum reports whether a server loses its traffic even if too few others remain. The
// minimum protects against a wrong view of members, not against what an instance says of itself.
func (s *service) ignoresMinimum(i *tracked) bool {
	spec := s.cfg.Spec
	return i.Ask.Unfit() || i.Ask == instance.Drains && s.cfg.Guard.ObeyDrains && !spec.Ring && !spec.Drains(i.Server)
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
	slices.SortFunc(v.Held, func(a, b guard.Held) int { return strings.Compare(a.Name, b.Name) })
	slices.Sort(v.Apply)
	if len(v.Held) > 0 {
		v.Reason = why
	}
	v.Removed = nil
	v.Failed = 0
	return v
}

// move is a change of an instance.
type move struct {
	*tracked
	to     pool.State
	server pool.Server
	kind   changeKind
	notice bool
	why    string // of a removal
}

type moves []move

// plan returns the changes of all instances.
func (s *service) plan(at time.Time, v decision, want desired.Result, route route, facts Facts) moves {
	keep := make(map[string]bool, len(v.Apply))
	for _, name := range slices.Concat(v.Apply, v.standby) {
		keep[name] = true
	}
	var out moves
	keepWeights := s.keepsWeights(want)
	for _, name := range slices.Sorted(maps.Keys(s.instances)) {
		i := s.instances[name]
		m := move{tracked: i, server: i.Server, to: i.Next(at, keep[name], facts.of(name, i.gen), s.rules)}
		if srv, ok := want.Server(name); ok && srv.Selected() {
			m.server = srv.Server
			if keepWeights && i.State.In() {
				m.server.Weight = i.Server.Weight
			}
		} else if i.Traffic() {
			m.server = route.demote(m.server, keep[name])
		}
		m.server.Critical = m.to == pool.Draining && (i.Ask == instance.Critical || i.Server.Critical)
		traffic := m.to == pool.Probation || m.to == pool.Active || m.to == pool.Suspect
		switch {
		case !traffic && i.Traffic() && i.Ask.Unfit(), m.server.Critical && !i.Server.Critical:
			m.notice = true
			m.kind = changeUnfit
		case traffic && !i.Traffic(), traffic && !m.server.Equal(i.Server):
			m.notice = true
			m.kind = changeAdd
		case !traffic && i.Traffic() && i.Ask.Announced(), i.State == pool.Draining && m.to != pool.Draining:
			m.notice = true
			m.kind = changeLeave
		case !traffic && i.Traffic():
			m.notice = true
			m.kind = changeFail
		}
		if !traffic && i.Traffic() {
			m.why = string(i.Ask)
			if m.to == pool.Suppressed {
				m.why = whySuppressed
			}
		}
		if m.to != i.State || m.notice {
			out = append(out, m)
		} else if !traffic && !i.Traffic() && i.State != pool.Draining && !m.server.Equal(i.Server) {
			i.Server = m.server // no load balancer has it
		}
	}
	return out
}

// internal returns the moves without effect on load balancers.
func (m moves) internal() moves {
	return slices.DeleteFunc(m, func(m move) bool { return m.notice })
}

// setPending sets new servers to pending.
func (m moves) setPending(at time.Time) {
	for _, m := range m {
		if m.notice && (m.State == instance.Out || m.State == pool.Suppressed) {
			m.Enter(at, pool.Pending)
		}
	}
}

// kinds describes the moves of each kind for debounce.
func (m moves) kinds() [changeKinds]string {
	var out [changeKinds]strings.Builder
	for _, m := range m {
		if m.notice {
			fmt.Fprintf(&out[m.kind], "%s %s %s %d %d;", m.server.Name, m.to, m.server.HostPort(), m.server.Weight, m.server.Level)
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
		case !m.notice:
		case m.why != "":
			st.Removed = append(st.Removed, desired.Reason{Member: m.server.Name, Reason: m.why})
		case m.kind == changeAdd && m.Traffic():
			st.Updated = append(st.Updated, m.server.Name)
		case m.kind == changeAdd:
			st.Added = append(st.Added, m.server.Name)
		}
	}
}

// commit applies the moves.
func (s *service) commit(at time.Time, next moves, st *Status, holdReason string) {
	for _, m := range next {
		if m.notice {
			st.Changed = true
		}
		m.Server = m.server
		m.Enter(at, m.to)
		m.gen = s.gen + 1
	}
	st.Moved = len(next) > 0 || !s.known
	st.Changed = st.Changed || !s.known
	st.SaveNow = s.unsaved
	s.unsaved = false
	st.Lost = s.forget(at)
	s.known = true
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

// forget deletes the instances that no longer matter, and returns Status.Lost. A service without servers
// keeps its failed ones. Otherwise its outage would look like a service that was never deployed, as soon as
// the agents forget these members.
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

func (s *service) list() []instance.Instance {
	out := make([]instance.Instance, 0, len(s.instances))
	for _, i := range s.instances {
		out = append(out, i.Instance)
	}
	slices.SortFunc(out, func(a, b instance.Instance) int { return strings.Compare(a.Server.Name, b.Server.Name) })
	return out
}

// wake returns when a decision can change without an event; zero means never.
func (s *service) wake(at time.Time, view View, st Status) time.Time {
	next := Earlier(st.Due, s.roles.deadline())
	for _, i := range s.instances {
		next = Earlier(next, i.Deadline(at, s.rules))
	}
	for _, h := range st.Held {
		if i := s.instances[h.Name]; h.Rule == RuleServing && !i.Ask.Dead() {
			next = Earlier(next, i.AskSince.Add(s.rules.DrainTimeout))
		}
	}
	if len(st.Held) > 0 {
		next = Earlier(next, view.Until)
		if ends := s.window.Ends(); ends.After(at) {
			next = Earlier(next, ends)
		}
		for _, first := range s.heldSince {
			if limit := s.cfg.Guard.ApplyAfter; limit > 0 {
				if end := first.Add(limit); end.After(at) {
					next = Earlier(next, end)
				}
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
