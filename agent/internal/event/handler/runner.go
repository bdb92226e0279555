package handler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/subprocess"
)

// DefaultQueue is the default of Config.Queue.
const DefaultQueue = 16384

const (
	// slowAfter is when a running script is reported as slow, as in Serf.
	slowAfter = time.Second
	// stuckAfter is when a running script is reported as an error if events wait for it. The report
	// is repeated each time the script has run twice as long.
	stuckAfter = time.Minute
)

// Config sets up a Runner.
type Config struct {
	Events *event.Log
	// Self returns the data about the agent that scripts get. It is called before each script, from any
	// goroutine. The tags are only read.
	Self   func() Self
	Logger hclog.Logger // nil disables logging
	// Queue is the maximum number of waiting events per queue; 0 or less means DefaultQueue. Member
	// events have a limit of their own, of the same size. At the limit, the oldest waiting event is
	// dropped, logged and counted.
	Queue int
	// Timeout is how long a script may run before it is killed with its children; 0 means no limit,
	// as in Serf.
	Timeout time.Duration
	// Concurrency above 0 makes all handlers parallel, and limits how many scripts run at a time.
	Concurrency int
	// Ran, if set, is called after each script, from any goroutine, for metrics.
	Ran func(command string, took time.Duration, err error)
	// BeforeUser, if set, is called before each script for a user event, and may wait.
	BeforeUser func()
	// Watch, if set, follows each event.
	Watch Watch
	Shell Shell
}

// Watch follows events through their handlers. Its methods are called from any goroutine. They must
// neither block nor call the Runner. For each command that Handed names, Dropped is called, or Started
// and then Ended. If a command is named several times, its runs start in the order in which they were
// queued.
type Watch interface {
	// Handed names the commands for which an event was queued; there may be none. It is the first
	// call for an event. It is called again if a reload adds handlers while the event waits.
	Handed(e event.Event, commands []string)
	// Started is called before a command runs.
	Started(e event.Event, command string)
	// Ended is called after a command has run or could not be started; err is that of package os/exec. If the
	// command failed or has responded to a query, said is the last line that it printed. A response
	// that cannot be sent is an error, too.
	Ended(e event.Event, command string, took time.Duration, err error, said string)
	// Dropped is called if a command will not run: the queue was full, a reload removed the handler,
	// or the agent stops.
	Dropped(e event.Event, command string)
}

// noWatch is the default of Config.Watch.
type noWatch struct{}

func (noWatch) Handed(event.Event, []string)                            {}
func (noWatch) Started(event.Event, string)                             {}
func (noWatch) Ended(event.Event, string, time.Duration, error, string) {}
func (noWatch) Dropped(event.Event, string)                             {}

// Runner runs the scripts. As in Serf, one script runs at a time: event by event, and for one event in
// the configured order. Scripts written for Serf rely on that, for example when one appends a server to
// a file and another removes one. Parallel handlers have a queue for each command and run beside all
// others.
//
// A query handler runs even if the deadline of the query has passed while it waited, as in Serf, because
// queries are also used as commands. Only its answer is then refused.
type Runner struct {
	cfg    Config
	cursor *event.Cursor
	slots  slots

	halt   context.CancelFunc // ends the dispatcher
	halted context.Context
	quit   context.CancelFunc // no further script starts, and output of background programs is not read any more
	ended  context.Context

	workers sync.WaitGroup // and the dispatcher
	outputs sync.WaitGroup // readers of what scripts print; only workers add to it

	mu       sync.Mutex
	specs    []Spec
	serial   *worker
	parallel map[string]*worker // by command
	number   uint64             // of the last event that was queued
	stats    Stats              // without Waiting and Running
}

// Stats counts scripts and events.
type Stats struct {
	Run     uint64 // scripts that have ended
	Failed  uint64 // of those, scripts that could not be started, failed or were killed
	Dropped uint64 // scripts that were not run: queue full, handler removed, or agent stopped
	Lost    uint64 // events that were overwritten in the log before they reached a queue
	Waiting int    // events in the queues
	Running int    // scripts that run now
}

// Start returns a Runner that handles what is appended to the log from now on. Stop ends it.
func Start(cfg Config, specs []Spec) *Runner {
	if cfg.Queue <= 0 {
		cfg.Queue = DefaultQueue
	}
	if cfg.Logger == nil {
		cfg.Logger = hclog.NewNullLogger()
	}
	if cfg.Watch == nil {
		cfg.Watch = noWatch{}
	}
	r := &Runner{cfg: cfg, cursor: cfg.Events.Subscribe(), parallel: make(map[string]*worker)}
	if cfg.Concurrency > 0 {
		r.slots = make(slots, cfg.Concurrency)
	}
	r.ended, r.quit = context.WithCancel(context.Background())
	r.halted, r.halt = context.WithCancel(context.Background())
	r.serial = r.startWorker()
	r.Replace(specs)
	r.workers.Go(r.dispatch)
	return r
}

