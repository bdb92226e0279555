package sim

import (
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/state"
)

// purpose is the purpose of a packet, besides the gossip messages in it.
type purpose uint8

const (
	carry    purpose = iota // gossip messages only
	ping                    // probe number seq
	ack                     // of probe number seq
	indirect                // request to probe target
	nack                    // of an indirect probe
	request                 // or answer, of package peer
)

// packet is a datagram.
type packet struct {
	purpose purpose
	from    int32
	target  int32 // of an indirect probe; for a ping, the expected receiver
	seq     uint32
	relay   *relay // of a ping on behalf of another agent, and its ack
	msgs    []*message
	handle  func(*node) // of a request
}

// relay is a probe on behalf of another agent.
type relay struct {
	origin int32
	seq    uint32
	until  instant // end of the wait for an answer
	acked  bool
}

// socketBuffer is the number of packets that wait for a frozen agent: Linux's default of 212,992
// bytes, for packets of a few hundred bytes with the kernel's overhead.
const socketBuffer = 256

func (w *World) newPacket() *packet {
	if len(w.free) == 0 {
		return &packet{}
	}
	p := w.free[len(w.free)-1]
	w.free = w.free[:len(w.free)-1]
	return p
}

func (w *World) release(p *packet) {
	clear(p.msgs)
	*p = packet{msgs: p.msgs[:0]}
	w.free = append(w.free, p)
}

// send counts a packet with a payload of so many bytes, and schedules its arrival. A partition or
// random loss can drop it, and it can arrive twice. The caller must not use p afterwards.
func (w *World) send(from, to int32, p *packet, bytes int) {
	p.from = from
	bytes += packetHeaders
	w.counters.Packets++
	w.counters.PacketBytes += uint64(bytes)
	if w.onSend != nil {
		w.onSend(from, to, p, bytes)
	}

	if !w.connected(from, to) {
		w.lose(p, &w.counters.Cut)
		return
	}
	if loss := w.loss(from, to); loss > 0 && w.rand.Float64() < loss {
		w.lose(p, &w.counters.Lost)
		return
	}

	if w.cfg.Network.Duplication > 0 && w.rand.Float64() < w.cfg.Network.Duplication {
		// The copy needs its own list of messages, because packets are reused after their arrival.
		twin := w.newPacket()
		msgs := append(twin.msgs, p.msgs...)
		*twin = *p
		twin.msgs = msgs
		w.counters.Duplicated++
		w.eventQueue.push(scheduled{at: w.now.plus(w.cfg.Network.delay(w.rand)), node: to, kind: arrive, packet: twin})
	}
	w.eventQueue.push(scheduled{at: w.now.plus(w.cfg.Network.delay(w.rand)), node: to, kind: arrive, packet: p})
}

// lose counts a lost packet.
func (w *World) lose(p *packet, counter *uint64) {
	*counter++
	w.release(p)
}

// arrive delivers a packet, if the agent is running. For a frozen agent, the packet waits in the
// socket buffer while that has room.
func (w *World) arrive(n *node, e scheduled) {
	switch {
	case !n.up || !w.connected(e.packet.from, n.id):
		w.lose(e.packet, &w.counters.Cut)
	case !n.frozen:
		n.receive(e.packet)
	case n.heldPackets >= socketBuffer:
		w.lose(e.packet, &w.counters.Overflowed)
	default:
		n.heldPackets++
		n.held = append(n.held, e)
	}
}

// connected reports whether two hosts can exchange packets.
func (w *World) connected(a, b int32) bool { return w.nodes[a].group == w.nodes[b].group }

func (w *World) loss(a, b int32) float64 {
	return max(w.cfg.Network.Loss, w.nodes[a].loss, w.nodes[b].loss)
}

// sendMessages sends messages, with the overhead that memberlist adds for known members.
func (n *node) sendMessages(to int32, msgs []*message) {
	p := n.w.newPacket()
	p.msgs = append(p.msgs, msgs...)
	n.w.send(n.id, to, p, sizeOf(msgs)+checksum)
}

func sizeOf(msgs []*message) int {
	if len(msgs) == 1 {
		return msgs[0].size
	}
	size := compoundHead
	for _, m := range msgs {
		size += m.size + compoundEach
	}
	return size
}

// sendWith sends a packet of the given size and fills it with gossip messages.
func (n *node) sendWith(to int32, p *packet, size int) {
	p.msgs = n.broadcasts(p.msgs, maxPacket-size-compoundHead)
	if len(p.msgs) > 0 {
		size += compoundHead + compoundEach
		for _, m := range p.msgs {
			size += m.size + compoundEach
		}
	}
	n.w.send(n.id, to, p, size)
}

// broadcasts appends to list the queued messages that fit into room bytes: first memberlist's, and
// then those of each of Serf's queues.
func (n *node) broadcasts(list []*message, room int) []*message {
	t := &n.w.cfg.Timing
	if n.memberlistQueue.count > 0 {
		list, room = n.memberlistQueue.take(list, room, compoundEach, retransmitLimit(t.RetransmitMult, len(n.list)))
		n.finish(&n.memberlistQueue)
	}
	if n.serfQueues[0].count+n.serfQueues[1].count+n.serfQueues[2].count == 0 {
		return list
	}

	for i := range n.serfQueues {
		mult := t.RetransmitMult
		if t.Fanout > 0 && state.Queue(i) != state.QueueIntent {
			// With eager push, events and queries have their own number of retransmissions.
			mult = t.LazyMult
		}
		limit := retransmitLimit(mult, n.serf.members())
		list, room = n.serfQueues[i].take(list, room, compoundEach, limit)
		n.finish(&n.serfQueues[i])
	}
	return list
}

// finish calls the callers that wait until messages are sent.
func (n *node) finish(q *queue) {
	for _, f := range q.finished {
		n.call(0, f)
	}
	q.finished = nil
}

// receive handles the probe, answer or request in a packet, and then the gossip messages in it.
func (n *node) receive(p *packet) {
	w := n.w
	if w.onArrive != nil {
		w.onArrive(n.id, p)
	}

	switch p.purpose {
	case ping:
		if p.target == n.id {
			r := w.newPacket()
			r.purpose = ack
			r.seq = p.seq
			r.relay = p.relay
			n.sendWith(p.from, r, n.sizeAck())
		}
	case request:
		p.handle(n)
	case indirect:
		n.probeFor(p)
	case ack:
		n.acked(p)
	case nack:
		if n.probing.seq == p.seq && n.probing.active {
			n.probing.nacks++
		}
	}

	for _, m := range p.msgs {
		n.hear(m)
	}
	w.release(p)
}

// hear processes a message.
func (n *node) hear(m *message) {
	switch m.kind {
	case aliveMessage:
		n.heardAlive(m)
	case suspectMessage:
		n.heardSuspect(m)
	case deadMessage:
		n.heardDead(m)
	case userMessage:
		n.serf.receive(m)
	}
}

// segment returns the latency of a TCP segment between two hosts.
func (w *World) segment(a, b int32) time.Duration {
	return w.cfg.Network.segment(w.rand, w.loss(a, b))
}
