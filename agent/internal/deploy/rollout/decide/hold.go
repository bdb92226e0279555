package decide

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
	"github.com/gossip/gossip/agent/internal/system/phrase"
)

// A hold is a pause whose cause an operator can accept. Resuming overrides only the holds that the
// operator has seen, for the rest of the rollout. The option force overrides all but the approval.
const (
	holdApproval  = "approval"
	holdRequests  = "requests"
	holdErrors    = "errors"
	HoldBalancers = "balancers"
	// HoldMigration is never overridden: a resume waits for the migration again.
	HoldMigration = protocol.WaitMigration
	HoldLast      = "last:"   // and the service
	holdLeft      = "left:"   // and the member
	holdBroken    = "broken:" // and the member
	holdBystander = "other:"  // and the service
)

// capacityWait is how long the last server waits for others before the rollout pauses. The report of a
// member can arrive before the end of its drain does.
const capacityWait = 10 * time.Second

// overrides reports whether an operator has accepted a hold, by a resume or with force.
func (r Rollout) overrides(hold string) bool {
	enforced := r.enforced != "" && strings.HasPrefix(hold, r.enforced)
	forced := r.Plan.Options.Force && hold != holdApproval && !enforced
	return forced || slices.Contains(r.Order.Overrides, hold)
}

// AcceptsUnconfirmed reports whether members go on if load balancers do not confirm their drain.
func (r Rollout) AcceptsUnconfirmed() bool { return r.overrides(HoldBalancers) }

// halt pauses a rollout that is not paused yet, for at least one hold.
func (s *step) halt(reason string, holds ...string) {
	if p := &s.Decision.Progress; p.Halt == "" {
		p.pause(holdCode(holds[0]), plain(reason), holds...)
	}
}

// holdForApproval pauses after the wave of the option pause-after, and reports whether it has.
func (s *step) holdForApproval() bool {
	wave := s.Plan.Options.PauseAfter
	if wave == 0 || s.Decision.Progress.Wave < wave || s.overrides(holdApproval) {
		return false
	}
	s.halt(fmt.Sprintf("wave %d has passed, and waits for approval", s.Decision.Progress.Wave), holdApproval)
	return true
}

// holdForMembers pauses the rollout if a member reports a hold.
func (s *step) holdForMembers() {
	for _, m := range s.Members {
		switch r := s.Report(m.Name); {
		case r.Hold == "" || !s.reported(r):
			// The member has no hold, or only one from before the last resume.
		case r.Hold == HoldMigration:
			s.halt("on "+m.Name+", "+r.Error+"; the host keeps its other containers"+s.lockedOut()+
				"; a resume waits for the one-shot again; "+
				"an abort stops its container, but not a statement that it has sent to a database", r.Hold)
		default:
			s.halt(m.Name+" was not changed, because "+r.Error+
				"; a resume continues anyway, and may lose requests", r.Hold)
		}
	}
}

// lockedOut names the critical members: the lock of a migration also blocks the unchanged ones.
func (s *step) lockedOut() string {
	var names []string
	for _, m := range s.Members {
		if m.Up && m.Critical {
			names = append(names, m.Name)
		}
	}
	if names == nil {
		return ""
	}
	return "; the service is critical on " + phrase.Some(names) + ", so look for locks of the one-shot"
}

// guards reports whether the rollout must not drain the last server of a service.
func (r Rollout) guards(service string) bool {
	return r.Plan.Servers[service] > 1 && !r.Plan.Options.NoDrain && !r.overrides(HoldLast+service)
}

// Guarded returns the services whose last server must not be drained.
func (r Rollout) Guarded() (services []string) {
	return slices.DeleteFunc(r.Plan.staggered(), func(name string) bool { return !r.guards(name) })
}

// Queued returns the services that this member cannot drain while their other instances are being updated.
// Otherwise two updates at once could take a service's last instance.
func (r Rollout) Queued(report Report) []string {
	skipsQueue := func(name string) bool {
		if report.Phase == api.PhaseReturnDraining {
			return report.Broken
		}
		return report.Phase != api.PhaseDraining || r.overrides(HoldLast+name)
	}
	return slices.DeleteFunc(r.Plan.staggered(), skipsQueue)
}

