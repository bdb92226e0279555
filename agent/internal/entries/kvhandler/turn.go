package kvhandler

import (
	"context"
	"slices"
	"time"
)

// A turn is the wait of a key for one handler.
type turn struct {
	*worker
	key     string
	changed bool
	starts  int // of the key's scripts, when the wait began
	first   int // worker.begun at that time
	last    int // worker.begun after the scripts that are ahead; 0 until they are known
}

// AwaitTurn waits until each handler of a key has begun with it, if the key is queued. Otherwise it waits for
// the scripts of other keys that run or are queued now, unless changed says that no change of the key is to come.
func (r *Runner) AwaitTurn(ctx context.Context, key string, changed bool) error {
	var turns []*turn
	for _, w := range r.workersOf(key) {
		turns = append(turns, w.newTurn(key, changed))
	}
	for {
		next := r.Changed()
		turns = slices.DeleteFunc(turns, (*turn).come)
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

// come reports whether the wait is over. A handler that cannot work at all is not waited for.
func (u *turn) come() bool {
	if u.life.Err() != nil || u.paused() {
		return true
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	t, e := u.tasks[u.key], u.cfg.Store.Get(u.key)
	switch {
	case u.stuck:
		return true
	case t == nil && e != nil && !e.Deleted:
		return false
	case t == nil:
	case t.State == Running, t.starts > u.starts:
		return true
	case t.queue == &u.fresh, !t.Stamp.Matches(e.Stamp()):
		return false
	}
	if u.last == 0 && u.ended >= u.first {
		u.last = u.begun + len(u.fresh)
	}
	idle := u.begun == u.ended && u.fresh.wait(time.Now()) > 0
	return u.changed || idle || u.last > 0 && u.ended >= u.last
}