// Replace sets the handlers. Running scripts continue. As in Serf, the new handlers also get the events that
// wait; new parallel handlers start with the next event. Replace does nothing once the runner stops.
func (r *Runner) Replace(specs []Spec) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.halted.Err() != nil {
		return
	}
	r.specs = slices.Clone(specs)
	for i := range r.specs {
		s := &r.specs[i]
		s.Parallel = s.Parallel || r.slots != nil
		if s.Parallel && r.parallel[s.Command] == nil {
			r.parallel[s.Command] = r.startWorker()
		}
	}
	for command, w := range r.parallel {
		// A handler that is no longer parallel still has to work off its queue.
		if !slices.ContainsFunc(specs, func(s Spec) bool { return s.Command == command }) {
			delete(r.parallel, command)
			w.drop()
			w.close()
		}
	}
	r.serial.queue.each(r.reassign)
}

// reassign gives a job of the serial queue the handlers that are now configured. The caller holds mu.
func (r *Runner) reassign(j *job) {
	var now, added []string
	before := j.commands
	take := func(command string) bool {
		i := slices.Index(before, command)
		if i >= 0 {
			before = slices.Concat(before[:i], before[i+1:])
		}
		return i >= 0
	}
	for _, s := range matching(r.specs, j.event) {
		waited := take(s.Command)
		switch {
		case !s.Parallel:
			now = append(now, s.Command)
			if !waited {
				added = append(added, s.Command)
			}
		case waited: // it was not parallel when the event came
			r.parallel[s.Command].push(job{number: j.number, event: j.event, commands: []string{s.Command}})
		}
	}
	r.dropped(job{event: j.event, commands: before})
	if len(added) > 0 {
		r.cfg.Watch.Handed(j.event, added)
	}
	j.commands = now
}

// Specs returns the current handlers.
func (r *Runner) Specs() []Spec {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.specs)
}

// Stats returns the counters.
func (r *Runner) Stats() Stats {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.stats
	count := func(w *worker) {
		s.Waiting += w.queue.len()
		if w.running != "" {
			s.Running++
		}
	}
	count(r.serial)
	for _, w := range r.parallel {
		count(w)
	}
	return s
}

// Stop queues what is still in the log and lets the scripts work off their queues. When ctx ends, no
// further script starts, what waits is dropped, and Stop returns ctx's error. A script that still runs is
// not killed, as in Serf: it may be the one that restarts the agent. Its worker ends with it. Stop may be
// called more than once; a later call waits for such scripts. Programs that scripts have left running in the
// background continue too, but nothing reads their output any more.
func (r *Runner) Stop(ctx context.Context) error {
	r.halt()
	idle := make(chan struct{})
	go func() {
		r.workers.Wait()
		r.quit()
		r.outputs.Wait()
		close(idle)
	}()
	select {
	case <-idle:
		return nil
	case <-ctx.Done():
		r.quit()
		r.mu.Lock()
		defer r.mu.Unlock()
		r.dropWaiting()
		return ctx.Err()
	}
}

// dropWaiting empties all queues. It cannot be left to the workers, whose scripts may outlive the
// agent. The caller holds mu.
func (r *Runner) dropWaiting() {
	r.serial.drop()
	for _, w := range r.parallel {
		w.drop()
	}
}

// dispatch moves events from the log into the queues. It never waits for a script.
func (r *Runner) dispatch() {
	defer r.finish()
	for {
		e, err := r.cursor.Next(r.halted)
		if err != nil && r.halted.Err() != nil {
			break
		}
		if !r.take(e, err) {
			return
		}
	}
	for { // stopped: what is in the log by now still counts
		e, err := r.cursor.TryNext()
		if e == nil && err == nil || !r.take(e, err) {
			return
		}
	}
}

// take handles one result of the cursor and reports whether there may be more.
func (r *Runner) take(e event.Event, err error) bool {
	if lost, ok := errors.AsType[*event.LostError](err); ok {
		r.mu.Lock()
		r.stats.Lost += lost.Lost
		r.mu.Unlock()
		r.cfg.Logger.Error("Event handlers fell behind, events were lost", "lost", lost.Lost)
		return true
	}
	if err != nil {
		return false
	}
	r.cfg.Logger.Info("Received event: " + e.String())
	r.mu.Lock()
	defer r.mu.Unlock()
	r.number++
	var all, serial []string
	specs := matching(r.specs, e)
	for _, s := range specs {
		all = append(all, s.Command)
		if !s.Parallel {
			serial = append(serial, s.Command)
		}
	}
	r.cfg.Watch.Handed(e, all)
	if len(serial) > 0 {
		r.serial.push(job{number: r.number, event: e, commands: serial})
	}
	for _, s := range specs {
		if s.Parallel {
			r.parallel[s.Command].push(job{number: r.number, event: e, commands: []string{s.Command}})
		}
	}
	return true
}