// staggered returns the selected services that must keep an instance during the rollout. With -no-drain,
// or a -max-unavailable that includes all their members, the operator has accepted an outage.
func (p *Plan) staggered() (services []string) {
	planned := 0
	for _, m := range p.Members {
		planned += count(m.Wave > 0)
	}

	for name, servers := range p.Servers {
		allAtOnce := p.Limit >= max(planned, servers) && planned != 1
		if !p.Options.NoDrain && !allAtOnce {
			services = append(services, name)
		}
	}
	return services
}

// guarded returns the services of alone whose other servers have failed or left since the start. Draining
// their last one would be an outage. Servers that this rollout has drained will return, so they count.
func (s *step) guarded(alone []string, c memberGroups) []string {
	return slices.DeleteFunc(alone, func(name string) bool { return !s.guards(name) || c.drained[name] > 0 })
}

// holdForCapacity is for a next member that is the last server of some services. The rollout waits
// for other servers, and pauses if none comes.
func (s *step) holdForCapacity(services []string) {
	reason := fmt.Sprintf("the next member is the last that serves %s; "+
		"at the start there were %d, including any drained or in maintenance",
		phrase.Some(services), s.Plan.Servers[services[0]])
	wait := capacityWait
	if slices.ContainsFunc(services, func(name string) bool { return s.Updating[name] > 0 }) {
		wait = max(wait, s.Plan.Timeout())
		reason += ", and others are being updated"
	}

	s.timers.shortageSince = cmp.Or(s.shortageSince, s.Now)
	if !s.elapsed(s.timers.shortageSince, wait) {
		s.wait(codeLastInstance, "waiting, because "+reason)
		return
	}
	s.halt(reason+"; a resume without another server interrupts the service", prefixed(HoldLast, services)...)
}

// holdForLeaves reports whether two members have left with the candidate, which may be the cause.
// They first have time to return.
func (s *step) holdForLeaves(left []string) bool {
	left = slices.DeleteFunc(slices.Clone(left), func(name string) bool { return s.overrides(holdLeft + name) })
	if len(left) < 2 {
		return false
	}

	reason := phrase.Some(left) + " have left or were stopped after their change"
	mayReturn := slices.ContainsFunc(left, func(name string) bool {
		return !s.member(name).Up && !s.elapsed(s.timers.silent[name], s.Plan.Patience())
	})
	if mayReturn {
		s.wait(codeLeft, "waiting, because "+reason)
	} else {
		s.halt(reason+"; resume if the candidate is not the cause", prefixed(holdLeft, left)...)
	}
	return true
}

// holdForBystanders holds the rollout back if services that it does not select have become critical
// on updated members, and reports whether it does. The rollout first waits, because the handler may
// have restarted them, too, and then pauses. A service that an operator has accepted is ignored.
func (s *step) holdForBystanders() bool {
	var names, services []string
	overdue := false
	for _, b := range s.Bystanders {
		if !s.overrides(holdBystander + b.Service) {
			names = append(names, b.ID+" on "+b.Member)
			services = extend(services, b.Service)
			if s.elapsed(s.timers.criticalSince[b], s.Plan.Patience()) {
				overdue = true
			}
		}
	}
	if len(names) == 0 {
		return false
	}

	reason := "services that are not selected have become critical after the change: " + phrase.Some(names)
	if overdue {
		s.halt(reason+"; abort, or resume if that is expected", prefixed(holdBystander, services)...)
	} else {
		s.wait(codeBystanders, "waiting, because "+reason)
	}
	return true
}

// bystanderWarnings names a few critical instances of other services that an operator has accepted.
func (s *step) bystanderWarnings() (list []string) {
	const most = 5
	for _, b := range s.Bystanders[:min(len(s.Bystanders), most)] {
		list = append(list, fmt.Sprintf("%s on %s has become critical, but is not selected; "+
			"to check all services, select members by tag or name", b.ID, b.Member))
	}
	return list
}

func prefixed(prefix string, names []string) (list []string) {
	for _, name := range names {
		list = append(list, prefix+name)
	}
	return list
}
