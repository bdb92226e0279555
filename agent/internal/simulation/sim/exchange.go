package sim

import (
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/antientropy"
)

// connectHops is the number of one-way trips until the first data of a new TCP connection arrives:
// a round trip to connect, and one more for the data. The reply takes replyHops.
const connectHops, replyHops = 3, 1

// pushPullState is what one agent sends in a push/pull: memberlist's table of members, and the
// state of the Serf layer.
type pushPullState struct {
	entries []tableEntry
	serf    any // from the Serf layer
	bytes   int
}

type tableEntry struct {
	id        int32
	inc       uint32
	condition condition
}

// localState returns what this agent sends in a push/pull.
func (n *node) localState() *pushPullState {
	h := &pushPullState{entries: make([]tableEntry, len(n.list)), bytes: 16}
	for i, id := range n.list {
		h.entries[i] = tableEntry{id, n.incs[id], n.conditions[id]}
		h.bytes += n.w.sizeEntry(id, n.incs[id])
	}
	var size int
	h.serf, size = n.serf.state()
	h.bytes += size
	return h
}

// merge processes the state that a peer has sent in a push/pull, as if each entry were a gossip
// message. Members that the peer marks as dead are only suspected.
func (n *node) merge(h *pushPullState) {
	for _, e := range h.entries {
		switch e.condition {
		case alive:
			// Most entries are known, and need no message.
			if e.id == n.id || n.conditions[e.id] == unknown || e.inc > n.incs[e.id] {
				n.heardAlive(n.w.alive(e.id, e.inc))
			}
		case left:
			// A leave is a dead message from the member itself.
			if !n.conditions[e.id].gone() {
				n.heardDead(n.w.accuse(deadMessage, e.id, e.id, e.inc))
			}
		default: // suspect or dead
			if !n.conditions[e.id].gone() {
				n.heardSuspect(n.w.accuse(suspectMessage, e.id, n.id, e.inc))
			}
		}
	}
	n.serf.merge(h.serf)
}

func (n *node) pushPullInterval() time.Duration {
	return pushPullScale(n.w.cfg.Timing.PushPullInterval, len(n.list))
}

// pushPullScale increases the interval of push/pulls in clusters above 32 members.
func pushPullScale(interval time.Duration, n int) time.Duration {
	return antientropy.Timing{PushPull: interval}.Interval(n)
}

func (n *node) pushPullTick() {
	peers := n.pick(1, n.isAlivePeer)
	if len(peers) == 0 {
		n.after(n.pushPullInterval(), pushPullTick, 0)
		return
	}
	n.pushPull(peers[0], func(bool) { n.after(n.pushPullInterval(), pushPullTick, 0) })
}

// pushPull exchanges state with a peer. done receives whether that succeeded, unless this agent
// stops.
func (n *node) pushPull(peer int32, done func(ok bool)) {
	w := n.w
	limit := w.cfg.Timing.TCPTimeout
	w.counters.Streams++
	w.counters.StreamBytes += handshake

	// The exchange ends once: with the reply, a refused connection, or the timeout.
	started := w.now
	runID := n.runID
	over := false
	finish := func(ok bool) {
		if !over {
			over = true
			done(ok)
		}
	}
	fail := func() { finish(false) }
	n.call(limit, fail)

	w.stream(n.id, peer, connectHops, func(p *node) {
		if over || n.runID != runID || !n.up {
			return // timed out, or this agent has stopped or restarted
		}
		ours := n.localState()
		theirs := p.localState()
		w.counters.StreamBytes += streamed(ours.bytes) + streamed(theirs.bytes)
		p.merge(ours)

		w.stream(peer, n.id, replyHops, func(*node) {
			if over || n.runID != runID || w.now.minus(started) > limit {
				return
			}
			n.merge(theirs)
			finish(true)
		})
	}, fail)
}

// streamed returns the size of some data in TCP segments, with their headers.
func streamed(bytes int) uint64 {
	return uint64(bytes + (bytes/segmentSize+1)*segmentHeaders)
}

// stream models data on a TCP connection. It calls f at the agent to after hops one-way trips, or
// later if that agent is frozen. If the host has no running agent, the optional functions in
// refused are called when the refusal is back. Across a partition, nothing is called.
func (w *World) stream(from, to int32, hops int, f func(*node), refused ...func()) {
	if !w.connected(from, to) {
		return
	}

	var d time.Duration
	for range hops {
		d += w.segment(from, to)
	}
	w.later(d, func() {
		n := &w.nodes[to]
		switch {
		case !w.connected(from, to):
			// A partition has begun while the data was in transit.
		case !n.up:
			for _, r := range refused {
				w.later(w.segment(to, from), r)
			}
		case n.frozen:
			n.held = append(n.held, scheduled{node: to, runID: n.runID, kind: call, f: func() { f(n) }})
		default:
			f(n)
		}
	})
}

// probeByTCP probes a member by TCP. reached is called if it answers within limit.
func (n *node) probeByTCP(target int32, limit time.Duration, reached func()) {
	w := n.w
	until := w.now.plus(limit)
	runID := n.runID
	w.counters.Streams++
	w.counters.StreamBytes += handshake + 2*(100+segmentHeaders)
	w.stream(n.id, target, connectHops, func(*node) {
		w.stream(target, n.id, replyHops, func(*node) {
			if n.runID == runID && w.now < until {
				reached()
			}
		})
	}, func() { n.refusedBy(target) })
}
