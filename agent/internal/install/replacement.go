package install

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/internal/install/compose"
	"github.com/gossip/gossip/agent/internal/install/protocol"
)

// replacement is one install with Compose.
type replacement struct {
	project
	order    job
	state    *state
	download downloaded
	orderly  bool               // the last install has succeeded, so Docker completes no request of it
	saved    *settings          // if they apply in place of the files
	inFiles  compose.Services   // of all profiles; nil if they are not known
	before   compose.Containers // of the project
	orphans  compose.Containers
	failed   compose.Containers // in a rollback of files, those that the deploy has created
	warnings []string
}

func (r *replacement) warn(format string, args ...any) {
	r.warnings = append(r.warnings, shorten(fmt.Sprintf(format, args...)))
}

// prepareCompose changes no container.
func (in Installer) prepareCompose(ctx context.Context, order job, s *state) (r *replacement, err error) {
	r = &replacement{order: order, state: s, download: in.lastDownload(order.Order), orderly: s.current()}
	if err = r.selectFiles(ctx, in); err != nil {
		return nil, because("Compose does not accept the files", err)
	}
	if err = r.pull(ctx); err != nil {
		return nil, err
	}
	if r.before, err = r.list(ctx); err != nil {
		return nil, because("Docker does not list the containers", err)
	}
	if len(r.before.Of(r.all.Replaced().Names()...)) > 0 {
		if err = r.compose.CheckVersions(ctx); err != nil {
			return nil, public(err)
		}
	}
	if err = r.checkChange(ctx); err != nil {
		return nil, err
	}
	if !s.changedBy(order.Rollout) {
		r.noteWhatRuns()
	}
	r.orphans = where(r.before, r.isOrphan)
	s.Released = append(r.all.Released().Names(), r.orphans.Services()...)
	return r, nil
}

// restores returns the install whose saved settings apply, or nil. A repair has no way back, so
// it must not apply what the user has edited since.
func (r *replacement) restores(ctx context.Context, in Installer) *installed {
	switch s, repairs := r.state, r.order.Purpose == protocol.ForRepair; {
	case s.changedBy(r.order.Rollout) && (repairs || r.order.Purpose == protocol.ForRollback):
		return s.Attempt.Before
	case repairs && s.Last.Saved != nil:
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
	if r.project, err = in.readProject(ctx); err != nil || r.download.AllActive {
		return err
	}
	if list, err := r.compose.OfAllProfiles(ctx); err == nil { // an inactive profile may be broken
		r.inFiles = list
	}
	return nil
}

// noteWhatRuns keeps what the rest of a deploy must know about the time before it.
func (r *replacement) noteWhatRuns() {
	s, verdicts := r.state, map[string]bool{}
	for _, name := range r.all.Names() {
		if verdict, ok := s.Healthy[name]; ok {
			verdicts[name] = verdict
		}
	}
	maps.Copy(verdicts, r.before.Verdicts())
	s.Healthy = verdicts
	if r.order.Rollout != "" && r.order.Purpose != protocol.ForRollback {
		s.Attempt = attempt{Project: r.Project}
		if last := s.Last; last.stillRuns(r.before) {
			s.Attempt.Before = &last
		}
	}
}

// isOrphan reports whether a container has left the files, and has a release in its image or came with
// the deploy that is rolled back.
func (r *replacement) isOrphan(c compose.Container) bool {
	switch name := c.Service(); {
	case len(r.all.Named(name)) > 0 || !c.Runs() && !compose.RestartsAlways(c.HostConfig.RestartPolicy.Name):
		return false
	case slices.Contains(r.failed.IDs(), c.ID):
		return false // it is removed
	case slices.Contains(r.state.Released, name), r.saved != nil && len(createdBy(compose.Containers{c}, r.order.Rollout, *r.state)) > 0:
		return true
	case r.inFiles == nil || len(r.inFiles.Named(name)) > 0 || len(without(c.Files(), r.composeFiles())) > 0:
		return false // the user may have started it with a profile, or from another file
	}
	return slices.ContainsFunc(r.state.Images, func(i images) bool {
		return slices.Contains(i.Pulled, c.Config.Image) ||
			slices.ContainsFunc(r.all.Released(), func(s compose.Service) bool { return s.ImageOf(i.Release) == c.Config.Image })
	})
}

// run recreates the containers of a release, and starts the others if they do not run.
func (r *replacement) run(ctx context.Context, done *installed) error {
	env, err := r.compose.StoreRelease(r.order.Release)
	if err != nil {
		return err
	}
	if done.Saved, err = r.settingsToSave(ctx, env); err != nil {
		return err
	}
	if err := r.removeContainers(ctx, r.failed.Of(without(r.failed.Services(), r.all.Names())...)); err != nil {
		return err
	}
	if err := r.stopOrphans(ctx); err != nil { // first, because a renamed service needs their ports
		return err
	}
	if err := r.startAll(ctx); err != nil {
		return err
	}
	if r.order.Purpose == "" {
		if err := r.watchStart(ctx); err != nil {
			return err
		}
	}
	now, err := r.list(ctx)
	if err != nil {
		return err
	}
	r.nameChanged(now)
	done.Services, done.Warnings, done.Expected.Project = r.all, r.warnings, r.Project
	done.Expected.Services = expected(r.all, r.order.Release, r.Port, now, r.state.Healthy)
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

// stopOrphans does not remove them, because they may have data.
func (r *replacement) stopOrphans(ctx context.Context) error {
	if len(r.orphans) == 0 {
		return nil
	}
	for _, args := range [][]string{{"update", "--restart=no"}, {"stop"}} {
		if err := r.System.Run(ctx, docker(append(args, r.orphans.IDs()...)...)); err != nil {
			return err
		}
	}
	r.warn("stopped %s, which the Compose project no longer has", strings.Join(r.orphans.Services(), ", "))
	return nil
}

// nameChanged warns about the services whose definition has changed, and whose containers have not.
func (r *replacement) nameChanged(now compose.Containers) {
	last := r.state.Last
	changed := where(r.all, func(s compose.Service) bool {
		old := last.Services.Named(s.Name)
		return len(old) > 0 && old[0].Hash != s.Hash &&
			slices.ContainsFunc(now.Of(s.Name), func(c compose.Container) bool { return !c.Created.After(last.Expected.Ended) })
	})
	if names := without(changed.Names(), r.all.Replaced().Names()); len(names) > 0 && r.saved == nil {
		r.warn("the definition of %s has changed, but no deploy replaces it; apply it with Compose, or add the label gossip.replace: \"true\"", strings.Join(names, ", "))
	}
}
