package setup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/gossip/gossip/agent/safefile"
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
	if r.load {
		if err := r.install(ctx); err != nil {
			return err
		}
	}
	if err := r.startDaemon(ctx); err != nil {
		return err
	}
	for _, u := range []unit{r.unit, r.service} {
		if !u.disabled {
			continue
		}
		if err := r.systemctl(ctx, "enable", u.name); err != nil {
			return err
		}
		r.onFailure(func() error { return r.systemctl(context.WithoutCancel(ctx), "disable", u.name) })
	}
	return remove(r.unloaded())
}

// install writes the files, and makes the load balancer load them.
func (r *run) install(ctx context.Context) error {
	always := context.WithoutCancel(ctx)
	if err := r.markUnloaded(); err != nil {
		return err
	}
	for _, c := range append([]change{r.own}, r.balancer...) {
		safefile.RemoveLeftovers(c.path) // of a run that was killed
	}
	if err := r.write(r.support...); err != nil {
		return err
	}
	if err := r.checkStaged(ctx); err != nil {
		return err
	}
	if r.daemon && r.own.due() {
		r.onFailure(func() error { return r.reloadDaemon(always) })
	}
	if err := r.write(r.own); err != nil {
		return err
	}
	if err := r.generate(ctx); err != nil {
		return err
	}
	loaded := false
	r.onFailure(func() error { // after the files below are restored
		switch {
		case !loaded:
			return nil
		case r.running == nil:
			return r.systemctl(always, "stop", r.unit.name)
		case r.restart: // after failed starts, systemd refuses further ones
			return errors.Join(r.systemctl(always, "reset-failed", r.unit.name), r.activate(always))
		}
		return r.activate(always)
	})
	if err := r.write(slices.Concat(r.balancer, r.obsolete)...); err != nil {
		return err
	}
	if err := r.check(ctx, nil); err != nil {
		return fmt.Errorf("the new configuration is invalid: %w", err)
	}
	loaded = true
	return r.activate(ctx)
}

func (r *run) markUnloaded() error {
	switch err := safefile.Create(r.unloaded(), nil, 0o644); {
	case err == nil:
		r.onFailure(func() error { return remove(r.unloaded()) })
	case !errors.Is(err, fs.ErrExist):
		return err
	}
	return nil
}

// checkStaged validates the changes before they are made.
func (r *run) checkStaged(ctx context.Context) error {
	staged := map[string]string{}
	for _, c := range append([]change{r.generated}, r.balancer...) {
		if !c.due() || c.next == nil {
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
	if !r.follows {
		return r.write(r.generated)
	}
	if err := r.reloadDaemon(ctx); err != nil {
		return err
	}
	return r.await(ctx, func(ctx context.Context) error {
		if c, err := edit(r.files, r.generated.path); err != nil || !slices.Contains(r.names(c.old), r.Name) {
			return errors.Join(fmt.Errorf("the running gossip-lbsync has not added %s to %s; does it read %s?", r.Name, r.generated.path, r.Config), err, r.inSync(ctx))
		}
		if r.verb() != "reload" {
			return nil
		}
		return r.inSync(ctx) // two reloads at the same time would lose the states of the servers
	})
}

// activate makes the load balancer load its files.
func (r *run) activate(ctx context.Context) error {
	if verb := r.verb(); verb != "reload" {
		return r.systemctl(ctx, verb, r.unit.name)
	}
	if err := r.reload(ctx, adapter.Cause{Reason: "init has changed its configuration"}); err != nil {
		return fmt.Errorf("cannot reload %s: %w", r.Kind, err)
	}
	return nil
}

// reload reloads as gossip-lbsync does: with a proof, and HAProxy keeps the states of its servers.
func (r *run) reload(ctx context.Context, cause adapter.Cause) error {
	if r.Kind == config.KindNginx {
		a, err := nginx.New(r.target)
		if err != nil {
			return err
		}
		return a.Reload(ctx, cause)
	}
	a, err := haproxy.New(r.target, record.Peek(r.cfg.StateDir).Memory(r.target.ID()))
	if err != nil {
		return err
	}
	return a.ReloadInstalled(ctx, cause)
}

// startDaemon makes gossip-lbsync follow the target.
func (r *run) startDaemon(ctx context.Context) error {
	switch {
	case r.daemon && !r.follows:
		return r.reloadDaemon(ctx)
	case r.daemon || !r.service.found:
		return nil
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
		return fmt.Errorf("cannot %s %s: %w; see: journalctl -u %[2]s", verb, name, err)
	}
	return nil
}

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
