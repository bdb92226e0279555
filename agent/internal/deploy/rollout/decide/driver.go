package decide

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/kind"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/x/suggest"
)

// Member is a member of a rollout as the deciding agent sees it now.
type Member struct {
	Name string
	Wave int
	Up   bool // alive, runs gossip, and answers
	Left bool // on purpose, or the cluster has forgotten it
	// Serves has the names of its selected services that get traffic.
	Serves []string
	// Critical means that the checks keep all its selected instances out of traffic.
	Critical bool
	Idle     bool // it has no handler or template for the key, although others have
}

// Cluster is what the driver knows besides the records.
type Cluster struct {
	Now time.Time
	// Members are those of the plan in their order, and then those that have joined since.
	Members []Member
	// Distrust is why this agent cannot rely on its view.
	Distrust string
	// Rival is the ID of an earlier rollout of the same key, which began on the other side of a partition.
	Rival string
	// Blocked is why no member may be admitted now.
	Blocked string
	// BlockedBy is the other key that Blocked names, if any.
	BlockedBy string
	// BlockedUnlessForced means that only -force lets this rollout pass a paused one.
	BlockedUnlessForced bool
	Frozen              bool
	// Servers has how many nodes serve each service, and Updating how many are drained for an update.
	Servers, Updating map[string]int
	// Away has a warning for each selected service whose traffic is in another site.
	Away []string
	// LateCounts means that a load balancer needs seconds to read its counters.
	LateCounts bool
	// Bystanders have become critical since the change of their members.
	Bystanders []Bystander
}

// Bystander is an instance of a service that is not selected, on a member that is.
type Bystander struct{ Service, ID, Member string }

// Decision is the next step of a driver.
type Decision struct {
	Progress Progress
	// Promote asks to make the candidate the stable value.
	Promote bool
	// Confirm, unless empty, must answer before the decision takes effect, and so must most agents.
	// The view shows a partition only after seconds.
	Confirm []string
	// Watch, unless 0, identifies a watch that ends with the decision. Each updated member must
	// confirm that with a new run of its checks.
	Watch int64
	// Wake is when to decide again if nothing changes; zero means never.
	Wake time.Time
}

// Driver has the timers of the agent that drives a rollout. After a restart, they begin again.
type Driver struct {
	silent        map[string]time.Time    // since when a member is not up
	changing      map[string]time.Time    // since when a member is out
	watching      time.Time               // since when the wave is complete
	wave          int                     // that is watched
	shortageSince time.Time               // since when the next member cannot be spared
	away          time.Time               // since when traffic is in another site
	criticalSince map[Bystander]time.Time // since when each is critical
	errors        errorCount

	lateSmokeSince time.Time // since when the promotion waits for pages
}

// step has the inputs of one call of Decide, and the Decision that its rules build up.
type step struct {
	Rollout
	Cluster
	Decision
	timers        *Driver
	shortageSince time.Time // the value of Driver.shortageSince before this call
	requests      findings  // about the updated members
}

// decide applies the rules for one step. guardsAgainst repeats it on shallow copies of d, so a
// second call with the same inputs must not modify the content of maps or pointers in d.
func (d *Driver) decide(r Rollout, c Cluster) Decision {
	s := &step{Rollout: r, Cluster: c, Decision: Decision{Progress: r.Current()}, timers: d}
	p := &s.Decision.Progress
	switch {
	case p.State.Ended():
		s.end(p.State)
		return s.Decision
	case c.Distrust != "":
		// An agent that may be isolated decides nothing, and its timers begin again.
		*d = Driver{}
		return s.Decision
	case p.Seq != r.Order.Seq:
		// An operator has given a new order, such as a resume.
		s.acceptOrder()
	}

	// Clear the reason for waiting, and the timer for a shortage of servers. The rules below set both
	// again if their causes persist; s keeps the timer's start for that.
	p.Wait("", "")
	s.shortageSince = d.shortageSince
	d.shortageSince = time.Time{}
	s.track()

	// Each of the following steps can change the state for the next.
	if p.State == api.RolloutRunning {
		s.stopIfNeeded()
	}
	if p.State == api.RolloutRunning {
		paused := p.Halt != "" || r.Order.Action == api.RolloutPause
		watching := false
		if !paused {
			watching = s.advance()
		}
		if !watching {
			d.watching = time.Time{} // an interrupted watch begins again
		}
	}

	if p.State == api.RolloutRollingBack {
		s.rollBack()
	}
	return s.Decision
}

