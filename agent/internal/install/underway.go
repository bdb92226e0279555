package install

import (
	"context"
	"time"

	"github.com/gossip/gossip/agent/internal/install/compose"
	"github.com/gossip/gossip/agent/internal/install/observe"
	"github.com/gossip/gossip/agent/internal/install/plan"
	"github.com/gossip/gossip/agent/internal/install/protocol"
)

// This file keeps the timeout of a deploy from ending work in progress: a migration that waits for a
// lock, or the last job of a worker. The install saves what it may wait for, and the process that
// reports to the agent looks whether it does.

// underway returns nil if the plan has nothing to wait for.
func (r *replacement) underway() *observe.Underway {
	u := observe.Underway{Project: r.Project, Began: time.Now(), Migrations: r.migrations().Names()}
	u.Dependencies = r.all.Where(func(s compose.Service) bool {
		return r.all.Await(s.Name, compose.WhenHealthy) && r.state.Healthy[s.Name]
	}).Names()
	for _, c := range r.plan.Containers(plan.Replace, plan.Stop, plan.Remove).Where(compose.Container.Runs) {
		grace := time.Duration(c.Config.StopTimeout) * time.Second
		for _, s := range r.all.Named(c.Service()) { // Compose 1 takes the period from the file
			grace = max(grace, s.StopGrace)
		}
		if grace > 0 {
			u.Graceful = append(u.Graceful, c.Service())
			u.Grace += grace
		}
	}
	if len(u.Expected().Services) == 0 {
		return nil
	}
	return &u
}

// migrations returns the one-shots that run while the old containers still do.
func (r *replacement) migrations() compose.Services {
	return r.all.Where(func(s compose.Service) bool {
		return r.order.change != nil && r.all.Await(s.Name, compose.WhenCompleted)
	})
}

// awaitMigrations lets those of an earlier try end, which a resumed deploy would otherwise replace.
// A rollback does replace them.
func (r *replacement) awaitMigrations(ctx context.Context) error {
	works := func(c compose.Container) bool { return c.Runs() && !c.Failed() && c.RestartCount == 0 }
	running := createdBy(r.before, r.order.Rollout, *r.state).Of(r.migrations().Names()...).Where(works)
	if !r.order.attempts() || len(running) == 0 {
		return nil
	}
	_, err := r.awaitNone(ctx, r.all.Named(running.Services()...), works)
	return err
}

// progressWatcher is the part of a watcher for the time without a finished install.
type progressWatcher struct {
	source   observe.Source // nil if there is nothing to wait for
	progress observe.Progress
	facts    observe.Facts
}

// load reads the saved state again.
func (w *progressWatcher) load(in Installer) {
	switch s, err := in.load(); {
	case err != nil || s.Release != "" || s.Underway == nil:
		w.close()
	case w.source == nil || !s.Underway.Began.Equal(w.progress.Began):
		w.close()
		w.source = in.System.Observe(s.Underway.Expected())
		w.progress.Underway = *s.Underway
	}
}

// read judges the last facts if Docker does not answer: that must not end a migration.
func (w *progressWatcher) read(ctx context.Context) protocol.Wait {
	if w.source == nil {
		return protocol.Wait{}
	}
	if facts, err := w.source.Read(ctx); err == nil {
		w.facts = facts
	}
	return w.progress.Wait(w.facts, time.Now())
}

func (w *progressWatcher) close() {
	if w.source != nil {
		w.source.Close()
	}
	*w = progressWatcher{}
}
