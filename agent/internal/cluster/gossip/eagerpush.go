package gossip

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-metrics"
	"golang.org/x/time/rate"

	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/wire"
)

// Limits of eager push. Messages above them are not lost: gossip carries them, more slowly.
const (
	// pushQueueDepth is how many messages may wait while packets are being sent.
	pushQueueDepth = 8192
	// pushRate and pushBurst limit the messages a second that one agent pushes. The rate is twice
	// what the cluster accepts (package core).
	pushRate  = 8192
	pushBurst = 8192
	// pushPause is the minimum time between two rounds, so that a burst is sent in batches.
	pushPause = 2 * time.Millisecond
	// entryPause applies instead after a round with only one entry. Its client waits for a copy before
	// it writes the next one, so a longer pause would collect nothing.
	entryPause = 100 * time.Microsecond
	// stockRate limits the messages a second that all gossip agents together push to one stock Serf
	// agent. Serf's own gossip carries about as many.
	stockRate  = 100
	stockBurst = 32
	// directMembers is the size of the cluster up to which an agent sends its own messages to all members.
	// directRate limits the packets a second of this kind, and their number at once.
	directMembers = 128
	directRate    = 1000
	// directBurst limits these packets for one call of pushAll.
	directBurst = 512
	// copyDelay, times the number of members, is how long the copy for the next member waits. It only
	// repairs losses, and would compete with the first sender's packets on hosts that share processors.
	copyDelay = 250 * time.Microsecond
)

// smallCluster is the size up to which Serf's retransmission factor, the number of digits of the
// cluster size, is one. Pushing to three members there would send more than Serf does, and two are
// almost all.
const smallCluster = 9

// eagerPush sends new messages to a few members at once (the eager push of Plumtree, Leitão et al.
// 2007). Messages that follow shortly after wait and are sent in batches.
//
// In a small cluster, an agent sends its own messages to all members. Each of them sends one copy to
// the next member in the ring, in case a packet was lost. That needs one hop in place of about four, and
// two copies for each member in place of three.
type eagerPush struct {
	peerList *peerList
	fanout   int                       // members to push to; 0 pushes nothing
	limit    int                       // bytes of a message that fill a packet
	send     func(to peer, msg []byte) // may take as long as a socket does
	metric   func(name string, n int)  // adds n to a counter
	intn     func(int) int             // random number below n
	all      *rate.Limiter             // limits all pushed messages
	stock    *rate.Limiter             // limits the messages to stock Serf agents
	direct   *rate.Limiter             // limits the packets that carry own messages to all members

	mu         sync.Mutex
	pending    []outgoing
	dropped    int           // messages that did not fit into pending
	busy       bool          // a goroutine is sending
	due        time.Time     // the earliest time of the next round
	wake       chan struct{} // capacity 1
	onlyCopies bool          // pending has only copies for the next member
	copies     *time.Timer   // ends that wait
}

func newEagerPush(r *peerList, fanout, limit int, send func(peer, []byte)) *eagerPush {
	return &eagerPush{
		peerList: r,
		fanout:   fanout,
		limit:    limit,
		send:     send,
		metric:   func(name string, n int) { metrics.IncrCounter([]string{"gossip", "push", name}, float32(n)) },
		intn:     rand.IntN, //nolint:gosec // picks peers, protects nothing
		all:      rate.NewLimiter(pushRate, pushBurst),
		stock:    rate.NewLimiter(stockRate, stockBurst),
		direct:   rate.NewLimiter(directRate, directRate),
		wake:     make(chan struct{}, 1),
		copies:   time.NewTimer(0),
	}
}

// urgent reports whether a message type is pushed. Joins are not: memberlist reports new members
// anyway, and joins come in bursts.
func urgent(t wire.Type) bool {
	return (t != wire.TypeJoin && wire.IsBroadcast(t)) || t == wire.TypeEntry
}

// outgoing is a message to send.
type outgoing struct {
	msg []byte
	by  route // how it arrived
}

