package setup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/gossip/gossip/agent/x/safefile"
	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/control"
	"github.com/gossip/gossip/lbsync/internal/haproxy"
	"github.com/gossip/gossip/lbsync/internal/nginx"
	"github.com/gossip/gossip/lbsync/internal/reconcile"
	"github.com/gossip/gossip/lbsync/internal/record"
)

// apply makes the changes. Each step registers how to undo it.
func (r *run) apply(ctx context.Context) error {
	if r.mustLoad {
		if err := r.install(ctx); err != nil {
			return err
		}
	}
	if err := r.startDaemon(ctx); err != nil {
		return err
	}

	for _, u := range []unit{r.unit, r.daemonUnit} {
		if !u.disabled {
			continue
		}
		if err := r.systemctl(ctx, "enable", u.name); err != nil {
			return err
		}
		r.onFailure(func() error { return r.systemctl(context.WithoutCancel(ctx), "disable", u.name) })
	}
	return r.finish()
}

// finish records that the load balancer has loaded its files, and what init has written there.
func (r *run) finish() error {
	if err := r.written.save(); err != nil {
		return fmt.Errorf("cannot save %s: %w", r.written.path, err)
	}
	return remove(r.unloadedMarker())
}

// install writes the files, and makes the load balancer load them. The order is such that the load
// balancer can start after each file. Functions for onFailure run in reverse order, so one that is
// registered before a write runs after that file has been restored.
func (r *run) install(ctx context.Context) error {
	undoCtx := context.WithoutCancel(ctx)
	if err := r.markUnloaded(); err != nil {
		return err
	}
	for _, c := range append([]change{r.daemonConfig}, r.balancer...) {
		safefile.RemoveLeftovers(c.path) // of a run that was killed
	}

	// Write the files that the others refer to, and check the rest before it is in place.
	if err := r.write(r.support...); err != nil {
		return err
	}
	if err := r.checkStaged(ctx); err != nil {
		return err
	}

	// Write the configuration of gossip-lbsync, and the file that is generated from it.
	if r.daemonRuns && r.daemonConfig.differs() {
		r.onFailure(func() error { return r.reloadDaemon(undoCtx) })
	}
	if err := r.write(r.daemonConfig); err != nil {
		return err
	}
	if err := r.generate(ctx); err != nil {
		return err
	}
	return r.installBalancerConfig(ctx)
}

// installBalancerConfig writes the configuration of the load balancer, checks it, and loads it.
func (r *run) installBalancerConfig(ctx context.Context) error {
	// After a failure, the old files are restored first. If the load balancer may have seen the new
	// files, this function then returns it to its earlier state.
	undoCtx := context.WithoutCancel(ctx)
	loadAttempted := false
	r.onFailure(func() error {
		switch {
		case !loadAttempted:
			return nil
		case r.runningArgv == nil: // it did not run before
			return r.systemctl(undoCtx, "stop", r.unit.name)
		case r.restart: // after failed starts, systemd refuses further ones
			return errors.Join(r.systemctl(undoCtx, "reset-failed", r.unit.name), r.activate(undoCtx))
		}
		return r.activate(undoCtx)
	})

	if err := r.write(slices.Concat(r.balancer, r.obsolete)...); err != nil {
		return err
	}
	if err := r.check(ctx, nil); err != nil {
		return fmt.Errorf("the new configuration is invalid: %w", err)
	}
	loadAttempted = true
	if len(r.probes) > 0 && hasAddress(r.at.Addr()) { // on a standby, a request would test another host
		return r.activateSites(ctx)
	}
	return r.activate(ctx)
}

// markUnloaded creates the marker file that shows a later run that the load balancer may not have
// loaded its files.
func (r *run) markUnloaded() error {
	err := safefile.Create(r.unloadedMarker(), nil, 0o644)
	if errors.Is(err, fs.ErrExist) {
		return nil // an interrupted run has left it
	}
	if err != nil {
		return err
	}
	r.onFailure(func() error { return remove(r.unloadedMarker()) })
	return nil
}

// checkStaged validates the changes before they are made, with temporary files for the new
// contents.
func (r *run) checkStaged(ctx context.Context) error {
	staged := map[string]string{}
	for _, c := range append([]change{r.generated}, r.balancer...) {
		if !c.differs() || c.next == nil {
			continue
		}
		if err := r.mkdir(filepath.Dir(c.path)); err != nil {
			return err
		}
		s, err := safefile.Stage(c.path, c.next, safefile.Options{})
		if err != nil {
			return err
		}
		defer s.Discard()
		staged[c.path] = s.Path()
	}

	if err := r.check(ctx, staged); err != nil {
		return fmt.Errorf("the new configuration is invalid: %w", err)
	}
	return nil
}

