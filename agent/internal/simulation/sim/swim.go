package sim

import (
	"math"
	"slices"
	"time"
)

// condition is a member's status in memberlist.
type condition uint8

const (
	unknown condition = iota
	alive
	suspect
	dead
	left
)

func (c condition) gone() bool { return c == dead || c == left }

// node is an agent and its host. Tables are indexed by the numbers of members.
type node struct {
	w    *World
	id   int32
	name string

	// State of the host, which survives a restart of the agent.
	group  int32   // the partition that the host is in
	loss   float64 // the share of packets that it loses
	starts uint32  // how often the agent has started

	// State of the agent.
	up          bool
	frozen      bool
	leaving     bool        // memberlist is leaving
	onLeft      func()      // called when the leave has been sent
	runID       uint32      // the number of this run, by which events of earlier runs are recognised
	held        []scheduled // events that wait for the end of a freeze
	heldPackets int         // how many of them are packets

	inc        uint32 // this agent's incarnation number
	awareness  int    // memberlist's awareness score; 0 is healthy
	conditions []condition
	incs       []uint32          // the incarnation numbers of members
	incSum     uint32            // their sum over the live members
	list       []int32           // members, in the order of probes
	probeNext  int               // an index in list
	changed    map[int32]instant // when a member became suspect or dead
	suspicions map[int32]*suspicion
	probing    probing
	probeGrid  instant // when the probe ticker started
	gossipGrid instant // when the gossip ticker started
	gossiping  bool    // a gossip tick is scheduled
	tickAt     instant // the next tick of the Serf layer; 0 if none is scheduled

	memberlistQueue queue    // memberlist's messages
	serfQueues      [3]queue // Serf's messages, by state.Queue
	serf            serf

	comparer comparer
	checking map[int32]bool // members that refused a connection

	piggyback piggyback
	payloadAt instant // when an acknowledgement last had a coordinate
}

// suspicion is memberlist's suspicion timer, which ends earlier with more confirmations.
type suspicion struct {
	start    instant
	due      instant
	min, max time.Duration
	expected int     // the number of confirmations that shorten the timeout to min
	from     []int32 // members that suspect; the first does not count as a confirmation
}

// set stores the condition and the incarnation number of a member.
func (n *node) set(id int32, c condition, inc uint32) {
	if !n.conditions[id].gone() {
		n.incSum -= n.incs[id]
	}
	n.conditions[id] = c
	n.incs[id] = inc
	if !c.gone() {
		n.incSum += inc
	}
}

// start starts the agent, which knows only itself.
func (n *node) start() {
	n.reset()
	n.queueMessage(n.w.alive(n.id, n.inc), nil)
	n.schedule()
}

// reset begins a new run of the agent, in which it knows only itself. It does not start the
// tickers.
func (n *node) reset() {
	w := n.w
	n.starts++
	n.runID = n.starts
	n.up = true
	n.frozen = false
	n.leaving = false
	n.held = nil
	n.heldPackets = 0

	n.inc = 1
	n.awareness = 0
	if n.conditions == nil {
		n.conditions = make([]condition, len(w.nodes))
		n.incs = make([]uint32, len(w.nodes))
	}
	clear(n.conditions)
	clear(n.incs)
	n.incSum = 0
	n.list = append(n.list[:0], n.id)
	n.probeNext = 0
	n.probing = probing{}
	n.changed = map[int32]instant{}
	n.suspicions = map[int32]*suspicion{}

	n.memberlistQueue = queue{}
	n.serfQueues = [3]queue{}
	n.gossiping = false
	n.tickAt = 0
	n.piggyback = newPiggyback()
	n.payloadAt = 0
	n.checking = map[int32]bool{}

	n.serf = w.newSerf(n)
	n.set(n.id, alive, n.inc)
	n.serf.join(n.id)
}

// schedule starts the periodic work. memberlist's tickers start with the agent. The first push/pull
// comes after an interval and a random time.
func (n *node) schedule() {
	t := &n.w.cfg.Timing
	n.probeGrid = n.w.now
	n.gossipGrid = n.w.now
	n.after(t.ProbeInterval, probeTick, 0)
	n.startAntiEntropy(n.random(t.PushPullInterval) + n.pushPullInterval())
	n.wake()
}

// random returns a random time below d.
func (n *node) random(d time.Duration) time.Duration {
	if d <= 0 {
		return 0
	}
	return time.Duration(n.w.rand.Int64N(int64(d)))
}

// stop ends the agent at once.
func (n *node) stop() {
	n.up = false
	n.frozen = false
	n.held = nil
	n.heldPackets = 0
	n.changed = nil
	n.suspicions = nil
	n.memberlistQueue = queue{}
	n.serfQueues = [3]queue{}
}

