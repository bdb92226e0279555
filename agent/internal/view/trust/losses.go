package trust

import (
	"maps"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/internal/view"
)

// suddenPolls is how many polls in a row must miss most members. A single one can fail because this
// host is busy.
const suddenPolls = 2

// losses are the failures that may only mean that this agent is isolated. A loss stays open until its
// member returns or is removed, or until it is settled.
type losses struct {
	open        map[string]*peer
	recent      map[string]*peer // failed members, open or settled, of which Last may hold an instance
	unexplained int              // open ones whose hosts have refused no connection
	last        time.Time        // when the newest was opened
	newest      time.Time        // the last of their failures, which can be from before a restart
	checked     time.Time        // when time has last ended losses and holds

	missed    int  // polls in a row that most members did not answer
	unheard   bool // no member answered the last poll
	judged    bool // all lost members that are listed have a verdict
	accepting bool // a service port of a lost member accepts connections

	since    time.Time // start of the isolation; zero if there is none
	minority bool      // see Tracker.minority
	lapsed   bool      // a hold has ended during the isolation
}

func (l *losses) sudden() bool { return l.missed >= suddenPolls }

// count sets whether an open loss counts as a sign of a partition. It does not if its host refuses connections.
func (l *losses) count(p *peer, unexplained bool) {
	switch {
	case unexplained && !p.counted:
		l.unexplained++
	case !unexplained && p.counted:
		l.unexplained--
	}
	p.counted = unexplained
}

func (t *Tracker) openLoss(now time.Time, name string, p *peer) {
	t.losses.open[name] = p
	t.losses.last = now
	t.losses.newest = latest(t.losses.newest, p.lost)
	t.losses.judged = false
	t.losses.count(p, true)
	if t.cfg.Measured && !t.isolated && t.visible == 0 && len(t.losses.open) == 1 && !p.unseen() {
		t.settleLoss(name, p) // one of two members is not most of them
	}
}

func (t *Tracker) closeLoss(name string, p *peer) {
	l := &t.losses
	l.count(p, false)
	p.verdict = nil
	t.changes[name] = struct{}{}
	delete(l.open, name)
	if len(l.open) == 0 {
		l.missed = 0
		l.unheard = false
		l.accepting = false
	}
}

func (t *Tracker) settleLoss(name string, p *peer) {
	p.settled = true
	if mark := t.marks.Of(name); mark.Held && mark.Reached != "" && p.verdict != nil && p.lost.After(t.restored) {
		p.last, t.losses.recent[name] = p.verdict, p // Last takes over; see afterSuddenLoss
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

// expireLosses ends the losses and holds whose time is over. It reads them at most ten times in
// Config.Quiet, because there can be thousands.
func (t *Tracker) expireLosses(now time.Time) {
	l := &t.losses
	if len(l.open) == 0 || now.Sub(l.checked) < t.cfg.Quiet/10 {
		return
	}
	l.checked = now
	for name, p := range l.open {
		// An agent that was off has not seen how members went: they may have been removed one by one.
		measured := t.cfg.Measured && p.sawLoss && p.status == view.StatusFailed
		switch {
		case !t.isolated && now.Sub(latest(p.lost, t.restored)) > Burst:
			t.settleLoss(name, p)
		case t.isolated && !measured && now.Sub(p.lost) > Memory:
			t.closeLoss(name, p)
		case p.status != view.StatusFailed && !p.unseen(), !now.Before(t.holdEnd(p)):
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

// withHold adds the hold to the mark of a member. Without evidence yet, all instances are held.
func (t *Tracker) withHold(now time.Time, name string, p *peer, m view.Mark) view.Mark {
	if t.losses.open[name] == nil {
		return t.withLastHold(name, p, m)
	}
	v, until := p.verdict, t.holdEnd(p)
	if !t.cfg.Measured || p.status != view.StatusFailed || !now.Before(until) {
		return m
	}
	switch {
	case v == nil && !p.lost.After(t.restored): // the last run may have found it dead
		return m
	case v == nil && !t.isolated && !t.losses.sudden():
		m.Reason = "held while this agent tests whether it reaches its cluster"
	case v == nil:
		m.Reason = "held while this agent tests the ports of its services"
	case v.Reached != "":
		m.Reason = "held, because its services accept connections"
	case !v.Held || !t.isolated && !p.counted: // its host answers, and nothing runs there
		return m
	default:
		m.Reason = "held, because this agent appears isolated"
	}
	m.Held = true
	m.Until = until
	if v != nil {
		m.Down = v.Down
		m.Reached = v.Reached
	}
	return m
}

// remaining reports whether an isolated agent has had no sign of its lost members for so long that
// it answers for the remaining ones.
func (t *Tracker) remaining(now time.Time) bool {
	l := &t.losses
	return l.minority && l.judged && !l.accepting && !l.unheard && !t.silent &&
		now.Sub(t.holdStart(l.newest)) >= max(t.cfg.HoldLimit, Burst)
}

// Doubt is what the agent must measure.
type Doubt struct {
	// Lost is the number of open losses. With any, the agent polls the members.
	Lost int
	// Sudden means that most members do not answer. The agent then probes the lost members.
	Sudden bool
	// Unheard means that no member answers.
	Unheard bool
	// Since is the start or the oldest loss of an isolation; zero without one.
	Since time.Time
}

// Doubt returns what the agent must measure now.
func (t *Tracker) Doubt() Doubt {
	l := &t.losses
	d := Doubt{Lost: len(l.open), Sudden: len(l.open) > 0 && (l.sudden() || t.isolated), Unheard: l.unheard || t.silent}
	d.Since = l.since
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
		l.missed++
		if l.missed == suddenPolls {
			t.touchLosses()
		}
		return
	}
	l.missed = 0
	if !t.isolated {
		t.settle(began)
	}
}

// Judged records the verdicts about lost members.
func (t *Tracker) Judged(verdicts map[string]Verdict) {
	l := &t.losses
	l.accepting = false
	for name, v := range verdicts {
		p := l.open[name]
		if p == nil {
			continue
		}
		l.accepting = l.accepting || v.Reached != ""
		if p.verdict == nil || *p.verdict != v {
			p.verdict = &v
			t.changes[name] = struct{}{}
		}
	}
	l.judged = true
	for _, p := range l.open {
		l.judged = l.judged && (p.verdict != nil || p.status != view.StatusFailed)
	}
}
