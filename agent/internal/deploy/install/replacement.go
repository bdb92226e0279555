package install

import (
	"context"
	"fmt"
	"maps"
	"strings"

	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
	"github.com/gossip/gossip/agent/internal/deploy/install/plan"
)

// This file carries out an install with Compose. plan/replace_or_refuse.go decides which containers
// it replaces, and which it refuses to change (tests: plan/plan_test.go, force_test.go).

// replacement is one install with Compose. It carries the facts and the plan from prepareCompose,
// which leaves the service running, to run, which replaces the containers.
type replacement struct {
	project
	order            job
	state            *state
	download         downloaded
	lastInstallEnded bool               // no request of an earlier install is still running in Docker
	saved            *settings          // nil unless saved settings apply in place of the files
	inFiles          compose.Services   // of all profiles; nil if they are not known
	before           compose.Containers // those of the project before the install
	plan             plan.Plan
	existing         []compose.Resource // networks and volumes that differ from the release, but stay
	unset            []string           // see installed.Unset
	builds           map[string]build   // of the images of the release, by their names
}

func (r *replacement) warn(format string, args ...any) { r.order.findings.Warn(format, args...) }

// prepareCompose reads the project, pulls its images, and makes the plan. It changes no container.
// It updates s with all that must be saved before the first change.
func (in Installer) prepareCompose(ctx context.Context, order job, s *state) (r *replacement, err error) {
	r = &replacement{order: order, state: s, download: in.lastDownload(order.Order), lastInstallEnded: s.current()}
	if err = r.selectFiles(ctx, in); err != nil {
		return nil, because("Compose does not accept the files", err)
	}
	if order.keepsBuilds && !order.RollsBack { // the pull is about to restore the builds
		now, _ := r.list(ctx) // decide reports an error
		r.adoptBuilds(ctx, s, now)
	}
	if err = r.pull(ctx); err != nil {
		return nil, err
	}
	if err = r.decide(ctx); err != nil { // after the pull, during which containers may change
		return nil, err
	}
	if err = r.checkAnonymousVolumes(ctx); err != nil {
		return nil, err
	}

	// Compose 1 cannot replace containers on a recent Docker. If existing containers are to be
	// replaced, check the versions here, before Compose stops any of them.
	if len(r.before.Of(r.active.Replaced().Names()...)) > 0 {
		if err = r.compose.CheckVersions(ctx); err != nil {
			return nil, public(err)
		}
	}

	// Record the state before the deploy, for a rollback. On a retry or in the rollback itself, the
	// deploy has already changed the host, so the first record stays.
	if !s.changedBy(order.Rollout) {
		r.adoptBuilds(ctx, s, r.before)
		r.noteWhatRuns()
	}

	// s.Released lists the services with the release in their image. Services that only an earlier
	// release had stay in the list while their containers still have to be stopped.
	toStop := r.plan.Containers(plan.Stop).Of(s.Released...).Services()
	s.Released = append(r.active.Released().Names(), toStop...)
	if order.change != nil { // only installs that change files keep the definitions of containers
		s.History = r.plan.History()
	}
	s.Underway = r.underway()
	return r, nil
}

// installToRestore returns the install whose saved settings apply, or nil. A repair has no way
// back, so it must not apply what the user has edited since.
func (r *replacement) installToRestore(ctx context.Context, in Installer) *installed {
	if !r.order.restores {
		return nil
	}

	s := r.state
	switch {
	case s.changedBy(r.order.Rollout):
		// A rollback or a retry uses what ran before this deploy.
		return s.Attempt.Before
	case r.order.reinstalls && s.Last.Saved != nil:
		// A repair. The install lists the containers again, and reports an error then.
		now, _ := in.listContainers(ctx, compose.ProjectLabel, s.Last.Expected.Project)
		if s.Last.stillRuns(now) {
			return new(s.Last)
		}
	}
	return nil
}

// selectFiles sets r.project. It takes saved settings if any apply and Compose accepts them.
// Otherwise it reads the files as they will be after the install.
func (r *replacement) selectFiles(ctx context.Context, in Installer) (err error) {
	if before := r.installToRestore(ctx, in); before != nil && before.Order.ID() == r.order.ID() {
		if r.project, err = in.savedProject(ctx, *before); err == nil {
			r.saved = before.Saved
			r.unset = before.Unset
			return nil
		}
		fmt.Fprintln(in.Log, "cannot use the saved settings:", err)
	}

	if r.order.change != nil {
		return r.readStaged(ctx, in)
	}
	return r.readFiles(ctx, in)
}

