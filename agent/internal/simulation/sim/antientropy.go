package sim

import (
	"encoding/binary"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/antientropy"
	"github.com/gossip/gossip/agent/internal/wire"
)

// comparer models antientropy.Comparer, with the real schedule. Missed user events are not fetched:
// they wait for an exchange of state.
type comparer struct {
	schedule *antientropy.Schedule
	timer    int  // number of the latest timer; earlier ones do nothing when they fire
	busy     bool // in a round
}

// startAntiEntropy schedules the first comparison, or else the first push/pull.
func (n *node) startAntiEntropy(firstPushPull time.Duration) {
	t := &n.w.cfg.Timing
	if !t.Compare {
		n.after(firstPushPull, pushPullTick, 0)
		return
	}
	timing := antientropy.Timing{Gossip: t.GossipInterval, PushPull: t.PushPullInterval}
	n.comparer = comparer{schedule: antientropy.NewSchedule(n.w.now.time(), timing, len(n.list), n.w.rand)}
	n.awaitRound()
}

// join is a push/pull that is followed by early comparisons.
func (n *node) join(peer int32, done func(ok bool)) {
	n.pushPull(peer, func(ok bool) {
		if ok && n.w.cfg.Timing.Compare {
			n.comparer.schedule.Joined()
			if !n.comparer.busy {
				n.awaitRound()
			}
		}
		done(ok)
	})
}

// awaitRound schedules the next comparison, in place of one that is already scheduled.
func (n *node) awaitRound() {
	c := &n.comparer
	c.timer++
	c.busy = false
	timer := c.timer
	n.call(c.schedule.Pause(1), func() {
		if timer == c.timer {
			n.compareDigests()
		}
	})
}

// compareDigests is one round of anti-entropy. The agent asks a random live member for its digest,
// and the schedule decides from the result whether a push/pull follows. Then the next round is
// scheduled.
func (n *node) compareDigests() {
	c := &n.comparer
	peers := n.pick(1, n.isAlivePeer)
	if len(peers) == 0 {
		c.schedule.Skipped()
		n.awaitRound()
		return
	}

	c.busy = true
	peer := peers[0]
	runID := n.runID
	members, hash := n.serf.live()
	hash += uint64(n.incSum) // the digest also covers the incarnation numbers of the live members

	// The round ends with the answer or after a timeout. Without an answer, the members count as
	// different.
	result := antientropy.MembersDiffer
	finish := n.once(func() {
		exchange := c.schedule.Compared(n.w.now.time(), result, members, hash)
		if exchange {
			n.pushPull(peer, func(bool) { n.awaitRound() })
		} else {
			n.awaitRound()
		}
	})
	n.call(n.w.cfg.Timing.ProbeTimeout, finish)

	n.request(peer, binary.Size(wire.DigestRequest{}), func(p *node) {
		if p.conditions[n.id] == unknown {
			return // the peer does not answer an agent that it does not know
		}
		p.request(n.id, binary.Size(wire.Digest{}), func(*node) {
			if n.runID != runID {
				return // this agent has restarted since its request
			}
			diff := n.serf.compare(p.serf)
			diff.Members = diff.Members || n.incSum != p.incSum
			result = antientropy.ResultOf(diff)
			finish()
		})
	})
}

// request sends a request or an answer of package peer. handle is called at the receiver.
func (n *node) request(to int32, bodySize int, handle func(*node)) {
	p := n.w.newPacket()
	p.purpose = request
	p.handle = handle
	n.w.send(n.id, to, p, userHead+wire.PeerOverhead+len(n.name)+bodySize)
}
