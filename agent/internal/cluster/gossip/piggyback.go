package gossip

import (
	"context"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/gossip/gossip/agent/internal/system/life"
)

// Limits of piggyback rounds. They suit single changes. When many members change at once, above all
// when busy hosts mark each other as failed, more packets would make it worse. Then the regular
// gossip ticks carry the changes.
const (
	piggybackRate  = 1 // rounds a second
	piggybackBurst = 4 // rounds at once
	// expeditePause is the time between two rounds while a caller waits for its message to be sent.
	expeditePause = 20 * time.Millisecond
	// refuteRounds is how many rounds follow a suspicion against this agent, which must be refuted
	// within seconds.
	refuteRounds = 3
)

// piggyback spreads changes of members without waiting for the next gossip tick. memberlist cannot
// be asked to gossip now, but it adds queued messages to every packet, pings included. So an agent
// that learns of a change pings a few members. The number of retransmissions stays the same.
type piggyback struct {
	peerList *peerList
	fanout   int           // members to ping in a round; 0 with Serf's timing, which has no such rounds
	ping     func(to peer) // must not block

	queued     chan struct{} // signals that memberlist has queued messages; capacity 1
	suspecting chan string   // the names of members that suspect this agent
	waiting    atomic.Int32  // the number of callers that wait until their message is sent
}

func newPiggyback(r *peerList, fanout int, ping func(peer)) *piggyback {
	return &piggyback{
		peerList:   r,
		fanout:     fanout,
		ping:       ping,
		queued:     make(chan struct{}, 1),
		suspecting: make(chan string, piggybackBurst),
	}
}

// wake reports that memberlist has queued messages. It never blocks.
func (c *piggyback) wake() {
	select {
	case c.queued <- struct{}{}:
	default: // run has not seen the last signal yet
	}
}

// suspected sends the refutation of a suspicion, which memberlist has queued, to the member that
// reported it.
func (c *piggyback) suspected(by string) {
	select {
	case c.suspecting <- by:
	default: // so many at once are a sign that packets do not get through
	}
}

// expedite sends rounds in quick succession until done is called.
func (c *piggyback) expedite() (done func()) {
	c.waiting.Add(1)
	c.wake()
	return func() { c.waiting.Add(-1) }
}

// run sends extra pings, which carry queued gossip messages, until ctx ends. It sends one round
// when messages are queued, and refuteRounds rounds when a member suspects this agent. It continues
// for as long as a caller of expedite waits for its message to go out.
func (c *piggyback) run(ctx context.Context) {
	if c.fanout == 0 {
		return
	}

	budget := rate.NewLimiter(piggybackRate, piggybackBurst)
	for {
		rounds := 1
		select {
		case <-c.queued:
		case by := <-c.suspecting:
			// The member that suspects this agent gets the refutation first, if the budget allows.
			if p, ok := c.peerList.find(by); ok && budget.Tokens() >= 1 {
				c.ping(p)
			}
			rounds = refuteRounds
		case <-ctx.Done():
			return
		}

		// The budget does not apply while a caller waits.
		if c.waiting.Load() == 0 && !budget.Allow() {
			continue
		}

		for n := 0; n < rounds || c.waiting.Load() > 0; n++ {
			if n > 0 && life.Sleep(ctx, expeditePause) != nil {
				return
			}
			if hasPeers := c.round(n); !hasPeers {
				break
			}
		}
	}
}

// round pings a few members and returns false if there are none. n counts the rounds from 0. The
// first member that is chosen is always the next one in the ring. Round 0 has pinged it, so later
// rounds choose one more member and leave that one out.
func (c *piggyback) round(n int) bool {
	others, _ := c.peerList.size()
	k := fanout(c.fanout, others)
	if n > 0 && others > k {
		k++
	}
	to := c.peerList.choose(k, rand.IntN) //nolint:gosec // picks peers, protects nothing
	if n > 0 && len(to) > 1 && others > c.fanout {
		to = to[1:]
	}
	for _, p := range to {
		c.ping(p)
	}
	return len(to) > 0
}

// pingPeer pings a member and ignores the result: failure detection is memberlist's job.
func (g *Gossip) pingPeer(to peer) {
	addr, err := netip.ParseAddrPort(to.addr)
	if err != nil {
		return // cannot happen: peerList made it from an address
	}
	g.spawn(func() {
		_, _ = g.list.Ping(to.name, net.UDPAddrFromAddrPort(addr))
	})
}
