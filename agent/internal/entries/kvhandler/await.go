package kvhandler

import (
	"context"
	"sync"

	"github.com/gossip/gossip/agent/internal/entries/kv"
)

// changes wakes the callers that wait for results.
type changes struct {
	mu   sync.Mutex
	next chan struct{} // nil if none waits
}

func (c *changes) notify() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.next != nil {
		close(c.next)
		c.next = nil
	}
}

// Changed returns a channel that is closed when a script may have begun or ended. Call it before Status.
func (r *Runner) Changed() <-chan struct{} {
	c := r.cfg.changes
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.next == nil {
		c.next = make(chan struct{})
	}
	return c.next
}

// Retry repeats the failed handlers of a key without their pause.
func (r *Runner) Retry(key string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, w := range r.running {
		w.retry(key)
	}
}

func (w *worker) retry(key string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if t := w.tasks[key]; t != nil && t.State == Failed && t.Stamp.Matches(w.cfg.Store.Get(key).Stamp()) {
		w.enqueue(t, t.Stamp, t.deleted)
		w.wake()
	}
}

// Kill stops the scripts that run for a version of a key. They count as failed.
func (r *Runner) Kill(key string, version kv.Version, cause error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, w := range r.running {
		w.mu.Lock()
		if t := w.running; t != nil && t.key == key && t.Stamp.Version == version {
			w.kill(cause)
		}
		w.mu.Unlock()
	}
}

// awake returns a context that ends with the next call of w.wake.
func (w *worker) awake() context.Context {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.idle == nil || w.idle.Err() != nil {
		w.idle, w.wake = context.WithCancel(w.life)
	}
	return w.idle
}
