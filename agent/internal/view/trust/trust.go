package trust

import (
	"net/netip"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/view"
)

// Memory is how long a lost member counts as known. A loss that has led to no isolation within Burst
// is settled.
const (
	Memory = 10 * time.Minute
	Burst  = time.Minute
)

// Config sets up a Tracker.
type Config struct {
	// Quiet is how long no member must be heard before the agent counts as isolated; 0 turns the
	// check off.
	Quiet   time.Duration
	Damping Damping
	// Measured means that the caller reports polls and probes; see Tracker.Polled and
	// Tracker.SetVerdicts. Without it, the Tracker holds no member.
	Measured bool
	// HoldLimit is how long a member is held; 0 means not at all.
	HoldLimit time.Duration
	// StoppedLimit extends HoldLimit for the last instances on a host whose agent has stopped; see
	// LastInstanceHolds.Limit. 0 does not.
	StoppedLimit time.Duration
}

// Tracker tells real failures of members from an isolation of this agent, and finds members that flap.
// It follows the list of members and their signs of life. A failure begins as an open loss, which may
// only mean that this agent is isolated, and is settled once it counts as real.
//
// It is not safe for concurrent use. Times must not go backwards.
type Tracker struct {
	cfg     Config
	local   string
	members []*view.Member
	peers   map[string]*peer // members with a mark, a penalty or a loss
	visible int              // other members alive or leaving
	failed  int

	contact    time.Time // last sign of life of another member
	refused    time.Time // last refusal by another member's host
	awake      time.Time // silence before this time does not count
	joined     time.Time // when the first other member appeared
	closed     time.Time // when a host last closed the watch connection
	impaired   time.Time // when this agent was last overloaded, paused or isolated
	ticked     time.Time
	restored   time.Time // when the members from before a restart were added
	isolated   bool
	silent     bool      // no member has been heard for Config.Quiet
	evidence   string    // why the agent appears isolated
	clearSince time.Time // since when there is no evidence of isolation

	lost   times // of members that vanished within Memory
	losses losses

	newcomers map[string]time.Time // when each service got its last one; see newcomers.go

	marks   view.Marks          // of the last assessment
	changes map[string]struct{} // peers whose mark may have changed since
	swept   time.Time           // when peers without a reason to be kept were last removed
}

// peer is the information about another member that its record does not contain.
type peer struct {
	mark                view.Mark // Since and Reason of its status; empty while alive
	status              view.Status
	lost                time.Time // when it vanished; zero if it did not, or left
	unexplained         bool      // among the unexplained losses
	sawLoss             bool      // it was lost while this agent ran, not during a restart
	settled             bool      // it failed while this agent reached its cluster
	verdict             *Verdict  // nil until the ports of its instances have been probed
	lastInstanceVerdict *Verdict  // of LastInstanceHolds; nil until its first verdict
	refused             time.Time // when its host refused a connection; zero after a sign of life
	firstRefused        time.Time // the first of these refusals
	planned             bool      // it failed during a drain or maintenance
	penalty             Penalty

	// Only for members that are known from before a restart:
	addr  netip.AddrPort
	until time.Time // when it is forgotten; zero for all other members
}

// New returns a tracker for the agent with the name local.
func New(cfg Config, local string) *Tracker {
	return &Tracker{
		cfg:     cfg,
		local:   local,
		peers:   map[string]*peer{},
		changes: map[string]struct{}{},
		losses:  losses{open: map[string]*peer{}, recent: map[string]*peer{}},

		newcomers: map[string]time.Time{},
	}
}

// Quiet sets Config.Quiet.
func (t *Tracker) Quiet(d time.Duration) { t.cfg.Quiet = d }

// Known is a member that the agent knew before it restarted.
type Known struct {
	Name string
	Addr netip.AddrPort
	// Lost is when the member failed; if it was alive until the restart, the time of the restart.
	Lost time.Time
	// Until is when the member is forgotten if it is not seen again.
	Until time.Time
	// Settled means that it failed while the agent reached its cluster.
	Settled bool
	// Isolating means that it was lost in an isolation that lasted until the restart, or not yet.
	Isolating bool
}

