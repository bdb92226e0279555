package decide

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
)

// Member is a member of a rollout as the deciding agent sees it now.
type Member struct {
	Name    string
	Wave    int
	Up      bool // alive, runs gossip, and answers
	Left    bool // on purpose
	Serving bool
	// Critical means that the checks keep an instance out of traffic.
	Critical bool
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
}

// Decision is the next step of a driver.
type Decision struct {
	Progress Progress
	// Promote asks to make the candidate the stable value.
	Promote bool
	// Confirm, unless empty, must answer before the decision takes effect, and so must most agents.
	// The view shows a partition only after seconds.
	Confirm []string
	// Wake is when to decide again if nothing changes; zero means never.
	Wake time.Time
}

// Driver has the timers of the agent that drives a rollout. After a restart, they begin again.
type Driver struct {
	silent   map[string]time.Time // since when a member is not up
	changing map[string]time.Time // since when a member is out
	watching time.Time            // since when the wave is complete
	wave     int                  // that is watched
}

// step is one call of Decide.
type step struct {
	Rollout
	Cluster
	Decision
	timers *Driver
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
		if p.Attempt != r.Order.Attempt || r.Order.Action == api.RolloutAbort {
			p.Back = nil
		}
		p.Seq, p.Halt, p.Attempt = r.Order.Seq, "", r.Order.Attempt
	}
	p.Waits = ""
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
	p, d := &s.Decision.Progress, s.timers
	p.Admit = slices.DeleteFunc(slices.Clone(p.Admit), func(name string) bool {
		r := s.Report(name)
		return !r.updating() && s.reported(r) || s.excused(s.member(name))
	})
	p.Return = slices.DeleteFunc(slices.Clone(p.Return), func(name string) bool { return !s.Report(name).Busy() })
	silent, changing := map[string]time.Time{}, map[string]time.Time{}
	for _, m := range s.Members {
		if !m.Up {
			silent[m.Name] = cmp.Or(d.silent[m.Name], s.Now)
		}
		if s.out(m) {
			changing[m.Name] = cmp.Or(d.changing[m.Name], s.Now)
		}
	}
	d.silent, d.changing = silent, changing
}

func (s *step) member(name string) Member {
	if i := slices.IndexFunc(s.Members, func(m Member) bool { return m.Name == name }); i >= 0 {
		return s.Members[i]
	}
	return Member{Name: name}
}

// reported is whether a member needs no further admission in this attempt.
func (s *step) reported(r Report) bool {
	return r.Phase == api.PhaseUpdated || r.Phase != api.PhaseWaiting && r.Attempt >= s.Decision.Progress.Attempt
}

// excused reports whether the rollout continues without a member that is not up.
func (s *step) excused(m Member) bool {
	ordered := slices.Contains(s.Order.Excused, m.Name) && !slices.Contains(s.Decision.Progress.Back, m.Name)
	return !m.Up && (ordered || m.Left && s.Report(m.Name).Phase == api.PhaseUpdated)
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
	limit := 2*duration(s.Plan.Options.Drain) + 2*s.Plan.Timeout() + 3*s.Plan.BalancerWait() + maxPatience
	switch {
	case s.passed(s.timers.silent[m.Name], s.Plan.Patience()):
		return fmt.Sprintf("no answer for %v", s.Plan.Patience())
	case s.passed(s.timers.changing[m.Name], limit):
		return fmt.Sprintf("no result after %v", limit)
	}
	return ""
}

// judge is the gate.
func (s *step) judge() {
	p := &s.Decision.Progress
	failure := s.failure()
	switch {
	case s.Order.Action == api.RolloutAbort:
		p.State, p.Cause = api.RolloutRollingBack, "aborted on "+s.Order.By
		if failure != "" {
			p.Cause += " after " + failure
		}
	case s.Rival != "":
		p.State, p.Cause = api.RolloutRollingBack, "rollout "+s.Rival+" of the same key was started earlier"
	case failure != "":
		s.fail(failure)
	}
}

func (s *step) fail(cause string) {
	if p := &s.Decision.Progress; s.Plan.pauses() {
		p.Halt = cmp.Or(p.Halt, cause)
	} else {
		p.State, p.Cause = api.RolloutRollingBack, cause
	}
}

func (s *step) failure() string {
	for _, m := range s.Members {
		r := s.Report(m.Name)
		if r.Error != "" && s.reported(r) {
			return m.Name + " failed: " + r.Error
		}
		if s.out(m) || r.Phase == api.PhaseUpdated && !s.excused(m) {
			if why := s.lost(m); why != "" {
				return m.Name + " failed: " + why
			}
		}
	}
	return ""
}

// census sorts the members for advance.
type census struct {
	due             []Member // in this wave or an earlier one, and not yet admitted
	updated, silent []string
	out, serving    int
	proven          bool // the candidate has passed the checks of a member
}

