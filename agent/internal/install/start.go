package install

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/internal/install/compose"
	"github.com/gossip/gossip/agent/internal/install/observe"
	"github.com/gossip/gossip/agent/internal/install/plan"
	"github.com/gossip/gossip/agent/internal/system/life"
)

// startWatch limits the wait for containers that crash at their start, outside a deploy.
const startWatch = 10 * time.Second

const (
	keep     = "--no-recreate"
	recreate = "--force-recreate" // unlike "rm", this keeps anonymous volumes
)

// startAll takes the stages of the plan.
func (r *replacement) startAll(ctx context.Context) error {
	if !r.orderly || len(r.before.Leftovers()) > 0 || slices.ContainsFunc(r.before, compose.Container.Removing) {
		if _, err := r.removeLeftovers(ctx); err != nil {
			return err
		}
	}
	var started compose.Services
	for _, stage := range r.plan.Stages() {
		err := r.awaitOthers(ctx, started, stage.Services)
		switch {
		case err != nil:
		case stage.Action == plan.Start:
			err = r.start(ctx, stage.Services, keep)
		case stage.Action == plan.Replace:
			err = r.start(ctx, stage.Services, recreate)
		}
		if err != nil {
			return err
		}
		started = append(started, stage.Services...)
	}
	return nil
}

// up lets Compose wait only for the dependencies among a list.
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

func (r *replacement) removeLeftovers(ctx context.Context) (removed bool, err error) {
	now, err := r.awaitNone(ctx, r.all, compose.Container.Removing)
	if ids := now.Leftovers().IDs(); len(ids) > 0 {
		return true, r.System.Run(ctx, docker(append([]string{"rm"}, ids...)...))
	}
	return false, err
}