// acceptOrder follows a new order of an operator, which ends a pause by the driver.
func (s *step) acceptOrder() {
	p := &s.Decision.Progress
	resumed := p.Attempt != s.attempt()
	if resumed || s.Order.Action == api.RolloutAbort {
		p.Back = nil // the order has a new list of excused members
	}
	if resumed {
		p.Blamed = ""
	}

	p.Seq = s.Order.Seq
	p.Attempt = s.attempt()
	p.unpause()
}

// track removes the members that have finished from Admit and Return, and updates the timers. Each
// timer keeps its start while its condition holds, and is dropped otherwise.
func (s *step) track() {
	p := &s.Decision.Progress
	d := s.timers

	// Time the members that are down.
	silent := map[string]time.Time{}
	for _, m := range s.Members {
		if !m.Up {
			silent[m.Name] = cmp.Or(d.silent[m.Name], s.Now)
		}
	}
	d.silent = silent

	// Drop the members whose update or rollback has ended, or that the rollout goes on without.
	p.Admit = slices.DeleteFunc(slices.Clone(p.Admit), func(name string) bool {
		r := s.Report(name)
		finished := !r.updating() && s.reported(r)
		return finished || s.excused(s.member(name))
	})
	p.Return = slices.DeleteFunc(slices.Clone(p.Return), func(name string) bool { return !s.Report(name).Busy() })

	// Time the members that are changing.
	changing := map[string]time.Time{}
	for _, m := range s.Members {
		inGracePeriod := s.Report(m.Name).WaitsCode == protocol.WaitGrace // the installer limits that wait
		if s.out(m) && !inGracePeriod {
			changing[m.Name] = cmp.Or(d.changing[m.Name], s.Now)
		}
	}
	d.changing = changing

	// Time the bystanders: other services that have become critical on updated members.
	criticalSince := map[Bystander]time.Time{}
	for _, b := range s.Bystanders {
		criticalSince[b] = cmp.Or(d.criticalSince[b], s.Now)
	}
	d.criticalSince = criticalSince

	// Time how long the traffic has been in another site.
	d.away = cmp.Or(d.away, s.Now)
	if len(s.Cluster.Away) == 0 {
		d.away = time.Time{}
	}
	d.errors.begin(p.Wave, p.Attempt)
	d.errors.timeline.stamp(s.Now)
}

func (s *step) member(name string) Member {
	if i := slices.IndexFunc(s.Members, func(m Member) bool { return m.Name == name }); i >= 0 {
		return s.Members[i]
	}
	return Member{Name: name}
}

// reported is whether a member has been updated, or has begun its update since the last resume. A member
// that had failed before that resume is admitted again.
func (s *step) reported(r Report) bool {
	begunInThisAttempt := r.Phase != api.PhaseWaiting && r.Attempt >= s.Decision.Progress.Attempt
	return r.Phase == api.PhaseUpdated || begunInThisAttempt
}

// excused reports whether the rollout continues without a member that is not up.
func (s *step) excused(m Member) bool {
	ordered := slices.Contains(s.Order.Excused, m.Name) && !slices.Contains(s.Decision.Progress.Back, m.Name)
	return !m.Up && (ordered || s.gone(m))
}

// gone reports whether a member has left for good. In the middle of a step it has time to return,
// because its handler may restart the agent.
func (s *step) gone(m Member) bool {
	if !m.Left {
		return false
	}
	return s.Report(m.Name).Phase == api.PhaseUpdated || s.elapsed(s.timers.silent[m.Name], s.Plan.Patience())
}

// out reports whether a member is changing, or may be.
func (s *step) out(m Member) bool {
	if s.excused(m) {
		return false
	}
	p := s.Decision.Progress
	return s.Report(m.Name).Changing() || slices.Contains(p.Admit, m.Name) || slices.Contains(p.Return, m.Name)
}