func (s *step) census() (c census) {
	for _, m := range s.Members {
		// A member may still be drained by the rollout before, which a write of the key has ended.
		r, out := s.Report(m.Name), s.out(m) || m.Up && s.Reports[m.Name].Changing()
		c.out += count(out)
		c.proven = c.proven || r.Phase == api.PhaseUpdated && !r.Unhealthy
		c.serving += count(m.Up && m.Serving && !out)
		switch {
		case s.excused(m):
		case !m.Up && (out || r.Phase == api.PhaseUpdated):
			c.silent = append(c.silent, m.Name)
		case out || !m.Up:
		case r.Phase == api.PhaseUpdated:
			c.updated = append(c.updated, m.Name)
		case m.Wave <= s.Decision.Progress.Wave:
			c.due = append(c.due, m)
		}
	}
	return c
}

// advance admits members, begins the next wave, or promotes. It reports whether a wave is under watch.
func (s *step) advance() (watching bool) {
	p, d, c := &s.Decision.Progress, s.timers, s.census()
	switch {
	case len(c.silent) > 0:
		p.Waits = "waiting for " + some(c.silent) + ": no answer"
		return false
	case s.Blocked != "":
		p.Waits = s.Blocked
		return false
	case len(c.due) > 0 || c.out > 0:
		s.admit(c)
		return false
	case len(c.updated) == 0 && p.Wave >= s.Plan.Waves:
		p.Halt = "no selected member is up, so none has tested the candidate"
		return false
	case !c.proven && p.Wave >= s.Plan.Waves:
		s.fail("the candidate has passed on no member: " + some(c.updated) + " stayed critical")
		return false
	}
	if d.watching.IsZero() || d.wave != p.Wave {
		d.watching, d.wave = s.Now, p.Wave
	}
	switch {
	case len(c.updated) == 0: // the next member that is up takes the place of the first wave
		if i := slices.IndexFunc(s.Members, func(m Member) bool { return m.Up }); i >= 0 {
			c.due = s.Members[i : i+1]
			s.admit(c)
		} else {
			p.Wave = s.Plan.Waves
		}
	case !s.passed(d.watching, s.Plan.Watch()):
		p.Waits = fmt.Sprintf("watching wave %d for %v", p.Wave, s.Plan.Watch())
	case p.Wave < s.Plan.Waves:
		s.Confirm = c.updated
		if c.due = s.untilHealthy(p.Wave + 1); c.proven || c.due == nil {
			p.Wave++
			c = s.census()
		}
		s.admit(c)
	default:
		s.Promote, s.Confirm = true, c.updated
	}
	return true
}

// untilHealthy returns the remaining members of a wave up to the first that is not critical, or nil if
// all are. While the candidate has passed nowhere, they go ahead, and are watched as the first wave is.
func (s *step) untilHealthy(wave int) (list []Member) {
	for _, m := range s.Members {
		if m.Up && m.Wave <= wave && s.Report(m.Name).Phase != api.PhaseUpdated {
			if list = append(list, m); !m.Critical {
				return list
			}
		}
	}
	return nil
}

// admit fills the free places. The last serving member waits for the others, unless all may be out at once.
func (s *step) admit(c census) {
	p := &s.Decision.Progress
	for _, m := range c.due {
		if c.out >= s.Plan.Limit || m.Serving && c.serving == 1 && c.out > 0 && s.Plan.Limit < len(s.Members) {
			return
		}
		c.out, c.serving = c.out+1, c.serving-count(m.Serving)
		p.Admit, s.Confirm = append(p.Admit, m.Name), append(s.Confirm, m.Name)
		if slices.Contains(s.Order.Excused, m.Name) {
			p.Back = union(p.Back, []string{m.Name})
		}
	}
}

// rollBack returns the members within the limit. Members that do not come back healthy keep their
// places, so that a stable value that no longer works does not take the rest down.
func (s *step) rollBack() {
	p := &s.Decision.Progress
	var due, broken []string
	out := 0
	for _, m := range s.Members {
		switch r := s.Report(m.Name); {
		case s.out(m):
			out += count(s.lost(m) == "")
		case r.Phase == api.PhaseReturnFailed && !m.Serving && !slices.Contains(s.Order.Excused, m.Name):
			broken = append(broken, m.Name)
		case !m.Up:
		case r.Phase == api.PhaseFailed:
			due = slices.Insert(due, 0, m.Name)
		case r.Phase == api.PhaseUpdated:
			due = append(due, m.Name)
		}
	}
	free := min(len(due), s.Plan.Limit-out-len(broken))
	switch p.Halt = ""; {
	case free > 0:
		p.Return, s.Confirm = append(p.Return, due[:free]...), due[:free]
	case out > 0:
	case len(due) > 0:
		p.Halt = "the rollback has stopped, because the stable value fails on " + some(broken) + "; the cause was: " + p.Cause
	default:
		s.end(api.RolloutRolledBack)
	}
}

// maxErrors limits the errors of members in the last Progress.
const maxErrors = 20

func (s *step) end(state api.RolloutState) {
	p := &s.Decision.Progress
	if p.Ended.IsZero() {
		p.Ended, p.Results = s.Now.UTC(), map[string]Result{}
		errs := 0
		for _, m := range s.Members {
			if r := s.Report(m.Name); r.Phase != api.PhaseWaiting {
				result := r.result(state)
				if errs += count(result.Error != ""); errs > maxErrors {
					result.Error = ""
				}
				p.Results[m.Name] = result
			}
		}
	}
	p.State, p.Admit, p.Return, p.Halt, p.Waits, s.Wake = state, nil, nil, "", "", time.Time{}
}