// Restore adds members from before a restart. Until they are seen again they count as vanished.
func (t *Tracker) Restore(now time.Time, members []Known) {
	t.awake = now
	t.restored = now
	for _, m := range members {
		// If the loss of this member was part of an isolation in the last run, that isolation
		// continues, even if the hosts refuse connections.
		if m.Isolating {
			t.losses.minority = true
		}
		if t.peers[m.Name] != nil {
			continue
		}

		p := t.peer(m.Name, view.StatusNone)
		p.lost = m.Lost
		p.mark.Since = m.Lost
		p.addr = m.Addr
		p.until = m.Until
		p.settled = m.Settled
		p.sawLoss = m.Isolating && m.Lost.Before(now) // the last run saw it fail
		t.lost.add(p.lost)
		if !m.Settled { // not known as an ordinary failure, so it may be a sign of an isolation
			t.openLoss(now, m.Name, p)
		}
	}
}

// Disown forgets a member that was removed, or that belongs to another cluster.
func (t *Tracker) Disown(name string) {
	p := t.peers[name]
	if p == nil || visible(p.status) {
		return
	}
	t.lost.remove(p.lost)
	t.closeLoss(name, p)
	delete(t.losses.recent, name)
	delete(t.peers, name)
	t.changes[name] = struct{}{}
}

// Contact records a sign of life from another member. The name may be empty if it is not known.
func (t *Tracker) Contact(now time.Time, name string) {
	if now.After(t.contact) {
		t.contact = now
	}
	if p := t.peers[name]; p != nil && !p.refused.IsZero() {
		p.refused = time.Time{}
		t.touch(name, p)
	}
}

// Refused records that the host at an address refused a connection to its gossip port.
func (t *Tracker) Refused(now time.Time, addr netip.AddrPort) {
	for _, m := range t.members {
		if m.Name == t.local || m.AddrPort() != addr || m.Status == view.StatusLeft {
			continue
		}
		t.refused = now
		p := t.peer(m.Name, m.Status)
		p.refuse(now)
		t.touch(m.Name, p)
	}

	for _, p := range t.peers {
		if p.unseen() && p.addr == addr {
			t.refused = now
			p.refuse(now)
			t.losses.count(p, false)
		}
	}
}

// Members records the changes in a newer list, which is sorted by name. Members that have not changed
// must be the same pointers. It reports whether a member has failed that was alive or leaving.
func (t *Tracker) Members(now time.Time, members []*view.Member) (lost bool) {
	old := t.members
	t.members = members
	for was, is := range view.Changes(old, members) {
		switch {
		case is == nil:
			t.statusChanged(now, was.Name, was.Status, view.StatusNone)
		case was == nil:
			t.statusChanged(now, is.Name, view.StatusNone, is.Status)
		default:
			t.statusChanged(now, is.Name, was.Status, is.Status)
			if p := t.peers[is.Name]; p != nil && is.Status == view.StatusFailed {
				lost = lost || visible(was.Status)
				t.noteFailedInstances(p, was.Status, is)
			}
		}
	}
	return lost
}

// noteFailedInstances records whether the failure of a member was planned. If the member was alive,
// and has an instance that could serve, that may be held as the last one of its service.
func (t *Tracker) noteFailedInstances(p *peer, was view.Status, m *view.Member) {
	instances, _ := m.Instances()
	p.planned = was == view.StatusLeaving || slices.ContainsFunc(instances, Planned)

	holdsEnabled := t.cfg.Measured && t.cfg.HoldLimit > 0
	if holdsEnabled && was == view.StatusAlive && slices.ContainsFunc(instances, mayServe) {
		p.lastInstanceVerdict = nil
		t.losses.recent[m.Name] = p
	}
}

