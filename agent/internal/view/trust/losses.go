package trust

import (
	"maps"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/internal/view"
)

// minMissedPolls is how many polls in a row must miss most members. A single one can fail because this
// host is busy.
const minMissedPolls = 2

// losses are the failures that may only mean that this agent is isolated. A loss stays open until its
// member returns or is removed, or until it is settled: accepted as a real failure of that member.
type losses struct {
	open        map[string]*peer
	recent      map[string]*peer // failed members, open or settled, of which LastInstanceHolds may hold an instance
	unexplained int              // open ones whose hosts have refused no connection
	lastOpened  time.Time        // when the newest was opened
	newest      time.Time        // the last of their failures, which can be from before a restart
	checked     time.Time        // when expireLosses last read the open ones

	missedPolls int  // polls in a row that most members did not answer
	unheard     bool // no member answered the last poll
	allProbed   bool // all lost members that are listed have a verdict
	accepting   bool // a service port of a lost member accepts connections

	since    time.Time // start of the isolation; zero if there is none
	minority bool      // this agent is in the smaller part of its cluster
	lapsed   bool      // a hold has ended during the isolation
}

// majoritySilent reports whether most members have missed enough polls in a row to count as lost.
func (l *losses) majoritySilent() bool { return l.missedPolls >= minMissedPolls }

// count sets whether an open loss counts as a sign of a partition. It does not if its host refuses connections.
func (l *losses) count(p *peer, unexplained bool) {
	switch {
	case unexplained && !p.unexplained:
		l.unexplained++
	case !unexplained && p.unexplained:
		l.unexplained--
	}
	p.unexplained = unexplained
}

// openLoss records the failure of a member as a possible sign of an isolation.
func (t *Tracker) openLoss(now time.Time, name string, p *peer) {
	t.losses.open[name] = p
	t.losses.lastOpened = now
	t.losses.newest = latest(t.losses.newest, p.lost)
	t.losses.allProbed = false
	t.losses.count(p, true)

	onlyOtherMember := t.visible == 0 && len(t.losses.open) == 1 && !p.unseen()
	if t.cfg.Measured && !t.isolated && onlyOtherMember {
		t.settleLoss(name, p) // one of two members is not most of them
	}
}

// closeLoss ends an open loss. With the last one, the results of polls and probes are dropped.
func (t *Tracker) closeLoss(name string, p *peer) {
	l := &t.losses
	l.count(p, false)
	p.verdict = nil
	t.changes[name] = struct{}{}
	delete(l.open, name)
	if len(l.open) == 0 {
		l.missedPolls = 0
		l.unheard = false
		l.accepting = false
	}
}

// settleLoss accepts a loss as a real failure. If the member was lost in this run, and is held because
// its ports accept, its instances may still be held as the last ones of their services.
func (t *Tracker) settleLoss(name string, p *peer) {
	p.settled = true
	mark := t.marks.Of(name)
	heldForOpenPorts := mark.Held && mark.Reached != "" && p.verdict != nil
	if heldForOpenPorts && p.lost.After(t.restored) {
		p.lastInstanceVerdict = p.verdict
		t.losses.recent[name] = p
	}
	t.closeLoss(name, p)
}

// settle settles the losses up to a time.
func (t *Tracker) settle(upTo time.Time) {
	for name, p := range t.losses.open {
		if !p.lost.After(upTo) {
			t.settleLoss(name, p)
		}
	}
}

func (t *Tracker) touchLosses() {
	for name := range t.losses.open {
		t.changes[name] = struct{}{}
	}
}

// expireLosses checks the time limits of the open losses, which are the failures of members that may
// be due to an isolation of this agent. It reads them at most ten times in Config.Quiet, because
// there can be thousands.
func (t *Tracker) expireLosses(now time.Time) {
	l := &t.losses
	if len(l.open) == 0 || now.Sub(l.checked) < t.cfg.Quiet/10 {
		return
	}
	l.checked = now

	for name, p := range l.open {
		// A loss is measured if this agent probes ports, and saw the member fail. Members that vanished
		// while the agent was off may instead have been removed one by one.
		measured := t.cfg.Measured && p.sawLoss && p.status == view.StatusFailed
		noLongerListed := p.status != view.StatusFailed && !p.unseen()
		switch {
		case !t.isolated && now.Sub(latest(p.lost, t.restored)) > Burst:
			// No isolation has followed within Burst, so this is an ordinary failure.
			t.settleLoss(name, p)
		case t.isolated && !measured && now.Sub(p.lost) > Memory:
			// A loss that this agent has not measured counts only for Memory.
			t.closeLoss(name, p)
		case noLongerListed || !now.Before(t.holdEnd(p)):
			// The loss stays open, but the member cannot be held any longer.
			l.lapsed = t.isolated
			if t.marks.Of(name).Held {
				t.changes[name] = struct{}{}
			}
		}
	}
}

