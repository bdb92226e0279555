package sim

import (
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/antientropy"
)

// half is an agent's half of a push/pull.
type half struct {
	entries []tableEntry
	serf    any // from the Serf layer
	bytes   int
}

type tableEntry struct {
	id        int32
	inc       uint32
	condition condition
}

// half returns this agent's half.
func (n *node) half() *half {
	h := &half{entries: make([]tableEntry, len(n.list)), bytes: 16}
	for i, id := range n.list {
		h.entries[i] = tableEntry{id, n.incs[id], n.conditions[id]}
		h.bytes += n.w.sizeEntry(id, n.incs[id])
	}
	var size int
	h.serf, size = n.serf.state()
	h.bytes += size
	return h
}

// merge processes a peer's half. Members that the peer marks as dead are only suspected.
func (n *node) merge(h *half) {
	for _, e := range h.entries {
		switch e.condition {
		case alive:
			// Most entries are known, and need no message.
			if e.id == n.id || n.conditions[e.id] == unknown || e.inc > n.incs[e.id] {
				n.heardAlive(n.w.alive(e.id, e.inc))
			}
		case left:
			if !n.conditions[e.id].gone() {
				n.heardDead(n.w.accuse(deadMessage, e.id, e.id, e.inc))
			}
		default:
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
	peers := n.pick(1, n.other)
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
	started := w.now
	life := n.life
	over := false
	finish := func(ok bool) {
		if !over {
			over = true
			done(ok)
		}
	}
	n.call(limit, func() { finish(false) })
	// Connecting takes a round trip, and sending this half another hop.
	w.stream(n.id, peer, 3, func(p *node) {
		if over || n.life != life || !n.up {
			return
		}
		ours := n.half()
		theirs := p.half()
		w.counters.StreamBytes += streamed(ours.bytes) + streamed(theirs.bytes)
		p.merge(ours)
		w.stream(peer, n.id, 1, func(*node) {
			if over || n.life != life || w.now.minus(started) > limit {
				return
			}
			n.merge(theirs)
			finish(true)
		})
	}, func() { finish(false) })
}

func streamed(bytes int) uint64 {
	return uint64(bytes + (bytes/segmentSize+1)*segmentHeaders)
}

// stream calls f at an agent after some hops of a connection, when the agent is not frozen. A host
// without an agent refuses the connection, if the caller handles that. Another partition never
// answers.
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
		case !n.up:
			for _, r := range refused {
				w.later(w.segment(to, from), r)
			}
		case n.frozen:
			n.held = append(n.held, scheduled{node: to, life: n.life, what: call, f: func() { f(n) }})
		default:
			f(n)
		}
	})
}

// ring probes a member by TCP. reached is called if it answers within limit.
func (n *node) ring(target int32, limit time.Duration, reached func()) {
	w := n.w
	until := w.now.plus(limit)
	life := n.life
	w.counters.Streams++
	w.counters.StreamBytes += handshake + 2*(100+segmentHeaders)
	w.stream(n.id, target, 3, func(*node) {
		w.stream(target, n.id, 1, func(*node) {
			if n.life == life && w.now < until {
				reached()
			}
		})
	}, func() { n.refusedBy(target) })
}
