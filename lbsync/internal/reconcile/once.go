package reconcile

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/apply"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/decide"
	"github.com/gossip/gossip/lbsync/internal/source"
)

var (
	// ErrUnreachable means that the agent could not be reached in time.
	ErrUnreachable = errors.New("cannot reach the agent")
	// ErrRefused means that the agent requires an RPC key or another one.
	ErrRefused = errors.New("the agent refused the RPC key")
)

// keyRemedy says how to fix ErrRefused.
const keyRemedy = "set source.key_file to a file with a token that may read all configured services, " +
	"or with the agent's rpc_auth"

// silence is how long to wait for the agent before printing a message.
const silence = time.Second

// Report is the result of one pass over all targets.
type Report struct {
	Services []decide.Status
	Targets  []Outcome
	Routes   []api.BalancerProblem // of routes and found services
}

// Held reports whether some changes are held for safety.
func (r Report) Held() bool {
	for _, st := range r.Services {
		if len(st.Held) > 0 || st.Waiting != "" {
			return true
		}
	}
	for _, o := range r.Targets {
		if o.Skipped != "" {
			return true
		}
	}
	return slices.ContainsFunc(r.Routes, func(p api.BalancerProblem) bool { return p.Code == codeRouteWaits })
}

// Err joins the errors of the targets.
func (r Report) Err() error {
	var errs []error
	for _, o := range r.Targets {
		errs = append(errs, o.Err)
	}
	return errors.Join(errs...)
}

// Outage joins the outages of the targets, and the faults of routes.
func (r Report) Outage() error {
	var errs []error
	for _, o := range r.Targets {
		errs = append(errs, o.Outage)
	}
	errs = append(errs, Status{Problems: r.Routes}.Fault())
	return errors.Join(errs...)
}

// Outcome is the result of one target.
type Outcome struct {
	ID      string
	Files   []config.File
	Skipped string // why the target was skipped; empty if it was not
	apply.Result
	Isolated bool // the agent is isolated
	Planned  bool // Result is what a pass would do
	Err      error
	Outage   error // the target is up to date, but no server of a service can take requests
}

// String summarizes in one line what the pass did or would do, and any outage or isolation. For a
// target that failed or was skipped, it says only that.
func (o Outcome) String() string {
	write := "wrote"
	reload := "reloaded"
	if o.Planned {
		write = "write"
		reload = "reload"
	}

	var words []string
	if o.Wrote {
		for _, f := range o.Files {
			write += " " + f.Dest
		}
		words = append(words, write)
	}
	if n := len(o.Commands); n > 0 {
		words = append(words, fmt.Sprintf("runtime %d commands", n))
	}
	if o.Reloaded {
		words = append(words, reload+" because "+o.Reason)
	}

	switch {
	case o.Err != nil:
		return "failed"
	case o.Skipped != "":
		return "skipped: " + o.Skipped
	case o.Outage != nil:
		words = append(words, string(Outage))
	case o.Isolated:
		words = append(words, string(Isolated))
	case len(words) == 0:
		return "in sync"
	}
	return strings.Join(words, ", ")
}

// Mode says what Once changes.
type Mode int

// Modes.
const (
	Apply   Mode = iota // write the files, and change the load balancers
	Write               // write the files only
	Preview             // change nothing
)

// Once makes one pass over all targets. It reports to progress what it waits for and does. It waits
// until the view can be trusted, or in a preview only for a first view. An error means that nothing
// was done.
func (l *Loop) Once(ctx context.Context, mode Mode, progress func(string)) (Report, error) {
	defer l.saver.flush()

	// Collect the input: members, addresses of host names, entries, and the health of the servers.
	settle := l.agent.Settle
	if mode == Preview {
		settle = 0
	}
	view, err := l.await(ctx, settle, progress)
	if err != nil {
		return Report{}, err
	}
	l.resolveHosts(ctx, view)
	l.readEntries(ctx)
	l.readBalancers(ctx)

	const immediately = true // a single pass cannot wait for more changes
	l.mu.Lock()
	statuses, _ := l.decide(view, settle, immediately)
	l.shared.setCommon(l.common)
	routeProblems := l.routeProblems()
	l.mu.Unlock()
	for _, p := range routeProblems {
		progress(p.Text + "; " + p.Remedy)
	}
	for _, st := range statuses {
		if st.Known {
			l.shared.setServers(st.Service.Name, desiredSet{set: st.Service, gen: st.Gen})
		}
	}

	report := Report{Services: statuses, Routes: routeProblems}
	var saveErr error // fails each target, but does not prevent its update
	if mode != Preview {
		if err := l.saveOnce(statuses, progress); err != nil {
			return report, err
		}
		saveErr = l.saver.fault()
	}

	for _, w := range l.workers {
		o := l.once(ctx, w, mode, progress)
		if o.Err == nil && saveErr != nil {
			o.Err = fmt.Errorf("target %s: %w", o.ID, saveErr)
		}
		o.Isolated = source.Isolation(view) != ""
		report.Targets = append(report.Targets, o)
	}
	return report, nil
}

// saveOnce saves the decisions, and reports empty services and held removals to progress.
//
// An ack is an operator's permission to make held removals. saveOnce returns an error only if it
// cannot save that an ack was used up. Other failed writes show in saver.fault.
func (l *Loop) saveOnce(statuses []decide.Status, progress func(string)) error {
	defer l.saver.flush()
	for _, st := range statuses {
		mayBeEmpty := slices.ContainsFunc(l.cfg.Services, func(s config.Service) bool {
			return s.Name == st.Service.Name && s.Guard.AllowEmpty
		})
		if st.Known && len(st.Service.Servers) == 0 && !mayBeEmpty {
			progress(noServers(st.Service.Name))
		}
		for _, h := range st.Held {
			progress(fmt.Sprintf("service %s: held: %s: %s", st.Service.Name, h.Name, h.Reason))
		}

		l.save(st)
		if st.AckSpent {
			saved := l.setOverrides(l.overrides.Spent(st.Service.Name))
			<-saved.done
			if saved.err != nil {
				return saved.err
			}
		}
	}
	return nil
}