// awaitNone returns the containers of some services when none of them is busy.
func (r *replacement) awaitNone(ctx context.Context, list compose.Services, busy func(compose.Container) bool) (compose.Containers, error) {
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

// wasUnhealthy is false for a service whose HEALTHCHECK has had no verdict.
func (r *replacement) wasUnhealthy(name string) bool {
	passed, known := r.state.Healthy[name]
	return known && !passed
}

// start does not let Compose wait for a tolerated failure that takes long. By default, a HEALTHCHECK
// fails after 90 s, and a one-shot that Docker restarts never does.
func (r *replacement) start(ctx context.Context, list compose.Services, mode string) error {
	later := list.WithDependents(func(s compose.Service) bool {
		return slices.ContainsFunc(list, func(needed compose.Service) bool {
			when := s.Needs[needed.Name]
			return when == compose.WhenHealthy && r.wasUnhealthy(needed.Name) || when == compose.WhenCompleted && needed.Retries && !r.plan.Step(needed.Name).MustSucceed
		})
	})
	if len(later) == 0 || len(later) == len(list) {
		return r.startTogether(ctx, list, mode)
	}
	first := list.Named(without(list.Names(), later.Names())...)
	if err := r.startTogether(ctx, first, mode); err != nil {
		return err
	}
	if err := r.awaitOthers(ctx, first, later); err != nil {
		return err
	}
	return r.start(ctx, later, mode)
}

// startTogether continues without a dependency whose failure is tolerated.
func (r *replacement) startTogether(ctx context.Context, list compose.Services, mode string) error {
	failure := r.up(ctx, list, "--detach", mode)
	if failure == nil {
		return nil
	}
	now, _ := r.list(ctx) // without it, Compose has named the cause
	now = where(now.Of(list.Names()...), func(c compose.Container) bool { return mode == keep || r.isNew(c) })
	blockers, err := r.judgeDependencies(ctx, now, list)
	if err != nil {
		return err
	}
	if len(blockers) == 0 {
		return r.explain(ctx, now, failure)
	}
	if r.compose.CreatesAllFirst() {
		mode = keep
	}
	ended := append(blockers, where(now, compose.Container.Finished)...)
	return r.startTogether(ctx, list.Named(without(list.Names(), ended.Services())...), mode)
}

func (r *replacement) isNew(c compose.Container) bool { return !slices.Contains(r.before.IDs(), c.ID) }

// awaitOthers waits for the dependencies of some services on others that have started.
func (r *replacement) awaitOthers(ctx context.Context, started, waiting compose.Services) error {
	started = started.Where(func(s compose.Service) bool {
		return waiting.Await(s.Name, compose.WhenHealthy) || waiting.Await(s.Name, compose.WhenCompleted)
	})
	if len(started) == 0 {
		return nil
	}
	now, err := r.awaitNone(ctx, started, func(c compose.Container) bool {
		return waiting.Await(c.Service(), compose.WhenHealthy) && c.Is(compose.Starting) && !r.wasUnhealthy(c.Service()) ||
			waiting.Await(c.Service(), compose.WhenCompleted) && c.Runs() && (!c.Failed() || r.plan.Step(c.Service()).MustSucceed)
	})
	if err == nil {
		_, err = r.judgeDependencies(ctx, now, waiting)
	}
	return err
}

// judgeDependencies returns the containers for which some services would wait in vain, or an error if
// that fails the install. A container that the install has not created is no fault of the release.
func (r *replacement) judgeDependencies(ctx context.Context, now compose.Containers, waiting compose.Services) (tolerated compose.Containers, err error) {
	for _, c := range now {
		switch name := c.Service(); {
		case waiting.Await(name, compose.WhenCompleted) && c.Failed():
			if r.plan.Step(c.Service()).MustSucceed {
				return nil, r.describeExit(ctx, c)
			}
			r.warn("%s has exited with %d; the other containers were started anyway", name, c.State.ExitCode)
		case waiting.Await(name, compose.WhenHealthy) && c.Is(compose.Unhealthy):
			if !r.isNew(c) || !r.state.Healthy[name] {
				r.warn("%s is unhealthy; the other containers were started anyway", name)
			} else if !r.passesInTime(ctx, c) {
				return nil, r.describe(ctx, c, "is unhealthy")
			}
		default:
			continue
		}
		tolerated = append(tolerated, c)
	}
	return tolerated, nil
}

// passesInTime gives a new container the timeout of the deploy to pass its HEALTHCHECK.
func (r *replacement) passesInTime(ctx context.Context, c compose.Container) bool {
	now, _ := r.awaitNone(ctx, r.all.Named(c.Service()), func(other compose.Container) bool { // after an error, none has passed
		return other.ID == c.ID && other.Is(compose.Unhealthy) && time.Since(c.State.StartedAt) < r.order.Timeout
	})
	return slices.ContainsFunc(now, func(other compose.Container) bool {
		return other.ID == c.ID && other.Is(compose.Healthy)
	})
}

// explain prefers the cause in a container to the last words of Compose.
func (r *replacement) explain(ctx context.Context, now compose.Containers, failure error) error {
	if list := where(now, func(c compose.Container) bool { return c.State.Error != "" }); len(list) > 0 {
		return containerFailure(list[0], "cannot start", list[0].State.Error)
	}
	if list := where(now, func(c compose.Container) bool { return r.isNew(c) && crashed(c) }); len(list) > 0 {
		return r.describeExit(ctx, list[0])
	}
	return failure
}

// watchStart returns an error if no container of the release runs, or if one has crashed. An open port
// ends the watch only for a single service: it says nothing about a worker.
func (r *replacement) watchStart(ctx context.Context) error {
	released := r.all.Released().Names()
	exits := map[string][]observe.Event{} // the last one of each container; a restart resets its exit code
	for end := time.Now().Add(startWatch); len(released) > 1 || !r.System.Listens(ctx, r.Port); {
		now, err := r.list(ctx)
		now = now.Of(released...)
		if err != nil || len(now) == 0 {
			return err
		}
		failed := now.Where(func(c compose.Container) bool {
			i := plan.Instance(c)
			if i.Failed {
				exits[c.ID] = []observe.Event{{Kind: observe.FailedExit, At: time.Now()}}
			} else if i.Phase != observe.Running {
				exits[c.ID] = []observe.Event{{Kind: observe.CleanExit, At: time.Now()}}
			}
			i.Events = exits[c.ID]
			return observe.Crashed(i)
		})
		switch over := time.Now().After(end); {
		case !slices.ContainsFunc(now, compose.Container.Runs) || over && len(failed) > 0:
			return r.describeExit(ctx, append(failed, now...)[0])
		case over:
			return nil
		}
		if err := life.Sleep(ctx, 2*pollPause); err != nil {
			return err
		}
	}
	return nil
}

func crashed(c compose.Container) bool { return observe.Crashed(plan.Instance(c)) }

// describe returns an error with the last words of a container. More of its log goes to the journal.
func (r *replacement) describe(ctx context.Context, c compose.Container, what string) error {
	text := r.logOfContainer(ctx, c)
	fmt.Fprint(r.Log, text)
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
