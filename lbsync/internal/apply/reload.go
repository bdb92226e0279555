package apply

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/reload"
)

// reload reloads the load balancer and verifies the result. If that fails, it restores the files
// that were loaded before.
func (p *pass) reload(ctx context.Context, permission Permission, need Need) error {
	done, err := p.ask(ctx, permission, need)
	if err != nil {
		return err
	}
	if err := p.t.adapter.Reload(ctx, p.cause(need)); err != nil {
		err = p.reloadFailed(ctx, err)
		done(err)
		return err
	}
	done(nil)
	p.res.Reloaded = true
	p.res.Reason = need.Text
	p.loaded = loaded{p.res.Hash, p.structure()}
	p.look(ctx)
	p.rec.Instance = p.actual.Instance
	if err := p.verified(); err != nil {
		return err
	}
	if !p.t.adapter.Traits().Runtime {
		return nil
	}
	if p.readErr != nil {
		return p.t.fail(StageVerify, p.readErr)
	}
	plan, err := p.applyPlans(ctx)
	if err == nil && plan.Reload != "" {
		err = fmt.Errorf("another reload is required after a reload, because %s", plan.Reload)
	}
	if err != nil {
		return p.t.fail(StageVerify, err)
	}
	return nil
}

// ask asks for permission to load the new files.
func (p *pass) ask(ctx context.Context, permission Permission, need Need) (done func(error), err error) {
	need.Content = p.res.Hash
	if p.t.adapter.Traits().Runtime {
		need.Content = p.structure()
	}
	return permission(ctx, need)
}

// retry is a pass after a failed reload. It installs the new files only when the reload is allowed,
// because a load balancer that restarts in the meantime may not start with them. Servers still
// change at runtime.
func (p *pass) retry(ctx context.Context, permission Permission) error {
	need := p.needsLoad()
	if !need.Due() || need.Reason == Stopped {
		return p.run(ctx, permission)
	}
	done, refusal := p.ask(ctx, permission, need)
	used := false
	answer := func(context.Context, Need) (func(error), error) {
		used = true
		return done, refusal
	}
	if refusal != nil {
		return p.converge(ctx, answer)
	}
	err := p.run(ctx, answer)
	if !used {
		done(err)
	}
	return err
}

// reloadFailed restores the files that were loaded before.
func (p *pass) reloadFailed(ctx context.Context, cause error) error {
	failure := p.t.fail(StageReload, cause)
	if errors.Is(cause, reload.ErrNotRunning) || errors.Is(cause, reload.ErrNotRead) {
		return failure // keep the files for the next start
	}
	// The reload may still succeed later, so the loaded files are unknown.
	p.rec.Loaded = ""
	p.rec.LoadedStructure = ""
	p.rec.Instance = ""
	p.rec.SeenAfterWrite = false
	p.t.running = ""
	if p.rec.Fallback {
		files, err := p.t.store.Fallback(p.t.ID())
		if err == nil {
			err = p.restore(files)
		}
		if err != nil {
			failure = errors.Join(failure, p.t.fail(StageWrite, fmt.Errorf("cannot restore the old file: %w", err)))
		} else {
			p.rec.Fallback = false
			p.rec.WroteAt = time.Time{}
			p.rec.Written = []string{hashAll(files), p.res.Hash}
			p.res.Wrote = false
			p.res.RolledBack = true
			p.t.restored = true
		}
	}
	failure = errors.Join(failure, p.save())
	if p.t.adapter.Traits().Disruptive != "" {
		failure = errors.Join(failure, p.startAgain(ctx))
	}
	return failure
}

// startAgain starts the load balancer with the restored files if a failed restart has stopped
// it. It returns an error if the load balancer still does not run.
func (p *pass) startAgain(ctx context.Context) error {
	before := p.actual.Instance
	p.look(ctx)
	down := errors.Is(p.readErr, reload.ErrNotRunning)
	another := p.readErr == nil && p.actual.Instance != before
	var failure error
	if old, err := p.t.read(); p.res.RolledBack && (down || another) && err == nil && !missing(old) {
		hash := hashAll(old)
		err := p.t.adapter.Reload(ctx, adapter.Cause{Hash: hash, Reason: "the restart with a newer file failed"})
		p.look(ctx)
		if err == nil {
			p.rec.Written = []string{hash}
			p.rec.WroteAt = time.Time{}
			p.rec.Loaded = hash
			p.rec.Instance = p.actual.Instance
			p.rec.SeenAfterWrite = p.actual.Instance != ""
			return p.save()
		}
		failure = p.t.fail(StageReload, fmt.Errorf("cannot start it with the old file: %w", err))
	}
	if errors.Is(p.readErr, reload.ErrNotRunning) {
		failure = errors.Join(failure, p.t.fail(StageRead, p.readErr))
	}
	return failure
}
