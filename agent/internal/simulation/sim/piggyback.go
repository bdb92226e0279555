package sim

import (
	"time"

	"github.com/gossip/gossip/agent/internal/wire"
	"github.com/gossip/gossip/agent/rate"
)

// piggyback models the type of the same name in package gossip: an agent with news about members
// pings a few others, and the packets carry the news.
type piggyback struct {
	budget  rate.Bucket
	due     bool // a round is scheduled
	waiting int  // number of own messages that a caller waits for
}

const hurryPause = 20 * time.Millisecond

func newPiggyback() piggyback { return piggyback{budget: rate.Bucket{PerSecond: 1, Burst: 4}} }

// piggybackSoon schedules a round.
func (n *node) piggybackSoon(pause time.Duration) {
	if n.piggyback.due || n.w.cfg.Timing.Fanout == 0 {
		return
	}
	n.piggyback.due = true
	n.call(pause, func() {
		n.piggyback.due = false
		if n.piggyback.waiting == 0 && (pause > 0 || !n.piggyback.budget.Take(n.w.now.time(), 1)) {
			return
		}
		for _, to := range n.pushTo(n.w.cfg.Timing.Fanout) {
			n.pingOnly(to)
		}
		if n.piggyback.waiting > 0 {
			n.piggybackSoon(hurryPause)
		}
	})
}

// urgentDone counts a caller that waits until done is called.
func (n *node) urgentDone(done func()) func() {
	if done == nil {
		return nil
	}
	n.piggyback.waiting++
	n.piggybackSoon(0)
	return n.once(func() {
		n.piggyback.waiting--
		done()
	})
}

// suspected answers a suspicion.
func (n *node) suspected(by int32) {
	if n.w.cfg.Timing.Fanout == 0 || by < 0 {
		return
	}
	n.call(0, func() {
		if n.other(by) {
			n.pingOnly(by)
		}
	})
	n.piggybackSoon(0)
}

// pingOnly pings a member and ignores the answer.
func (n *node) pingOnly(to int32) {
	p := n.w.newPacket()
	p.purpose = ping
	p.target = to
	n.sendWith(to, p, n.w.sizePing(n.id, to))
}

// sizeAck returns the size of an acknowledgement, which has a coordinate if the last one was long
// enough ago.
func (n *node) sizeAck() int {
	if n.payloadAt > 0 && n.w.now.minus(n.payloadAt) < n.w.cfg.Timing.PayloadPause {
		return sizeAck - coordinateSize
	}
	n.payloadAt = max(n.w.now, 1)
	return sizeAck
}

// urgent reports whether a message is sent by eager push.
func (m *message) urgent() bool {
	_, join := m.decoded.(*wire.Join)
	return !join
}
