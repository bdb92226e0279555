package decide

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/install/protocol"
	"github.com/gossip/gossip/agent/internal/rollout/kind"
	"github.com/gossip/gossip/agent/internal/system/phrase"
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
	Idle     bool // see Planned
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
	Frozen    bool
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
	silent   map[string]time.Time    // since when a member is not up
	changing map[string]time.Time    // since when a member is out
	watching time.Time               // since when the wave is complete
	wave     int                     // that is watched
	starved  time.Time               // since when the next member cannot be spared
	away     time.Time               // since when traffic is in another site
	harmed   map[Bystander]time.Time // since when each is critical
	errors   errorCount
}

// step is one call of Decide.
type step struct {
	Rollout
	Cluster
	Decision
	timers  *Driver
	starved time.Time // see Driver
}

// Decide returns the next step. It changes only the timers.
func (d *Driver) Decide(r Rollout, c Cluster) Decision {
	s := &step{Rollout: r, Cluster: c, Decision: Decision{Progress: r.Current()}, timers: d}
	p := &s.Decision.Progress
	switch {
	case p.State.Ended():
		s.end(p.State)
		return s.Decision
	case c.Distrust != "":
		*d = Driver{}
		return s.Decision
	case p.Seq != r.Order.Seq:
		if p.Attempt != s.attempt() || r.Order.Action == api.RolloutAbort {
			p.Back = nil
		}
		if p.Attempt != s.attempt() {
			p.Blamed = ""
		}
		p.Seq, p.Attempt = r.Order.Seq, s.attempt()
		p.unpause()
	}
	p.Wait("", "")
	s.starved = d.starved
	d.starved = time.Time{}
	s.track()
	if p.State == api.RolloutRunning {
		s.judge()
	}
	if p.State == api.RolloutRunning && (p.Halt != "" || r.Order.Action == api.RolloutPause || !s.advance()) {
		d.watching = time.Time{}
	}
	if p.State == api.RolloutRollingBack {
		s.rollBack()
	}
	return s.Decision
}

// track removes members that have finished from the lists, and updates the timers.
func (s *step) track() {
	p := &s.Decision.Progress
	d := s.timers
	silent := map[string]time.Time{}
	changing := map[string]time.Time{}
	for _, m := range s.Members {
		if !m.Up {
			silent[m.Name] = cmp.Or(d.silent[m.Name], s.Now)
		}
	}
	d.silent = silent
	p.Admit = slices.DeleteFunc(slices.Clone(p.Admit), func(name string) bool {
		r := s.Report(name)
		return !r.updating() && s.reported(r) || s.excused(s.member(name))
	})
	p.Return = slices.DeleteFunc(slices.Clone(p.Return), func(name string) bool { return !s.Report(name).Busy() })
	for _, m := range s.Members {
		if s.out(m) && s.Report(m.Name).WaitsCode != protocol.WaitGrace { // the installer limits that wait
			changing[m.Name] = cmp.Or(d.changing[m.Name], s.Now)
		}
	}
	d.changing = changing
	harmed := map[Bystander]time.Time{}
	for _, b := range s.Bystanders {
		harmed[b] = cmp.Or(d.harmed[b], s.Now)
	}
	d.harmed = harmed
	d.away = cmp.Or(d.away, s.Now)
	if len(s.Cluster.Away) == 0 {
		d.away = time.Time{}
	}
	d.errors.begin(p.Wave, p.Attempt)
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
	return r.Phase == api.PhaseUpdated || r.Phase != api.PhaseWaiting && r.Attempt >= s.Decision.Progress.Attempt
}

// excused reports whether the rollout continues without a member that is not up.
func (s *step) excused(m Member) bool {
	ordered := slices.Contains(s.Order.Excused, m.Name) && !slices.Contains(s.Decision.Progress.Back, m.Name)
	return !m.Up && (ordered || s.gone(m))
}

// gone reports whether a member has left for good. In the middle of a step it has time to return,
// because its handler may restart the agent.
func (s *step) gone(m Member) bool {
	return m.Left && (s.Report(m.Name).Phase == api.PhaseUpdated || s.passed(s.timers.silent[m.Name], s.Plan.Patience()))
}

// out reports whether a member is changing, or may be.
func (s *step) out(m Member) bool {
	p := s.Decision.Progress
	return !s.excused(m) && (s.Report(m.Name).Changing() || slices.Contains(p.Admit, m.Name) || slices.Contains(p.Return, m.Name))
}

// passed reports whether a time has passed since start. If not, the driver wakes up then.
func (s *step) passed(start time.Time, d time.Duration) bool {
	if start.IsZero() {
		return false
	}
	due := start.Add(d)
	if s.Now.Before(due) && (s.Wake.IsZero() || due.Before(s.Wake)) {
		s.Wake = due
	}
	return !s.Now.Before(due)
}

