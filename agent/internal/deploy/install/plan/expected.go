package plan

import (
	"slices"

	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
	"github.com/gossip/gossip/agent/internal/deploy/install/observe"
)

// Outcome is the host after an install.
type Outcome struct {
	Release    string
	Port       uint16 // of the check
	Containers compose.Containers
	// WasHealthy has the verdict of each HEALTHCHECK before the install.
	WasHealthy map[string]bool
}

// Expected lists the services that should run after the install, for the observer, which compares
// the containers with that list. A difference in a required service fails the host. A difference in
// the others only warns.
func (p *Plan) Expected(o Outcome) (required, others []observe.Service) {
	wanted := p.in.Wanted
	applicationRuns := slices.ContainsFunc(o.Containers.Of(p.replaced.Names()...), compose.Container.Runs)
	longRunning := wanted.Released().Where(func(s compose.Service) bool {
		return s.Replicas > 0 && !p.isOneShot(s, o.Containers, applicationRuns)
	})

	// The check cannot pass without these services, so they have no reason to wait for it.
	serving := wanted.WithDependencies(func(s compose.Service) bool {
		return s.Publishes(o.Port) || (len(longRunning) == 1 && longRunning.Has(s.Name))
	})

	for _, s := range wanted {
		step := p.Step(s.Name)
		passed, tested := o.WasHealthy[s.Name]
		e := observe.Service{
			Name:         s.Name,
			Replicas:     s.Replicas,
			OneShot:      p.isOneShot(s, o.Containers, applicationRuns),
			WasUnhealthy: tested && !passed,
			Untested:     !tested,
			Deviation:    step.Deviation,
			Daemon:       p.isDaemon(s),
		}

		// Of the services with the image of the release, the health check on o.Port tests the one that
		// publishes this port, or the only long-running one. Other long-running services are workers.
		if s.Released() {
			checked := o.Port != 0 && (s.Publishes(o.Port) || len(longRunning) == 1)
			e.Image = s.ImageOf(o.Release)
			e.Worker = longRunning.Has(s.Name) && !checked
		}

		// If Docker does not restart a worker or sidecar after an exit with 0 (s.Ends), it may yet turn
		// out to be a one-shot. That does not hold for a sidecar that is known to be a daemon.
		unprovenSidecar := !p.replaced.Has(s.Name) && !e.Daemon
		e.MayEnd = s.Ends && (e.Worker || unprovenSidecar)

		e.MayAwaitServer = o.Port != 0 && !e.OneShot && !serving.Has(s.Name) && p.in.mayAwaitServer(s)

		switch {
		case step.Action == Skip:
			// It was not started, and the plan reports that itself.
		case p.isRequired(s):
			required = append(required, e)
		case !p.in.isAwaitedOneShot(s.Name): // the install has already checked an awaited one-shot
			others = append(others, e)
		}
	}

	// Containers that were kept although the release lacks them warn until they are stopped.
	for _, step := range p.Steps {
		if step.Deviation == observe.Obsolete {
			others = append(others, observe.Service{Name: step.Service, Deviation: step.Deviation})
		}
	}
	return required, others
}

// mayAwaitServer reports whether early crashes of a service say nothing about the release. Either the
// release adds it, or it is an unchanged sidecar that is only replaced with the application.
func (in Input) mayAwaitServer(s compose.Service) bool {
	added := len(in.Previous) > 0 && !in.Previous.Has(s.Name)
	followsApplication := !s.Released() && in.Wanted.WithDependents(compose.Service.Released).Has(s.Name)
	return added || (followsApplication && !in.addsOrChanges(s))
}

// isOneShot reports whether a service is meant to exit, as a migration is. Either another service
// awaits its completion, or all its containers have exited with 0 while the application runs.
func (p *Plan) isOneShot(s compose.Service, containers compose.Containers, applicationRuns bool) bool {
	if p.in.isAwaitedOneShot(s.Name) {
		return true
	}
	own := containers.Of(s.Name)
	allFinished := len(own) > 0 && len(own.Where(compose.Container.Finished)) == len(own)
	return allFinished && applicationRuns
}

// isRequired reports whether a failure of a service counts as a failure of the release.
func (p *Plan) isRequired(s compose.Service) bool {
	if p.replaced.Has(s.Name) {
		return true
	}

	// A sidecar says nothing about a release that has neither added nor changed it.
	changedByRelease := p.in.WithFiles && p.in.addsOrChanges(s)
	if !changedByRelease {
		return false
	}

	if p.in.isAwaitedOneShot(s.Name) {
		return p.in.Wanted.Require(s.Name)
	}

	// A broken sidecar must not stop an undo, or keep a new host out.
	if !p.in.Deploys() {
		return false
	}

	startedNow := p.Step(s.Name).Action != Keep
	createdByEarlierTry := len(p.in.Attempted.Of(s.Name)) > 0
	return startedNow || createdByEarlierTry
}

// isDaemon reports whether a service is known to be no one-shot.
func (p *Plan) isDaemon(s compose.Service) bool {
	if p.in.isAwaitedOneShot(s.Name) {
		return false
	}
	if len(s.Ports) > 0 || p.in.Wanted.Await(s.Name, compose.WhenHealthy) {
		return true
	}

	// A container from before the deploy still runs.
	return slices.ContainsFunc(p.in.Containers.Of(s.Name), func(c compose.Container) bool {
		return works(c) && !slices.Contains(p.in.Attempted.IDs(), c.ID)
	})
}

// Instance returns a container as the observer sees it, without its events.
func Instance(c compose.Container) observe.Instance {
	return observe.Instance{
		Part:     c.Service(),
		Image:    c.Config.Image,
		State:    c.State.Status,
		Health:   c.State.Health.Status,
		Phase:    observe.PhaseOf(c.State.Status),
		Policy:   observe.PolicyOf(c.HostConfig.RestartPolicy.Name),
		Failed:   c.Failed(),
		Restarts: c.RestartCount,
		Created:  c.Created,
		Started:  c.State.StartedAt,
		Finished: c.State.FinishedAt,
	}
}
