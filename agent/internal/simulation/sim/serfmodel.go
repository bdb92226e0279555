package sim

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/state"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/wire"
	"github.com/gossip/gossip/agent/internal/wire/lamport"
)

// serfModel implements the rules of package state for members, intents and user events with small
// tables: five bytes for each member, where a state machine needs 260. It supports neither queries
// nor tags. A test checks that clusters of models and of state machines send the same packets.
type serfModel struct {
	n     *node
	cfg   state.Config
	rand  *rand.Rand
	phase state.Phase
	modelState
	counts  state.Counts
	hash    uint64 // of the live members
	intents map[int32]modelIntent
	gone    map[int32]instant // when memberlist reported that the member is gone
	leaving map[int32]instant // start of the status leaving
	ring    state.EventRing

	nextReap, nextReconnect instant
}

// modelState is also what a push/pull contains.
type modelState struct {
	member, event lamport.Clock
	statuses      []view.Status
	times         []uint32 // of the latest intents
	events        []*wire.EventSlot
}

// modelIntent is a join or leave intent about a member that memberlist has not reported yet.
type modelIntent struct {
	leave bool
	time  uint32
	heard instant
}

func newSerfModel(n *node) serf {
	c := &serfModel{
		n:       n,
		cfg:     n.w.rules,
		rand:    n.w.newRand(n),
		intents: map[int32]modelIntent{},
		gone:    map[int32]instant{},
		leaving: map[int32]instant{},
		ring:    state.NewEventRing(n.w.rules.EventBuffer),
	}
	c.statuses = make([]view.Status, len(n.w.nodes))
	c.times = make([]uint32, len(n.w.nodes))
	c.member.Increment()
	c.event.Increment()
	c.set(n.id, view.StatusAlive)
	c.nextReap = n.w.now.plus(c.cfg.ReapInterval)
	c.nextReconnect = n.w.now.plus(c.cfg.ReconnectInterval)
	return c
}

func (c *serfModel) set(id int32, s view.Status) {
	c.counts.Add(c.statuses[id], -1)
	c.counts.Add(s, 1)
	c.hash += memberHash(id, s) - memberHash(id, c.statuses[id])
	c.statuses[id] = s
}

func memberHash(id int32, s view.Status) uint64 {
	if s != view.StatusAlive && s != view.StatusLeaving {
		return 0
	}
	return rand.NewPCG(uint64(s), uint64(id)).Uint64()
}

func (c *serfModel) live() (int, uint64) { return c.counts.Live(), c.hash }

func (c *serfModel) compare(peer serf) state.Difference {
	p := peer.(*serfModel)
	c.member.Witness(p.member.Time() - 1)
	c.event.Witness(p.event.Time() - 1)
	d := state.Difference{
		Members: c.hash != p.hash,
		Events:  c.eventsHash(p.event.Time()) != p.eventsHash(p.event.Time()),
	}
	for id := range c.gone {
		if c.statuses[id] == view.StatusFailed && p.statuses[id] == view.StatusLeft {
			d.Members = true // this agent has missed a leave
		}
	}
	return d
}

func (c *serfModel) eventsHash(before lamport.Time) (sum uint32) {
	for _, slot := range c.ring.List(before) {
		if slot.LTime < before {
			sum += slot.Hash()
		}
	}
	return sum
}

func (c *serfModel) emit(id int32, s view.Status) {
	if f := c.n.w.onMember; f != nil {
		f(c.n.id, id, s)
	}
}

func (c *serfModel) join(id int32) {
	known := c.statuses[id] != view.StatusNone
	c.set(id, view.StatusAlive)
	delete(c.gone, id)
	if !known {
		if in, ok := c.intents[id]; ok {
			delete(c.intents, id)
			c.times[id] = in.time
			if in.leave {
				c.startLeaving(id)
			}
		}
	}
	c.emit(id, c.statuses[id])
}

func (c *serfModel) leave(id int32) {
	switch c.statuses[id] {
	case view.StatusLeaving:
		c.set(id, view.StatusLeft)
	case view.StatusAlive:
		c.set(id, view.StatusFailed)
	default:
		return
	}
	c.gone[id] = c.n.w.now
	c.emit(id, c.statuses[id])
}

func (c *serfModel) startLeaving(id int32) {
	c.leaving[id] = c.n.w.now
	c.set(id, view.StatusLeaving)
}

// remember keeps the newest intent about an unknown member until it joins. It reports whether this
// intent is new.
func (c *serfModel) remember(id int32, in modelIntent) bool {
	if old, ok := c.intents[id]; ok && in.time <= old.time {
		return false
	}
	in.heard = c.n.w.now
	c.intents[id] = in
	return true
}

