package install

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
	"github.com/gossip/gossip/agent/internal/deploy/install/observe"
	"github.com/gossip/gossip/agent/internal/deploy/install/plan"
	"github.com/gossip/gossip/agent/internal/system/life"
)

// This file starts containers after their dependencies. oneshot_test.go tests a failed migration.

// startWatch limits the wait for containers that crash at their start, outside a deploy.
const startWatch = 10 * time.Second

// The modes of "compose up": whether it keeps or replaces existing containers.
const (
	keep     = "--no-recreate"
	recreate = "--force-recreate" // unlike "rm", this keeps anonymous volumes
)

// startAll starts the services of the plan, stage by stage. Each stage first waits for its
// dependencies in the earlier stages.
func (r *replacement) startAll(ctx context.Context) error {
	// An interrupted install may have left containers whose names block Compose. Clean up if the last
	// install has not ended, or if containers are left over or half removed.
	needsCleanup := !r.lastInstallEnded ||
		len(r.before.Leftovers()) > 0 ||
		slices.ContainsFunc(r.before, compose.Container.Removing)
	if needsCleanup {
		if _, err := r.removeLeftovers(ctx); err != nil {
			return err
		}
	}

	var started compose.Services
	for _, stage := range r.plan.Stages() {
		if err := r.awaitDependencies(ctx, started, stage.Services); err != nil {
			return err
		}

		var err error
		switch stage.Action {
		case plan.Start:
			err = r.start(ctx, stage.Services, keep)
		case plan.Replace:
			err = r.start(ctx, stage.Services, recreate)
		default:
			// The containers of a stage with plan.Keep stay as they are.
		}
		if err != nil {
			return err
		}
		started = append(started, stage.Services...)
	}
	return nil
}

// up runs "compose up" for some services; Compose waits only for the dependencies among them. If
// that fails, and leftovers of an interrupted install are found, it tries once more without them.
func (r *replacement) up(ctx context.Context, list compose.Services, options ...string) error {
	if len(list) == 0 {
		return nil
	}
	up := r.compose.Up(r.order.Release, list, options...)
	err := r.System.Run(ctx, up)
	if err != nil {
		// Docker may have completed a request of an interrupted install since the last look.
		if removed, _ := r.removeLeftovers(ctx); removed {
			return r.System.Run(ctx, up)
		}
	}
	return err
}

// removeLeftovers removes the containers that an interrupted Compose has created, but never
// started. It first waits for the removals that Docker has begun.
func (r *replacement) removeLeftovers(ctx context.Context) (removed bool, err error) {
	now, err := r.awaitNone(ctx, r.active, compose.Container.Removing)
	if ids := now.Leftovers().IDs(); len(ids) > 0 {
		return true, r.System.Run(ctx, docker(append([]string{"rm"}, ids...)...))
	}
	return false, err
}

// awaitNone waits until no container of some services is busy, and returns their containers.
func (r *replacement) awaitNone(
	ctx context.Context, list compose.Services, busy func(compose.Container) bool,
) (compose.Containers, error) {
	for {
		now, err := r.list(ctx)
		now = now.Of(list.Names()...)
		if err != nil || !slices.ContainsFunc(now, busy) {
			return now, err
		}
		if err := life.Sleep(ctx, 2*pollPause); err != nil {
			return nil, err
		}
	}
}

// wasUnhealthy reports whether the HEALTHCHECK of a service failed before the deploy. It is false
// if there was no verdict.
func (r *replacement) wasUnhealthy(name string) bool {
	passed, known := r.state.Healthy[name]
	return known && !passed
}

// failsSlowly reports whether Compose could wait long for a dependency whose failure the install
// tolerates. By default, a HEALTHCHECK fails after 90 s, and a one-shot that Docker restarts never
// does. condition is that of depends_on.
func (r *replacement) failsSlowly(needed compose.Service, condition string) bool {
	switch condition {
	case compose.WhenHealthy:
		return r.wasUnhealthy(needed.Name)
	case compose.WhenCompleted:
		return needed.Retries && !r.plan.Step(needed.Name).MustSucceed
	}
	return false
}

// start starts the services of one stage. Those with a dependency that fails slowly get a later
// "compose up" of their own, so that the installer waits for that dependency, and not Compose.
func (r *replacement) start(ctx context.Context, list compose.Services, mode string) error {
	later := list.WithDependents(func(s compose.Service) bool {
		return slices.ContainsFunc(list, func(needed compose.Service) bool {
			return r.failsSlowly(needed, s.Needs[needed.Name])
		})
	})
	if len(later) == 0 || len(later) == len(list) {
		return r.startTogether(ctx, list, mode)
	}

	first := list.Named(without(list.Names(), later.Names())...)
	if err := r.startTogether(ctx, first, mode); err != nil {
		return err
	}
	if err := r.awaitDependencies(ctx, first, later); err != nil {
		return err
	}
	return r.start(ctx, later, mode)
}

