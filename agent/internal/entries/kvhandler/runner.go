// Package kvhandler runs scripts for changed entries of the key-value store. Each entry that is new
// to this node is handled at least once, also if it changed while the agent was down. If it changes
// several times in the meantime, only the newest version is handled.
package kvhandler

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/entries/kv"
)

// CheckpointStore remembers which entries a handler has handled. Package kvfile implements it.
type CheckpointStore interface {
	LoadCheckpoints(handler string) (map[string]kv.Stamp, error)
	// SetCheckpoint saves a checkpoint. The zero checkpoint means that a script was started and has
	// not succeeded.
	SetCheckpoint(handler, key string, checkpoint kv.Stamp) error
	DeleteCheckpoints(handler string, keys ...string) error
	// Retain names the configured handlers. The checkpoints of others are removed after weeks.
	Retain(now time.Time, handlers []string) error
	// Flush waits until the present entries of the store are saved.
	Flush(ctx context.Context) error
}

type noCheckpoints struct{}

func (noCheckpoints) LoadCheckpoints(string) (map[string]kv.Stamp, error) {
	return map[string]kv.Stamp{}, nil
}

func (noCheckpoints) SetCheckpoint(string, string, kv.Stamp) error { return nil }
func (noCheckpoints) DeleteCheckpoints(string, ...string) error    { return nil }
func (noCheckpoints) Retain(time.Time, []string) error             { return nil }
func (noCheckpoints) Flush(context.Context) error                  { return nil }

// Store has the entries. Get returns nil for a key that it does not have. If keys disappear without
// a tombstone, its watchers must return all entries again.
type Store interface {
	Get(key string) *kv.Entry
	Watch(prefix string) *kv.Watcher
}

// Config sets up a Runner.
type Config struct {
	Store Store
	// Checkpoints may be nil. All entries are then handled again after a restart.
	Checkpoints CheckpointStore
	// Ready returns an error while the store may lack entries of its cluster. Until then, an absent key
	// does not count as deleted. It may be nil.
	Ready func() error
	// Paused reports whether the entries may be those of another cluster. No script starts then. It
	// may be nil.
	Paused func() bool
	// OnTrial reports whether this agent has the candidate of a rollout for a key. A failed script
	// of that key is repeated only by Retry. It may be nil.
	OnTrial func(key string) bool
	// Run runs a command. The value of the entry is its standard input. output is the end of what it printed.
	// When ctx ends, it stops the command. It passes ctx on to package subprocess.
	Run func(ctx context.Context, command string, env []string, input []byte) (output string, err error)
	// Dir keeps which scripts run, for the next start of the agent. It may be "".
	Dir string
	// Timeout limits the scripts that this start finds; 0 means no limit. Run limits its own.
	Timeout time.Duration
	// Direction returns the variables about a rollout of an entry. It may be nil.
	Direction func(*kv.Entry) []string
	Log       hclog.Logger

	changes *changes
}

// Runner runs the handlers. Each handler runs one script at a time, and handlers do not wait for
// each other. Safe for concurrent use.
type Runner struct {
	cfg     Config
	workers sync.WaitGroup

	mu      sync.Mutex
	stopped bool
	running map[string]*worker // by Spec.Text
	retain  *time.Timer
	removed []*worker // whose scripts may still run
}

// Start starts the handlers.
func Start(cfg Config, specs []Spec) *Runner {
	if cfg.Checkpoints == nil {
		cfg.Checkpoints = noCheckpoints{}
	}
	if cfg.Ready == nil {
		cfg.Ready = func() error { return nil }
	}
	cfg.changes = new(changes)
	r := &Runner{cfg: cfg, running: map[string]*worker{}}
	r.Replace(specs)
	return r
}

// retainInterval is the time between two calls of Checkpoints.Retain.
const retainInterval = 3 * time.Hour

// retainCheckpoints calls Checkpoints.Retain after a delay, and then regularly. The caller holds
// mu.
func (r *Runner) retainCheckpoints(delay time.Duration) {
	if r.retain != nil {
		r.retain.Stop()
	}
	r.retain = time.AfterFunc(delay, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.stopped {
			return
		}
		handlers := slices.Collect(maps.Keys(r.running))
		// After an error, the checkpoints only stay longer.
		r.workers.Go(func() { _ = r.cfg.Checkpoints.Retain(time.Now(), handlers) })
		r.retainCheckpoints(retainInterval)
	})
}

