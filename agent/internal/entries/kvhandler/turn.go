package kvhandler

import (
	"context"
	"time"
)

// A turn is the wait of a key for one handler.
type turn struct {
	*worker
	key     string
	changed bool // see AwaitTurn
	starts  int  // of the key's scripts, when the wait began
	first   int  // worker.begun at that time
	last    int  // worker.begun after the scripts that are ahead; 0 until they are known
}

// AwaitTurn waits while the handlers of a key are busy with other keys: each handler runs one script
// at a time. If the key is queued, it waits until each handler has begun with it. If not, it waits
// for the scripts that would be ahead of a change of the key: those that run or are queued at the
// call. changed means that the key has its new value already, so that those scripts do not matter.
func (r *Runner) AwaitTurn(ctx context.Context, key string, changed bool) error {
	var turns []*turn
	for _, w := range r.workersOf(key) {
		turns = append(turns, w.newTurn(key, changed))
	}

	for {
		next := r.Changed()
		waiting := turns[:0]
		for _, u := range turns {
			if !u.isOver() {
				waiting = append(waiting, u)
			}
		}
		turns = waiting
		if len(turns) == 0 {
			return nil
		}
		select {
		case <-next:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (w *worker) newTurn(key string, changed bool) *turn {
	w.mu.Lock()
	defer w.mu.Unlock()
	u := &turn{worker: w, key: key, changed: changed, first: w.begun}
	if t := w.tasks[key]; t != nil {
		u.starts = t.starts
	}
	return u
}

// isOver reports whether the wait is over. A handler that cannot work at all is not waited for.
func (u *turn) isOver() bool {
	if u.life.Err() != nil || u.paused() {
		return true
	}

	u.mu.Lock()
	defer u.mu.Unlock()
	t := u.tasks[u.key]
	e := u.cfg.Store.Get(u.key)
	switch {
	case u.stuck: // processes of a stopped script block the handler
		return true
	case t == nil && e != nil && !e.Deleted: // the worker has yet to learn of the key
		return false
	case t == nil: // the key does not exist, so only other keys count
	case t.State == Running, t.starts > u.starts: // the handler has begun with the key
		return true
	case t.queue == &u.fresh, !t.Stamp.Matches(e.Stamp()): // the key is queued, or is about to be
		return false
	}

	// The key is not queued. If it has its new value already, other keys cannot delay it.
	return u.changed || u.scriptsAheadEnded()
}

// scriptsAheadEnded reports whether the worker is done with the scripts that were running or queued
// when the wait began. The caller holds mu.
func (u *turn) scriptsAheadEnded() bool {
	w := u.worker

	// The worker fills its queue only between scripts. So the scripts ahead can be counted only after
	// the end of the one that was running when the wait began.
	firstEnded := w.ended >= u.first
	if u.last == 0 && firstEnded {
		u.last = w.begun + len(w.fresh)
	}

	idle := w.begun == w.ended && w.fresh.wait(time.Now()) > 0 // no script runs, and none is due
	lastEnded := u.last > 0 && w.ended >= u.last
	return idle || lastEnded
}