// startTogether starts some services with one "compose up". Compose gives up if a dependency fails.
// If the install tolerates that failure, the other services are then started without it.
func (r *replacement) startTogether(ctx context.Context, list compose.Services, mode string) error {
	failure := r.up(ctx, list, "--detach", mode)
	if failure == nil {
		return nil
	}

	// Look for the cause, but not in old containers that Compose has yet to replace.
	containers, _ := r.list(ctx) // if this fails, the error of Compose must suffice
	containers = where(containers.Of(list.Names()...), func(c compose.Container) bool { return mode == keep || r.isNew(c) })
	blockers, err := r.checkDependencies(ctx, containers, list)
	if err != nil {
		return err
	}
	if len(blockers) == 0 {
		return r.explain(ctx, containers, failure)
	}

	// All blockers are tolerated. Try again without them, and without the one-shots (such as
	// migrations) that have finished.
	if r.compose.CreatesAllFirst() {
		mode = keep // this Compose has replaced all containers before it failed
	}
	ended := append(blockers, where(containers, compose.Container.Finished)...)
	remaining := without(list.Names(), ended.Services())
	return r.startTogether(ctx, list.Named(remaining...), mode)
}

func (r *replacement) isNew(c compose.Container) bool { return !slices.Contains(r.before.IDs(), c.ID) }

// awaitDependencies does what depends_on does, across separate runs of "compose up": it waits until
// the started services that the waiting ones need are healthy or complete. It returns an error if
// one of them fails, unless the install tolerates that.
func (r *replacement) awaitDependencies(ctx context.Context, started, waiting compose.Services) error {
	started = started.Where(func(s compose.Service) bool {
		return waiting.Await(s.Name, compose.WhenHealthy) || waiting.Await(s.Name, compose.WhenCompleted)
	})
	if len(started) == 0 {
		return nil
	}

	// pending reports whether to go on waiting for a container.
	pending := func(c compose.Container) bool {
		name := c.Service()
		// Wait for the first result of a HEALTHCHECK, unless it was failing before the deploy.
		if waiting.Await(name, compose.WhenHealthy) && c.Is(compose.Starting) && !r.wasUnhealthy(name) {
			return true
		}
		if waiting.Await(name, compose.WhenCompleted) && c.Runs() {
			// If Docker retries a failed one-shot, wait only if the install needs its success.
			return !c.Failed() || r.plan.Step(name).MustSucceed
		}
		return false
	}
	containers, err := r.awaitNone(ctx, started, pending)
	if err != nil {
		return err
	}

	_, err = r.checkDependencies(ctx, containers, waiting)
	return err
}

// checkDependencies looks for the containers that block the waiting services: failed one-shots (such
// as migrations) and unhealthy containers. It returns an error if such a one-shot must succeed, or if
// the release has made a container unhealthy and it does not recover within the timeout of the deploy.
// Otherwise it returns the blocking containers as tolerated, including those that have recovered.
func (r *replacement) checkDependencies(
	ctx context.Context, containers compose.Containers, waiting compose.Services,
) (tolerated compose.Containers, err error) {
	for _, c := range containers {
		name := c.Service()
		switch {
		case waiting.Await(name, compose.WhenCompleted) && c.Failed():
			if r.plan.Step(name).MustSucceed {
				return nil, withRemedy(r.describeExit(ctx, c), r.plan.OneShotRemedy(name))
			}
			r.warnOfOneShot(c)
		case waiting.Await(name, compose.WhenHealthy) && c.Is(compose.Unhealthy):
			// The release is at fault only for a new container of a service that was healthy
			// before.
			releaseAtFault := r.isNew(c) && r.state.Healthy[name]
			if releaseAtFault {
				passed := r.passesInTime(ctx, c)
				if !passed {
					return nil, r.describe(ctx, c, "is unhealthy")
				}
			} else {
				r.warn("%s is unhealthy; the other containers were started anyway", name)
			}
		default:
			continue // it blocks no service
		}
		tolerated = append(tolerated, c)
	}
	return tolerated, nil
}

func (r *replacement) warnOfOneShot(c compose.Container) {
	r.warn("%s has exited with %d; the other containers were started anyway", c.Service(), c.State.ExitCode)
}

