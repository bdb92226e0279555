// Package check runs the health checks of services: it schedules them, limits how many run at the
// same time, and turns their results into a status. Without checks it has no goroutine and needs no
// memory.
package check

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/logs"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/internal/system/strain"
	"github.com/gossip/gossip/agent/service"
)

const (
	firstRun      = time.Second - recentTime // a new check runs within this time, so that a restart does not start all checks at once
	aliasInterval = time.Second              // how often an alias check looks at the other service
	outputDelay   = 5 * time.Minute          // between reports of a changed output

	ttlExpired = "TTL expired (last output before timeout follows): " // Consul's text
)

// Errors of Update.
var (
	ErrUnknown = errors.New("unknown check")
	ErrNotTTL  = errors.New("not a ttl check: the agent runs this check itself")
)

// Result is the outcome of a check after thresholds.
type Result struct {
	Status service.Status
	Output string        // printable text of at most definition.MaxOutput bytes; see Summary
	Since  time.Time     // when Status last changed; zero before the first result
	Took   time.Duration // duration of the last run
	// Raw is the status of the last run or report, without thresholds. It is "" before the first
	// one, and after Recheck.
	Raw service.Status
	// Obstacle is why the agent could not start the last run, or "". Skipped is when that last happened.
	Obstacle string
	Skipped  time.Time
	// Redirected means that the last run has passed with only a redirect to another host.
	Redirected bool
	// Passed is when the last passing or late run began, for a check with only a path or a port. It is
	// zero after any failure but a timeout, after Remeasure, and after a restart.
	Passed time.Time
	// Late means that passing answers arrive after the timeout.
	Late bool
	// Unanswered means that the last failure was a timeout of any kind, or the end of a ttl.
	Unanswered bool
	// Busy means that a recent run of an HTTP check has needed much of its timeout. See noteLoad.
	Busy bool
	// PortClosed means that the check is critical only because its script warns while the port of its
	// service is closed. Output has only what the script has printed.
	PortClosed bool
	// Overdue means that the TTL of a check with OutlastsTTL has ended.
	Overdue bool

	// Only Results and Result set these fields, for Restore.
	Expires             time.Time // of a ttl check
	Successes, Failures int       // consecutive
}

// Config sets up a Runner.
type Config struct {
	Log hclog.Logger
	// Changed is called for the first result of a check, when its status has changed, and at most every few minutes if
	// only its output has. It is called in one goroutine, without any lock, and may call the
	// methods of the Runner except Stop. A removed check can still be reported once.
	Changed func(id string, r Result)
	// Alias returns the status of another local service for alias checks, and "" if there is no
	// such service.
	Alias func(serviceID string) service.Status
	// Worker runs the check of a worker. last is Result.Raw.
	Worker func(ctx context.Context, name string, last service.Status) (status service.Status, output string)
	// NodeName is GOSSIP_SELF_NAME for scripts.
	NodeName string
	// Life ends when the agent begins to stop; it may be nil. Later results do not count, because a
	// check may use the agent's DNS or API.
	Life context.Context
	// Simulate replaces the runs of all checks in simulations. nil runs them.
	Simulate func(name string) service.Status
}

// Runner runs checks. It is safe for concurrent use.
type Runner struct {
	cfg     Config
	probe   func(context.Context, definition.Check) outcome
	life    context.Context
	stop    context.CancelFunc
	lanes   lanes
	open    chan struct{} // one for each request that may wait for a late answer
	running sync.WaitGroup
	runs    atomic.Uint64

	mu        sync.Mutex
	stopped   bool
	checks    map[string]*check // by ID
	changed   []*check          // to report
	reporting bool              // a goroutine calls Changed
	next      chan struct{}     // see Next; nil without readers
}

// check is a check with its state. The fields are guarded by Runner.mu.
type check struct {
	def     definition.Check
	timer   *time.Timer
	cancel  context.CancelFunc // ends the present run; nil if there is none
	removed bool
	stale   bool // the present run started before Recheck
	runs    int
	pace    pace
	slowAt  time.Time // of the last run that shows a queue
	// slowPass means that the last run has passed, but shows a queue. growing means that the run before
	// it did so, and that the last one shows a queue, too.
	slowPass, growing bool
	tracker           tracker
	result            Result
	port              PortTest // only the present run uses it, without the lock

	backlog *backlog // nil unless a run of an HTTP check is under way, or the last one has timed out

	// Of a ttl check.
	timerSet, expires time.Time     // when the timer was set, and when it is due
	lost              time.Duration // how long the agent was paused since the timer was set
	extensions        strain.Extensions

	// Of a process check.
	stopWaiting context.CancelFunc // nil until the agent waits for the end of the process
	processErr  error              // why the process does not count as running

	queued     bool      // in Runner.changed
	reported   Result    // the last result that was passed to Config.Changed
	reportedAt time.Time // when that was
}