// queueMessage queues one of memberlist's messages.
func (n *node) queueMessage(m *message, done func()) {
	n.memberlistQueue.addNamed(m, done)
	n.gossipSoon()
}

// pick returns up to k random members that ok accepts.
// The result is valid until the next call, on any node.
func (n *node) pick(k int, ok func(int32) bool) []int32 {
	r := n.w.rand
	picked := n.w.picked[:0]
	if len(n.list) < 3*k {
		// With few members, try each of them in a random order.
		n.w.batch = append(n.w.batch[:0], n.list...)
		r.Shuffle(len(n.w.batch), func(i, j int) { n.w.batch[i], n.w.batch[j] = n.w.batch[j], n.w.batch[i] })
		for _, id := range n.w.batch {
			if len(picked) < k && ok(id) {
				picked = append(picked, id)
			}
		}
	} else {
		// With many, draw at random, with a limited number of attempts.
		for i := 0; i < 3*len(n.list) && len(picked) < k; i++ {
			id := n.list[r.IntN(len(n.list))]
			if ok(id) && !slices.Contains(picked, id) {
				picked = append(picked, id)
			}
		}
	}
	n.w.picked = picked
	return picked
}

// isAlivePeer accepts members that are alive and not suspect, except this one.
func (n *node) isAlivePeer(id int32) bool { return id != n.id && n.conditions[id] == alive }

// gossipSoon schedules the next gossip tick. Ticks without messages are left out.
func (n *node) gossipSoon() {
	if n.gossiping {
		return
	}
	n.gossiping = true
	t := n.w.cfg.Timing.GossipInterval
	n.after(untilNext(n.w.now, n.gossipGrid, t), gossipTick, 0)
}

// untilNext returns the time until the next tick of a ticker that started at grid.
func untilNext(now, grid instant, interval time.Duration) time.Duration {
	return interval - now.minus(grid)%interval
}

// gossip is memberlist's gossip tick. It sends queued messages to a few random members, including
// those that were marked as dead recently. It schedules another tick only if messages remain.
func (n *node) gossip() {
	w := n.w
	t := &n.w.cfg.Timing
	n.gossiping = false

	getsGossip := func(id int32) bool {
		switch n.conditions[id] {
		case alive, suspect:
			return id != n.id
		case dead:
			return w.now.minus(n.changed[id]) <= t.GossipToTheDead
		default:
			return false
		}
	}
	for _, to := range n.pick(t.GossipNodes, getsGossip) {
		w.scratch = n.broadcasts(w.scratch[:0], maxPacket-compoundHead)
		if len(w.scratch) == 0 {
			return
		}
		n.sendMessages(to, w.scratch)
	}

	if n.memberlistQueue.count+n.serfQueues[0].count+n.serfQueues[1].count+n.serfQueues[2].count > 0 {
		n.gossipSoon()
	}
}

// refute announces that this agent is alive, with an incarnation number above the suspected one.
func (n *node) refute(suspected uint32) {
	n.inc++
	if suspected >= n.inc {
		n.inc = suspected + 1
	}
	n.set(n.id, n.conditions[n.id], n.inc)
	n.adjustAwareness(1)
	n.queueMessage(n.w.alive(n.id, n.inc), nil)
}

// adjustAwareness changes the awareness score within its limits. A positive delta makes it worse.
func (n *node) adjustAwareness(delta int) {
	n.awareness = min(max(n.awareness+delta, 0), n.w.cfg.Timing.AwarenessMax-1)
}

// heardAlive processes a message that a member is alive.
func (n *node) heardAlive(m *message) {
	id := m.subject
	if id == n.id {
		// An incarnation number above this agent's own is left from an earlier run of the agent,
		// which must answer with a still higher one. Other messages about itself need no answer.
		if !n.leaving && m.inc > n.inc {
			n.refute(m.inc)
		}
		return
	}

	was := n.conditions[id]
	if was == unknown {
		// A new member gets a random place in the order of probes.
		at := 0
		if len(n.list) > 0 {
			at = n.w.rand.IntN(len(n.list))
		}
		n.list = append(n.list, id)
		n.list[at], n.list[len(n.list)-1] = n.list[len(n.list)-1], n.list[at]
	} else if m.inc <= n.incs[id] {
		return // a duplicate, or outdated
	}

	n.set(id, alive, m.inc)
	if was != alive {
		delete(n.suspicions, id)
		delete(n.changed, id)
	}
	n.queueMessage(m, nil)
	if was == unknown || was.gone() {
		// The member has joined or returned. A refuted suspicion does not concern the Serf layer.
		n.piggybackSoon(0)
		n.serf.join(id)
	}
}

