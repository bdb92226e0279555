package registry

import (
	"time"

	"github.com/hashicorp/go-metrics"

	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/internal/view/trust"
	"github.com/gossip/gossip/agent/service"
)

// flaps counts how often the checks of an instance fail and recover. It is pure.
type flaps struct {
	passed  bool // the checks have passed before
	failing bool
	planned bool // a drain, maintenance or lease was on during this failure, or stopped was
	stopped bool // an operator has stopped or paused the container of the instance
	penalty trust.Penalty
}

// observe records the present state of a service. It adds a penalty when the service recovers from
// an unplanned failure, unless this is the first time that its checks pass.
func (f *flaps) observe(now time.Time, s *Service, d trust.Damping) {
	failing := f.stopped
	pending := false // a check has no result yet
	for _, c := range s.Checks {
		// The status of ttl and alias checks is set on purpose.
		if c.Type == definition.TypeTTL || c.Type == definition.TypeAlias {
			continue
		}
		if c.Since.IsZero() {
			pending = true
		} else if c.Result.Status == service.Critical {
			failing = true
		}
	}

	switch {
	case failing:
		f.failing = true
		f.planned = f.planned || f.stopped || s.Leases > 0 || trust.Planned(s.Instance)
	case !pending:
		// All checks have results, and none is critical.
		if f.failing && f.passed && !f.planned {
			f.penalty.Add(now, d)
		}
		f.passed = true
		f.failing = false
		f.planned = false
	}
}

// damp updates the penalty and Instance.Flapping of a service. It returns when the next refresh is
// due, because the instance then stops counting as flapping, or stops being kept as a last resort.
// Zero means never. The caller holds mu.
func (r *Registry) damp(now time.Time, s *Service) (due time.Time) {
	damping := trust.DefaultDamping()
	damping.HalfLife = r.cfg.FlapHalfLife
	f := r.flaps[s.ID]
	f.observe(now, s, damping)
	r.flaps[s.ID] = f

	_, until, flapping := f.penalty.Suppressed(now, damping)
	if flapping && !s.Instance.Flapping {
		r.cfg.Log.Warn("a service is flapping; steady instances are preferred",
			"service", s.ID, "until", until.Format(time.TimeOnly))
		metrics.IncrCounter([]string{"gossip", "checks", "flapping"}, 1)
	}
	s.Instance.Flapping = flapping

	if flapping {
		due = until
	}
	if s.Instance.KeepCritical && !r.keptForClosedPort(s.Instance.Status, s.Service, s.Checks) {
		due = earliest(due, s.keptUntil())
	}
	return due
}

// Undamp forgets how often the services have failed.
func (r *Registry) Undamp() {
	r.mu.Lock()
	clear(r.flaps)
	r.mu.Unlock()
	r.Refresh()
}