// New returns a Runner without checks.
func New(cfg Config) *Runner {
	r := &Runner{cfg: cfg, checks: map[string]*check{}, lanes: newLanes(), open: make(chan struct{}, maxOpen)}
	r.probe = r.run
	if cfg.Simulate != nil {
		r.probe = func(_ context.Context, c definition.Check) outcome { return outcome{status: cfg.Simulate(c.Name)} }
	}
	r.life, r.stop = context.WithCancel(cmp.Or(cfg.Life, context.Background()))
	return r
}

// Set adds or replaces checks, and removes those with the IDs in removed. The definitions must be
// complete and valid, with unique IDs. A check whose definition has not changed is not disturbed. A
// changed check of the same type keeps its status until its next result, which comes within a second.
func (r *Runner) Set(checks []definition.Check, removed ...string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stopped {
		return
	}

	for _, id := range removed {
		if c := r.checks[id]; c != nil {
			c.end()
			delete(r.checks, id)
		}
	}
	for _, def := range checks {
		was := r.checks[def.ID]
		if was != nil && reflect.DeepEqual(was.def, def) {
			continue
		}
		r.add(def, was)
		if was != nil {
			was.end()
		}
	}
	r.wake()
}

// add creates a check, and starts its timer. was is the check that it replaces, or nil. The new check
// inherits its result if both have the same service, type and process. The caller holds mu.
func (r *Runner) add(def definition.Check, was *check) {
	c := &check{def: def, result: Result{Status: def.Status}}
	if was != nil && was.def.ServiceID == def.ServiceID && was.def.Type == def.Type && was.def.Process == def.Process {
		c.result = was.result
		if was.def.HTTP != def.HTTP || was.def.TCP != def.TCP {
			// A pass of the old target says nothing about the new one.
			c.result.Passed = time.Time{}
		}
	}
	c.reported = c.result
	c.tracker.status = c.result.Status
	r.checks[def.ID] = c

	// The timer starts the first run, or expires a ttl check.
	wait := rand.N(min(firstRun, max(def.Interval, time.Millisecond))) //nolint:gosec // spreads load
	if def.Type == definition.TypeTTL {
		wait = def.TTL
		c.timerSet = time.Now()
		c.expires = time.Now().Add(def.TTL)
	}
	c.timer = time.AfterFunc(wait, func() { r.start(c) })
	if def.Type == definition.TypeProcess {
		c.timer.Stop()
		r.observeProcess(c)
	}
}

// end stops the check for good.
func (c *check) end() {
	c.removed = true
	c.timer.Stop()
	c.dropBacklog()
	if c.cancel != nil {
		c.cancel()
	}
	if c.stopWaiting != nil {
		c.stopWaiting()
	}
}

// Results returns the results of all checks by ID. Before its first result, a check has the status
// of its definition.
func (r *Runner) Results() map[string]Result {
	r.mu.Lock()
	defer r.mu.Unlock()
	results := make(map[string]Result, len(r.checks))
	for id, c := range r.checks {
		results[id] = c.fullResult()
	}
	return results
}

// Result returns one of Results, or the zero value.
func (r *Runner) Result(id string) Result {
	r.mu.Lock()
	defer r.mu.Unlock()
	if c := r.checks[id]; c != nil {
		return c.fullResult()
	}
	return Result{}
}

func (c *check) fullResult() Result {
	result := c.result
	result.Expires = c.expires
	result.Successes = c.tracker.successes
	result.Failures = c.tracker.failures
	return result
}

