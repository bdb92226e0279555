package sim

import "github.com/gossip/gossip/agent/internal/cluster/crash"

// This file models package crash. Connection attempts of checks take no time and are not counted.

// closeWatch closes the connection of the agent that watches a killed one.
func (w *World) closeWatch(id int32) {
	if w.cfg.Timing.RestartGrace == 0 {
		return
	}
	for i := range w.nodes {
		if n := &w.nodes[i]; n.up && n.successor() == id {
			w.stream(id, n.id, connectHops, func(n *node) { n.refusedBy(id) })
		}
	}
}

// refusedBy checks whether a member that refused a connection has crashed. The member gets
// RestartGrace to return. If it then still refuses connections, and other members confirm that, it
// is marked as dead without a suspicion. A RestartGrace of 0 turns this off.
func (n *node) refusedBy(id int32) {
	w := n.w
	t := &n.w.cfg.Timing
	if t.RestartGrace == 0 || !n.up || !n.live(id) || n.checking[id] {
		return
	}
	n.checking[id] = true

	target := &w.nodes[id]
	inc := n.incs[id]
	starts := target.starts
	// A host refuses connections if it is reachable, and its agent has stayed down since the check
	// began.
	refuses := func(from *node) bool {
		return from.live(id) && w.connected(from.id, id) && !target.up && target.starts == starts
	}

	// Shortly before the grace period ends, ask other members to connect, too.
	confirmed := map[int32]bool{}
	n.call(t.RestartGrace-t.ProbeTimeout, func() {
		canConfirm := func(p int32) bool { return p != id && n.live(p) && n.live(id) }
		for _, peer := range n.pick(crash.Asked, canConfirm) {
			n.request(peer, len(target.name), func(p *node) {
				if refuses(p) {
					p.request(n.id, 1, func(*node) { confirmed[peer] = true })
				}
			})
		}
	})

	n.call(t.RestartGrace, func() {
		delete(n.checking, id)
		members, _ := n.serf.live()
		needed := min(crash.Confirmations, members-2) // without this agent and the target
		if refuses(n) && len(confirmed) >= needed {
			n.heardDead(w.accuse(deadMessage, id, n.id, inc))
		}
	})
}
