package install

import (
	"context"
	"time"

	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
	"github.com/gossip/gossip/agent/internal/deploy/install/observe"
	"github.com/gossip/gossip/agent/internal/deploy/install/plan"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
)

// This file keeps the timeout of a deploy from ending work in progress: a migration that waits for a
// lock, or the last job of a worker. The install saves what it may wait for, and the process that
// reports to the agent looks whether it does.

// underway returns what the install may wait for: migrations, the HEALTHCHECKs of dependencies, and
// the grace periods of the containers that it stops. It returns nil if there is no such thing.
func (r *replacement) underway() *observe.Underway {
	u := observe.Underway{Project: r.Project, Began: time.Now(), Migrations: r.migrations().Names()}

	// Only dependencies that were healthy before the deploy count.
	u.Dependencies = r.active.Where(func(s compose.Service) bool {
		return r.active.Await(s.Name, compose.WhenHealthy) && r.state.Healthy[s.Name]
	}).Names()

	for _, c := range r.plan.Containers(plan.Replace, plan.Stop, plan.Remove).Where(compose.Container.Runs) {
		grace := time.Duration(c.Config.StopTimeout) * time.Second
		for _, s := range r.active.Named(c.Service()) { // Compose 1 takes the period from the file
			grace = max(grace, s.StopGrace)
		}
		if grace > 0 {
			u.Graceful = append(u.Graceful, c.Service())
			u.Grace += grace
		}
	}

	if len(u.Migrations) > 0 {
		u.Leaving = r.leaving(u.Migrations)
	}

	if len(u.Expected().Services) == 0 {
		return nil
	}
	return &u
}

// leaving returns the services whose running containers the install ends, without the migrations.
// A resumed deploy adds those that its earlier try has stopped.
func (r *replacement) leaving(migrations []string) []string {
	names := r.plan.Containers(plan.Replace, plan.Stop, plan.Remove).Where(compose.Container.Runs).Services()
	resumes := r.order.canBeRolledBack() && r.state.changedBy(r.order.Rollout)
	if resumes && r.state.Underway != nil {
		names = append(names, without(r.state.Underway.Leaving, names)...)
	}
	return without(names, migrations)
}

// migrations returns the one-shots that run while the old containers still do.
func (r *replacement) migrations() compose.Services {
	return r.active.Where(func(s compose.Service) bool {
		return r.order.change != nil && r.active.Await(s.Name, compose.WhenCompleted)
	})
}

// awaitMigrations waits for the migrations of an earlier try, which a resumed deploy would
// otherwise replace. A rollback does not wait.
func (r *replacement) awaitMigrations(ctx context.Context) error {
	works := func(c compose.Container) bool { return c.Runs() && !c.Failed() && c.RestartCount == 0 }
	running := createdBy(r.before, r.order.Rollout, *r.state).Of(r.migrations().Names()...).Where(works)
	if !r.order.canBeRolledBack() || len(running) == 0 {
		return nil
	}
	_, err := r.awaitNone(ctx, r.active.Named(running.Services()...), works)
	return err
}

// progressWatcher reports what an unfinished install waits for.
type progressWatcher struct {
	source   observe.Source // nil if there is nothing to wait for
	progress observe.Progress
	facts    observe.Facts
}

// load reads the saved state again, and starts or stops observing the unfinished install.
func (w *progressWatcher) load(in Installer) {
	s, err := in.load()
	switch {
	case err != nil || s.Release != "" || s.Underway == nil: // no install is known to wait
		w.close()
	case w.source == nil || !s.Underway.Began.Equal(w.progress.Began): // another install has begun
		w.close()
		w.source = in.System.Observe(s.Underway.Expected())
		w.progress.Underway = *s.Underway
	}
}

// read returns what the install waits for. If Docker does not answer, it uses the last facts,
// because that failure must not end a migration.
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
