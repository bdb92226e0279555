package install

import (
	"context"
	"fmt"
	"maps"
	"strings"

	"github.com/gossip/gossip/agent/internal/install/compose"
	"github.com/gossip/gossip/agent/internal/install/plan"
)

// replacement is one install with Compose.
type replacement struct {
	project
	order    job
	state    *state
	download downloaded
	orderly  bool               // no request of an earlier install is still running in Docker
	saved    *settings          // if they apply in place of the files
	inFiles  compose.Services   // of all profiles; nil if they are not known
	before   compose.Containers // of the project
	plan     plan.Plan
	existing []compose.Resource // they differ from the release, and are used unchanged
}

func (r *replacement) warn(format string, args ...any) { r.order.findings.Warn(format, args...) }

// prepareCompose changes no container.
func (in Installer) prepareCompose(ctx context.Context, order job, s *state) (r *replacement, err error) {
	r = &replacement{order: order, state: s, download: in.lastDownload(order.Order), orderly: s.current()}
	if err = r.selectFiles(ctx, in); err != nil {
		return nil, because("Compose does not accept the files", err)
	}
	if err = r.pull(ctx); err != nil {
		return nil, err
	}
	if err = r.decide(ctx); err != nil { // after the pull, during which containers may change
		return nil, err
	}
	if len(r.before.Of(r.all.Replaced().Names()...)) > 0 {
		if err = r.compose.CheckVersions(ctx); err != nil {
			return nil, public(err)
		}
	}
	if !s.changedBy(order.Rollout) {
		r.noteWhatRuns()
	}
	s.Released = append(r.all.Released().Names(), r.plan.Containers(plan.Stop).Of(s.Released...).Services()...)
	if order.change != nil {
		s.History = r.plan.History()
	}
	s.Underway = r.underway()
	return r, nil
}

// restores returns the install whose saved settings apply, or nil. A repair has no way back, so
// it must not apply what the user has edited since.
func (r *replacement) restores(ctx context.Context, in Installer) *installed {
	switch s := r.state; {
	case !r.order.restores:
	case s.changedBy(r.order.Rollout):
		return s.Attempt.Before
	case r.order.reinstalls && s.Last.Saved != nil:
		if now, _ := in.listContainers(ctx, compose.ProjectLabel, s.Last.Expected.Project); s.Last.stillRuns(now) { // the install lists them again
			return new(s.Last)
		}
	}
	return nil
}

// selectFiles takes saved settings, if any apply that Compose accepts.
func (r *replacement) selectFiles(ctx context.Context, in Installer) (err error) {
	if before := r.restores(ctx, in); before != nil && before.Order.ID() == r.order.ID() {
		if r.project, err = in.savedProject(ctx, *before); err == nil {
			r.saved = before.Saved
			return nil
		}
		fmt.Fprintln(in.Log, "cannot use the saved settings:", err)
	}
	if r.order.change != nil {
		return r.readStaged(ctx, in)
	}
	return r.readFiles(ctx, in)
}

func (r *replacement) readFiles(ctx context.Context, in Installer) (err error) {
	r.project, err = in.readProject(ctx)
	if err != nil || r.download.AllActive {
		return err
	}
	if list, err := r.compose.OfAllProfiles(ctx); err == nil { // an inactive profile may be broken
		r.inFiles = list
	}
	return nil
}

// noteWhatRuns keeps what the rest of a deploy must know about the time before it.
func (r *replacement) noteWhatRuns() {
	s := r.state
	verdicts := map[string]bool{}
	for _, name := range r.all.Names() {
		if verdict, ok := s.Healthy[name]; ok {
			verdicts[name] = verdict
		}
	}
	maps.Copy(verdicts, r.before.Verdicts())
	s.Healthy = verdicts
	if r.order.attempts() {
		s.Attempt = attempt{Project: r.Project, Crashed: r.before.Where(crashed).Services()}
		if last := s.Last; last.stillRuns(r.before) && r.compose.CanSnapshot() {
			s.Attempt.Before = &last
		}
	}
}

// run carries out the plan.
func (r *replacement) run(ctx context.Context, done *installed) error {
	env, err := r.compose.StoreRelease(r.order.Release)
	if err != nil {
		return err
	}
	if done.Saved, err = r.settingsToSave(ctx, env); err != nil {
		return err
	}
	if err := r.useExisting(ctx, done.Saved); err != nil {
		return err
	}
	if err := r.awaitMigrations(ctx); err != nil {
		return err
	}
	if err := r.stopAbsent(ctx); err != nil { // first, because a renamed service needs their ports and volumes
		return err
	}
	if err := r.startAll(ctx); err != nil {
		return err
	}
	if r.order.unattended {
		if err := r.watchStart(ctx); err != nil {
			return err
		}
	}
	now, err := r.list(ctx)
	if err != nil {
		return err
	}
	done.Services, done.Actions = r.all, r.plan.Summary()
	done.Expected.Project = r.Project
	done.Expected.Services, done.Expected.Others = r.plan.Expected(plan.Outcome{
		Release:    r.order.Release,
		Port:       r.Port,
		Containers: now,
		WasHealthy: r.state.Healthy,
	})
	for _, s := range done.Expected.Services {
		if done.Saved != nil && !s.OneShot {
			done.Saved.Containers = append(done.Saved.Containers, now.Of(s.Name).IDs()...)
		}
	}
	r.prune(ctx, r.state)
	return nil
}

func (p project) list(ctx context.Context) (compose.Containers, error) {
	return p.listContainers(ctx, compose.ProjectLabel, p.Project)
}

// stopAbsent ends the services that the release lacks.
func (r *replacement) stopAbsent(ctx context.Context) error {
	if err := r.removeContainers(ctx, r.plan.Containers(plan.Remove)); err != nil {
		return err
	}
	var commands [][]string
	if list := r.plan.Containers(plan.Stop); len(list) > 0 {
		// In this order, an interruption leaves no container running that the next boot would not start.
		commands = [][]string{append([]string{"stop"}, list.IDs()...), append([]string{"update", "--restart=no"}, list.IDs()...)}
		r.warn("stopped %s, which the Compose project no longer has", strings.Join(list.Services(), ", "))
	}
	for _, c := range r.plan.NameHolders() {
		commands = append(commands, []string{"rename", c.ID, fmt.Sprintf("%s-%.12s", strings.TrimPrefix(c.Name, "/"), c.ID)})
	}
	for _, args := range commands {
		if err := r.System.Run(ctx, docker(args...)); err != nil {
			return err
		}
	}
	return nil
}
