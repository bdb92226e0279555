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
	slowSave, slowMemory = time.Second, time.Minute
)

var errSlowDisk = fmt.Errorf("%w: the disk is slow, and the agent is still saving it", atomicfile.ErrNotSaved)

// queue has the changes that wait for the disk.
type queue struct {
	mu      sync.Mutex
	next    *batch    // nil if nothing waits
	began   time.Time // of the present write; zero if there is no goroutine
	slow    time.Duration
	slowEnd time.Time // of the last write that was slow
}

// batch is the changes of one write. Read its errors after done is closed.
type batch struct {
	whole   bool             // both files must be written
	err     error            // of that
	reports map[string]error // by ID of the ttl check
	done    chan struct{}
}

// enqueue orders a save of the result of a ttl check, or with "" of everything.
func (r *Registry) enqueue(checkID string) *batch {
	q := &r.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.next == nil {
		q.next = &batch{reports: map[string]error{}, done: make(chan struct{})}
	}
	if checkID == "" {
		q.next.whole = true
	} else {
		q.next.reports[checkID] = nil
	}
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

// await reports whether the write has ended within the limit.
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

func (r *Registry) saveBatch(b *batch) {
	defer close(b.done)
	r.files.mu.Lock()
	defer r.files.mu.Unlock()
	var reported []Check
	var changed []string
	r.mu.Lock()
	for id := range b.reports {
		c, found := r.check(id)
		if !found || !c.IsTTL() {
			continue
		}
		reported = append(reported, c)
		if r.files.reports[id].Status != c.Result.Status {
			changed = append(changed, id)
		}
	}
	r.mu.Unlock()
	if !b.whole && len(changed) <= maxSyncs && r.journalReports(reported) {
		return
	}
	b.err = r.save()
	for _, id := range changed { // a deadline that is not saved only ends earlier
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