// heardSuspect processes a message that a member is suspected.
func (n *node) heardSuspect(m *message) {
	id := m.subject
	c := n.conditions[id]
	if c == unknown || m.inc < n.incs[id] {
		return
	}

	// If the member is already suspect, a message from another accuser shortens the timeout.
	if s := n.suspicions[id]; s != nil {
		if s.confirm(m.from) {
			n.queueMessage(m, nil)
			s.shorten(n, id)
		}
		return
	}

	if c != alive {
		return
	}
	if id == n.id {
		n.refute(m.inc)
		n.suspected(m.from)
		return
	}

	n.queueMessage(m, nil)
	n.set(id, suspect, m.inc)
	n.changed[id] = n.w.now
	n.startSuspicion(id, m.from)
}

// startSuspicion starts the timer after which a suspect member is marked as dead, with memberlist's
// formulas. The timeout begins at its maximum, and confirmations shorten it to its minimum. If no
// confirmations are expected, the minimum applies at once.
func (n *node) startSuspicion(id, accuser int32) {
	t := &n.w.cfg.Timing
	expected := t.SuspicionMult - 2
	if len(n.list)-2 < expected {
		expected = 0 // too few members besides this agent and the suspect
	}

	// The minimum grows with the logarithm of the cluster's size.
	scale := math.Max(1, math.Log10(math.Max(1, float64(len(n.list)))))
	least := time.Duration(t.SuspicionMult) * time.Duration(scale*1000) * t.ProbeInterval / 1000
	s := &suspicion{
		start:    n.w.now,
		min:      least,
		max:      least * time.Duration(t.SuspicionMaxMult),
		expected: expected,
		from:     []int32{accuser},
	}

	timeout := s.max
	if expected < 1 {
		timeout = s.min
	}
	n.suspicions[id] = s
	s.due = n.after(timeout, suspicionEnd, uint32(id))
}

// confirm records that another member shares the suspicion. It returns false if that member was
// counted before, or if there are enough confirmations.
func (s *suspicion) confirm(from int32) bool {
	if len(s.from)-1 >= s.expected || slices.Contains(s.from, from) {
		return false
	}
	s.from = append(s.from, from)
	return true
}

// shorten moves the end of the suspicion according to the confirmations.
func (s *suspicion) shorten(n *node, id int32) {
	frac := math.Log(float64(len(s.from))) / math.Log(float64(s.expected)+1)
	raw := s.max.Seconds() - frac*(s.max.Seconds()-s.min.Seconds())
	timeout := max(time.Duration(math.Floor(1000*raw))*time.Millisecond, s.min)
	s.due = n.after(max(timeout-n.w.now.minus(s.start), 0), suspicionEnd, uint32(id))
}

// suspicionEnd marks a member as dead that has not refuted a suspicion in time. It ignores timers
// that were replaced after a confirmation.
func (n *node) suspicionEnd(id int32) {
	if s := n.suspicions[id]; s == nil || n.w.now < s.due || n.conditions[id] != suspect {
		return
	}
	n.heardDead(n.w.accuse(deadMessage, id, n.id, n.incs[id]))
}

// heardDead processes a message that a member is dead. If the member itself sent it, it has left.
func (n *node) heardDead(m *message) {
	id := m.subject
	c := n.conditions[id]
	if c == unknown || m.inc < n.incs[id] {
		return
	}
	delete(n.suspicions, id)
	if c.gone() {
		return
	}
	if id == n.id && !n.leaving {
		// This agent is wrongly reported as dead.
		n.refute(m.inc)
		return
	}

	n.queueMessage(m, n.leaveSent(id))
	n.set(id, dead, m.inc)
	if m.from == id {
		n.conditions[id] = left
	}
	n.changed[id] = n.w.now
	n.piggybackSoon(0)
	n.serf.leave(id)
}

// forgetDead is memberlist's work between two rounds of probes: it removes members that have been
// dead for a long time, and shuffles the list.
func (n *node) forgetDead() {
	now := n.w.now
	keep := n.w.cfg.Timing.GossipToTheDead

	remaining := n.list[:0]
	for _, id := range n.list {
		expired := n.conditions[id].gone() && now.minus(n.changed[id]) > keep
		if !expired {
			remaining = append(remaining, id)
			continue
		}
		n.set(id, unknown, 0)
		delete(n.changed, id)
	}
	n.list = remaining
	n.w.rand.Shuffle(len(n.list), func(i, j int) { n.list[i], n.list[j] = n.list[j], n.list[i] })
}