// holdStart returns when the hold of a member begins that was lost at a time. Failures precede the
// isolation that they prove, so it begins with that. For a loss from before a restart it does not, or each
// restart would trust the old results of checks anew.
func (t *Tracker) holdStart(lost time.Time) time.Time {
	if !lost.After(t.restored) {
		return lost
	}
	return latest(lost, t.losses.since)
}

// holdEnd returns until when the last results of a lost member's checks are trusted.
func (t *Tracker) holdEnd(p *peer) time.Time { return t.holdStart(p.lost).Add(t.cfg.HoldLimit) }

// withHold returns the mark of a member, with a hold if its instances should keep their traffic although
// it has failed. That is for an open loss: a failure that may be due to an isolation of this agent.
// All instances are held until their ports have been probed, and then the verdict decides. After any
// other failure, only the last instances of a service can be held.
func (t *Tracker) withHold(now time.Time, name string, p *peer, mark view.Mark) view.Mark {
	if t.losses.open[name] == nil {
		return t.withLastHold(name, p, mark)
	}
	until := t.holdEnd(p)
	if !t.cfg.Measured || p.status != view.StatusFailed || !now.Before(until) {
		return mark
	}

	reason, held := t.holdReason(p)
	if !held {
		return mark
	}

	mark.Held = true
	mark.Reason = reason
	mark.Until = until
	if p.verdict != nil {
		mark.Down = p.verdict.Down
		mark.Reached = p.verdict.Reached
	}
	return mark
}

// holdReason decides whether the instances of a lost member keep their traffic, and returns the reason
// that users see.
func (t *Tracker) holdReason(p *peer) (reason string, held bool) {
	if p.verdict == nil { // its ports have not been probed yet
		switch {
		case !p.lost.After(t.restored):
			// It was lost before this agent restarted, and the last run may have found it dead.
			return "", false
		case !t.isolated && !t.losses.majoritySilent():
			return "held while this agent tests whether it reaches its cluster", true
		}
		return "held while this agent tests the ports of its services", true
	}

	switch {
	case p.verdict.Reached != "":
		return "held, because its services accept connections", true
	case !p.verdict.Held:
		return "", false
	case !t.isolated && !p.unexplained:
		// Its host refuses connections, and no port accepts, so nothing runs there.
		return "", false
	}
	return "held, because this agent appears isolated", true
}

// remaining reports whether an isolated agent has had no sign of its lost members for so long that
// it answers for the remaining ones.
func (t *Tracker) remaining(now time.Time) bool {
	l := &t.losses
	noPortAccepts := l.allProbed && !l.accepting
	hearsOthers := !l.unheard && !t.silent
	if !l.minority || !noPortAccepts || !hearsOthers {
		return false
	}
	return now.Sub(t.holdStart(l.newest)) >= max(t.cfg.HoldLimit, Burst)
}

// OpenLosses summarizes the open losses, from which the agent decides what to measure.
type OpenLosses struct {
	// Lost is the number of open losses. With any, the agent polls the members.
	Lost int
	// MajorityLost means that most members do not answer. The agent then probes the lost members.
	MajorityLost bool
	// Unheard means that no member answers.
	Unheard bool
	// Since is the start or the oldest loss of an isolation; zero without one.
	Since time.Time
}

// OpenLosses returns what the agent must measure now.
func (t *Tracker) OpenLosses() OpenLosses {
	l := &t.losses
	d := OpenLosses{
		Lost:         len(l.open),
		MajorityLost: len(l.open) > 0 && (l.majoritySilent() || t.isolated),
		Unheard:      l.unheard || t.silent,
		Since:        l.since,
	}
	for _, p := range l.open {
		if t.isolated && p.lost.Before(d.Since) {
			d.Since = p.lost
		}
	}
	return d
}

// Lost returns the names of the members with an open loss, sorted.
func (t *Tracker) Lost() []string { return slices.Sorted(maps.Keys(t.losses.open)) }

// Polled records the result of a poll that began at a time. If half of the members answer, the losses
// until then are settled. During an isolation they stay open, because members return one by one.
func (t *Tracker) Polled(began time.Time, poll Poll) {
	l := &t.losses
	if len(l.open) == 0 {
		return
	}

	l.unheard = poll.Answered == 0 && !t.contact.After(began)
	if poll.Outcome() != Majority {
		l.missedPolls++
		if l.missedPolls == minMissedPolls {
			t.touchLosses()
		}
		return
	}

	l.missedPolls = 0
	if !t.isolated {
		t.settle(began)
	}
}

// SetVerdicts records which instances of lost members are held, after their ports have been probed.
func (t *Tracker) SetVerdicts(verdicts map[string]Verdict) {
	l := &t.losses
	l.accepting = false
	for name, v := range verdicts {
		p := l.open[name]
		if p == nil {
			continue // the loss has ended meanwhile
		}
		l.accepting = l.accepting || v.Reached != ""
		if p.verdict == nil || *p.verdict != v {
			p.verdict = &v
			t.changes[name] = struct{}{}
		}
	}

	l.allProbed = true
	for _, p := range l.open {
		if p.verdict == nil && p.status == view.StatusFailed {
			l.allProbed = false
		}
	}
}
