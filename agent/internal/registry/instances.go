package registry

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/registry/check"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
)

// maxOutput is how many bytes of the output of a check are published.
const maxOutput = 256

// noResult is the output of a check before its first result.
const noResult = "no result yet"

// Service is a service of this agent with its state.
type Service struct {
	definition.Service
	Configured bool // in a file, and not at run time
	Leases     int  // see Lease
	// Withheld means that an operator has drained it, or put it into maintenance.
	Withheld bool
	Instance service.Instance
	Checks   []Check // of the service and of the node
}

// Check is a check with its latest result.
type Check struct {
	definition.Check
	check.Result
}

// explain returns the output of an instance whose status comes from this check.
func (c Check) explain(output string) string {
	text := c.Name + ": " + check.Summary(output, maxOutput)
	if c.PortClosed {
		text += " (" + check.PortClosedReason + ")"
	}
	return text
}

// FullOutput returns Instance.Output with what check.Public has removed from it.
func (s Service) FullOutput() string {
	if s.Instance.Status == service.Passing {
		return s.Instance.Output
	}
	for _, c := range s.Checks {
		if c.Result.Status == s.Instance.Status && s.Instance.Output == c.explain(check.Public(c.Type, c.Output)) {
			return c.explain(c.Output)
		}
	}
	return s.Instance.Output
}

// Services returns the services of this agent, sorted by ID.
func (r *Registry) Services() []Service {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.services()
}

func (r *Registry) services() []Service { return r.servicesWith(r.results()) }

// servicesWith returns all services, sorted by ID, with the state that follows from the given results
// of all checks. The caller holds mu.
func (r *Registry) servicesWith(checks []Check) []Service {
	// Group the checks by service. Those of the node have the empty ID, and count for each service.
	byService := make(map[string][]Check, len(checks))
	for i := range checks {
		id := checks[i].ServiceID
		if byService[id] == nil {
			byService[id] = checks[i : i+1 : i+1] // a single check needs no allocation; append copies it
		} else {
			byService[id] = append(byService[id], checks[i])
		}
	}

	ids := slices.AppendSeq(slices.Collect(maps.Keys(r.configured)), maps.Keys(r.registered))
	slices.Sort(ids)
	list := make([]Service, 0, len(ids))
	for _, id := range slices.Compact(ids) {
		s, _ := r.service(id)
		own := byService[id]
		if len(byService[""]) > 0 {
			own = slices.Concat(own, byService[""])
			slices.SortFunc(own, func(a, b Check) int { return strings.Compare(a.ID, b.ID) })
		}
		list = append(list, r.withState(s, own))
	}
	return list
}

// withState returns a service with the state that follows from its checks and those of the node. The
// caller holds mu.
func (r *Registry) withState(s definition.Service, checks []Check) Service {
	_, configured := r.configured[s.ID]
	return Service{
		Service:    s,
		Configured: configured,
		Leases:     len(r.leases[s.ID]),
		Withheld:   r.states[s.ID].withholds() || r.states[""].withholds(),
		Instance:   r.instance(s, checks),
		Checks:     checks,
	}
}

// Status returns the state of a service, or "" if there is none with the ID.
func (r *Registry) Status(id string) service.Status {
	r.mu.Lock()
	defer r.mu.Unlock()
	s, ok := r.service(id)
	if !ok {
		return ""
	}
	return r.instance(s, r.checksOf(s)).Status
}

// checksOf returns the checks of a service and of the node, sorted by ID. The caller holds mu.
func (r *Registry) checksOf(s definition.Service) (checks []Check) {
	for _, c := range r.appendChecks(r.allNodeChecks(), s) {
		if c.ServiceID == "" || c.ServiceID == s.ID { // files also have separate checks of other services
			checks = append(checks, withResult(c, r.checks.Result(c.ID)))
		}
	}
	slices.SortFunc(checks, func(a, b Check) int { return strings.Compare(a.ID, b.ID) })
	return checks
}

