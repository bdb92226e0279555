package decide

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/x/guard"
	"github.com/gossip/gossip/lbsync/internal/desired"
	"github.com/gossip/gossip/lbsync/internal/instance"
	"github.com/gossip/gossip/lbsync/internal/pool"
)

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
	unreachable := s.unreachable(at, view)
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
		d = s.removeDown(d, facts, unreachable, trusted)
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
		if !s.instances[name].announced() {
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
		} else if i.announced() {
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

	// A drain or an announced withdrawal is held only by an explicit min_servers, on a ring, or if
	// `gossip-lbsync drain` ordered the drain.
	drainsItself := i.Ask == instance.Drains && !s.cfg.Spec.Drains(i.Server)
	return (drainsItself || i.withdrawal.announced()) && s.cfg.Guard.ObeyDrains && !s.cfg.Spec.Ring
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

// SetHash identifies a set of held removals, so that an operator can allow exactly these.
func SetHash(held []guard.Held) string {
	h := sha256.New()
	for _, one := range held {
		_, _ = fmt.Fprintln(h, one.Name)
	}
	return hex.EncodeToString(h.Sum(nil))[:12]
}
