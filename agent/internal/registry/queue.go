package registry

import (
	"fmt"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/internal/system/atomicfile"
)

// A change takes effect first, and is saved afterwards. One goroutine writes all changes that have
// arrived during its last write. So a slow disk delays answers, but no change.
const (
	// saveWait is how long a client waits for the disk. The command line gives up after 10 s.
	saveWait = 8 * time.Second
	// deadlineWait replaces it for a report that changes no status.
	deadlineWait = 100 * time.Millisecond
	// maxSyncs is how many new statuses of a batch go to the journal, each with its own sync.
	maxSyncs = 4
	// SlowSave reports a write that takes slowSave or longer, until slowMemory after its end.
	slowSave   = time.Second
	slowMemory = time.Minute
)

var errSlowDisk = fmt.Errorf("%w: the disk is slow, and the agent is still saving it", atomicfile.ErrNotSaved)

// queue has the changes that wait for the disk.
type queue struct {
	mu      sync.Mutex
	next    *batch        // nil if nothing waits
	began   time.Time     // of the present write; zero if there is no goroutine
	slow    time.Duration // how long the last slow write took
	slowEnd time.Time     // when that write ended
}

// batch is the changes of one write. Read its errors after done is closed.
type batch struct {
	err     error            // the result of saving Registry.unsaved
	reports map[string]error // the ttl checks to save, by ID, each with the error for its client
	done    chan struct{}
}

// enqueue requests a write of r.unsaved, and of the reports of some ttl checks. It returns the batch of
// that write.
func (r *Registry) enqueue(checkIDs ...string) *batch {
	q := &r.queue
	q.mu.Lock()
	defer q.mu.Unlock()

	if q.next == nil {
		q.next = &batch{reports: map[string]error{}, done: make(chan struct{})}
	}
	for _, id := range checkIDs {
		q.next.reports[id] = nil
	}

	// Start the writing goroutine, unless it is running. It ends when the queue is empty.
	if q.began.IsZero() {
		q.began = time.Now()
		go func() {
			for b := q.take(); b != nil; b = q.take() {
				r.saveBatch(b)
			}
		}()
	}
	return q.next
}

// take ends a write and begins the next one. After nil, the goroutine must end.
func (q *queue) take() (b *batch) {
	q.mu.Lock()
	defer q.mu.Unlock()
	now := time.Now()
	if took := now.Sub(q.began); took >= slowSave {
		q.slow = took
		q.slowEnd = now
	}
	b = q.next
	q.next = nil
	q.began = now
	if b == nil {
		q.began = time.Time{}
	}
	return b
}

// await calls the applied functions, and waits for the write. It reports whether the write has ended
// within the limit.
func (b *batch) await(applied []Applied, limit time.Duration) bool {
	for _, f := range applied {
		f()
	}
	select {
	case <-b.done:
		return true
	case <-time.After(limit):
		return false
	}
}

// saveBatch writes a batch, and wakes the clients that wait for it. It appends to the journal if it can,
// and few reports of ttl checks change a status. Otherwise, or if the journal fails, it writes both files.
func (r *Registry) saveBatch(b *batch) {
	defer close(b.done)
	r.files.mu.Lock()
	defer r.files.mu.Unlock()

	var reported []Check
	var statusChanged []string
	r.mu.Lock()
	for id := range b.reports {
		c, found := r.check(id)
		if !found || !c.IsTTL() {
			continue
		}
		reported = append(reported, c)
		if r.files.reports[id].Status != c.Result.Status {
			statusChanged = append(statusChanged, id)
		}
	}
	pending, fitsJournal := r.takeUnsaved()
	r.mu.Unlock()

	if fitsJournal && len(statusChanged) <= maxSyncs {
		if journaled := r.journalChanges(pending) && r.journalReports(reported); journaled {
			return
		}
	}

	// A failed save is an error only for reports with a new status. The others just extend the
	// deadline of their check: if that is lost, the check merely expires earlier after a restart.
	b.err = r.save()
	for _, id := range statusChanged {
		b.reports[id] = b.err
	}
}

// SlowSave returns how long the present or a recent write has taken, or 0 if the disk is fast.
func (r *Registry) SlowSave() (took time.Duration) {
	q := &r.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	if time.Since(q.slowEnd) < slowMemory {
		took = q.slow
	}
	if running := time.Since(q.began); !q.began.IsZero() && running >= slowSave {
		took = max(took, running)
	}
	return took
}
