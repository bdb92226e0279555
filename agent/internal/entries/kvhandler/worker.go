package kvhandler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/event/handler"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/system/proctree"
)

const (
	// Time between two attempts to handle an entry. It doubles with each failure.
	firstRetry = time.Second
	lastRetry  = 5 * time.Minute
	// Keys are handled in the order of their last changes. After keepPlace in the queue, a change no
	// longer moves a key back, or the busiest key would never get its turn.
	keepPlace = 10 * time.Second
	// flushWait is how long a script waits for the disk.
	flushWait = 10 * time.Second
	// readyPoll is the time between two looks at a store that is not ready.
	readyPoll = time.Second
	pausePoll = 200 * time.Millisecond
	idleWait  = time.Hour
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

// Result is what a handler did with the present version of an entry.
type Result struct {
	Command string
	Stamp   kv.Stamp // zero if the store does not have the key
	State   State
	Again   bool          // it is Running, after a failure with this version
	Took    time.Duration // of the last run since the start of the agent
	Output  string        // the last line of that run, if it failed
	// Blocked says what the handler waits for: processes of an earlier script, or the resources to start
	// one. It then counts as Running.
	Blocked string
	Stuck   bool // the processes have survived a stop

	attempted bool // see Open
}

// A task is a key that a handler has seen or will see. It ends when its deletion is handled.
type task struct {
	Result
	key     string
	seen    bool // a script was started for the key
	deleted bool // Stamp is that of a tombstone, or zero
	// fromLastRun means that the entry is from before the start. It may have been replaced or
	// deleted since.
	fromLastRun bool
	failures    int // with the present version
	starts      int // of scripts for the key

	queue *queue // nil unless Waiting or Failed
	index int
	due   time.Time // zero means at once

	queued time.Time  // when it became Waiting
	place  kv.Version // orders tasks with equal due
}

// worker runs the scripts of one handler.
type worker struct {
	cfg  Config
	spec Spec
	life context.Context
	stop context.CancelFunc
	over context.Context // ends after the last script
	end  context.CancelFunc
	tree atomic.Pointer[proctree.Tree] // of the script that runs

	removed atomic.Bool // a reload has stopped it, and not the end of the agent

	fileMu sync.Mutex // orders the writes of the scriptFile

	mu         sync.Mutex
	restored   bool
	polled     bool // add has had the entries from before the start
	tasks      map[string]*task
	fresh      queue // Waiting
	retries    queue // Failed
	untilReady queue // Waiting until the store is ready
	running    *task
	since      time.Time               // when that began
	kill       context.CancelCauseFunc // of the running task
	blocked    string                  // see Result
	stuck      bool                    // see Result
	starved    bool                    // blocked is a lack of resources
	idle       context.Context         // ends when Retry or SkipSplay has made a task due
	wake       context.CancelFunc
	retried    bool // the last run was a retry
	// begun and ended count scripts. Changes of the store are queued only between scripts, so a
	// script counts as ended only with the next call of add.
	begun, ended int
}

func newWorker(cfg Config, spec Spec) *worker {
	w := &worker{cfg: cfg, spec: spec, tasks: map[string]*task{}}
	w.life, w.stop = context.WithCancel(context.Background())
	w.over, w.end = context.WithCancel(context.Background())
	return w
}

// loop queues changes and runs scripts, one at a time, until the worker is stopped.
func (w *worker) loop() {
	w.restore() // loads which entries were handled before the agent restarted
	w.adopt()   // waits for a script that still runs from that time

	watcher := w.cfg.Store.Watch(commonPrefix(w.spec))
	for w.life.Err() == nil {
		changes, all := watcher.Poll()
		finished := w.add(changes, all)
		w.deleteCheckpoints(finished...)
		w.cfg.changes.notify()

		awake := w.awake()
		t, wait := w.next(time.Now())
		if t != nil {
			w.handle(t)
			continue
		}

		// Sleep until an entry changes, a task is due, or the Runner ends awake.
		ctx, cancel := context.WithTimeout(awake, wait)
		_ = watcher.Wait(ctx)
		cancel()
	}
}

// restore reads what was handled before the agent was started.
func (w *worker) restore() {
	checkpoints, err := w.cfg.Checkpoints.LoadCheckpoints(w.spec.Text)
	if err != nil {
		w.cfg.Log.Warn("cannot read which entries were handled before; all are handled again",
			"script", w.spec.Command, "err", err)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for key, checkpoint := range checkpoints {
		w.tasks[key] = &task{key: key, seen: true, Result: Result{Stamp: checkpoint, State: Done}}
	}
	w.restored = true
}

// add queues each changed entry whose stamp (version and checksum) differs from that of its task. An
// older entry counts, too, because the store may have been replaced. all means that changes has all
// entries of the store.
//
// finished has the keys whose deletion is handled. The caller removes their checkpoints.
func (w *worker) add(changes []*kv.Entry, all bool) (finished []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ended = w.begun // add runs only between scripts

	for _, e := range changes {
		t := w.tasks[e.Key]
		// Skip the deletion of a key that the handler has never had, and keys that are not for it.
		if t == nil && (e.Deleted || !matches(w.spec, e.Key)) {
			continue
		}
		if t == nil {
			t = &task{key: e.Key}
			w.tasks[e.Key] = t
		}

		stamp := e.Stamp()
		switch {
		case !t.Stamp.Matches(stamp):
			w.enqueue(t, stamp, e.Deleted)
			// The first poll returns what the store had at the start. If no script has seen such a
			// key, begin lets it wait until the store is ready.
			t.fromLastRun = !w.polled && !t.seen
		case e.Deleted && t.State == Done:
			// An earlier version of gossip has kept the checkpoint of a handled deletion.
			delete(w.tasks, e.Key)
			finished = append(finished, e.Key)
		}
	}
	w.polled = true

	// Keys that have disappeared without a tombstone count as deleted.
	if all {
		for key, t := range w.tasks {
			if !t.deleted && w.cfg.Store.Get(key) == nil {
				w.enqueue(t, kv.Stamp{}, true)
			}
		}
	}
	return finished
}

// enqueue queues a task for a version of its entry, and forgets its failures. A task that is
// waiting already keeps the time at which it is due. The caller holds mu.
func (w *worker) enqueue(t *task, stamp kv.Stamp, deleted bool) {
	due := t.due
	if t.State != Waiting {
		due = time.Time{}
		t.queued = time.Now()
		if w.spec.Splay > 0 {
			due = time.Now().Add(rand.N(w.spec.Splay)) //nolint:gosec // spreads load
		}
	}
	if time.Since(t.queued) < keepPlace {
		t.place = stamp.Version
	}

	t.Stamp = stamp
	t.deleted = deleted
	t.State = Waiting
	t.Output = ""
	t.failures = 0
	w.fresh.put(t, due)
}

// next returns the task whose turn it is, or nil and how long to wait.
func (w *worker) next(now time.Time) (*task, time.Duration) {
	if w.paused() {
		return nil, pausePoll
	}
	ready := w.cfg.Ready() == nil
	w.mu.Lock()
	defer w.mu.Unlock()

	// Release the tasks that have waited for the store. put takes each out of w.untilReady.
	for ready && len(w.untilReady) > 0 {
		w.fresh.put(w.untilReady[0], w.untilReady[0].due)
	}

	// Choose between two queues: changed entries (fresh), and failed scripts (retries).
	freshWait := w.fresh.wait(now)
	retryWait := w.retries.wait(now)
	w.retried = w.retryGoesFirst(freshWait, retryWait)
	switch {
	case w.retried && w.cfg.OnTrial != nil && w.cfg.OnTrial(w.retries[0].key):
		// A rollout is trying this value. An automatic retry would restart the service without a
		// drain, so only Runner.Retry may repeat the script. Look again later.
		w.retries.put(w.retries[0], now.Add(firstRetry))
		return nil, 0
	case w.retried:
		return w.retries[0], 0
	case freshWait <= 0:
		return w.fresh[0], 0
	case len(w.untilReady) > 0:
		return nil, min(freshWait, retryWait, readyPoll)
	}
	return nil, min(freshWait, retryWait)
}

// retryGoesFirst reports whether it is the turn of a failed task. The arguments are the times until
// the first task of each queue is due. The caller holds mu.
//
// A retry waits for the work that was queued before it was due, at most for lastRetry. Then retries
// get every other turn, so that neither failing keys nor busy ones block the others.
func (w *worker) retryGoesFirst(freshWait, retryWait time.Duration) bool {
	switch {
	case retryWait > 0: // no retry is due
		return false
	case freshWait > 0: // nothing else is due
		return true
	case w.retried: // a retry had the last turn
		return false
	}
	longOverdue := retryWait < -lastRetry
	return longOverdue || w.retries[0].due.Before(w.fresh[0].queued)
}

// handle runs the script for the present state of a key, and records the result.
func (w *worker) handle(t *task) {
	// The store must be ready both before and after the entry is read, because entries can arrive,
	// and the store can be replaced, in the meantime.
	readyBefore := w.cfg.Ready() == nil
	e := w.cfg.Store.Get(t.key)
	ready := readyBefore && w.cfg.Ready() == nil

	ctx, kill := context.WithCancelCause(context.Background()) // a script outlives its worker
	defer kill(nil)
	if mustRun := w.begin(t, e, ready, kill); !mustRun {
		return
	}
	w.cfg.changes.notify()

	// After a success, the entry's stamp is saved as the checkpoint.
	checkpoint := e.Stamp()
	if e == nil {
		e = &kv.Entry{Key: t.key, Deleted: true}
	}
	env := w.environ(e)
	w.saveStart(t.key)
	if w.life.Err() != nil {
		return
	}

	start := time.Now()
	output, err := w.run(ctx, e, checkpoint, env)
	w.awaitSurvivors(t.key)
	took := time.Since(start)

	switch {
	case err != nil: // saveStart has recorded the key as unhandled, which also holds after a restart
	case e.Deleted:
		w.deleteCheckpoints(t.key)
	default:
		if err := w.cfg.Checkpoints.SetCheckpoint(w.spec.Text, t.key, checkpoint); err != nil {
			w.cfg.Log.Warn("the entry may be handled again when the agent restarts", "key", t.key, "err", err)
		}
	}
	w.finish(t, took, output, err)
}

// errPostponed means that no script has run, and that the task is new work again.
var errPostponed = errors.New("postponed")

// run runs the script. While that cannot start for lack of resources, it tries again. It gives up
// with errPostponed if the worker is stopped or paused, or if the entry has changed.
func (w *worker) run(
	ctx context.Context, e *kv.Entry, checkpoint kv.Stamp, env []string,
) (output string, err error) {
	for first := true; ; first = false {
		output, err = w.cfg.Run(w.watch(ctx, e.Key, checkpoint), w.spec.Command, env, e.Value)
		if !errors.Is(err, handler.ErrNotStarted) {
			return output, err
		}

		if first {
			w.cfg.Log.Warn("entries wait until their handler can start", "key", e.Key, "script", w.spec.Command, "err", err)
		}

		// During the pause, the status of the handler shows why the script cannot start.
		w.starve(err.Error())
		stopped := life.Sleep(w.life, handler.StartRetry) != nil
		w.starve("")

		switch {
		case ctx.Err() != nil: // Runner.Kill was called
			return "", fmt.Errorf("%w: %w", err, context.Cause(ctx))
		case stopped, w.paused(), !checkpoint.Matches(w.cfg.Store.Get(e.Key).Stamp()):
			return "", errPostponed
		}
	}
}

// starve sets why the script of the running task cannot start.
func (w *worker) starve(why string) {
	w.mu.Lock()
	w.blocked = why
	w.starved = why != ""
	w.since = time.Now()
	w.mu.Unlock()
	w.cfg.changes.notify()
}

func (w *worker) paused() bool { return w.cfg.Paused != nil && w.cfg.Paused() }

// begin makes t the running task for the entry e, which may be nil. It reports false if no script
// must run now. ready means that the store has the entries of its cluster.
func (w *worker) begin(t *task, e *kv.Entry, ready bool, kill context.CancelCauseFunc) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	t.dequeue()
	if !t.Stamp.Matches(e.Stamp()) { // the entry has changed since it was queued
		t.Output = ""
		t.failures = 0
		t.fromLastRun = false
	}
	t.Stamp = e.Stamp()
	t.deleted = e == nil || e.Deleted

	switch {
	case t.deleted && !t.seen:
		// No script has seen the key, so its deletion needs none.
		delete(w.tasks, t.key)
		return false
	case (e == nil || t.fromLastRun) && !ready:
		// The store does not have the cluster's entries yet. A key that is missing here may still
		// exist, and an entry from the agent's last run may be outdated. So wait.
		t.State = Waiting
		w.untilReady.put(t, t.due)
		return false
	}

	t.State = Running
	t.seen = true
	w.running = t
	w.kill = kill
	w.since = time.Now()
	t.starts++
	w.begun++
	return true
}

// saveStart prepares for a kill during a script. The entry is saved first, or the agent would
// return with an older value than the script has applied. The zero checkpoint matches no entry, so
// the script runs again, whatever the store then has.
func (w *worker) saveStart(key string) {
	ctx, cancel := context.WithTimeout(w.life, flushWait)
	defer cancel()
	if err := w.cfg.Checkpoints.Flush(ctx); err != nil && w.life.Err() == nil {
		w.cfg.Log.Warn("the handler runs for an entry that is not saved", "key", key, "err", err)
	}
	if err := w.cfg.Checkpoints.SetCheckpoint(w.spec.Text, key, kv.Stamp{}); err != nil {
		w.cfg.Log.Warn("cannot save that the handler has started", "key", key, "err", err)
	}
}

func (w *worker) deleteCheckpoints(keys ...string) {
	if len(keys) == 0 {
		return
	}
	if err := w.cfg.Checkpoints.DeleteCheckpoints(w.spec.Text, keys...); err != nil {
		w.cfg.Log.Warn("cannot delete the record that an entry was handled", "key", keys[0], "err", err)
	}
}

// finish records the result of a script. After a failure it schedules a retry, with a pause that
// doubles.
func (w *worker) finish(t *task, took time.Duration, output string, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	t.Took = took
	w.running = nil
	t.attempted = t.attempted || !errors.Is(err, errPostponed)
	if err == nil {
		t.State = Done
		t.Output = ""
		if t.deleted {
			delete(w.tasks, t.key)
		}
		return
	}
	if errors.Is(err, errPostponed) {
		w.enqueue(t, t.Stamp, t.deleted)
		return
	}

	pause := min(firstRetry<<min(t.failures, 16), lastRetry)
	t.failures++
	t.State = Failed
	t.Output = cmp.Or(output, err.Error())
	w.retries.put(t, time.Now().Add(pause))
	w.cfg.Log.Error("the handler of an entry failed",
		"key", t.key, "script", w.spec.Command, "err", err, "next attempt in", pause)
}

// status returns the result for a key.
func (w *worker) status(key string) Result {
	w.mu.Lock()
	defer w.mu.Unlock()
	r := Result{State: Waiting}
	if t := w.tasks[key]; t != nil {
		r = t.Result
		r.Again = t.State == Running && t.failures > 0
	} else if e := w.cfg.Store.Get(key); w.restored && (e == nil || e.Deleted) {
		// The handler has never had the key, or has handled its deletion.
		r = Result{Stamp: e.Stamp(), State: Done}
	}

	// While the worker is blocked, each key with work to do shows the reason.
	if w.blocked != "" {
		handled := r.State == Done && r.Stamp.Matches(w.cfg.Store.Get(key).Stamp())
		if !handled {
			r.State = Running
			r.Blocked = w.blocked
			r.Stuck = w.stuck
		}
	}
	r.Command = w.spec.Command
	return r
}

// failing returns the number of keys whose last run has failed, and one of them.
func (w *worker) failing() (count int, key string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.retries) > 0 {
		count = len(w.retries)
		key = w.retries[0].key
	}
	if t := w.running; t != nil && (t.failures > 0 || w.stuck) {
		count++
		key = t.key
	}
	return count, key
}

func (w *worker) environ(e *kv.Entry) []string {
	var direction []string
	if w.cfg.Direction != nil {
		direction = w.cfg.Direction(e)
	}
	return append([]string{
		"GOSSIP_ENTRY_KEY=" + e.Key,
		"GOSSIP_ENTRY_VERSION=" + strconv.FormatUint(uint64(e.Version), 10),
		"GOSSIP_ENTRY_DELETED=" + strconv.FormatBool(e.Deleted),
	}, direction...)
}