// elapsed reports whether d has passed since start. If not, it makes the driver wake up when it
// has. A zero start is a timer that does not run.
func (s *step) elapsed(start time.Time, d time.Duration) bool {
	if start.IsZero() {
		return false
	}
	due := start.Add(d)
	if s.Now.Before(due) && (s.Wake.IsZero() || due.Before(s.Wake)) {
		s.Wake = due
	}
	return !s.Now.Before(due)
}

// whyLost returns why the driver no longer waits for a member, or "".
func (s *step) whyLost(m Member) string {
	// A member ends each of its steps by itself. This limit is for one that does not.
	limit := 2*duration(s.Plan.Options.Drain) + 2*s.Plan.Timeout() + 4*s.Plan.BalancerWait() +
		maxPatience + 3*MaxQueueTime
	switch {
	case s.elapsed(s.timers.silent[m.Name], s.Plan.Patience()):
		return fmt.Sprintf("no answer for %v", s.Plan.Patience())
	case s.elapsed(s.timers.changing[m.Name], limit):
		return fmt.Sprintf("no result after %v", limit)
	}
	return ""
}

// stopIfNeeded rolls back or pauses a rollout that must not go on. The first cause that applies
// wins.
func (s *step) stopIfNeeded() {
	p := &s.Decision.Progress
	s.requests = s.classifyRequests(beforeTimeout)
	s.noteRequests(s.requests)
	failure := s.failure()

	switch {
	case s.Order.Action == api.RolloutAbort:
		cause := plain("aborted on " + s.Order.By)
		if failure.all != "" {
			cause = cause.then(plain(" after ")).then(failure)
		}
		p.conclude(api.RolloutRollingBack, cause)
	case s.Rival != "":
		p.conclude(api.RolloutRollingBack, plain("rollout "+s.Rival+" of the same key was started earlier"))
	case failure.all != "":
		s.fail(failure)
	case s.failErrors(s.requests):
		// Requests fail or hang, and failErrors has recorded the rollback or pause.
	case s.failSmoke():
		// The smoke test of an undo has failed, with the same effect.
	case s.Frozen:
		if p.Halt == "" {
			p.pause(codeFrozen, plain("the entries are frozen; '"+
				suggest.Command("gossip kv thaw")+"' allows a resume"))
		}
	default:
		s.holdForMembers()
	}
}

// fail reacts to a failure with a rollback or a pause. The option on-failure chooses between them,
// except in the situations below.
// ../rollback_test.go tests the rollback on whole agents.
func (s *step) fail(cause text) {
	p := &s.Decision.Progress
	pauses := s.Plan.pauses()
	repaired := s.repaired(*p, s.Members)
	migrates := func(m Member) bool { return m.Up && s.Report(m.Name).Hold == HoldMigration }
	switch {
	case s.Plan.Kind() == kind.Repair:
		// The rollback of a repair changes no value.
		pauses = false
	case len(repaired) > 0:
		// The candidate ends an outage, so a rollback would stop the only members that serve.
		cause = cause.then(plain("; a rollback would return " + phrase.Some(repaired) +
			" to a value that " + s.formerFault(repaired) +
			" there; to go on, repair the failed member or stop its agent, and resume"))
		pauses = true
	case slices.ContainsFunc(s.Members, migrates):
		cause = cause.then(plain("; a rollback would stop a one-shot that still runs"))
		pauses = true
	case s.Plan.Kind().Restores():
		// An undo is not rolled back once a member has passed its watch.
		pauses = p.Proven
	}

	switch {
	case !pauses:
		p.conclude(api.RolloutRollingBack, cause)
	case p.Halt == "" || p.Holds != nil:
		// The rollout is not paused (Halt), or only for causes that a resume would accept (Holds).
		// A pause for an earlier failure keeps its text.
		p.pause(codeFailed, cause)
	}
}

// repaired returns the members that are better with the candidate. It reads the reports, because the
// view may still show their drains.
func (r Rollout) repaired(p Progress, members []Member) (names []string) {
	for _, m := range members {
		requests := fine
		if m.Name == p.Blamed {
			requests = worse
		} else if slices.Contains(p.Improved, m.Name) {
			requests = better
		}
		if m.Up && !r.Plan.Start.wasSick(m.Name) && classify(r.Report(m.Name), requests) == better {
			names = append(names, m.Name)
		}
	}
	return names
}

