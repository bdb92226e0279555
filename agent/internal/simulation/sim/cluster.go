package sim

import (
	"slices"
	"time"
)

// This file has the operations on a cluster: starts, stops and faults.

// Start starts an agent that knows only itself. It must not be running.
func (w *World) Start(id int) { w.nodes[id].start() }

// StartAll starts all agents but the last spare ones, as a cluster in which each knows the others.
// Nothing is gossiped, and tickers start at random times, as in a cluster that has run for a long
// time.
func (w *World) StartAll(spare int) {
	size := len(w.nodes) - spare
	t := &w.cfg.Timing

	// The hook must not see the joins of the set-up.
	hook := w.onMember
	w.onMember = nil

	for i := range size {
		n := &w.nodes[i]
		n.reset()
		n.list = slices.Grow(n.list, size)
		for id := range int32(size) {
			if id != n.id {
				n.set(id, alive, 1)
				n.list = append(n.list, id)
				n.serf.join(id)
			}
		}

		// A state machine compares digests only after its first push/pull. Merging its own state
		// counts as one.
		if t.Compare {
			own, _ := n.serf.state()
			n.serf.merge(own)
		}

		// Choose a random order of probes, and a random phase for each ticker.
		w.rand.Shuffle(size, func(i, j int) { n.list[i], n.list[j] = n.list[j], n.list[i] })
		n.probeGrid = w.now.plus(-n.random(t.ProbeInterval))
		n.gossipGrid = w.now.plus(-n.random(t.GossipInterval))
		n.after(untilNext(w.now, n.probeGrid, t.ProbeInterval), probeTick, 0)
		n.startAntiEntropy(n.random(n.pushPullInterval()))
		n.tickAt = n.after(n.random(15*time.Second)+time.Millisecond, stateTick, 0)
	}
	w.onMember = hook
}

// Join lets an agent join through another one. done, if not nil, receives whether that succeeded.
func (w *World) Join(id, seed int, done func(ok bool)) {
	n := &w.nodes[id]
	n.join(int32(seed), func(ok bool) {
		if ok {
			n.serf.joined()
		}
		if done != nil {
			done(ok)
		}
	})
}

// JoinUntil lets an agent try seeds in turn, with a pause after each, until one answers.
func (w *World) JoinUntil(id int, seeds []int, pause time.Duration) {
	n := &w.nodes[id]
	try := 0
	var next func()
	next = func() {
		seed := seeds[try%len(seeds)]
		try++
		w.Join(id, seed, func(ok bool) {
			if !ok {
				n.call(pause, next)
			}
		})
	}
	next()
}

// Up reports whether an agent is running. Frozen agents are.
func (w *World) Up(id int) bool { return w.nodes[id].up }

// Kill ends an agent at once. Its host remains and refuses connections.
func (w *World) Kill(id int) {
	w.nodes[id].stop()
	w.closeWatch(int32(id))
}

// PowerOff ends an agent and its host, which no longer answers at all.
func (w *World) PowerOff(id int) {
	w.nodes[id].stop()
	w.nodes[id].group = -1
}

// Leave lets an agent leave gracefully and end. Like a real agent, it sends Serf's leave intent,
// then memberlist's dead message about itself, and then waits for them to propagate. Each step
// begins when the message before it is sent, or after the timeout Broadcast.
func (w *World) Leave(id int) {
	n := &w.nodes[id]
	t := &w.cfg.Timing
	afterDeadMessage := n.once(func() {
		n.call(t.Propagate, func() {
			n.serf.leaveDone()
			n.stop()
		})
	})
	afterIntent := n.once(func() {
		n.leaving = true
		n.onLeft = n.urgentDone(afterDeadMessage)
		n.heardDead(w.accuse(deadMessage, n.id, n.id, n.inc))
		n.call(t.Broadcast, afterDeadMessage)
	})
	n.serf.leaveBegin(afterIntent)
	n.call(t.Broadcast, afterIntent)
}

// once returns a function that calls f only the first time.
func (n *node) once(f func()) func() {
	over := false
	return func() {
		if !over {
			over = true
			f()
		}
	}
}

// leaveSent returns the function to call when memberlist's dead message about member id has been
// sent. It is nil unless the message is about this agent's own leave.
func (n *node) leaveSent(id int32) func() {
	if id != n.id {
		return nil
	}
	return n.onLeft
}

// Freeze stops an agent for d, like SIGSTOP: packets wait in its socket, and timers fire late.
func (w *World) Freeze(id int, d time.Duration) {
	n := &w.nodes[id]
	if !n.up || n.frozen {
		return
	}
	n.frozen = true

	runID := n.runID
	w.later(d, func() {
		if n.runID != runID || !n.frozen {
			return // the agent was stopped or restarted meanwhile
		}

		// Everything that was held back happens now.
		n.frozen = false
		held := n.held
		n.held = nil
		n.heldPackets = 0
		for _, e := range held {
			e.at = w.now
			w.eventQueue.push(e)
		}
	})
}

// Partition puts agents into groups that cannot exchange packets. group returns the group of an
// agent. Packets in transit are dropped too.
func (w *World) Partition(group func(id int) int) {
	for i := range w.nodes {
		w.nodes[i].group = int32(group(i))
	}
}

// Heal ends all partitions.
func (w *World) Heal() { w.Partition(func(int) int { return 0 }) }

// Loss sets the share of packets that are lost everywhere.
func (w *World) Loss(share float64) { w.cfg.Network.Loss = share }

// LossAt sets the share of packets that one agent's host loses, in both directions.
func (w *World) LossAt(id int, share float64) { w.nodes[id].loss = share }

// Duplicate sets the share of packets that arrive twice.
func (w *World) Duplicate(share float64) { w.cfg.Network.Duplication = share }

// UserEvent lets an agent send a user event. It returns the error of package state.
func (w *World) UserEvent(id int, name string, payload []byte) error {
	return w.nodes[id].serf.userEvent(name, payload)
}
