package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/gossip/gossip/lbsync/internal/adapters"
	"github.com/gossip/gossip/lbsync/internal/apply"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/haproxy"
	"github.com/gossip/gossip/lbsync/internal/reconcile"
	"github.com/gossip/gossip/lbsync/internal/record"
	"github.com/gossip/gossip/lbsync/internal/reload"
	"github.com/gossip/gossip/lbsync/internal/setup"
	"github.com/gossip/gossip/lbsync/internal/source"
)

// once implements "gossip-lbsync once": it updates the load balancers in one pass, and prints the
// report. A service without a server that can take requests counts as an error.
func once(ctx context.Context, in invocation) (int, error) {
	store, err := openStore(in.cfg)
	if err != nil {
		return exitError, err
	}
	defer func() { _ = store.Close() }()
	for _, path := range store.Damaged() {
		progress(in.stderr)("moved a damaged record to " + path + ".damaged and continue without it")
	}

	mode := reconcile.Apply
	if in.opt.noReload {
		mode = reconcile.Write
	}
	_, report, err := runPass(ctx, in, store, mode)
	if err != nil {
		return exitError, err
	}
	if err := show(in, report); err != nil {
		return exitError, err
	}

	if err := errors.Join(report.Err(), report.Outage()); err != nil {
		return exitError, err
	}
	if report.Held() {
		return exitHeld, nil
	}
	return exitOK, nil
}

// diff implements "gossip-lbsync diff": it prints what a pass would change.
func diff(ctx context.Context, in invocation) (int, error) {
	report, err := preview(ctx, in)
	if err != nil {
		return exitError, err
	}
	if err := show(in, report); err != nil {
		return exitError, err
	}
	if report.Err() != nil {
		return exitError, report.Err()
	}
	for _, o := range report.Targets {
		if !o.Idle() {
			return exitChanges, nil
		}
	}
	return exitOK, nil
}

// renderTarget implements "gossip-lbsync render": it prints the files that a pass would write for
// one target. If there are several, each gets a heading with its path.
func renderTarget(ctx context.Context, in invocation) (int, error) {
	id := in.opt.args[0]
	report, err := preview(ctx, in)
	if err != nil {
		return exitError, err
	}

	for _, o := range report.Targets {
		if o.ID != id {
			continue
		}
		if o.Err != nil {
			return exitError, o.Err
		}
		if o.Skipped != "" {
			return exitError, fmt.Errorf("target %s: %s", id, o.Skipped)
		}

		var out strings.Builder
		for i, data := range o.New {
			if len(o.New) > 1 {
				fmt.Fprintf(&out, "==> %s <==\n", o.Files[i].Dest)
			}
			out.Write(data)
		}
		return write(in.stdout, out.String())
	}
	return exitError, fmt.Errorf("unknown target %q", id)
}

// preview returns the changes that a pass would make.
func preview(ctx context.Context, in invocation) (reconcile.Report, error) {
	_, report, err := runPass(ctx, in, record.Peek(in.cfg.StateDir), reconcile.Preview)
	return report, err
}

// progress returns a function that prints a line on w, such as a warning or what a command waits
// for.
func progress(w io.Writer) func(string) {
	return func(text string) { _, _ = fmt.Fprintln(w, text) }
}

// runPass compares all targets once with the members of the agent, or of the file in -from. The
// mode says what it may change. It also returns the loop, so that the caller can ask about its
// decisions.
func runPass(ctx context.Context, in invocation, store *record.Store, mode reconcile.Mode) (*reconcile.Loop, reconcile.Report, error) {
	ctx, cancel := context.WithTimeout(ctx, in.opt.timeout)
	defer cancel()

	o := reconcile.Options{Config: in.cfg, Store: store}
	targets, err := newTargets(in.cfg, store)
	if err != nil {
		return nil, reconcile.Report{}, err
	}

	if in.opt.from != "" {
		members, err := source.FromFile(in.opt.from)
		if err != nil {
			return nil, reconcile.Report{}, err
		}
		o.Source = members
	} else {
		f := connectAgent(ctx, in.cfg, nil)
		defer f.stop()
		o.Source = f.watcher
		o.Permits = f.permits
	}

	loop, err := newLoop(o, targets)
	if err != nil {
		return nil, reconcile.Report{}, err
	}
	report, err := loop.Once(ctx, mode, progress(in.stderr))
	return loop, report, err
}