// formerFault describes what was wrong with the first repaired member before its change.
func (s *step) formerFault(repaired []string) string {
	if s.Report(repaired[0]).Down {
		return "was critical"
	}
	return "failed many requests"
}

// failure describes the first member that fails the rollout, or returns an empty text. An undo or
// repair goes on past members that report an error, but not past those that are lost.
func (s *step) failure() text {
	for _, m := range s.Members {
		r := s.Report(m.Name)

		// Judge only the report, as if the requests were fine: failErrors judges those. An error from
		// before the last resume does not count as reported.
		if classify(r, fine) == worse && s.reported(r) && !s.Plan.Kind().Restores() {
			return plain(m.Name + " failed: ").then(r.failure())
		}

		mustAnswer := s.out(m) || (r.Phase == api.PhaseUpdated && !s.excused(m))
		if mustAnswer {
			if why := s.whyLost(m); why != "" {
				return plain(m.Name + " failed: " + why)
			}
		}
	}
	return text{}
}

// rollBack tells the next members to return to the stable value, within the limit of unavailable
// members. Members that do not come back healthy keep counting against that limit, so that a stable
// value that no longer works does not take the rest down.
func (s *step) rollBack() {
	p := &s.Decision.Progress
	var harmful, failed, updated []string // still have the candidate, and return in this order
	var broken []string                   // have returned, but do not work with the stable value
	out := 0                              // the members that are changing, and are not lost
	for _, m := range s.Members {
		r := s.Report(m.Name)
		switch {
		case s.out(m):
			if s.whyLost(m) == "" {
				out++
			}
		case r.Phase == api.PhaseReturnFailed:
			// The member counts as broken if it worked before the rollout (!r.Down), unless an operator
			// has excused it. In a repair it stops no member, because the others already run that value.
			newlyDown := (r.Broken || len(m.Serves) == 0) && !r.Down
			if newlyDown && s.Plan.Kind() != kind.Repair && !slices.Contains(s.Order.Excused, m.Name) {
				broken = append(broken, m.Name)
			}
		case !m.Up:
			// The member returns by itself when it is back.
		case r.Phase == api.PhaseFailed && r.Broken, r.Phase == api.PhaseUpdated && m.Name == p.Blamed:
			// Its checks or its requests fail.
			harmful = append(harmful, m.Name)
		case r.Phase == api.PhaseFailed:
			failed = append(failed, m.Name)
		case r.Phase == api.PhaseUpdated:
			updated = append(updated, m.Name)
		}
	}

	due := slices.Concat(harmful, failed, updated)

	free := min(len(due), s.Plan.Limit-out-len(broken))
	p.unpause()
	switch {
	case free > 0:
		p.Return = append(p.Return, due[:free]...)
		s.Confirm = due[:free]
	case out > 0:
		// Wait for the members that are changing.
	case len(due) > 0:
		reason := "the rollback has stopped, because the stable value fails on " + phrase.Some(broken)
		p.pause(codeStableFails, plain(reason+"; the cause was: ").then(p.cause()))
	default:
		s.end(api.RolloutRolledBack)
	}
}

// maxErrors limits the errors of members in the last Progress.
const maxErrors = 20

// end gives the rollout its final state. The first call also copies the warnings and results of the
// members into the progress, because the next rollout of the key replaces their reports.
func (s *step) end(state api.RolloutState) {
	p := &s.Decision.Progress
	if p.Ended.IsZero() {
		p.Warnings = extend(p.Warnings, s.notices(s.Members)...)
		p.Overridden = p.Overridden.Union(s.overriddenByMembers())
		p.Ended = s.Now.UTC()
		p.Results = map[string]Result{}

		// Only the first maxErrors results keep the text of their error.
		errs := 0
		for _, m := range s.Members {
			if result := s.result(s.Report(m.Name), m, state); result.Phase != api.PhaseWaiting {
				errs += count(result.Error != "")
				if errs > maxErrors {
					result.Error = ""
					result.PublicError = ""
				}
				p.Results[m.Name] = result
			}
		}
	}

	p.State = state
	p.Admit = nil
	p.Return = nil
	s.Wake = time.Time{}
	p.Improved = nil
	p.Wait("", "")
	p.unpause()
}
