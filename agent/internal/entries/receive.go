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
	from string // the member that has the value; "" if the entry can be merged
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
	waiting, b.waiting = b.waiting, nil
	return waiting
}

// Receive takes a message that another agent sent with spread. It neither blocks nor retains raw.
func (s *Store) Receive(raw []byte) {
	e, from, err := kv.DecodeMessage(raw)
	if err == nil && e.Partial() && s.ofMember(e) {
		from = "" // the store probably has the rest
	}
	switch {
	case err != nil:
		count("damaged", 1)
	case from == "" && s.ofMember(e) && s.collector.receive(e):
	case !s.inbox.put(received{e, from}):
		count("dropped", 1)
		s.Wake()
	}
}

// mergeReceived merges and forwards received entries until the store stops.
func (s *Store) mergeReceived() {
	for {
		select {
		case <-s.inbox.wake:
		case <-s.life.Done():
			return
		}
		for _, r := range s.inbox.take() {
			switch e := r.Entry; {
			case r.from != "":
				s.fetch(e, r.from)
			case s.onProbation(e.Key): // the sender is unknown
				s.Wake()
			case s.ofMember(e) && s.collector.receive(e): // rounds have begun since
			default:
				s.spread(s.merged("a member", s.kv.Merge(s.cfg.Now(), e))...)
			}
		}
	}
}
