package entries

import (
	"math/rand/v2"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/system/life"
)

// Each member of a rollout writes several reports, and in a large cluster each agent forwards each of them
// to three members. One by one, the packets of a deploy would grow with the square of its hosts. So an
// agent pauses after it has forwarded reports, and the next ones share packets (TestReportsSharePackets).
// Reports use the rounds of collect.go while these run, but start none: that would delay drains.
const (
	// relayPause, times the number of members, is the mean pause. The limit is roundPause.
	relayPause = time.Millisecond
	// relayHops is about the number of pauses after which an entry has reached all members.
	relayHops = 5
)

// relay has the entries of other members, of the pace kv.Batched, that wait to be forwarded. Safe for
// concurrent use.
type relay struct {
	mu      sync.Mutex
	waiting batch     // nil unless Replicator.forward runs
	settled time.Time // when those that had to wait have reached all members
}

// add queues entries. It reports whether the caller must start Replicator.forward.
func (r *relay) add(entries []*kv.Entry) (start bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	start = r.waiting == nil
	if start {
		r.waiting = batch{}
	}
	for _, e := range entries {
		r.waiting.add(e)
	}
	return start
}

// take returns the entries to send after a pause. Without any, the caller must end.
func (r *relay) take(pause time.Duration) []*kv.Entry {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.waiting) == 0 {
		r.waiting = nil
	} else if pause > 0 {
		r.settled = time.Now().Add(relayHops * pause)
	}
	return r.waiting.take(roundSize)
}

// isBusy reports whether stores differ by entries that are on their way.
func (r *relay) isBusy() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return time.Now().Before(r.settled)
}

func batched(e *kv.Entry) bool { return kv.KindOf(e.Key).Pace == kv.Batched }

// relayBatched queues entries for forwarding in shared packets. It takes those that other members
// have written and whose kind is kv.Batched, such as the reports of rollouts. It returns the entries
// that it has not taken.
func (rep *Replicator) relayBatched(entries []*kv.Entry) (others []*kv.Entry) {
	if rep.cfg.Network.DirectPeers() > 0 { // in a small cluster, each writer sends to all members
		return entries
	}

	var together []*kv.Entry
	for _, e := range entries {
		if e.Writer != rep.cfg.Self && batched(e) {
			together = append(together, e)
		} else {
			others = append(others, e)
		}
	}
	if len(together) == 0 {
		return others
	}

	// Under high load, the collector already sends in rounds. Otherwise the relay sends the entries.
	if keptForRound := rep.collector.share(together); keptForRound {
		return others
	}
	if start := rep.relay.add(together); start {
		rep.life.Go(rep.forward)
	}
	return others
}

// forward sends the waiting entries until a pause brings none.
func (rep *Replicator) forward() {
	defer rep.cfg.Repairs.Wake()
	var pause time.Duration
	for {
		entries := rep.relay.take(pause)
		if len(entries) == 0 {
			return
		}
		rep.pushTogether(entries, writtenByOthers)

		members := max(len(rep.cfg.View.Roster().Members), 1)
		pause = rep.stretched(min(time.Duration(members)*relayPause, roundPause))
		due := time.Now().Add(pause/2 + rand.N(pause)) // with equal pauses, each hop would take a whole one
		if life.Sleep(rep.life, time.Until(due)) != nil {
			return
		}
		rep.noteLateness(due)
	}
}