// readFiles sets r.project from the files of in. It also sets r.inFiles, unless the download has
// found that all services are active.
func (r *replacement) readFiles(ctx context.Context, in Installer) (err error) {
	r.project, err = in.readProject(ctx)
	r.unset = r.compose.UnsetVariables()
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
	// A service whose HEALTHCHECK has no verdict at the moment keeps its earlier one.
	verdicts := map[string]bool{}
	for _, name := range r.active.Names() {
		if verdict, ok := s.Healthy[name]; ok {
			verdicts[name] = verdict
		}
	}
	maps.Copy(verdicts, r.before.Verdicts())
	s.Healthy = verdicts

	if r.order.canBeRolledBack() {
		s.Attempt = attempt{Project: r.Project, Crashed: r.before.Where(crashed).Services()}
		if last := s.Last; last.stillRuns(r.before) && r.compose.CanSnapshot() {
			s.Attempt.Before = &last
		}
	}
}

// run carries out the plan, and records in done what it has started.
func (r *replacement) run(ctx context.Context, done *installed) error {
	// Write the release into .env, and keep the resolved configuration for a later rollback. Then make
	// Compose use the existing networks and volumes that it cannot change.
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

	// Replace the containers.
	if err := r.awaitMigrations(ctx); err != nil {
		return err
	}
	// Stop removed services first, because a renamed service needs its old ports and volumes.
	if err := r.stopAbsent(ctx); err != nil {
		return err
	}
	if err := r.startAll(ctx); err != nil {
		return err
	}
	if r.order.unattended { // no deploy watches for crashes afterwards
		if err := r.watchStart(ctx); err != nil {
			return err
		}
	}

	// Record what the host is expected to run from here on.
	containers, err := r.list(ctx)
	if err != nil {
		return err
	}
	r.state.noteBuilds(r.order.Order, r.builds)
	done.Services = r.active
	done.Unset = r.unset
	done.Digests = r.digests()
	done.Actions = r.plan.Summary()
	done.Expected.Project = r.Project
	done.Expected.Services, done.Expected.Others = r.plan.Expected(plan.Outcome{
		Release:    r.order.Release,
		Port:       r.Port,
		Containers: containers,
		WasHealthy: r.state.Healthy,
	})
	r.expectBuilds(done.Expected.Services, containers)

	// The saved settings stay valid until the user replaces one of these containers.
	for _, s := range done.Expected.Services {
		if done.Saved != nil && !s.OneShot {
			done.Saved.Containers = append(done.Saved.Containers, containers.Of(s.Name).IDs()...)
		}
	}

	r.prune(ctx, r.state)
	return nil
}

func (p project) list(ctx context.Context) (compose.Containers, error) {
	return p.listContainers(ctx, compose.ProjectLabel, p.Project)
}

// stopAbsent removes or stops the containers of the services that the release lacks, as the plan
// says. A stopped container loses its restart policy, so that the next boot does not start it.
func (r *replacement) stopAbsent(ctx context.Context) error {
	if err := r.removeContainers(ctx, r.plan.Containers(plan.Remove)); err != nil {
		return err
	}

	var commands [][]string
	if list := r.plan.Containers(plan.Stop); len(list) > 0 {
		// Stop first. In the other order, an interruption could leave a container that still serves,
		// but would not return after the next boot.
		commands = [][]string{
			append([]string{"stop"}, list.IDs()...),
			append([]string{"update", "--restart=no"}, list.IDs()...),
		}
		r.warn("stopped %s, which the Compose project no longer has", strings.Join(list.Services(), ", "))
	}

	// If an old container has the container_name that another service needs, rename it.
	for _, c := range r.plan.NameHolders() {
		newName := fmt.Sprintf("%s-%.12s", strings.TrimPrefix(c.Name, "/"), c.ID)
		commands = append(commands, []string{"rename", c.ID, newName})
	}

	for _, args := range commands {
		if err := r.System.Run(ctx, docker(args...)); err != nil {
			return err
		}
	}
	return nil
}
