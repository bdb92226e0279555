package gossip

import (
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-metrics"

	"github.com/gossip/gossip/agent/internal/wire"
	"github.com/gossip/gossip/agent/rate"
)

// Limits of eager push. Messages above them are not lost: gossip carries them, more slowly.
const (
	// pushQueueDepth is how many messages may wait while packets are being sent.
	pushQueueDepth = 8192
	// pushRate and pushBurst limit the messages a second that one agent pushes. The rate is twice
	// what the cluster accepts (package core).
	pushRate, pushBurst = 8192, 8192
	// pushPause is the minimum time between two rounds, so that a burst is sent in batches.
	pushPause = 2 * time.Millisecond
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
	metric   func(name string, n int)  // counts
	intn     func(int) int             // random number below n
	all      rate.Bucket
	stock    rate.Bucket
	direct   rate.Bucket

	mu      sync.Mutex
	pending []outgoing
	dropped int
	busy    bool          // a goroutine is sending
	due     time.Time     // not before this
	wake    chan struct{} // capacity 1
	waiting bool          // pending has only copies for the next member
	copies  *time.Timer   // ends that wait
}

func newEagerPush(r *peerList, fanout, limit int, send func(peer, []byte)) *eagerPush {
	return &eagerPush{
		peerList: r,
		fanout:   fanout,
		limit:    limit,
		send:     send,
		metric:   func(name string, n int) { metrics.IncrCounter([]string{"gossip", "push", name}, float32(n)) },
		intn:     rand.IntN, //nolint:gosec // picks peers, protects nothing
		all:      rate.Bucket{PerSecond: pushRate, Burst: pushBurst},
		stock:    rate.Bucket{PerSecond: stockRate, Burst: stockBurst},
		direct:   rate.Bucket{PerSecond: directRate, Burst: directRate},
		wake:     make(chan struct{}, 1),
		copies:   time.NewTimer(0),
	}
}

// urgent reports whether a message type is pushed. Joins are not: memberlist reports new members
// anyway, and joins come in bursts.
func urgent(t wire.Type) bool {
	return t != wire.TypeJoin && wire.IsBroadcast(t) || t == wire.TypeEntry
}

// outgoing is a message to send.
type outgoing struct {
	msg []byte
	by  route // how it arrived
}

// push sends a message if its type is urgent, or queues it if a round was sent just now. It keeps
// msg, and sends more with it.
func (p *eagerPush) push(msg []byte, by route, more ...[]byte) {
	if p.fanout == 0 || !urgent(wire.Type(msg[0])) {
		return
	}
	p.mu.Lock()
	empty := len(p.pending) == 0
	if len(p.pending) < pushQueueDepth {
		p.pending = append(p.pending, outgoing{msg, by})
		for _, msg := range more {
			p.pending = append(p.pending, outgoing{msg, by})
		}
	} else {
		p.dropped++
	}
	first := empty || p.waiting
	p.waiting = first && by == routeDirect
	if p.waiting {
		if empty {
			others, _ := p.peerList.size()
			p.copies.Reset(time.Duration(others) * copyDelay)
		}
		p.mu.Unlock()
		return
	}
	p.mu.Unlock()
	// The first message is sent by its caller: waking another goroutine costs more than sending.
	if first && p.sendPending() == 0 {
		return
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

// run sends queued messages until stop is closed.
func (p *eagerPush) run(stop <-chan struct{}) {
	for {
		select {
		case <-p.wake:
		case <-p.copies.C:
		case <-stop:
			return
		}
		for pause := p.sendPending(); pause > 0; pause = p.sendPending() {
			if !sleep(pause, stop) {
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
	p.mu.Unlock()
	p.flush(now, msgs, dropped)
	p.mu.Lock()
	p.busy = false
	p.due = time.Now().Add(pushPause)
	if len(p.pending) > 0 {
		p.notify()
	}
	return 0
}

// flush sends messages, and counts those that are left to gossip.
func (p *eagerPush) flush(now time.Time, out []outgoing, dropped int) {
	others, extended := p.peerList.size()
	var toAll, toNext, toFew [][]byte
	for i, o := range out {
		if !p.all.Take(now, 1) {
			dropped += len(out) - i
			break
		}
		switch {
		case len(o.msg)+1+wire.BatchItemOverhead > p.limit || others > extended:
			toFew = append(toFew, o.msg)
		case o.by == routeDirect:
			toNext = append(toNext, o.msg)
		case o.by == routeOwn && others <= directMembers && p.direct.Take(now, float64(others)):
			toAll = append(toAll, o.msg)
		default:
			toFew = append(toFew, o.msg)
		}
	}
	packets := p.sendDirect(toAll, others) + p.sendDirect(toNext, 1)
	if stock := others - extended; stock > 0 {
		p.stock.PerSecond = stockRate * float64(stock) / float64(extended+1)
	}
	for _, group := range pack(toFew, p.limit) {
		batch := join(group)
		for _, to := range p.peerList.choose(fanout(p.fanout, others), p.intn) {
			if to.extended {
				p.send(to, batch)
				packets++
				continue
			}
			for _, msg := range group {
				if wire.IsBroadcast(wire.Type(msg[0])) && p.stock.Take(now, 1) {
					p.send(to, msg)
					packets++
				}
			}
		}
	}
	if packets > 0 {
		p.metric("packets", packets)
	}
	if dropped > 0 {
		p.metric("dropped", dropped)
	}
}

func (p *eagerPush) directPeers() int {
	if others, extended := p.peerList.size(); p.fanout > 0 && others == extended && others <= directMembers {
		return others
	}
	return 0
}

// pushAll sends messages at once to the same few gossip agents, or own ones to all. The caller limits
// their rate.
func (p *eagerPush) pushAll(msgs [][]byte, own bool) {
	if len(msgs) == 0 {
		return
	}
	groups := pack(msgs, p.limit)
	tooLarge := func(msg []byte) bool { return len(msg)+1+wire.BatchItemOverhead > p.limit }
	if n := p.directPeers(); own && n > 0 && n*len(groups) <= directBurst && !slices.ContainsFunc(msgs, tooLarge) {
		p.metric("packets", p.sendDirect(msgs, n))
		return
	}
	var batches [][]byte
	for _, group := range groups {
		batches = append(batches, join(group))
	}
	others, _ := p.peerList.size()
	for _, to := range p.peerList.choose(fanout(p.fanout, others), p.intn) {
		if !to.extended {
			continue
		}
		for _, batch := range batches {
			p.send(to, batch)
		}
		p.metric("packets", len(batches))
	}
}

// join returns a group of messages as one.
func join(group [][]byte) []byte {
	if len(group) == 1 {
		return group[0]
	}
	return wire.Batch(wire.TypeBatch, group)
}

// sendDirect sends messages that reach all members from their first sender to n members.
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
	size := 1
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
