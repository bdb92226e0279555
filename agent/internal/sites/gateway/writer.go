package gateway

import (
	"bytes"
	"maps"
	"slices"
	"time"

	"golang.org/x/time/rate"

	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/sites/record"
)

const (
	// burstTime is for how many seconds max_rate can be saved up.
	burstTime = 10
	// batchSize is what the store pushes to other members at once.
	batchSize = 256
	// sizeInterval is the time between two measurements of a copy that is too large.
	sizeInterval = 5 * time.Second
)

// writer makes the store equal to the sources, within the limits of the site.
type writer struct {
	site  string
	store Store
	// sources has the chosen source first, and then the others that are current.
	sources []*replica

	queue  []queued // nodes that may differ, oldest first
	queued map[string]bool
	rate   *rate.Limiter

	limit    int  // of the copy, in bytes
	room     int  // at least this much of limit is left after all changes; negative if that is unknown
	full     bool // the copy exceeded limit at the last measurement
	measured time.Time
}

type queued struct {
	node  string
	since time.Time
}

func (w *writer) setLimits(size, perSecond int) {
	w.limit = size
	w.forgetSize()
	if w.rate == nil || w.rate.Limit() != rate.Limit(perSecond) {
		w.rate = rate.NewLimiter(rate.Limit(perSecond), burstTime*perSecond)
	}
}

// forgetSize makes the next call of fits measure the copy again.
func (w *writer) forgetSize() {
	w.room = -1
	w.measured = time.Time{}
}

// enqueue queues nodes for a comparison with the store. growth is the most that their changes add
// to the copy, in bytes. A gateway that does not write clears the queue.
func (w *writer) enqueue(nodes []string, growth int) {
	w.room = max(-1, w.room-growth)
	now := time.Now()
	for _, name := range nodes {
		if !w.queued[name] {
			w.queued[name] = true
			w.queue = append(w.queue, queued{name, now})
		}
	}
}

// enqueueAll queues the nodes of the source and of the store.
func (w *writer) enqueueAll() {
	var nodes []string
	if len(w.sources) > 0 {
		nodes = slices.Sorted(maps.Keys(w.sources[0].nodes))
	}
	for _, e := range record.Live(w.store, record.CopyPrefix(w.site)) {
		if k, ok := record.ParseKey(e.Key); ok {
			nodes = append(nodes, k.Node)
		}
	}
	w.enqueue(nodes, 0)
}

func (w *writer) clear() {
	w.queue = nil
	clear(w.queued)
}

// wanted returns the values that the store should have for a node. A source that is separated from a
// part of its site marks healthy members as failed. So a node fails only if no source reaches it.
func (w *writer) wanted(name string) map[string][]byte {
	n := w.sources[0].nodes[name]
	if n == nil {
		return nil
	}
	for _, other := range w.sources[1:] {
		if theirs := other.nodes[name]; n.failed && theirs != nil && !theirs.failed {
			n = theirs
		}
	}
	if n.values[""] == nil { // the entry of the node itself is missing or invalid
		return nil
	}
	return n.values
}

// difference returns the writes for a node. The entry of the node makes its instances visible, so it
// is deleted first and written last.
func (w *writer) difference(name string) (writes []kv.Write) {
	prefix := record.NodeKey(w.site, name)
	wanted := w.wanted(name)
	equal := map[string]bool{}
	for _, e := range record.Live(w.store, prefix) {
		id := e.Key[len(prefix):]
		equal[id] = bytes.Equal(e.Value, wanted[id])
		if wanted[id] == nil {
			writes = append(writes, kv.Write{Key: e.Key, Delete: true})
		}
	}

	ids := slices.Sorted(maps.Keys(wanted)) // the node has the ID "", so it is the first
	for _, id := range slices.Backward(ids) {
		if !equal[id] && wanted[id] != nil {
			writes = append(writes, kv.Write{Key: prefix + id, Value: wanted[id]})
		}
	}
	return writes
}

// write writes one batch of changes for the oldest nodes of the queue. It returns the number of
// entries, and whether the rate limit has ended the batch early.
func (w *writer) write(now time.Time) (written int, limited bool, err error) {
	var batch []kv.Write
	for len(w.queue) > 0 && len(batch) < batchSize {
		name := w.queue[0].node
		writes := w.difference(name)

		// Take as many of them as the batch and the rate allow.
		taken := 0
		for taken < len(writes) && len(batch)+taken < batchSize {
			if allowed := w.rate.AllowN(now, 1); !allowed {
				break
			}
			taken++
		}
		batch = append(batch, writes[:taken]...)
		if taken < len(writes) { // the node stays in the queue for the rest
			limited = len(batch) < batchSize
			break
		}

		w.queue = w.queue[1:]
		delete(w.queued, name)
	}

	if len(batch) > 0 {
		err = w.store.WriteReserved(batch...)
	}
	return len(batch), limited, err
}

// oldest returns since when the next node waits, or now.
func (w *writer) oldest(now time.Time) time.Time {
	if len(w.queue) == 0 {
		return now
	}
	return w.queue[0].since
}

// fits reports whether the catalog of the chosen source, w.sources[0], is within the size limit of
// the copy. Deleted entries count while the store remembers them, so that a site cannot fill the
// memory with ever new IDs.
func (w *writer) fits(now time.Time) bool {
	// Measuring reads the whole copy, so the last result is used while it is good enough.
	knownToFit := w.room >= 0
	recentlyFull := w.full && now.Sub(w.measured) < sizeInterval
	if len(w.sources) == 0 || knownToFit || recentlyFull {
		return !w.full
	}

	size := w.sources[0].size
	w.store.Each(record.CopyPrefix(w.site), "", func(e *kv.Entry) bool {
		k, _ := record.ParseKey(e.Key)
		if n := w.sources[0].nodes[k.Node]; n == nil || n.values[k.ID] == nil {
			size += kv.Size(e.Key, nil) // it is a tombstone, or will become one
		}
		return true
	})

	w.room = w.limit - size
	w.full = size > w.limit
	w.measured = now
	return !w.full
}