// statusChanged records that the status of another member has changed. It updates the numbers of members,
// and the mark, penalty and loss of this one. StatusNone means that the member is not in the list.
func (t *Tracker) statusChanged(now time.Time, name string, was, is view.Status) {
	if name == t.local || was == is {
		return
	}

	// Until now there was no other member to hear, so earlier silence does not count.
	if t.visible+t.failed == 0 {
		t.awake = now
		t.joined = now
	}
	delete(t.losses.recent, name)
	t.count(was, -1)
	t.count(is, 1)

	p := t.peer(name, is)
	lostBefore := p.lost
	t.applyStatus(now, name, p, was, is)

	// applyStatus may have changed when the member was lost. Keep the list of these times in step.
	if !p.lost.Equal(lostBefore) {
		t.lost.remove(lostBefore)
		t.lost.add(p.lost)
	}
	if p.lost.IsZero() { // it has returned or left, or was never lost
		p.settled = false
		t.closeLoss(name, p)
	}
	t.touch(name, p)
}

// applyStatus gives a peer its new status, with the mark and the time of loss that follow from it. A
// return from a failure can add a penalty, and a new failure opens a loss.
func (t *Tracker) applyStatus(now time.Time, name string, p *peer, was, is view.Status) {
	fromLastRun := p.unseen()
	previousSince := p.mark.Since
	p.status = is
	p.until = time.Time{}

	switch is {
	case view.StatusAlive:
		if was == view.StatusFailed && t.penalizes(p) {
			p.penalty.Add(now, t.cfg.Damping)
		}
		p.mark = view.Mark{}
		p.lost = time.Time{}
		p.refused = time.Time{}
		t.contact = now // a member reported it
	case view.StatusLeaving:
		p.mark = view.Mark{Since: now, Reason: "it announced its leave"}
		p.lost = time.Time{}
	case view.StatusLeft:
		p.mark = view.Mark{Since: now}
		switch was {
		case view.StatusFailed:
			p.mark.Reason = "it had failed, and was removed with force-leave"
		case view.StatusAlive, view.StatusLeaving:
			p.mark.Reason = "it announced its leave"
		}
		p.lost = time.Time{}
	case view.StatusFailed:
		p.mark = view.Mark{Since: now, Reason: "no answer to probes"}
		if visible(was) {
			p.lost = now
			p.settled = false
			p.sawLoss = true
			t.openLoss(now, name, p)
			if was == view.StatusLeaving { // it was about to go, so this is no sign of an isolation
				t.settleLoss(name, p)
			}
		} else if fromLastRun { // Restore has recorded the loss with its time
			p.mark.Since = previousSince
		}
	case view.StatusNone:
		// A failed member that is dropped from the list still counts as lost.
		p.mark = view.Mark{}
		if visible(was) {
			p.lost = time.Time{}
		}
	}
}

// touch records that a peer has changed.
func (t *Tracker) touch(name string, p *peer) {
	t.changes[name] = struct{}{}
	// A peer that is no longer in the list keeps the explanation that it had.
	if t.losses.open[name] != nil && p.status != view.StatusNone {
		t.losses.count(p, !p.explainedByRefusal(p.lost))
	}
}

// present reports whether the member should give signs of life.
func (p *peer) present() bool {
	return visible(p.status) || p.status == view.StatusFailed || p.unseen()
}

// unseen reports whether the member is known from before a restart only.
func (p *peer) unseen() bool { return !p.until.IsZero() }

func visible(s view.Status) bool { return s == view.StatusAlive || s == view.StatusLeaving }

func (t *Tracker) count(s view.Status, n int) {
	switch {
	case visible(s):
		t.visible += n
	case s == view.StatusFailed:
		t.failed += n
	}
}

func (t *Tracker) peer(name string, status view.Status) *peer {
	p := t.peers[name]
	if p == nil {
		p = &peer{status: status}
		t.peers[name] = p
	}
	return p
}

// Tick reports that this process runs. Call it at least every half of Config.Quiet. After a longer
// pause, the process did not run and could not hear other members.
func (t *Tracker) Tick(now time.Time) {
	if !t.ticked.IsZero() && now.Sub(t.ticked) > t.cfg.Quiet/2 {
		t.awake = now
		t.impaired = now
	}
	t.ticked = now
}