// Replace sets the handlers. New handlers get all entries. A script that runs for a removed handler
// is not interrupted. A new handler with the same command waits for it.
func (r *Runner) Replace(specs []Spec) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stopped {
		return
	}
	defer r.cfg.changes.notify()
	r.retainCheckpoints(0) // reports to Config.Checkpoints which handlers are still configured

	// Stop the handlers that were removed, and remember them until their scripts have ended.
	for text, w := range r.running {
		if !slices.ContainsFunc(specs, func(s Spec) bool { return s.Text == text }) {
			w.removed.Store(true)
			w.stop()
			delete(r.running, text)
			r.removed = append(r.removed, w)
		}
	}
	r.removed = slices.DeleteFunc(r.removed, func(w *worker) bool { return w.over.Err() != nil })

	// Start the new handlers.
	for _, s := range specs {
		if r.running[s.Text] != nil {
			continue
		}
		w := newWorker(r.cfg, s)
		r.running[s.Text] = w
		var predecessors []*worker
		for _, old := range r.removed {
			if old.spec.Command == s.Command {
				predecessors = append(predecessors, old)
			}
		}
		r.workers.Go(func() {
			defer w.end()
			for _, old := range predecessors {
				<-old.over.Done()
			}
			w.loop()

			// 'service init -remove' makes the installer forget its release. If the service returns,
			// its handler must run again, although the release is the same.
			if w.removed.Load() && s.Installs() != "" {
				w.deleteCheckpoints(w.keys()...)
			}
		})
	}
}

// Stop prevents further scripts, and waits for the running ones. If ctx ends first, it returns without
// killing them: one of them may be restarting the agent.
func (r *Runner) Stop(ctx context.Context) error {
	r.mu.Lock()
	r.stopped = true
	r.retain.Stop()
	for _, w := range r.running {
		w.stop()
	}
	r.mu.Unlock()

	idle := make(chan struct{})
	go func() {
		r.workers.Wait()
		close(idle)
	}()
	select {
	case <-idle:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Status returns the results of the handlers for a key, in the order of their commands.
func (r *Runner) Status(key string) []Result {
	var out []Result
	for _, w := range r.workersOf(key) {
		out = append(out, w.status(key))
	}
	sort.Slice(out, func(i, j int) bool { return out[i].Command < out[j].Command })
	return out
}

// Stuck describes the handlers that hang, cannot start, or wait for processes which have survived a stop.
func (r *Runner) Stuck() (list []string) {
	for _, w := range r.all() {
		w.mu.Lock()
		switch {
		case w.starved:
			list = append(list, "an entry handler waits: "+w.blocked+"; raise TasksMax, LimitNOFILE or MemoryMax")
		case w.stuck:
			list = append(list, "an entry handler runs nothing: "+w.blocked+"; end them as root")
		case w.running != nil && time.Since(w.since) > longRun:
			list = append(list, fmt.Sprintf(
				"the entry handler for %.64q has run for over %v, and its other entries wait; "+
					"end it, or set handler_timeout",
				w.running.key, longRun))
		}
		w.mu.Unlock()
	}
	slices.Sort(list)
	return list
}

// Specs returns the handlers, in no order.
func (r *Runner) Specs() (specs []Spec) {
	for _, w := range r.all() {
		specs = append(specs, w.spec)
	}
	return specs
}

func (r *Runner) all() []*worker {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Collect(maps.Values(r.running))
}

func (r *Runner) workersOf(key string) []*worker {
	return slices.DeleteFunc(r.all(), func(w *worker) bool { return !matches(w.spec, key) })
}

// Failing returns the number of entries whose handlers have failed and have not succeeded since, and
// the key of one. An entry counts once for each handler.
func (r *Runner) Failing() (count int, key string) {
	for _, w := range r.all() {
		if n, k := w.failing(); n > 0 {
			count += n
			key = max(key, k)
		}
	}
	return count, key
}

// longRun is the time after which a script probably hangs.
const longRun = 5 * time.Minute