// instance returns a service as it is published. Its status is the worst of its checks, unless a
// rollout has evicted it, or it is in maintenance. In r.states, the empty ID stands for the node.
// The caller holds mu.
func (r *Registry) instance(s definition.Service, checks []Check) service.Instance {
	last, known := r.last[s.ID]
	known = known && last.Name == s.Name // the ID may have belonged to another service
	i := service.Instance{
		ID:       s.ID,
		Name:     s.Name,
		Address:  s.Address,
		Port:     s.Port,
		Tags:     s.Tags,
		Meta:     s.Meta,
		Status:   service.Passing,
		Drain:    r.states[s.ID].Drain || r.states[""].Drain || r.leases[s.ID].drain(),
		Flapping: last.Flapping,
		Resolved: r.resolved(s.Address),
	}

	r.applyChecks(&i, checks, &last, known)
	if r.leases[s.ID].evict() && i.Status != service.Critical {
		i.Status = service.Critical
		i.Output = "the candidate of a rollout has failed"
	}
	if order, code := r.maintenanceOrder(s.ID, s.Name); order.Maintenance {
		i.Status = service.Maintenance
		i.MaintenanceCode = code
		i.Output = check.Shorten(order.Reason, maxOutput)
	}

	i.Since = last.Since
	if !known || last.Status != i.Status {
		i.Since = time.Now().UTC().Truncate(time.Second)
	}

	// A critical instance may stay as a last resort: by keep_critical, if it has only timed out, or if
	// its scripts only warn.
	i.KeepCritical = known && keepCritical(s, last, i) && !r.unmeasured(checks)
	r.keepTimedOut(&i, s, checks)
	if r.keptForClosedPort(i.Status, s, checks) {
		i.KeepCritical = true
	}
	i.Unanswered = i.Status == service.Critical && !i.TimedOut && unanswered(checks) && !r.leases[s.ID].evict()
	i.Late = i.KeepCritical && answersLate(checks) && !r.leases[s.ID].evict()
	i.Busy = i.Status != service.Critical && slices.ContainsFunc(checks, func(c Check) bool { return c.Busy })

	i.Updating = i.Status != service.Maintenance && r.updating(s, last, known)
	i.ShuttingDown = i.Drain && r.leases[s.ID].forShutdown() && !r.drainedByOperator(s.ID)
	_, configured := r.configured[s.ID]
	_, registered := r.registered[s.ID]
	i.Volatile = registered && !configured && r.cfg.Path == ""
	s.Weights.Apply(&i)
	inheritedMaintenance := i.Status == service.Maintenance && !r.states[s.ID].Maintenance
	describe(&i, s, checks, last, inheritedMaintenance)
	return i
}

// applyChecks gives an instance the status and output of the first of its worst checks. If known is
// true, last is the instance as it was last published. The caller holds mu.
func (r *Registry) applyChecks(i *service.Instance, checks []Check, last *service.Instance, known bool) {
	for _, c := range checks {
		status := c.Result.Status
		var output string
		switch {
		case !c.Since.IsZero(): // the check has a result
			delete(r.resumed, c.ID)
			if status.Worse(i.Status) { // a passing check may have a whole page, which need not be read
				output = c.explain(check.Public(c.Type, c.Output))
			}
		case known && status.Worse(last.Status) && r.resumed[c.ID]:
			// The check has not run since a quick restart of the agent. Until it has, it does not make
			// the instance worse than it was before the restart.
			status = last.Status
			output = last.Output
		default:
			output = c.Name + ": " + noResult
		}

		if status.Worse(i.Status) {
			i.Status = status
			i.Output = output
		}
	}
}

// maintenanceOrder returns the order that keeps a service in maintenance, and its cause. The first
// case that applies wins. If none does, order.Maintenance is false. The caller holds mu.
func (r *Registry) maintenanceOrder(id, name string) (order state, code service.MaintenanceCode) {
	switch {
	case r.states[id].Maintenance:
		return r.states[id], service.ByOperator
	case r.states[""].Maintenance: // the whole node
		return r.states[""], service.ByOperator
	case id != "" && r.held[name].Maintenance: // the record of the node has no ID, but may share a name
		return r.held[name], service.AwaitsRelease
	}
	return r.hold, service.AwaitsHandlers
}

// drainedByOperator reports whether an operator drains a service or its node, or waits to do so. The
// caller holds mu.
func (r *Registry) drainedByOperator(id string) bool {
	return r.leases[id].forOperator() || r.states[id].Drain || r.states[""].Drain
}

// updating reports whether an update is the only reason why a service is out of traffic: the
// update's lease drains the service, no operator or shutdown does, and it had traffic before. If
// known is true, last is the instance as it was last published. The caller holds mu.
func (r *Registry) updating(s definition.Service, last service.Instance, known bool) bool {
	ls := r.leases[s.ID]
	if !ls.drain() || ls.forShutdown() || r.drainedByOperator(s.ID) {
		return false
	}

	if known {
		hadTraffic := last.Available() && last.Weight > 0
		return last.Updating || hadTraffic
	}

	// The ID is new. The program may have registered under it when the update restarted it.
	for _, other := range r.last {
		if other.Name == s.Name && other.Updating {
			return true
		}
	}
	return false
}

// keepCritical reports whether an instance is critical, but passed within the time that its
// definition allows.
func keepCritical(s definition.Service, last, i service.Instance) bool {
	passed := last.KeepCritical || last.Status == service.Passing || last.Status == service.Warning
	return s.KeepCritical > 0 && passed && i.Status == service.Critical && time.Since(i.Since) < s.KeepCritical
}