// reloadGroups returns the reload groups of the targets, sorted.
func reloadGroups(cfg *config.Config) []string {
	var out []string
	for _, t := range cfg.Targets {
		if name := t.Reload.Group.Name; name != "" {
			out = append(out, name)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// openStore locks the state directory and the files of the targets.
func openStore(cfg *config.Config) (*record.Store, error) {
	store, err := record.Open(cfg.StateDir)
	if err != nil {
		return nil, err
	}
	if err := store.Lock(dests(cfg.Targets)...); err != nil {
		_ = store.Close()
		return nil, err
	}
	return store, nil
}

// dests returns the files of targets.
func dests(targets []config.Target) []string {
	var out []string
	for _, t := range targets {
		for _, f := range t.Files {
			out = append(out, f.Dest)
		}
	}
	return out
}

func newLoop(o reconcile.Options, targets []*apply.Updater) (*reconcile.Loop, error) {
	for _, t := range targets {
		o.Targets = append(o.Targets, t)
	}
	return reconcile.New(o)
}

// newTargets creates an updater for each target. Checks of HAProxy get the variables of its unit.
func newTargets(cfg *config.Config, store *record.Store) ([]*apply.Updater, error) {
	var targets []*apply.Updater
	for _, t := range cfg.Targets {
		a, err := adapters.New(t, store.Memory(t.ID()))
		if err != nil {
			return nil, err
		}
		if h, ok := a.(*haproxy.Adapter); ok {
			h.CheckWith(setup.Variables(t))
		}
		targets = append(targets, apply.New(t, a, store))
	}
	return targets, nil
}

// check checks the configuration without an agent: it renders each target for sample members, and
// lets the load balancer check the files. With -live it also connects to the agent and the load
// balancers.
func check(ctx context.Context, in invocation) (int, error) {
	targets, err := newTargets(in.cfg, record.Peek(in.cfg.StateDir))
	if err != nil {
		return exitError, err
	}
	dir, err := os.MkdirTemp("", "gossip-lbsync-check-*")
	if err != nil {
		return exitError, err
	}
	defer func() { _ = os.RemoveAll(dir) }()

	var errs []error
	advice := nonNil(in.cfg.Deprecations())
	pools := samples(in.cfg)

	// Templates can read key-value entries, for which there are no samples. -live gets the real ones.
	haveEntries := false
	if in.opt.live {
		loop, _, err := runPass(ctx, in, record.Peek(in.cfg.StateDir), reconcile.Preview)
		errs = append(errs, err)
		if err == nil {
			pools.Entries, haveEntries = loop.Entries()
		}
	}

	for _, t := range targets {
		if haveEntries || len(t.Traits().Entries) == 0 {
			errs = append(errs, t.Check(ctx, pools, dir))
		} else {
			advice = append(advice, "target "+t.ID()+": its template reads entries of the agent, "+
				"so that only the syntax was checked; use check -live")
		}
		for _, text := range t.Lint() {
			advice = append(advice, "target "+t.ID()+": "+text)
		}
		if in.opt.live {
			actual, err := t.Read(ctx)
			switch {
			case err != nil && !errors.Is(err, reload.ErrNotRunning):
				errs = append(errs, fmt.Errorf("target %s: %w", t.ID(), err))
			case actual.Unread != "": // the load balancer runs without the generated file
				errs = append(errs, fmt.Errorf("target %s: %s", t.ID(), actual.Unread))
			case err != nil: // the load balancer does not run
				advice = append(advice, fmt.Sprintf("target %s: %v", t.ID(), err))
			}
		}
	}

	// Report load balancers whose next start would lack the generated file. That is an error if the
	// file is in use.
	for _, o := range setup.Omissions(ctx, in.cfg.Targets) {
		if o.InUse {
			errs = append(errs, errors.New(o.Text))
		} else {
			advice = append(advice, o.Text)
		}
	}

	return reportCheck(in, advice, errors.Join(errs...))
}

// reportCheck prints the result of check as JSON or as text, and returns the exit code. checkErr
// has all errors that the check has found.
func reportCheck(in invocation, advice []string, checkErr error) (int, error) {
	if in.opt.format == "json" {
		writeErr := writeJSON(in.stdout, checkResult{
			Good:     checkErr == nil,
			Services: len(in.cfg.Services),
			Targets:  len(in.cfg.Targets),
			Advice:   advice,
			Errors:   errorLines(checkErr),
		})
		if checkErr != nil || writeErr != nil {
			return exitError, writeErr // the JSON already has the errors of the check
		}
		return exitOK, nil
	}

	for _, text := range advice {
		progress(in.stderr)("advice: " + text)
	}
	if checkErr != nil {
		return exitError, checkErr
	}
	return write(in.stdout, fmt.Sprintf("%s is good: %d services, %d targets\n",
		in.cfg.File, len(in.cfg.Services), len(in.cfg.Targets)))
}

// checkResult is the JSON output of check.
type checkResult struct {
	Good     bool     `json:"good"`
	Services int      `json:"services"`
	Targets  int      `json:"targets"`
	Advice   []string `json:"advice"`
	Errors   []string `json:"errors"`
}

// errorLines splits the text of an error into lines. The result is never nil, so that JSON has a
// list.
func errorLines(err error) []string {
	out := []string{}
	if err != nil {
		out = append(out, strings.Split(err.Error(), "\n")...)
	}
	return out
}
