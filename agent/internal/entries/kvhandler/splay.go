package kvhandler

import "time"

// SkipSplay makes the waiting scripts of these keys due now. Later changes are delayed as usual. A
// handler learns of a change only between its scripts, so repeat the call after each signal of Changed.
func (r *Runner) SkipSplay(keys ...string) {
	for _, w := range r.all() {
		if w.spec.Splay > 0 {
			w.skipSplay(keys)
		}
	}
}

func (w *worker) skipSplay(keys []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	skipped := false
	for _, key := range keys {
		if t := w.tasks[key]; t != nil && t.State == Waiting && !t.due.IsZero() {
			t.queue.put(t, time.Time{})
			skipped = true
		}
	}

	if skipped && w.wake != nil { // it is nil until the worker first looks at its queue
		w.wake()
	}
}

// splayed implements Open.Splayed.
func (w *worker) splayed(key string) bool {
	if w.spec.Splay == 0 {
		return false
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	t := w.tasks[key]
	if t != nil && t.State == Waiting {
		return t.due.After(time.Now())
	}
	// A change that the worker has not queued yet will be delayed.
	return t == nil || !t.Stamp.Matches(w.cfg.Store.Get(key).Stamp())
}
