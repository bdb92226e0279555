package sim

import (
	"time"

	"golang.org/x/time/rate"

	"github.com/gossip/gossip/agent/internal/wire"
)

// piggyback models the type of the same name in package gossip: an agent that has learned of a
// change of a member pings a few others, and these packets carry its queued gossip.
type piggyback struct {
	budget  *rate.Limiter
	due     bool // a round is scheduled
	waiting int  // number of own messages that a caller waits for
}

const hurryPause = 20 * time.Millisecond

func newPiggyback() piggyback { return piggyback{budget: rate.NewLimiter(1, 4)} }

// piggybackSoon schedules a round of pings that carry the queued gossip, unless a round is
// scheduled or eager push is off (Fanout is 0). The first round has no pause. While a caller waits
// for its own message to be sent, the round is repeated after hurryPause.
func (n *node) piggybackSoon(pause time.Duration) {
	if n.piggyback.due || n.w.cfg.Timing.Fanout == 0 {
		return
	}
	n.piggyback.due = true
	n.call(pause, func() {
		n.piggyback.due = false
		isRepetition := pause > 0
		if admitted := n.admitPiggyback(isRepetition); !admitted {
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

// admitPiggyback reports whether a round of pings may run. While a caller waits, each round may.
// Otherwise a repetition is needless, and a first round must take from the budget.
func (n *node) admitPiggyback(isRepetition bool) bool {
	if n.piggyback.waiting != 0 {
		return true
	}
	if isRepetition {
		return false
	}
	return n.piggyback.budget.AllowN(n.w.now.time(), 1)
}

// urgentDone registers a caller that waits for a message to be sent, which speeds up the gossip. It
// returns the function that ends the wait and calls done. If done is nil, no caller waits.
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

// suspected spreads this agent's refutation at once, if eager push is on: it pings the member that
// suspects this agent, and some others.
func (n *node) suspected(by int32) {
	if n.w.cfg.Timing.Fanout == 0 || by < 0 {
		return
	}
	n.call(0, func() {
		if n.isAlivePeer(by) {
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
	n.payloadAt = max(n.w.now, 1) // 0 means never
	return sizeAck
}

// urgent reports whether a message is sent by eager push.
func (m *message) urgent() bool {
	_, join := m.decoded.(*wire.Join)
	return !join
}