// Update sets the result of a ttl check. The error is ErrUnknown, ErrNotTTL, or that of an invalid
// status.
func (r *Runner) Update(id string, status service.Status, output string) error {
	if status != service.Passing && status != service.Warning && status != service.Critical {
		return fmt.Errorf("status %q is not one of passing, warning, critical", string(status))
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.checks[id]
	if c == nil || c.removed {
		return fmt.Errorf("check %q: %w", id, ErrUnknown)
	}
	if c.def.Type != definition.TypeTTL {
		return fmt.Errorf("check %q: %w", id, ErrNotTTL)
	}
	c.expireIn(c.def.TTL)
	c.result.Overdue = false
	r.set(c, status, output)
	return nil
}

// Renew starts the time of a ttl check again, without changing its status.
func (r *Runner) Renew(id string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if c := r.checks[id]; c != nil && !c.removed && c.def.Type == definition.TypeTTL {
		c.expireIn(c.def.TTL)
		if !c.result.Since.IsZero() {
			c.result.Raw = c.result.Status
		}
	}
}

// Restore gives a check the result that it had before the agent restarted, unless the check already
// has a new result. A ttl check whose time has run out is critical at once.
func (r *Runner) Restore(id string, last Result) {
	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.checks[id]
	if c == nil || c.removed || !c.result.Since.IsZero() {
		return
	}

	if !last.Since.IsZero() {
		c.result = Result{Status: last.Status, Output: clean(last.Output), Since: last.Since, PortClosed: last.PortClosed}
		c.tracker = tracker{status: last.Status, started: true, successes: last.Successes, failures: last.Failures}
	}

	if c.def.Type != definition.TypeTTL {
		return
	}
	if left := time.Until(last.Expires); left > 0 {
		c.expireIn(min(left, c.def.TTL))
	} else {
		r.expire(c)
	}
}

func (c *check) expireIn(d time.Duration) {
	c.extensions = 0
	c.countDown(d)
}

func (c *check) countDown(d time.Duration) {
	c.timerSet = time.Now()
	c.lost = 0
	c.expires = c.timerSet.Add(d)
	c.timer.Reset(d)
}

// expire makes a ttl check critical, or only overdue. The caller holds mu.
func (r *Runner) expire(c *check) {
	if c.def.OutlastsTTL {
		c.result.Overdue = true
		r.report(c)
		return
	}
	r.set(c, TimedOut, ttlExpired+strings.TrimPrefix(c.result.Output, ttlExpired))
}

// Stop stops all checks, kills scripts that run, and waits until they have ended or ctx ends.
func (r *Runner) Stop(ctx context.Context) error {
	r.mu.Lock()
	r.stopped = true
	for _, c := range r.checks {
		c.end()
	}
	r.mu.Unlock()
	r.stop()

	ended := make(chan struct{})
	go func() {
		r.running.Wait()
		close(ended)
	}()
	select {
	case <-ended:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("health checks are still running: %w", ctx.Err())
	}
}

// Runs returns how many runs of checks have ended.
func (r *Runner) Runs() uint64 { return r.runs.Load() }

// start handles the timer of a check. For a ttl check, that is its deadline. Any other check runs
// once, without the lock. Then start applies the result, and sets the timer for the next run.
func (r *Runner) start(c *check) {
	r.mu.Lock()
	if c.removed || c.cancel != nil { // removed, or already running
		r.mu.Unlock()
		return
	}
	if c.def.Type == definition.TypeTTL {
		r.deadline(c)
		r.mu.Unlock()
		return
	}
	if c.def.Type == definition.TypeProcess {
		r.observeProcess(c)
		r.mu.Unlock()
		return
	}

	ctx, cancel := context.WithCancel(r.life)
	defer cancel()
	c.cancel = cancel
	lane := r.lanes.of(c.def, c.pace) // limits how many checks run at once
	backlog := r.backlogOf(c)
	r.running.Add(1)
	defer r.running.Done()
	r.mu.Unlock()

	var out outcome
	var took time.Duration
	lane.run(ctx, func() {
		began := time.Now()
		if backlog != nil {
			out = r.probePatiently(ctx, c, backlog)
		} else {
			out = r.probe(ctx, c.def)
		}
		if r.cfg.Simulate == nil {
			out.status = c.port.status(ctx, c.def, out.status)
		}
		took = time.Since(began)
	})

	r.mu.Lock()
	defer r.mu.Unlock()
	if c.removed || r.life.Err() != nil {
		return
	}
	c.cancel = nil
	if c.stale {
		// Recheck was called during this run, and requires one that starts later.
		c.stale = false
		c.timer.Reset(0)
		return
	}
	if out.status == notStarted {
		// The agent lacked resources, which says nothing about the service.
		r.skip(c, out.output)
		return
	}

	c.runs++
	r.runs.Add(1)
	c.pace = paceOf(c.def, took)
	c.result.Took = took
	c.result.Redirected = out.status == redirected
	if c.result.Redirected {
		out.status = service.Passing
	}
	if out.status == service.Critical && !c.def.AtInstance && took >= c.def.Timeout {
		out.status = TimedOut // the probes report that only for a check of the instance
	}
	if out.status != TimedOut {
		c.dropBacklog() // answers to older requests would be outdated
	}
	c.noteLoad(time.Now(), out.status, took)
	r.set(c, out.status, out.output)
	c.timer.Reset(c.next(took))
}

// next returns how long to wait for the next run.
func (c *check) next(took time.Duration) time.Duration {
	interval := c.def.Interval
	if c.def.Type == definition.TypeAlias {
		interval = aliasInterval
	}
	wait := interval - took
	switch {
	case c.runs == 1: // spreads the checks of a host over the interval
		wait = rand.N(interval) //nolint:gosec // spreads load
	case wait <= 0:
		wait = interval
	}
	return wait
}

// set applies the status of one run or report to a check, through its thresholds. It logs a change of
// the status, and reports changes to Config.Changed. The caller holds mu.
func (r *Runner) set(c *check, runStatus service.Status, output string) {
	now := time.Now()
	obstacleEnded := c.result.Obstacle != "" // the agent had been unable to run the check

	raw := runStatus
	if runStatus == TimedOut || runStatus == Late || runStatus == PortClosed {
		raw = service.Critical
	}
	c.result.Raw = raw
	if raw == service.Critical {
		c.result.Unanswered = runStatus == TimedOut || runStatus == Late
	}
	c.result.Obstacle = ""
	r.wake()

	c.tracker.threshold(c.def, raw)
	c.notePass(now, runStatus)
	c.notePortClosed(runStatus)
	status := c.tracker.status
	statusChanged := status != c.result.Status
	c.result.Output = c.limitOutput(output)
	if statusChanged {
		r.log(c, status)
	}

	if statusChanged || c.result.Since.IsZero() {
		c.result.Status = status
		c.result.Since = now
	}

	if statusChanged || obstacleEnded || c.reportOutdated(now) {
		r.report(c)
	}
}

// reportOutdated reports whether the result differs enough from the last one that Config.Changed got.
// A change of only the output counts at most every outputDelay.
func (c *check) reportOutdated(now time.Time) bool {
	neverReported := c.reported.Since.IsZero()
	stateDiffers := c.result.Status != c.reported.Status ||
		c.result.Redirected != c.reported.Redirected ||
		c.result.Busy != c.reported.Busy ||
		c.result.Overdue != c.reported.Overdue ||
		c.result.PortClosed != c.reported.PortClosed ||
		c.result.Unanswered != c.reported.Unanswered ||
		c.result.TimedOut() != c.reported.TimedOut() ||
		!c.result.LatePass().Equal(c.reported.LatePass())
	outputDue := c.result.Output != c.reported.Output && now.Sub(c.reportedAt) >= outputDelay
	return neverReported || stateDiffers || outputDue
}

func (c *check) limitOutput(output string) string {
	return cut(clean(output), min(c.def.OutputMaxSize, definition.MaxOutput))
}

func (r *Runner) log(c *check, status service.Status) {
	log := r.cfg.Log.Info
	if status.Worse(c.result.Status) {
		log = r.cfg.Log.Warn
	}
	fields := []any{"check", c.def.ID, "service", c.def.ServiceID, "from", string(c.result.Status), "to", string(status)}
	if c.result.PortClosed {
		fields = append(fields, "reason", PortClosedReason)
	}
	log("health check changed", append(fields, "output", logs.Private(Summary(c.result.Output, maxLogged)))...)
}

// report calls Changed in a goroutine that ends when there is nothing more to report. The caller
// holds mu.
func (r *Runner) report(c *check) {
	if c.queued || r.cfg.Changed == nil {
		return
	}
	c.queued = true
	r.changed = append(r.changed, c)
	if r.reporting {
		return
	}
	r.reporting = true
	r.running.Go(r.reportQueued)
}

// Unreported returns the IDs of the checks that wait for their call of Config.Changed.
func (r *Runner) Unreported() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	ids := make([]string, len(r.changed))
	for i, c := range r.changed {
		ids[i] = c.def.ID
	}
	return ids
}

// reportQueued calls Config.Changed for each queued check, until the queue is empty or the runner
// stops. It releases mu during each call, because Changed may call the runner.
func (r *Runner) reportQueued() {
	r.mu.Lock()
	defer r.mu.Unlock()

	for len(r.changed) > 0 && !r.stopped {
		c := r.changed[0]
		r.changed = r.changed[1:]
		c.queued = false
		if c.removed {
			continue
		}

		c.reported = c.result
		c.reportedAt = time.Now()
		result := c.result
		r.mu.Unlock()
		r.cfg.Changed(c.def.ID, result)
		r.mu.Lock()
	}

	r.changed = nil
	r.reporting = false
}
