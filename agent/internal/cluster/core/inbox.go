package core

import (
	"sync"

	"github.com/gossip/gossip/agent/internal/cluster/state"
	"github.com/gossip/gossip/agent/internal/event"
)

// inboxLimit is the maximum number of waiting messages: more than ten seconds of work. Above it
// messages are dropped. That is safe, because gossip repeats them and push/pull repairs the rest.
const inboxLimit = 1 << 16

// maxSpareCapacity is the largest capacity of a slice that is reused. It frees the memory of a burst.
const maxSpareCapacity = 1 << 10

// item is an input, or a function to run between two inputs.
type item struct {
	in    state.Input
	call  func()
	reply chan<- reply // nil if no caller waits
}

// reply is the result of an item, for the caller that waits for it.
type reply struct {
	sent  <-chan struct{} // closed when the broadcast has been sent; nil without one
	query *Query
	event *event.User // the user event that the request created
	err   error
}

// inbox is a queue for the core. Above inboxLimit it drops messages of peers, but never local
// requests and node events. memberlist reports node events only once and with its lock held, so
// they can neither wait nor be lost. Their number is limited by the size of the cluster.
type inbox struct {
	mu      sync.Mutex
	items   []item
	spare   []item // the slice of the previous batch, for reuse
	closed  bool
	dropped uint64
	wake    chan struct{} // capacity 1
}

func newInbox() *inbox { return &inbox{wake: make(chan struct{}, 1)} }

// put queues items and wakes the core. It returns false if the core has stopped or an item was
// dropped.
func (b *inbox) put(items ...item) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return false
	}

	allQueued := true
	for _, it := range items {
		_, fromPeer := it.in.(state.Receive)
		if fromPeer && len(b.items) >= inboxLimit {
			b.dropped++
			allQueued = false
			continue
		}
		b.items = append(b.items, it)
	}

	select {
	case b.wake <- struct{}{}:
	default: // the core has not received the last signal yet
	}
	return allQueued
}

// take returns the waiting items, and the number of dropped messages since the last call. The slice
// is valid until the next call.
func (b *inbox) take() (items []item, dropped uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()

	items = b.items
	dropped = b.dropped

	// Two slices take turns. The caller is done with the previous batch, so it takes the new items.
	clear(b.spare)
	if cap(b.spare) > maxSpareCapacity {
		b.spare = nil
	}
	b.items = b.spare[:0]
	b.spare = items
	b.dropped = 0
	return items, dropped
}

// close rejects all further items and returns the waiting ones.
func (b *inbox) close() []item {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = true
	items := b.items
	b.items = nil
	return items
}