// joinIntent applies a join intent with the Lamport time t. It reports whether to gossip it
// further.
func (c *serfModel) joinIntent(id int32, t uint32) bool {
	c.member.Witness(lamport.Time(t))
	if c.statuses[id] == view.StatusNone {
		return c.remember(id, modelIntent{time: t})
	}
	if t <= c.times[id] {
		return false
	}
	c.times[id] = t
	if c.statuses[id] == view.StatusLeaving {
		c.set(id, view.StatusAlive)
	}
	return true
}

// leaveIntent applies a leave intent with the Lamport time t. It reports whether to gossip it
// further.
func (c *serfModel) leaveIntent(id int32, t uint32) bool {
	c.member.Witness(lamport.Time(t))
	if c.statuses[id] == view.StatusNone {
		return c.remember(id, modelIntent{leave: true, time: t})
	}

	// If the intent is about this agent, which is not leaving, refute it with a newer join. An intent
	// that is older than the agent's latest one, or has no time, is dropped below.
	wronglyAboutSelf := id == c.n.id && c.phase == state.PhaseAlive
	if wronglyAboutSelf && t >= c.times[id] && t > 0 {
		c.announce()
		return false
	}

	if t <= c.times[id] {
		return false // a duplicate, or outdated
	}
	c.times[id] = t
	switch c.statuses[id] {
	case view.StatusAlive:
		c.startLeaving(id)
	case view.StatusFailed:
		c.set(id, view.StatusLeft)
		c.emit(id, view.StatusLeft)
	}
	return true
}

// announce broadcasts a join intent of this agent.
func (c *serfModel) announce() {
	t := c.member.Time()
	c.joinIntent(c.n.id, uint32(t))
	c.n.broadcast(c.n.w.user(wire.Encode(&wire.Join{LTime: t, Node: c.n.name})), nil)
}

func (c *serfModel) joined() {
	if c.phase == state.PhaseAlive {
		c.announce()
	}
}

// leaveBegin broadcasts this agent's leave intent, and calls sent afterwards, or at once if it is
// alone.
func (c *serfModel) leaveBegin(sent func()) {
	if c.phase != state.PhaseAlive {
		return
	}
	c.phase = state.PhaseLeaving
	msg := &wire.Leave{LTime: c.member.Time(), Node: c.n.name}
	c.member.Increment()

	others := c.counts.Alive
	if c.statuses[c.n.id] == view.StatusAlive {
		others--
	}
	c.leaveIntent(c.n.id, uint32(msg.LTime))
	if others > 0 {
		c.n.broadcast(c.n.w.user(wire.Encode(msg)), sent)
	} else {
		c.n.call(0, sent)
	}
}

func (c *serfModel) leaveDone() { c.phase = state.PhaseLeft }

func (c *serfModel) receive(m *message) {
	isNew := false
	switch d := m.decoded.(type) {
	case *wire.Join:
		isNew = m.subject != noNode && c.joinIntent(m.subject, uint32(d.LTime))
	case *wire.Leave:
		isNew = m.subject != noNode && c.leaveIntent(m.subject, uint32(d.LTime))
	case *wire.UserEvent:
		isNew = c.deliver(d)
	}
	if isNew {
		c.n.broadcast(m, nil)
	}
}

func (c *serfModel) userEvent(name string, payload []byte) error {
	e := &wire.UserEvent{LTime: c.event.Time(), Name: name, Payload: payload}
	c.event.Increment()
	c.deliver(e)
	c.n.broadcast(c.n.w.user(wire.Encode(e)), nil)
	return nil
}

// deliver reports whether the event is new.
func (c *serfModel) deliver(e *wire.UserEvent) bool {
	c.event.Witness(e.LTime)
	if c.ring.TooOld(e.LTime, c.event.Time()) {
		return false
	}
	if added := c.ring.Add(e); !added {
		return false
	}
	if f := c.n.w.onEvent; f != nil {
		f(c.n.id, e)
	}
	return true
}

// state returns a copy of the tables for a push/pull, and the bytes that their encoding would have.
func (c *serfModel) state() (any, int) {
	s := &modelState{
		member:   c.member,
		event:    c.event,
		statuses: slices.Clone(c.statuses),
		times:    slices.Clone(c.times),
		events:   c.ring.List(c.event.Time()),
	}

	size := 80 + sizeOfEvents(s.events)
	for i, status := range s.statuses {
		// For a member that is still leaving, send the time just before its leave intent. The peer
		// records the time as a join, and would drop a leave intent of the same time as a duplicate.
		if status == view.StatusLeaving && s.times[i] > 0 {
			s.times[i]--
		}
		if status != view.StatusNone {
			size += sizeRaw(len(c.n.w.nodes[i].name)) + sizeUint(s.times[i])
		}
		if status == view.StatusLeft {
			size += sizeRaw(len(c.n.w.nodes[i].name)) // again, in the list of members that have left
		}
	}
	return s, size
}