// passesInTime gives a new container the timeout of the deploy to pass its HEALTHCHECK.
func (r *replacement) passesInTime(ctx context.Context, c compose.Container) bool {
	// After an error, the list is empty, so the container has not passed.
	now, _ := r.awaitNone(ctx, r.active.Named(c.Service()), func(other compose.Container) bool {
		return other.ID == c.ID && other.Is(compose.Unhealthy) && time.Since(c.State.StartedAt) < r.order.Timeout
	})
	return slices.ContainsFunc(now, func(other compose.Container) bool {
		return other.ID == c.ID && other.Is(compose.Healthy)
	})
}

// explain returns the best error for a failed "compose up": that of a container which cannot start
// or has crashed, or else failure, the error of Compose.
func (r *replacement) explain(ctx context.Context, now compose.Containers, failure error) error {
	if list := where(now, func(c compose.Container) bool { return c.State.Error != "" }); len(list) > 0 {
		return containerFailure(list[0], "cannot start", list[0].State.Error)
	}
	if list := where(now, func(c compose.Container) bool { return r.isNew(c) && crashed(c) }); len(list) > 0 {
		return r.describeExit(ctx, list[0])
	}
	return failure
}

// watchStart watches the containers of the release for up to startWatch. It returns an error as
// soon as none of them runs, or if one counts as crashed at the end of that time.
func (r *replacement) watchStart(ctx context.Context) error {
	released := r.active.Released().Names()
	exits := lastExits{}
	end := time.Now().Add(startWatch)
	for {
		// An open port shows that a single service has started. With several services, a background
		// worker could still crash, so the watch continues.
		if len(released) <= 1 && r.System.Listens(ctx, r.Port) {
			return nil
		}

		containers, err := r.list(ctx)
		containers = containers.Of(released...)
		if err != nil || len(containers) == 0 {
			return err
		}
		failed := r.withoutTolerated(exits.update(containers))

		timeIsUp := time.Now().After(end)
		noneRuns := !slices.ContainsFunc(containers, compose.Container.Runs)
		switch {
		case len(failed) > 0 && (noneRuns || timeIsUp):
			return r.describeExit(ctx, failed[0])
		case noneRuns:
			return r.describeExit(ctx, containers[0])
		case timeIsUp:
			return nil
		}

		if err := life.Sleep(ctx, 2*pollPause); err != nil {
			return err
		}
	}
}

// withoutTolerated warns of the failed one-shots that the plan tolerates, and returns the other
// failed containers.
func (r *replacement) withoutTolerated(failed compose.Containers) (others compose.Containers) {
	for _, c := range failed {
		if !r.plan.Tolerates(c, r.Port) {
			others = append(others, c)
		} else if c.Failed() { // a restart resets the exit code
			r.warnOfOneShot(c)
		}
	}
	return others
}

// lastExits remembers the last exit of each container by its ID, because a restart resets the exit
// code that Docker shows.
type lastExits map[string][]observe.Event

// update records the exits that the containers show, and returns those that have crashed.
func (exits lastExits) update(containers compose.Containers) (failed compose.Containers) {
	for _, c := range containers {
		instance := plan.Instance(c)
		if instance.Failed {
			exits[c.ID] = []observe.Event{{Kind: observe.FailedExit, At: time.Now()}}
		} else if instance.Phase != observe.Running {
			exits[c.ID] = []observe.Event{{Kind: observe.CleanExit, At: time.Now()}}
		}

		instance.Events = exits[c.ID]
		if observe.Crashed(instance) {
			failed = append(failed, c)
		}
	}
	return failed
}

func crashed(c compose.Container) bool { return observe.Crashed(plan.Instance(c)) }

// describe returns an error with the last lines of a container's log. More of it goes to the
// journal.
func (r *replacement) describe(ctx context.Context, c compose.Container, what string) error {
	text := r.logOfContainer(ctx, c)
	fmt.Fprint(r.Log, fitLog(text, logFileBytes))
	return containerFailure(c, what, text)
}

// describeExit adds the exit code, which is the only hint if the log is empty. It leaves out 0, because
// a restart resets the code.
func (r *replacement) describeExit(ctx context.Context, c compose.Container) error {
	if c.Failed() {
		return r.describe(ctx, c, fmt.Sprintf("has exited with %d", c.State.ExitCode))
	}
	return r.describe(ctx, c, "has exited")
}

func containerFailure(c compose.Container, what, output string) error {
	cause := "the container of " + c.Service() + " " + what
	return because(cause, fmt.Errorf("%s: %s", cause, tail(output)))
}