// Assess returns how reliable the view is at a time, and the marks of the members. The result can change
// without new events. synced means that the agent has found its cluster since its start.
func (t *Tracker) Assess(now time.Time, synced bool) view.Assessment {
	t.sweep(now)
	t.lost.expire(now.Add(-Memory))
	if synced { // before that, members are missing because the agent has just started
		t.updateIsolation(now)
		t.expireLosses(now)
	}

	known := 1 + t.visible + len(t.lost) // this agent, the live members, and the recently lost ones
	c := view.Confidence{
		LastContact: t.contact,
		Confidence: api.Confidence{
			Synced:       synced,
			Isolated:     t.isolated,
			Evidence:     t.evidence,
			Measured:     t.cfg.Measured,
			VisibleShare: float64(1+t.visible) / float64(known),
		},
	}
	if t.isolated && t.cfg.Measured {
		// Remaining: after a long isolation, the agent answers for the members that remain.
		// Lapsed: until then, readers are warned if members that may be alive are not held any more.
		c.Remaining = t.remaining(now)
		c.Lapsed = t.losses.lapsed && !c.Remaining
	}
	return view.Assessment{Confidence: c, Marks: t.assessMembers(now)}
}

// sweepInterval is how often peers without information are removed.
const sweepInterval = time.Minute

func (t *Tracker) sweep(now time.Time) {
	if now.Sub(t.swept) < sweepInterval {
		return
	}
	t.swept = now
	t.forgetNewcomers(now)
	for name, p := range t.peers {
		t.forget(now, name, p)
	}
}

// forget removes a peer if nothing is known beyond its record.
func (t *Tracker) forget(now time.Time, name string, p *peer) {
	hasStatusMark := p.status != view.StatusNone && p.status != view.StatusAlive
	awaitedSinceRestart := now.Before(p.until)
	if hasStatusMark || awaitedSinceRestart || t.losses.open[name] != nil {
		return
	}

	// A member that is not listed gives no sign of life, which would end its refusal.
	if p.status == view.StatusNone {
		p.until = time.Time{}
		p.refused = time.Time{}
	}
	if now.Sub(p.lost) > Memory && p.refused.IsZero() && p.penalty.forgiven(now, t.cfg.Damping) {
		delete(t.peers, name)
	}
}

// assessMembers returns the marks of all members. It computes only those of peers that have changed,
// or whose suppression has ended.
func (t *Tracker) assessMembers(now time.Time) view.Marks {
	for _, name := range t.marks.Suppressed() {
		if !now.Before(t.marks.Of(name).Until) {
			t.changes[name] = struct{}{}
		}
	}
	if len(t.changes) == 0 {
		return t.marks
	}

	marks := make(map[string]view.Mark, len(t.changes))
	for name := range t.changes {
		marks[name] = view.Mark{} // deletes the mark of a forgotten peer
		if p := t.peers[name]; p != nil {
			marks[name] = t.withHold(now, name, p, t.mark(now, p))
			t.forget(now, name, p) // only if nothing about the peer needs to be remembered
		}
	}

	clear(t.changes)
	t.marks = t.marks.With(marks)
	return t.marks
}

// mark returns the mark of a peer without a hold. A live member has one only while it flaps.
func (t *Tracker) mark(now time.Time, p *peer) view.Mark {
	switch {
	case p.status == view.StatusNone:
		return view.Mark{}
	case p.status == view.StatusFailed && !p.refused.IsZero():
		m := p.mark
		m.Reason = "its host refuses connections, so only the agent is gone"
		return m
	case p.status == view.StatusAlive:
		since, until, suppressed := p.penalty.Suppressed(now, t.cfg.Damping)
		if !suppressed {
			return view.Mark{}
		}
		return view.Mark{Since: since, Reason: "flapping", Suppressed: true, Until: until}
	default:
		return p.mark
	}
}
