package sim

import "time"

// probing is the current probe. memberlist makes one at a time.
type probing struct {
	seq      uint32
	target   int32
	inc      uint32
	deadline instant
	active   bool
	missed   bool // the next tick came during the probe
	reached  bool // by TCP
	expected int  // members that were asked for an indirect probe, and so should send a nack
	nacks    int
}

// probeTick is memberlist's ticker. A tick during a probe waits for its end.
func (n *node) probeTick() {
	if n.probing.active {
		n.probing.missed = true
		return
	}
	n.probe()
}

// probe schedules the next tick, and begins a probe of the next member with a direct ping.
func (n *node) probe() {
	w := n.w
	t := &n.w.cfg.Timing
	n.after(untilNext(w.now, n.probeGrid, t.ProbeInterval), probeTick, 0)
	target := n.nextTarget()
	if target == noNode {
		return
	}

	w.nextProbe++
	// As in memberlist, an agent with a worse awareness score waits longer for the answer.
	interval := t.ProbeInterval * time.Duration(n.awareness+1)
	n.probing = probing{
		active:   true,
		seq:      w.nextProbe,
		target:   target,
		inc:      n.incs[target],
		deadline: w.now.plus(interval),
	}

	p := w.newPacket()
	p.purpose = ping
	p.seq = n.probing.seq
	p.target = target
	size := w.sizePing(n.id, target)
	if n.conditions[target] == alive {
		n.sendWith(target, p, size)
	} else {
		// The target is suspect. The ping carries the suspicion, so that the target can refute it.
		accusation := w.accuse(suspectMessage, target, n.id, n.incs[target])
		p.msgs = append(p.msgs, accusation)
		w.send(n.id, target, p, size+accusation.size+compoundHead+2*compoundEach)
	}
	n.after(t.ProbeTimeout, probeTimeout, n.probing.seq)
}

// nextTarget returns the next member of the list, which is shuffled at the end of each round.
func (n *node) nextTarget() int32 {
	for checked := 0; checked < len(n.list); {
		if n.probeNext >= len(n.list) {
			n.forgetDead()
			n.probeNext = 0
			checked++
			continue
		}
		id := n.list[n.probeNext]
		n.probeNext++
		if id != n.id && !n.conditions[id].gone() {
			return id
		}
		checked++
	}
	return noNode
}

// acked processes the answer to a probe, by this agent or on behalf of another.
func (n *node) acked(p *packet) {
	w := n.w
	if r := p.relay; r != nil && p.seq == 0 {
		// The ping was on behalf of another agent, which gets the first answer that comes in time.
		if !r.acked && w.now <= r.until {
			r.acked = true
			back := w.newPacket()
			back.purpose = ack
			back.seq = r.seq
			n.sendWith(r.origin, back, sizeAck-coordinateSize)
		}
		return
	}

	if pr := &n.probing; pr.active && pr.seq == p.seq && w.now <= pr.deadline {
		n.adjustAwareness(-1)
		n.finishProbe()
	}
}

// probeFor probes a member for another agent. Without an answer in time, it sends that agent a
// nack.
func (n *node) probeFor(p *packet) {
	w := n.w
	t := &n.w.cfg.Timing
	r := &relay{origin: p.from, seq: p.seq, until: w.now.plus(t.ProbeTimeout)}
	q := w.newPacket()
	q.purpose = ping
	q.target = p.target
	q.relay = r
	n.sendWith(p.target, q, w.sizePing(n.id, p.target))

	n.call(t.ProbeTimeout, func() {
		if !r.acked {
			back := w.newPacket()
			back.purpose = nack
			back.seq = r.seq
			n.sendWith(r.origin, back, sizeNack)
		}
	})
}

// probeTimeout handles the timeout of the direct ping of probe seq. If the probe is still open, the
// agent asks others to probe the member, and tries TCP.
func (n *node) probeTimeout(seq uint32) {
	w := n.w
	pr := &n.probing
	if !pr.active || pr.seq != seq {
		return
	}

	target := pr.target
	canRelay := func(id int32) bool { return id != target && n.isAlivePeer(id) }
	for _, peer := range n.pick(w.cfg.Timing.IndirectChecks, canRelay) {
		p := w.newPacket()
		p.purpose = indirect
		p.seq = seq
		p.target = target
		n.sendWith(peer, p, w.sizeIndirect(n.id, target))
		pr.expected++
	}

	remaining := max(pr.deadline.minus(w.now), 0)
	n.probeByTCP(target, remaining, func() {
		if n.probing.seq == seq {
			n.probing.reached = true
		}
	})
	n.after(remaining, probeEnd, seq)
}

// probeEnd handles the deadline of probe seq. A member that has not even answered by TCP is
// suspected.
func (n *node) probeEnd(seq uint32) {
	pr := &n.probing
	if !pr.active || pr.seq != seq {
		return
	}
	if pr.reached {
		n.adjustAwareness(-1)
	} else {
		n.adjustAwareness(n.awarenessPenalty())
		n.heardSuspect(n.w.accuse(suspectMessage, pr.target, n.id, pr.inc))
	}
	n.finishProbe()
}

// finishProbe ends a probe. A missed tick is made up for at once.
func (n *node) finishProbe() {
	n.probing.active = false
	if n.probing.missed {
		n.probe()
	}
}

// awarenessPenalty returns by how much a failed probe worsens the awareness score: the number of
// missing nacks, which suggest that this agent is the cause. If no other member was asked, it is 1.
func (n *node) awarenessPenalty() int {
	pr := &n.probing
	if pr.expected == 0 {
		return 1
	}
	return max(pr.expected-pr.nacks, 0)
}
