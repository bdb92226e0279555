package trust

import (
	"math"
	"time"

	"github.com/gossip/gossip/agent/service"
)

// Damping sets when members and services count as flapping.
type Damping struct {
	// HalfLife is the half-life of a penalty; 0 turns damping off.
	HalfLife time.Duration
	// Suppress is the penalty above which a member is left out of answers, Reuse the one at which
	// it returns. Each return from failed adds 1.
	Suppress, Reuse float64
	// MaxSuppress is the maximum time that a member is left out after its last return.
	MaxSuppress time.Duration
}

// DefaultDamping suppresses members that returned three times within about two minutes, or that
// continue to return more often than every two minutes. They are left out for about three minutes
// after the last return, at most ten. A single crash or failed restart has no effect.
func DefaultDamping() Damping {
	return Damping{HalfLife: 2 * time.Minute, Suppress: 2, Reuse: 1, MaxSuppress: 10 * time.Minute}
}

// Planned reports whether an operator has taken an instance out of traffic. Its failures and those of
// its member are then expected, and add no penalty.
func Planned(i service.Instance) bool { return i.Drain || i.Status == service.Maintenance }

// overloadedScore is the lowest health score of an overloaded agent. A single lost probe can cause 1.
const overloadedScore = 2

// Health records memberlist's health score of this agent.
func (t *Tracker) Health(now time.Time, score int) {
	if score >= overloadedScore {
		t.impaired = now
	}
}

// penalizes reports whether the return of a failed member adds to its penalty. The suspicion begins
// before the failure, so an earlier fault of this agent may be the cause, too.
func (t *Tracker) penalizes(p *peer) bool {
	return !p.planned && !t.isolated && t.impaired.Before(p.mark.Since.Add(-t.cfg.Quiet))
}

// Undamp forgets the penalty of a member.
func (t *Tracker) Undamp(name string) {
	if p := t.peers[name]; p != nil {
		p.penalty = Penalty{}
		t.touch(name, p)
	}
}

// Penalty is the penalty for the flapping of a member or a service. The zero value is none.
type Penalty struct {
	value float64
	at    time.Time // when it had that value
	since time.Time // of the suppression; zero if there is none
}

// Add counts a return from a failure.
func (p *Penalty) Add(now time.Time, d Damping) {
	if d.HalfLife <= 0 {
		return
	}

	_, _, suppressed := p.Suppressed(now, d)
	// The ceiling is the penalty that takes MaxSuppress to decay to Reuse.
	ceiling := d.Reuse * math.Exp2(float64(d.MaxSuppress)/float64(d.HalfLife))
	p.value = math.Min(p.valueAt(now, d)+1, ceiling)
	p.at = now

	switch {
	case suppressed: // still suppressed
	case p.value > d.Suppress:
		p.since = now
	default:
		p.since = time.Time{}
	}
}

// valueAt returns the penalty at a time, after its decay.
func (p *Penalty) valueAt(now time.Time, d Damping) float64 {
	if p.value == 0 {
		return 0
	}
	return p.value * math.Exp2(-float64(now.Sub(p.at))/float64(d.HalfLife))
}

// Suppressed returns since when and, without further returns, until when it is suppressed, and
// whether it is suppressed now.
func (p *Penalty) Suppressed(now time.Time, d Damping) (since, until time.Time, out bool) {
	if p.since.IsZero() || d.HalfLife <= 0 {
		return time.Time{}, time.Time{}, false
	}
	until = p.at.Add(time.Duration(math.Log2(p.value/d.Reuse) * float64(d.HalfLife)))
	return p.since, until, now.Before(until)
}

// forgotten is the penalty below which a member has none.
const forgotten = 0.05

// forgiven reports whether there is no penalty any more.
func (p *Penalty) forgiven(now time.Time, d Damping) bool {
	_, _, suppressed := p.Suppressed(now, d)
	return !suppressed && (p.value == 0 || d.HalfLife <= 0 || p.valueAt(now, d) < forgotten)
}
