package gossip

import (
	"sync/atomic"
	"time"
)

// Waking up is what costs an idle agent processor time, and most wake-ups would be for gossip rounds
// without a message. So these rounds rest. After a rest they continue at the times that they would have
// had without it, so no message is sent later.

// roundTimer schedules memberlist's gossip rounds. Safe for concurrent use.
type roundTimer struct {
	interval func() time.Duration
	// A rest begins after probeInterval without a call of wake. During a rest, there is one round
	// with each probe, which needs no wake-up of its own.
	probeInterval time.Duration
	round         func()
	queued        func() bool // whether a message waits
	// rests is called before a rest begins, and when it ends.
	rests func(bool)

	origin           atomic.Pointer[time.Time] // when the ticker of the probes was started
	woken, restarted chan struct{}             // the signals of wake and restart; capacity 1
}

// wake reports that a message is queued, or may be in a moment. It never blocks.
func (r *roundTimer) wake() {
	select {
	case r.woken <- struct{}{}:
	default:
	}
}

// restart counts the intervals from now.
func (r *roundTimer) restart() {
	r.origin.Store(new(time.Now()))
	r.wake()
	select {
	case r.restarted <- struct{}{}:
	default:
	}
}

// next returns a channel that receives at the next multiple of an interval.
func (r *roundTimer) next(interval time.Duration) <-chan time.Time {
	return time.After(interval - time.Since(*r.origin.Load())%interval)
}

// run calls round in each gossip interval until stop is closed, and rests while there is nothing to
// send. Call restart first.
func (r *roundTimer) run(stop <-chan struct{}) {
	lastActive := time.Now()
	for {
		select {
		case <-r.next(r.interval()):
		case <-r.restarted:
			continue
		case <-stop:
			return
		}
		r.round()

		// A signal on woken means that there was something to send. Rest after a probe interval
		// without such a signal.
		select {
		case <-r.woken:
			lastActive = time.Now()
		default:
			if time.Since(lastActive) >= r.probeInterval {
				r.rest(stop)
				lastActive = time.Now()
			}
		}
	}
}

// rest returns when there may be something to send, or stop is closed.
func (r *roundTimer) rest(stop <-chan struct{}) {
	r.rests(true)
	defer r.rests(false)
	for !r.queued() {
		select {
		case <-r.next(r.probeInterval):
			r.round()
		case <-r.woken:
			return
		case <-stop:
			return
		}
	}
}

func (g *Gossip) newRounds() *roundTimer {
	return &roundTimer{
		interval:      func() time.Duration { return time.Duration(g.starvation.pace()) * g.ml.GossipInterval },
		probeInterval: g.ml.ProbeInterval,
		round:         func() { gossipRound(g.list) },
		queued:        func() bool { return g.memberQueue.NumQueued() > 0 || !g.queues.empty() },
		rests:         g.starvation.rest,
		woken:         make(chan struct{}, 1),
		restarted:     make(chan struct{}, 1),
	}
}

// Message types of memberlist (Serf reference 1.2).
const (
	pingMessage = 0
	ackMessage  = 2
)

// received wakes the rounds for a decrypted packet that may have a suspicion. memberlist queues that
// without a call of its delegates.
func (r *roundTimer) received(plain []byte) {
	if len(plain) > crcOverhead && plain[0] == crcMessage {
		plain = plain[crcOverhead:]
	}
	if len(plain) > 0 && plain[0] != pingMessage && plain[0] != ackMessage && plain[0] != userMessage {
		r.wake()
	}
}
