package sim

import (
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/state"
	"github.com/gossip/gossip/agent/internal/wire"
)

// serf is the Serf layer of an agent. The tests replace the model by real state machines.
type serf interface {
	join(id int32)  // memberlist reports the member as alive
	leave(id int32) // memberlist reports the member as dead or gone
	receive(m *message)
	// state returns this agent's part of a push/pull, and its size in bytes.
	state() (any, int)
	merge(state any)
	// compare compares the state with the digest of a peer.
	compare(peer serf) state.Difference
	live() (members int, hash uint64)
	tick()
	next() instant // time of the next necessary tick
	joined()
	leaveBegin(sent func())
	leaveDone()
	userEvent(name string, payload []byte) error
	members() int // of every status
}

// broadcast sends a Serf message to all: by gossip, and to some members at once if the timing has
// eager push.
func (n *node) broadcast(m *message, done func()) {
	if k := n.w.cfg.Timing.Fanout; k > 0 && m.urgent() {
		for _, to := range n.pushTo(k) {
			n.sendUser(to, m)
		}
	}
	n.serfQueues[m.queueOf()].add(m, n.urgentDone(done))
	n.gossipSoon()
}

// pushTo chooses up to k members for an eager push, as package gossip does: the live member whose
// name follows this one's, and random others. With fewer than 9 other members, it chooses at most
// 2.
func (n *node) pushTo(k int) []int32 {
	if len(n.list)-1 < 9 {
		k = min(k, 2)
	}
	next := n.successor()
	if next == n.id {
		return nil
	}
	return append(n.pick(k-1, func(id int32) bool { return id != next && n.live(id) }), next)
}

// live accepts other members that are alive or suspect.
func (n *node) live(id int32) bool {
	return id != n.id && (n.conditions[id] == alive || n.conditions[id] == suspect)
}

// successor returns the live member whose name follows this one's, or this one if there is none.
func (n *node) successor() int32 {
	for i := range n.conditions {
		if id := (n.id + 1 + int32(i)) % int32(len(n.conditions)); n.live(id) {
			return id
		}
	}
	return n.id
}

// sendUser sends a Serf message directly to one member.
func (n *node) sendUser(to int32, m *message) {
	p := n.w.newPacket()
	p.msgs = append(p.msgs, m)
	n.w.send(n.id, to, p, m.size)
}

// sizeOfEvents estimates the encoded size of the user events in a push/pull.
func sizeOfEvents(slots []*wire.EventSlot) int {
	size := 0
	for _, slot := range slots {
		size += 16
		for _, e := range slot.Events {
			size += 16 + len(e.Name) + len(e.Payload)
		}
	}
	return size
}

// wake schedules the next tick of the Serf layer, unless an earlier one is scheduled.
func (n *node) wake() {
	next := max(n.serf.next(), n.w.now.plus(time.Millisecond))
	if n.tickAt > n.w.now && n.tickAt <= next {
		return
	}
	n.tickAt = n.after(next.minus(n.w.now), stateTick, 0)
}

// stateTick runs a tick of the Serf layer, unless an earlier one did the work.
func (n *node) stateTick() {
	if n.tickAt > 0 && n.w.now >= n.tickAt {
		n.tickAt = 0
		n.serf.tick()
		n.wake()
	}
}