// push sends a message if its type is urgent, or queues it if a round was sent just now. by is how
// the message arrived. The caller must not reuse it.
func (p *eagerPush) push(msg []byte, by route) {
	if p.fanout == 0 || !urgent(wire.Type(msg[0])) {
		return
	}

	p.mu.Lock()
	wasEmpty := len(p.pending) == 0
	roundRequested := !wasEmpty && !p.onlyCopies
	if len(p.pending) < pushQueueDepth {
		p.pending = append(p.pending, outgoing{msg, by})
	} else {
		p.dropped++
	}

	// A direct message has already been sent to all members. This agent forwards just one copy to
	// the next member, in case a packet was lost. Such copies wait for a timer, unless another
	// message in the queue has already requested a round.
	p.onlyCopies = by == routeDirect && !roundRequested
	if p.onlyCopies {
		if wasEmpty {
			others, _ := p.peerList.size()
			p.copies.Reset(time.Duration(others) * copyDelay)
		}
		p.mu.Unlock()
		return
	}
	p.mu.Unlock()

	// If no round is requested yet, send from this goroutine: waking another one costs more than
	// sending. The background sender takes over if the pause between rounds is not over yet.
	if !roundRequested {
		if pause := p.sendPending(); pause == 0 {
			return
		}
	}
	p.notify()
}

// notify wakes run.
func (p *eagerPush) notify() {
	select {
	case p.wake <- struct{}{}:
	default: // it has not seen the last wake-up yet
	}
}

// run sends queued messages until ctx ends.
func (p *eagerPush) run(ctx context.Context) {
	for {
		select {
		case <-p.wake:
		case <-p.copies.C:
		case <-ctx.Done():
			return
		}
		for pause := p.sendPending(); pause > 0; pause = p.sendPending() {
			if life.Sleep(ctx, pause) != nil {
				return
			}
		}
	}
}

// sendPending sends queued messages if the pause is over, or returns how long to wait. Only one
// goroutine sends at a time.
func (p *eagerPush) sendPending() (pause time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.busy || len(p.pending) == 0 {
		return 0
	}

	now := time.Now()
	pause = p.due.Sub(now)
	if pause > 0 {
		return pause
	}

	msgs := p.pending
	dropped := p.dropped
	p.pending = nil
	p.dropped = 0
	p.busy = true

	// Send without the lock, so that push can queue further messages. busy keeps other senders out.
	p.mu.Unlock()
	p.flush(now, msgs, dropped)
	p.mu.Lock()

	p.busy = false
	p.due = time.Now().Add(pushPause)
	if len(msgs) == 1 && wire.Type(msgs[0].msg[0]) == wire.TypeEntry {
		p.due = time.Now().Add(entryPause)
	}
	if len(p.pending) > 0 {
		p.notify()
	}
	return 0
}

// flush sends one round of messages. dropped is the number of messages that did not fit into the
// queue. They are left to gossip, as are those above the rate limit.
func (p *eagerPush) flush(now time.Time, out []outgoing, dropped int) {
	others, gossipAgents := p.peerList.size()
	serfAgents := others - gossipAgents

	// Choose the receivers of each message: all members, the next one in the ring, or a few.
	var toAll, toNext, toFew [][]byte
	for i, o := range out {
		if !p.all.AllowN(now, 1) { // the rate limit for all pushed messages
			dropped += len(out) - i
			break
		}
		switch {
		case p.tooLargeForBatch(o.msg) || serfAgents > 0:
			// Sending to all or to the next member requires a batch, which Serf cannot read.
			toFew = append(toFew, o.msg)
		case o.by == routeDirect:
			// Its first sender has sent it to all members, so one copy is enough to repair a loss.
			toNext = append(toNext, o.msg)
		case o.by == routeOwn && others <= directMembers:
			// In a small cluster, this agent's own messages go to all, within a limit on packets.
			if p.direct.AllowN(now, others) {
				toAll = append(toAll, o.msg)
			} else {
				toFew = append(toFew, o.msg)
			}
		default:
			toFew = append(toFew, o.msg)
		}
	}

	packets := p.sendDirect(toAll, others)
	packets += p.sendDirect(toNext, 1)

	// A Serf agent should get at most stockRate messages a second from all gossip agents together.
	// Limit this agent to its share of that.
	if serfAgents > 0 {
		p.stock.SetLimitAt(now, stockRate*rate.Limit(serfAgents)/rate.Limit(gossipAgents+1))
	}
	packets += p.sendToFew(now, toFew, others)

	if packets > 0 {
		p.metric("packets", packets)
	}
	if dropped > 0 {
		p.metric("dropped", dropped)
	}
}