// once updates a target as far as the mode allows, unless its input is incomplete or it is on hold.
// It plans first, so that it can report to progress what it is about to do.
func (l *Loop) once(ctx context.Context, w *worker, mode Mode, progress func(string)) Outcome {
	desired, _ := l.shared.watch(w)
	pools := desired.pools()
	o := Outcome{ID: w.ID(), Files: w.Config().Files, Planned: true, Skipped: desired.waits}
	if until := l.heldUntil(w.ID()); !until.IsZero() {
		o.Skipped = "on hold until " + until.UTC().Format(time.RFC3339)
	}
	if o.Skipped != "" {
		return o
	}

	o.Result, o.Err = w.Plan(ctx, pools)
	if o.Err != nil || mode == Preview {
		return o
	}

	// Without a permission, the update only writes files. In that mode, do not announce the planned
	// commands and reload.
	var permission apply.Permission
	if mode == Apply {
		permission = w.permission(ctx)
	} else {
		o.Commands = nil
		o.Reloaded = false
	}
	if !o.Idle() {
		progress("target " + o.ID + ": " + o.String())
	}

	o.Planned = false
	o.Result, o.Err = l.applyAll(ctx, w, pools, permission, progress)
	if o.Err == nil && mode == Apply {
		o.Outage = outageOf(desired, w.Config(), l.cfg.Services, o.Actual)
	}
	return o
}

// applyAll repeats the update of a target until no reload is postponed, or ctx ends. The result is
// that of the last pass, with the writes and commands of all passes.
func (l *Loop) applyAll(
	ctx context.Context, w *worker, pools adapter.Pools, permission apply.Permission, progress func(string),
) (apply.Result, error) {
	reported := ""
	var total apply.Result
	for {
		res, err := w.Apply(ctx, pools, permission)
		res.Wrote = res.Wrote || total.Wrote
		res.Commands = append(total.Commands, res.Commands...)
		total = res
		if err != nil || res.Waits == "" {
			return total, err
		}

		if res.Waits != reported {
			reported = res.Waits
			progress("target " + w.ID() + ": the reload waits for " + reported)
		}
		select {
		case <-ctx.Done():
			return total, fmt.Errorf("target %s: the reload still waits for %s: %w", w.ID(), reported, ctx.Err())
		case <-time.After(time.Until(res.Again)):
		}
	}
}

// readBalancers reads the health of servers from the load balancers, because removals depend on it.
func (l *Loop) readBalancers(ctx context.Context) {
	for _, w := range l.workers {
		w.reportRunning(ctx)
	}
}

// await waits for a view from a connected agent, and until its list of members is settled. It fails
// when ctx ends, or if the agent refuses the key.
func (l *Loop) await(ctx context.Context, settle time.Duration, progress func(string)) (client.View, error) {
	agent := l.agent.Address
	var cause error // of the last failed attempt

	// Each of the two messages is printed at most once.
	reportWaiting := sync.OnceFunc(func() { progress(waitingForAgent(ctx, agent, cause)) })
	reportSettling := sync.OnceFunc(func() {
		progress(fmt.Sprintf("connected to %s; waiting %v for a complete list of members", agent, settle))
	})

	late := time.After(silence)
	for {
		view, changed := l.source.Watch()
		var settled <-chan time.Time
		switch {
		case view.Connected:
			_, until := source.Trust(view, l.failures, settle, time.Now())
			if until.IsZero() { // the time to settle is over
				return view, nil
			}
			reportSettling()
			settled = time.After(time.Until(until))
		case errors.Is(view.Err, client.ErrAuth):
			return view, fmt.Errorf("%w at %s: %w; %s", ErrRefused, agent, view.Err, keyRemedy)
		case view.Err != nil && (cause == nil || !errors.Is(view.Err, context.DeadlineExceeded)):
			// Keep the newest error, but do not let a timeout hide an earlier cause.
			cause = view.Err
			reportWaiting()
		}

		select {
		case <-changed:
		case <-settled:
		case <-late:
			if !view.Connected {
				reportWaiting()
			}
		case <-ctx.Done():
			if view.Connected {
				return view, fmt.Errorf("the list of members was not complete in time: %w; "+
					"increase -timeout, or lower source.settle", ctx.Err())
			}
			return view, unreachableAgent(agent, cause)
		}
	}
}

// waitingForAgent returns the progress message for an agent that is not connected yet. cause may be
// nil.
func waitingForAgent(ctx context.Context, agent string, cause error) string {
	text := "waiting"
	if deadline, ok := ctx.Deadline(); ok {
		text += fmt.Sprintf(" up to %v", time.Until(deadline).Round(100*time.Millisecond))
	}
	text += " for the agent at " + agent
	if cause != nil {
		text += ": " + cause.Error()
	}
	return text
}

// unreachableAgent returns the error for an agent that was not reached in time. cause may be nil.
func unreachableAgent(agent string, cause error) error {
	err := fmt.Errorf("%w at %s", ErrUnreachable, agent)
	if cause != nil {
		err = fmt.Errorf("%w: %w", err, cause)
	}
	return fmt.Errorf("%w; is it running, and is source.address right?", err)
}
