package kvhandler

import (
	"maps"
	"slices"
)

// Open is an entry with whose present version a handler has not succeeded.
type Open struct {
	Key string
	// Failed means that a script has failed with this version, or that the handler is stuck.
	Failed bool
	// Attempted means that a script for the key has ended since the start of the agent, with any
	// version and result.
	Attempted bool
	// Splayed means that the handler has a splay, and its script for this version is not due yet.
	Splayed bool
}

// Open returns all such entries, once for each handler. Its cost is that of a listing of their prefixes.
func (r *Runner) Open() (list []Open) {
	for _, w := range r.all() {
		for _, key := range w.keys() {
			result := w.status(key)
			present := result.Stamp.Matches(r.cfg.Store.Get(key).Stamp())
			if !present || result.State != Done {
				scriptFailed := present && (result.State == Failed || result.Again)
				list = append(list, Open{
					Key:       key,
					Failed:    result.Stuck || scriptFailed,
					Attempted: result.attempted,
					Splayed:   w.splayed(key),
				})
			}
		}
	}
	return list
}

// Ran reports whether any script has begun.
func (r *Runner) Ran() bool {
	return slices.ContainsFunc(r.all(), func(w *worker) bool {
		w.mu.Lock()
		defer w.mu.Unlock()
		return w.begun > 0
	})
}

// keys returns the keys of all tasks, and those in the store that the worker has yet to learn of.
func (w *worker) keys() []string {
	entries, _ := w.cfg.Store.Watch(commonPrefix(w.spec)).Poll()
	w.mu.Lock()
	defer w.mu.Unlock()
	keys := slices.Collect(maps.Keys(w.tasks))
	for _, e := range entries {
		if w.tasks[e.Key] == nil && matches(w.spec, e.Key) {
			keys = append(keys, e.Key)
		}
	}
	return keys
}