// lost returns why the driver no longer waits for a member, or "".
func (s *step) lost(m Member) string {
	// A member ends each of its steps by itself. This limit is for one that does not.
	limit := 2*duration(s.Plan.Options.Drain) + 2*s.Plan.Timeout() + 4*s.Plan.BalancerWait() + maxPatience + 3*MaxQueueTime
	switch {
	case s.passed(s.timers.silent[m.Name], s.Plan.Patience()):
		return fmt.Sprintf("no answer for %v", s.Plan.Patience())
	case s.passed(s.timers.changing[m.Name], limit):
		return fmt.Sprintf("no result after %v", limit)
	}
	return ""
}

// judge ends or pauses a rollout that must not go on.
func (s *step) judge() {
	p := &s.Decision.Progress
	requests := s.classifyRequests(false)
	s.noteRequests(requests)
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
	case s.failErrors(requests):
	case s.Frozen:
		if p.Halt == "" {
			p.pause(codeFrozen, plain("the entries are frozen; 'gossip kv thaw' allows a resume"))
		}
	default:
		s.holdForMembers()
	}
}

// fail rolls back, or pauses. In an outage, a rollback would stop the only members that serve.
// That of a repair changes no value.
func (s *step) fail(cause text) {
	p, pauses := &s.Decision.Progress, s.Plan.pauses()
	switch repaired := s.repaired(*p, s.Members); {
	case s.Plan.Kind() == kind.Repair:
		pauses = false
	case len(repaired) > 0:
		cause = cause.then(plain("; a rollback would return " + phrase.Some(repaired) + " to a value that " + s.formerFault(repaired) +
			" there; to go on, repair the failed member or stop its agent, and resume"))
		pauses = true
	case slices.ContainsFunc(s.Members, func(m Member) bool { return m.Up && s.Report(m.Name).Hold == HoldMigration }):
		cause = cause.then(plain("; a rollback would stop a one-shot that still runs"))
		pauses = true
	case s.Plan.Kind().Restores():
		pauses = p.Proven
	}
	switch {
	case !pauses:
		p.conclude(api.RolloutRollingBack, cause)
	case p.Halt == "" || p.Holds != nil:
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
		if m.Up && classify(r.Report(m.Name), requests) == better {
			names = append(names, m.Name)
		}
	}
	return names
}

func (s *step) formerFault(repaired []string) string {
	if s.Report(repaired[0]).Down {
		return "was critical"
	}
	return "failed many requests"
}

func (s *step) failure() text {
	for _, m := range s.Members {
		r := s.Report(m.Name)
		class := classify(r, fine) // failErrors has the requests
		if class == worse && s.reported(r) && !s.Plan.Kind().Restores() {
			return plain(m.Name + " failed: ").then(r.failure())
		}
		if s.Plan.Kind().Deploys() && r.Phase == api.PhaseUpdated && class == stillCritical { // it has joined with an earlier release
			return plain(m.Name + " failed: it stayed critical")
		}
		if s.out(m) || r.Phase == api.PhaseUpdated && !s.excused(m) {
			if why := s.lost(m); why != "" {
				return plain(m.Name + " failed: " + why)
			}
		}
	}
	return text{}
}

// rollBack returns the members within the limit. Members that do not come back healthy keep their
// places, so that a stable value that no longer works does not take the rest down.
func (s *step) rollBack() {
	p := &s.Decision.Progress
	var worse, failed, due, broken []string
	out := 0
	for _, m := range s.Members {
		switch r := s.Report(m.Name); {
		case s.out(m):
			out += count(s.lost(m) == "")
		case r.Phase == api.PhaseReturnFailed && s.Plan.Kind() == kind.Repair: // the others already run that value
		case r.Phase == api.PhaseReturnFailed && (r.Broken || len(m.Serves) == 0) && !r.Down && !slices.Contains(s.Order.Excused, m.Name):
			broken = append(broken, m.Name)
		case !m.Up:
		case r.Phase == api.PhaseFailed && r.Broken, r.Phase == api.PhaseUpdated && m.Name == p.Blamed:
			worse = append(worse, m.Name)
		case r.Phase == api.PhaseFailed:
			failed = append(failed, m.Name)
		case r.Phase == api.PhaseUpdated:
			due = append(due, m.Name)
		}
	}
	due = slices.Concat(worse, failed, due)
	free := min(len(due), s.Plan.Limit-out-len(broken))
	p.unpause()
	switch {
	case free > 0:
		p.Return = append(p.Return, due[:free]...)
		s.Confirm = due[:free]
	case out > 0:
	case len(due) > 0:
		p.pause(codeStableFails, plain("the rollback has stopped, because the stable value fails on "+phrase.Some(broken)+"; the cause was: ").then(p.cause()))
	default:
		s.end(api.RolloutRolledBack)
	}
}

// maxErrors limits the errors of members in the last Progress.
const maxErrors = 20

func (s *step) end(state api.RolloutState) {
	p := &s.Decision.Progress
	if p.Ended.IsZero() {
		p.Warnings = extend(p.Warnings, s.notices(s.Members)...)
		p.Ended = s.Now.UTC()
		p.Results = map[string]Result{}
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