// matching returns the handlers for an event in order. As in Serf, a handler counts once for each element
// of its filter that selects the event.
func matching(specs []Spec, e event.Event) []Spec {
	var out []Spec
	for _, s := range specs {
		for _, sel := range s.Filter.Selectors() {
			if sel.Match(e) {
				out = append(out, s)
			}
		}
	}
	return out
}

// finish lets the workers end once their queues are empty.
func (r *Runner) finish() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.halt() // also when the log was closed: Replace starts no more workers
	if r.ended.Err() != nil {
		r.dropWaiting()
	}
	r.serial.close()
	for _, w := range r.parallel {
		w.close()
	}
}

// dropped reports and counts commands that will not run. The caller holds mu.
func (r *Runner) dropped(j job) {
	for _, command := range j.commands {
		r.cfg.Watch.Dropped(j.event, command)
		r.stats.Dropped++
	}
}

// execute runs a command for an event.
func (r *Runner) execute(command string, e event.Event) {
	if e.Type() == event.TypeUser && r.cfg.BeforeUser != nil {
		r.cfg.BeforeUser()
	}
	r.cfg.Watch.Started(e, command)
	start := time.Now()
	said, err := r.invoke(command, e)
	r.cfg.Watch.Ended(e, command, time.Since(start), err, said)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stats.Run++
	if err != nil && !errors.Is(err, errUnsent) {
		r.stats.Failed++
	}
}

var errUnsent = errors.New("its output was not sent")

// invoke runs command for e and handles its output as described in the Serf reference, 3.4. The results
// are those of Watch.Ended.
func (r *Runner) invoke(command string, e event.Event) (said string, err error) {
	start := time.Now()
	p, err := r.run(command, e)
	if r.cfg.Ran != nil {
		r.cfg.Ran(command, time.Since(start), err)
	}
	// A program that the script leaves running in the background delays other handlers only if the output matters.
	query, _ := e.(*event.Query)
	var output []byte
	switch {
	case p == nil:
	case query != nil || err != nil:
		output = r.output(p, command, e)
		r.outputs.Go(func() { p.Follow(r.ended) })
	default:
		r.outputs.Go(func() {
			r.output(p, command, e)
			p.Follow(r.ended)
		})
	}
	if err != nil {
		r.cfg.Logger.Error("Error invoking script '" + command + "': " + err.Error())
		if len(output) > 0 {
			r.cfg.Logger.Error("Output of script '" + command + "': " + string(output[max(0, len(output)-maxLogged):]))
		}
		return lastLine(output), err
	}
	if query != nil && len(output) > 0 && query.Respond != nil {
		if err := query.Respond(output); err != nil {
			r.cfg.Logger.Warn("Failed to respond to query '" + e.String() + "': " + err.Error())
			return "", fmt.Errorf("%w: %w", errUnsent, cmp.Or(errors.Unwrap(err), err)) // without Serf's prefix
		}
		return lastLine(output), nil
	}
	return "", nil
}

// run runs command for e. While the script cannot start, the event waits, and so does its queue.
func (r *Runner) run(command string, e event.Event) (*subprocess.Process, error) {
	for first := true; ; first = false {
		p, err := r.cfg.Shell.run(context.Background(), command, environ(r.cfg.Self(), e), stdin(e), r.cfg.Timeout)
		if !errors.Is(err, ErrNotStarted) {
			return p, err
		}
		if first {
			r.cfg.Logger.Warn("Events wait until their handler can start", "script", command, "err", err)
		}
		if life.Sleep(r.ended, StartRetry) != nil {
			return nil, err
		}
	}
}

// output returns the end of what a script has printed, and logs it.
func (r *Runner) output(p *subprocess.Process, command string, e event.Event) []byte {
	ctx, cancel := context.WithTimeout(context.Background(), outputGrace)
	defer cancel()
	output, total := p.Output(ctx)
	if total > maxOutput {
		r.cfg.Logger.Warn("Script output truncated to its end", "script", command, "bytes", total, "kept", maxOutput)
	}
	r.cfg.Logger.Debug("Event '" + string(e.Type()) + "' script output: " + string(output))
	return output
}
