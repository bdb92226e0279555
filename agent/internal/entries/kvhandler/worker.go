package kvhandler

import (
	"context"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/internal/entries/kv"
)

// Time between two attempts to handle an entry. It doubles with each failure.
const (
	firstRetry = time.Second
	lastRetry  = 5 * time.Minute
)

// State is how far a handler is with an entry.
type State string

// The states of a Result.
const (
	Waiting State = "waiting" // for its start
	Running State = "running"
	Done    State = "done"
	Failed  State = "failed" // it is repeated later
)

// Result is what a handler did with the newest version of an entry.
type Result struct {
	Command string
	Version kv.Version
	State   State
	Took    time.Duration // of the last run since the start of the agent
	Output  string        // the last line of that run, if it failed
	Next    time.Time     // of the next run, if Waiting or Failed

	failures int
}

// worker runs the scripts of one handler.
type worker struct {
	cfg  Config
	spec Spec
	life context.Context
	stop context.CancelFunc

	mu      sync.Mutex
	results map[string]*Result // by key
	open    map[string]*Result // those that are Waiting or Failed
}

func newWorker(cfg Config, spec Spec) *worker {
	w := &worker{cfg: cfg, spec: spec, results: map[string]*Result{}, open: map[string]*Result{}}
	w.life, w.stop = context.WithCancel(context.Background())
	return w
}

func (w *worker) loop() {
	w.restore()
	prefix := ""
	if len(w.spec.Prefixes) == 1 {
		prefix = w.spec.Prefixes[0]
	}
	watcher := w.cfg.Store.Watch(prefix)
	for w.life.Err() == nil {
		key, wait := w.next(time.Now())
		if key != "" {
			w.handle(key)
		}
		ctx, cancel := context.WithTimeout(w.life, wait)
		changes, _, _ := watcher.Next(ctx)
		cancel()
		w.add(changes)
	}
}

// restore reads what was handled before the agent was started.
func (w *worker) restore() {
	if w.cfg.Marks == nil {
		return
	}
	handled, err := w.cfg.Marks.Handled(w.spec.Text)
	if err != nil {
		w.cfg.Log.Warn("cannot read which entries were handled before; all are handled again", "script", w.spec.Command, "err", err)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for key, version := range handled {
		w.results[key] = &Result{Command: w.spec.Command, Version: version, State: Done}
	}
}

// add queues entries that have not been handled.
func (w *worker) add(changes []*kv.Entry) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, e := range changes {
		r := w.results[e.Key]
		// The entry can be older than the handled version if the agent was killed before it saved the newer one. A key that
		// was deleted before this node had it needs no handling either.
		if !w.spec.matches(e.Key) || r == nil && e.Deleted || r != nil && r.Version >= e.Version {
			continue
		}
		if r == nil {
			r = &Result{Command: w.spec.Command}
			w.results[e.Key] = r
		}
		if r.State != Waiting {
			r.State, r.failures, r.Next = Waiting, 0, time.Now()
			if w.spec.Splay > 0 {
				r.Next = r.Next.Add(rand.N(w.spec.Splay)) //nolint:gosec // spreads load
			}
		}
		r.Version = e.Version
		w.open[e.Key] = r
	}
}

// next returns the key whose turn it is, the oldest version first, or how long to wait for the next one.
func (w *worker) next(now time.Time) (key string, wait time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	wait = time.Hour
	for k, r := range w.open {
		if left := r.Next.Sub(now); left > 0 {
			wait = min(wait, left)
		} else if key == "" || r.Version < w.open[key].Version {
			key = k
		}
	}
	if key != "" {
		return key, 0
	}
	return "", wait
}

// handle runs the script for the newest version of an entry.
func (w *worker) handle(key string) {
	e := w.cfg.Store.Get(key)
	w.mu.Lock()
	r := w.open[key]
	delete(w.open, key)
	if e == nil { // the deletion was so long ago that it is forgotten
		delete(w.results, key)
		w.mu.Unlock()
		return
	}
	r.Version, r.State = e.Version, Running
	w.mu.Unlock()

	start := time.Now()
	output, err := w.cfg.Run(w.spec.Command, environ(e), e.Value)
	took := time.Since(start)
	if err == nil && w.cfg.Marks != nil {
		if err := w.cfg.Marks.SetHandled(w.spec.Text, key, e.Version); err != nil {
			w.cfg.Log.Warn("the entry will be handled again when the agent restarts", "key", key, "err", err)
		}
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	if r.Took, r.Output = took, output; err == nil {
		r.State, r.Output = Done, ""
		return
	}
	pause := min(firstRetry<<min(r.failures, 16), lastRetry)
	r.failures++
	r.State, r.Next = Failed, time.Now().Add(pause)
	w.open[key] = r
	w.cfg.Log.Error("the handler of an entry failed", "key", key, "script", w.spec.Command, "err", err, "next attempt in", pause)
}

// status returns the result for a key.
func (w *worker) status(key string) Result {
	w.mu.Lock()
	defer w.mu.Unlock()
	if r := w.results[key]; r != nil {
		return *r
	}
	return Result{Command: w.spec.Command, State: Waiting}
}

func environ(e *kv.Entry) []string {
	deleted := "false"
	if e.Deleted {
		deleted = "true"
	}
	return []string{
		"GOSSIP_ENTRY_KEY=" + e.Key,
		"GOSSIP_ENTRY_VERSION=" + strconv.FormatUint(uint64(e.Version), 10),
		"GOSSIP_ENTRY_DELETED=" + deleted,
	}
}
