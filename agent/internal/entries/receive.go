package entries

import (
	"sync"

	"github.com/gossip/gossip/agent/internal/entries/kv"
)

// The goroutine that reads entries from the network also reads probes and their answers. It must not
// wait for the store, which a large export or a slow host can keep busy for seconds. So it only
// decodes them, and another goroutine merges them.

// inbox has the received entries that wait for the store. Safe for concurrent use.
type inbox struct {
	mu      sync.Mutex
	waiting []received
	wake    chan struct{} // capacity 1
}

// received is a decoded message: an entry with its value, or the announcement of one.
type received struct {
	*kv.Entry
	from string // the member that has the value; "" for a public entry that is complete
	tag  kv.Tag // of the store of an entry that is complete and not public
}

// put reports false if too many entries wait.
func (b *inbox) put(r received) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.waiting) >= maxCollected {
		return false
	}
	b.waiting = append(b.waiting, r)
	select {
	case b.wake <- struct{}{}:
	default:
	}
	return true
}

func (b *inbox) take() (waiting []received) {
	b.mu.Lock()
	defer b.mu.Unlock()
	waiting = b.waiting
	b.waiting = nil
	return waiting
}

// Receive takes a message that another agent sent with Spread. It neither blocks nor retains raw.
func (rep *Replicator) Receive(raw []byte) {
	r, err := rep.decode(raw)
	if err != nil {
		countMetric("damaged", 1)
		return
	}
	rep.noteReturned(r.Entry) // each member announces a large value in a message of its own

	if r.mayWaitForRound() {
		if kept := rep.collector.receive(r.Entry); kept {
			return
		}
	}
	if queued := rep.inbox.put(r); !queued {
		countMetric("dropped", 1)
		rep.cfg.Repairs.Wake()
	}
}

// mayWaitForRound reports whether the entry needs no fetch, and is of a kind that rounds collect.
func (r received) mayWaitForRound() bool { return r.from == "" && inRounds(r.Entry) }

// CollectDirect takes a message that its writer has sent to all members, if the entry can wait for a
// round. Otherwise it reports false, and the message is for Receive.
func (rep *Replicator) CollectDirect(raw []byte) bool {
	if !rep.collector.isBusy() {
		return false
	}
	r, err := rep.decode(raw)
	if err != nil || !r.mayWaitForRound() {
		return false
	}
	return rep.collector.receiveDirect(r.Entry)
}

// decode reads a message, and decides whether its value must be fetched, and from which member.
func (rep *Replicator) decode(raw []byte) (r received, err error) {
	if r.Entry, r.from, err = kv.DecodeMessage(raw); err != nil {
		return r, err
	}
	whole, tag, err := kv.Unbind(raw, r.Entry, r.from)
	switch {
	case whole != nil: // the message has the value and the tag of its store
		r.Entry = whole
		r.tag = tag
	case r.Partial() && inRounds(r.Entry):
		r.from = "" // the message has the end of the value, and the store probably has the rest
	}
	return r, err
}

// merge merges pushed entries that are public, and returns the new ones.
func (rep *Replicator) merge(entries ...*kv.Entry) []*kv.Entry {
	return rep.afterMerge("a member", rep.kv.Merge(rep.cfg.Now(), entries...))
}

// mergeBound merges the first entry, which has a tag, if it is of this store. Batched entries that follow it
// are merged with it, so that the readers of the store wake once. It returns how many it has taken.
func (rep *Replicator) mergeBound(list []received) int {
	r := list[0]
	entries := []*kv.Entry{list[0].Entry}
	for _, next := range list[1:min(len(list), maxPushes)] {
		if next.tag != r.tag || !batched(next.Entry) {
			break
		}
		entries = append(entries, next.Entry)
	}

	hasTag := func(id kv.ID) bool { return id.Tag() == r.tag }
	matches := rep.mergeUnder(hasTag, r.from, entries...)
	if !matches && rep.kv.Blank() { // a comparison lets a blank store take the member's ID
		rep.cfg.Repairs.Differs(r.from)
	}
	return len(entries)
}

// mergeUnder merges and forwards entries if the store has an ID that match accepts.
func (rep *Replicator) mergeUnder(match func(kv.ID) bool, from string, entries ...*kv.Entry) (matches bool) {
	return rep.admission.withID(match, func() {
		if rep.admission.Phase() != kv.InConflict {
			rep.mergeAndSpread(from, entries)
		}
	})
}

// mergeAndSpread merges the entries of a member, and forwards those that are new.
func (rep *Replicator) mergeAndSpread(from string, entries []*kv.Entry) {
	result := rep.kv.Merge(rep.cfg.Now(), entries...)
	gained := rep.afterMerge(from, result)
	rep.Spread(gained...)
}

// mergeReceived merges and forwards received entries until the store stops.
func (rep *Replicator) mergeReceived() {
	for {
		select {
		case <-rep.inbox.wake:
		case <-rep.life.Done():
			return
		}

		list := rep.inbox.take()
		for len(list) > 0 {
			r := list[0]
			taken := 1
			switch {
			case r.tag != 0:
				// An entry of an operator, with its value and the tag of the store that it belongs to.
				// mergeBound may take further such entries from the start of the list.
				taken = rep.mergeBound(list)
			case r.from != "":
				// Only the announcement of an entry. The member r.from has the value.
				rep.fetch(r.Entry, r.from)
			case !kv.Public(r.Key):
				// An entry of an operator that names no store may be from another cluster. A comparison
				// of the stores decides that.
				rep.cfg.Repairs.Wake()
			default:
				// A public entry with its value, such as a service instance.
				rep.mergeOrCollect(r.Entry)
			}
			list = list[taken:]
		}
	}
}

// mergeOrCollect merges and forwards a public entry from the inbox. If rounds have begun since the
// entry arrived, it may wait for the next one instead.
func (rep *Replicator) mergeOrCollect(e *kv.Entry) {
	if inRounds(e) {
		if kept := rep.collector.receive(e); kept {
			return
		}
	}
	rep.Spread(rep.merge(e)...)
}
