package plan

import (
	"slices"

	"github.com/gossip/gossip/agent/internal/install/compose"
	"github.com/gossip/gossip/agent/internal/install/observe"
)

// Outcome is the host after an install.
type Outcome struct {
	Release    string
	Port       uint16 // of the check
	Containers compose.Containers
	// WasHealthy has the verdict of each HEALTHCHECK before the install.
	WasHealthy map[string]bool
}

// Expected returns the services that fail the host if they differ, and the others, which only warn.
func (p *Plan) Expected(o Outcome) (required, others []observe.Service) {
	wanted := p.in.Wanted
	runs := slices.ContainsFunc(o.Containers.Of(p.replaced.Names()...), compose.Container.Runs)
	oneShot := func(s compose.Service) bool {
		own := o.Containers.Of(s.Name)
		return p.in.awaited(s.Name) || runs && len(own) > 0 && len(own.Where(compose.Container.Finished)) == len(own)
	}
	lasting := wanted.Released().Where(func(s compose.Service) bool { return s.Replicas > 0 && !oneShot(s) })
	for _, s := range wanted {
		step := p.Step(s.Name)
		passed, tested := o.WasHealthy[s.Name]
		e := observe.Service{
			Name:         s.Name,
			Replicas:     s.Replicas,
			OneShot:      oneShot(s),
			WasUnhealthy: tested && !passed,
			Untested:     !tested,
			Deviation:    step.Deviation,
			Daemon:       p.isDaemon(s),
		}
		if s.Released() {
			checked := o.Port != 0 && (s.Publishes(o.Port) || len(lasting) == 1)
			e.Image = s.ImageOf(o.Release)
			e.Worker = lasting.Has(s.Name) && !checked
		}
		e.MayEnd = s.Ends && (e.Worker || !p.replaced.Has(s.Name) && !e.Daemon)
		switch {
		case step.Action == Skip:
		case p.requires(s):
			required = append(required, e)
		case !p.in.awaited(s.Name): // the install has judged it
			others = append(others, e)
		}
	}
	for _, step := range p.Steps {
		if step.Deviation == observe.Obsolete {
			others = append(others, observe.Service{Name: step.Service, Deviation: step.Deviation})
		}
	}
	return required, others
}

// requires reports whether the release answers for a service.
func (p *Plan) requires(s compose.Service) bool {
	switch step := p.Step(s.Name); {
	case p.replaced.Has(s.Name):
		return true
	case !p.in.WithFiles || !p.in.brings(s):
		return false
	case p.in.awaited(s.Name):
		return p.in.Wanted.Require(s.Name)
	case !p.in.Deploys(): // a broken sidecar must not stop an undo, or keep a new host out
		return false
	default:
		return step.Action != Keep || len(p.in.Attempted.Of(s.Name)) > 0
	}
}

// isDaemon reports whether a service is known to be no one-shot.
func (p *Plan) isDaemon(s compose.Service) bool {
	return !p.in.awaited(s.Name) && (len(s.Ports) > 0 || p.in.Wanted.Await(s.Name, compose.WhenHealthy) ||
		slices.ContainsFunc(p.in.Containers.Of(s.Name), func(c compose.Container) bool {
			return works(c) && !slices.Contains(p.in.Attempted.IDs(), c.ID)
		}))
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
