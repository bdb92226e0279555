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
	switch {
	case err != nil:
		count("damaged", 1)
	case r.from == "" && inRounds(r.Entry) && rep.collector.receive(r.Entry):
	case !rep.inbox.put(r):
		count("dropped", 1)
		rep.cfg.Repairs.Wake()
	}
}

// CollectDirect takes a message that its writer has sent to all members, if the entry can wait for a
// round. Otherwise it reports false, and the message is for Receive.
func (rep *Replicator) CollectDirect(raw []byte) bool {
	if !rep.collector.isBusy() {
		return false
	}
	r, err := rep.decode(raw)
	return err == nil && r.from == "" && inRounds(r.Entry) && rep.collector.receiveDirect(r.Entry)
}

func (rep *Replicator) decode(raw []byte) (r received, err error) {
	if r.Entry, r.from, err = kv.DecodeMessage(raw); err != nil {
		return r, err
	}
	whole, tag, err := kv.Unbind(raw, r.Entry, r.from)
	switch {
	case whole != nil:
		r.Entry, r.tag = whole, tag
	case r.Partial() && inRounds(r.Entry):
		r.from = "" // the store probably has the rest
	case r.from == "" && !kv.Public(r.Key):
		r.from = r.Writer // an earlier release names neither its store nor itself
	}
	return r, err
}

// merge merges pushed entries that are public, and returns the new ones.
func (rep *Replicator) merge(entries ...*kv.Entry) []*kv.Entry {
	return rep.merged("a member", rep.kv.Merge(rep.cfg.Now(), entries...))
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
	if !rep.mergeUnder(func(id kv.ID) bool { return id.Tag() == r.tag }, r.from, entries...) && rep.kv.Blank() {
		rep.cfg.Repairs.Differs(r.from)
	}
	return len(entries)
}

// mergeUnder merges and forwards entries if the store has an ID that match accepts.
func (rep *Replicator) mergeUnder(match func(kv.ID) bool, from string, entries ...*kv.Entry) (matches bool) {
	return rep.admission.under(match, func() {
		if rep.admission.Phase() != kv.InConflict {
			rep.Spread(rep.merged(from, rep.kv.Merge(rep.cfg.Now(), entries...))...)
		}
	})
}

// mergeReceived merges and forwards received entries until the store stops.
func (rep *Replicator) mergeReceived() {
	for {
		select {
		case <-rep.inbox.wake:
		case <-rep.life.Done():
			return
		}
		for list := rep.inbox.take(); len(list) > 0; {
			r := list[0]
			taken := 1
			switch e := r.Entry; {
			case r.tag != 0:
				taken = rep.mergeBound(list)
			case r.from != "":
				rep.fetch(e, r.from)
			case !kv.Public(e.Key): // an ID that an earlier release forwards
				rep.cfg.Repairs.Wake()
			case inRounds(e) && rep.collector.receive(e): // rounds have begun since
			default:
				rep.Spread(rep.merge(e)...)
			}
			list = list[taken:]
		}
	}
}