// sendToFew sends messages to a few of the other members, and returns the number of packets. Gossip
// agents get batches. Serf agents get single messages of Serf's types, at a limited rate.
func (p *eagerPush) sendToFew(now time.Time, msgs [][]byte, others int) (packets int) {
	for _, group := range pack(msgs, p.limit) {
		batch := batchOf(group)
		for _, to := range p.peerList.choose(fanout(p.fanout, others), p.intn) {
			if to.gossipAgent {
				p.send(to, batch)
				packets++
				continue
			}
			for _, msg := range group {
				if wire.IsBroadcast(wire.Type(msg[0])) && p.stock.AllowN(now, 1) {
					p.send(to, msg)
					packets++
				}
			}
		}
	}

	return packets
}

// tooLargeForBatch reports whether a batch with only this message would exceed a packet.
func (p *eagerPush) tooLargeForBatch(msg []byte) bool {
	return len(msg)+1+wire.BatchItemOverhead > p.limit
}

// directPeers returns the number of other members if this agent sends its own messages to all of
// them, as in a small cluster without Serf agents. Otherwise it returns 0.
func (p *eagerPush) directPeers() int {
	others, gossipAgents := p.peerList.size()
	if p.fanout > 0 && others == gossipAgents && others <= directMembers {
		return others
	}
	return 0
}

// pushAll sends messages at once to the same few gossip agents, without the queue. own means that
// this agent is their first sender: in a small cluster they then go to all members, unless that
// needs too many packets. The caller limits their rate.
func (p *eagerPush) pushAll(msgs [][]byte, own bool) {
	if len(msgs) == 0 {
		return
	}
	groups := pack(msgs, p.limit)

	peers := p.directPeers()
	canReachAll := peers > 0 && peers*len(groups) <= directBurst
	if own && canReachAll && !slices.ContainsFunc(msgs, p.tooLargeForBatch) {
		packets := p.sendDirect(msgs, peers)
		p.metric("packets", packets)
		return
	}

	var batches [][]byte
	for _, group := range groups {
		batches = append(batches, batchOf(group))
	}
	others, _ := p.peerList.size()
	for _, to := range p.peerList.choose(fanout(p.fanout, others), p.intn) {
		if !to.gossipAgent {
			continue
		}
		for _, batch := range batches {
			p.send(to, batch)
		}
		p.metric("packets", len(batches))
	}
}

// batchOf returns a group of messages as one.
func batchOf(group [][]byte) []byte {
	if len(group) == 1 {
		return group[0]
	}
	return wire.Batch(wire.TypeBatch, group)
}

// sendDirect sends messages to n members, beginning with the next one in the ring. The type of the
// batch tells them that the first sender sends these messages to all members.
func (p *eagerPush) sendDirect(msgs [][]byte, n int) (packets int) {
	for _, group := range pack(msgs, p.limit) {
		batch := wire.Batch(wire.TypeDirect, group)
		for _, to := range p.peerList.choose(n, p.intn) {
			p.send(to, batch)
			packets++
		}
	}
	return packets
}

// fanout returns how many members a message is pushed to.
func fanout(most, others int) int {
	if others < smallCluster {
		return min(most, 2)
	}
	return most
}

// pack groups messages, in order, into batches of at most limit bytes. A larger message is a group
// of its own.
func pack(msgs [][]byte, limit int) [][][]byte {
	var groups [][][]byte
	start := 0
	size := 1 // the type byte of the batch
	for i, msg := range msgs {
		n := len(msg) + wire.BatchItemOverhead
		if i > start && size+n > limit {
			groups = append(groups, msgs[start:i])
			start = i
			size = 1
		}
		size += n
	}
	if start < len(msgs) {
		groups = append(groups, msgs[start:])
	}
	return groups
}
