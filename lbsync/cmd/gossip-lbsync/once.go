package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/gossip/gossip/lbsync/internal/adapters"
	"github.com/gossip/gossip/lbsync/internal/apply"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/haproxy"
	"github.com/gossip/gossip/lbsync/internal/reconcile"
	"github.com/gossip/gossip/lbsync/internal/record"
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

		permits, stopPermits := startPermits(ctx, in.cfg, nil)
		defer stopPermits()
		o.Permits = permits
	}

	if in.cfg.Rules().Any() && !in.opt.savedTable {
		if o, err = findOnce(ctx, in, o, mode); err != nil {
			return nil, reconcile.Report{}, err
		}
		if targets, err = newTargets(o.Config, store); err != nil {
			return nil, reconcile.Report{}, err
		}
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