// merge applies a peer's state from a push/pull: its clocks, a leave intent for each member that
// has left, a join intent for each other member, and its user events in the order of their times.
func (c *serfModel) merge(state any) {
	theirs := state.(*modelState)
	// Witness moves a clock past the given time, so subtracting 1 only catches up with the peer.
	c.member.Witness(theirs.member.Time() - 1)
	c.event.Witness(theirs.event.Time() - 1)

	// As in Serf, a leave counts as one tick after the member's latest intent.
	for i, s := range theirs.statuses {
		if s == view.StatusLeft {
			c.leaveIntent(int32(i), theirs.times[i]+1)
		}
	}

	now := uint32(c.member.Time())
	for i, s := range theirs.statuses {
		if s == view.StatusNone || s == view.StatusLeft {
			continue
		}
		// Skip an intent that would change neither the member nor the clock.
		t := theirs.times[i]
		alreadyApplied := c.statuses[i] != view.StatusNone && t <= c.times[i] && t < now
		if !alreadyApplied {
			c.joinIntent(int32(i), t)
		}
	}

	slots := slices.Clone(theirs.events)
	slices.SortStableFunc(slots, func(a, b *wire.EventSlot) int { return cmp.Compare(a.LTime, b.LTime) })
	for _, slot := range slots {
		for _, e := range slot.Events {
			c.deliver(&wire.UserEvent{LTime: slot.LTime, Name: e.Name, Payload: e.Payload})
		}
	}
}

func (c *serfModel) members() int { return c.counts.Total() }

func (c *serfModel) next() instant { return min(c.nextReap, c.nextReconnect) }

func (c *serfModel) tick() {
	now := c.n.w.now
	if now >= c.nextReap {
		c.nextReap = now.plus(c.cfg.ReapInterval)
		c.reap()
		c.challenge()
	}
	if now >= c.nextReconnect {
		c.nextReconnect = now.plus(c.cfg.ReconnectInterval)
		c.reconnect()
	}
}

// reap forgets other members that failed or left long enough ago, and old intents about unknown
// members.
func (c *serfModel) reap() {
	now := c.n.w.now
	if c.counts.Failed+c.counts.Left > 0 {
		for i, s := range c.statuses {
			id := int32(i)
			var keep time.Duration
			switch s {
			case view.StatusFailed:
				keep = c.cfg.ReconnectTimeout
			case view.StatusLeft:
				keep = c.cfg.TombstoneTimeout
			default:
				continue
			}
			if id == c.n.id || now.minus(c.gone[id]) <= keep {
				continue
			}

			c.set(id, view.StatusNone)
			c.times[id] = 0
			delete(c.gone, id)
			c.emit(id, view.StatusNone)
		}
	}

	for id, in := range c.intents {
		if now.minus(in.heard) > c.cfg.RecentIntentTimeout {
			delete(c.intents, id)
		}
	}
}

// challenge asks members that have been leaving for a long time for a sign of life.
// It sends each a leave intent about itself, which a member that is alive refutes.
func (c *serfModel) challenge() {
	if c.counts.Leaving == 0 {
		return
	}
	for i, s := range c.statuses {
		id := int32(i)
		if s != view.StatusLeaving || id == c.n.id || c.n.w.now.minus(c.leaving[id]) < time.Minute {
			continue
		}
		t := c.member.Time()
		c.member.Increment()
		c.n.sendUser(id, c.n.w.user(wire.Encode(&wire.Leave{LTime: t, Node: c.n.w.nodes[id].name})))
	}
}

// reconnect tries to join a random failed member. It does so with the probability failed/live, so
// that the whole cluster makes about one attempt for each failed member in an interval.
func (c *serfModel) reconnect() {
	if c.counts.Failed == 0 {
		return
	}
	live := max(c.counts.Total()-c.counts.Failed-c.counts.Left, 1)
	if c.rand.Float64() > float64(c.counts.Failed)/float64(live) {
		return
	}

	pick := c.rand.IntN(c.counts.Failed)
	for i, s := range c.statuses {
		if s != view.StatusFailed {
			continue
		}
		if pick == 0 {
			c.n.join(int32(i), func(bool) {})
			return
		}
		pick--
	}
}