// generate writes the file of the target, or waits until the running gossip-lbsync has done that.
func (r *run) generate(ctx context.Context) error {
	if !r.daemonHasTarget {
		return r.write(r.generated)
	}
	if err := r.reloadDaemon(ctx); err != nil {
		return err
	}

	return r.await(ctx, func(ctx context.Context) error {
		c, err := readForEdit(r.files, r.generated.path)
		if err != nil || !slices.Contains(r.backendNames(c.old), r.Name) {
			notAdded := fmt.Errorf("the running gossip-lbsync has not added %s to %s; does it read %s?",
				r.Name, r.generated.path, r.Config)
			return errors.Join(notAdded, err, r.checkInSync(ctx))
		}

		// If init is about to reload the load balancer, first let gossip-lbsync finish its update.
		// Two reloads at the same time would lose the states of the servers.
		if r.loadVerb() != "reload" {
			return nil
		}
		return r.checkInSync(ctx)
	})
}

// activate makes the load balancer load its files.
func (r *run) activate(ctx context.Context) error {
	if verb := r.loadVerb(); verb != "reload" {
		return r.systemctl(ctx, verb, r.unit.name)
	}
	if err := r.reload(ctx, adapter.Cause{Reason: "init has changed its configuration"}); err != nil {
		return fmt.Errorf("cannot reload %s: %w", r.Kind, err)
	}
	return nil
}

// reload reloads the load balancer through its adapter, as gossip-lbsync does. So the reload is
// verified, and HAProxy keeps the states of its servers.
func (r *run) reload(ctx context.Context, cause adapter.Cause) error {
	if r.Kind == config.KindNginx {
		a, err := nginx.New(r.target)
		if err != nil {
			return err
		}
		return a.Reload(ctx, cause)
	}

	// The numbered backends of routes must keep their states, too.
	cfg := *r.cfg
	cfg.Targets = []config.Target{r.target}
	expanded, err := record.Expand(&cfg)
	if err != nil {
		return err
	}
	a, err := haproxy.New(expanded.Targets[0], record.Peek(r.cfg.StateDir).Memory(r.target.ID()))
	if err != nil {
		return err
	}
	return a.ReloadInstalled(ctx, cause)
}

// startDaemon makes gossip-lbsync keep the target in sync: it reloads a running one that lacks the
// target, or starts its service. It fails if the started service cannot write a valid file.
func (r *run) startDaemon(ctx context.Context) error {
	switch {
	case r.daemonRuns && !r.daemonHasTarget:
		return r.reloadDaemon(ctx)
	case r.daemonRuns || !r.daemonUnit.found:
		return nil // it has the target already, or there is no service to start
	}

	r.onFailure(func() error { return r.systemctl(context.WithoutCancel(ctx), "stop", ownUnit) })
	if err := r.systemctl(ctx, "start", ownUnit); err != nil {
		return err
	}

	status, _ := r.status(ctx) // awaitServing reports an error
	for _, t := range status.Targets {
		if t.Target == r.target.ID() && (t.State == reconcile.Rejected || t.State == reconcile.IOErr) {
			return fmt.Errorf("the service %s cannot update %s: %s", ownUnit, r.Kind, t.Error)
		}
	}
	return nil
}

func (r *run) reloadDaemon(ctx context.Context) error {
	if _, err := control.Ask[[]string](ctx, r.cfg.StateDir, control.Reload, control.Subject{}); err != nil {
		return fmt.Errorf("cannot reload gossip-lbsync: %w", err)
	}
	return nil
}

func (r *run) systemctl(ctx context.Context, verb, name string) error {
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	if _, err := r.Systemctl(ctx, verb, "--", name); err != nil {
		return fmt.Errorf("cannot %s %s: %w; see: sudo journalctl -u %[2]s", verb, name, err)
	}
	return nil
}

// onFailure registers a function for rollBack.
func (r *run) onFailure(undo func() error) { r.undo = append(r.undo, undo) }

// errRestore means that a file still has its new content.
var errRestore = errors.New("cannot restore")

// rollBack undoes the steps in reverse order. It stops at a file that it cannot restore, because
// that needs the files that were written before it.
func (r *run) rollBack(cause error) error {
	var errs []error
	for _, undo := range slices.Backward(r.undo) {
		err := undo()
		errs = append(errs, err)
		if errors.Is(err, errRestore) {
			return fmt.Errorf("%w\nnot all changes are undone: %w", cause, errors.Join(errs...))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("%w\nall files are restored, but: %w", cause, err)
	}
	return fmt.Errorf("%w\nall changes are undone", cause)
}
