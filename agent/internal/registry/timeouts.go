package registry

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// A timeout alone does not empty a service. The agent of the instance decides that, and publishes
// it as KeepCritical. So readers need no memory: those that restart answer alike. Nothing is saved,
// so after its own restart the agent needs a new pass.

// timeoutKeep is how long after its last pass or late answer such an instance can get traffic. In a burst
// of requests, the checks wait in the queues of all instances at once, and slow answers would turn
// into an outage (TestHangingInstances).
const timeoutKeep = 5 * time.Minute

// keepTimedOut marks a critical instance whose checks have only timed out. It keeps the instance as a
// last resort for timeoutKeep, unless another one may have taken over since its last pass. This does
// not apply if the definition sets keep_critical, or after an eviction. The caller holds mu.
func (r *Registry) keepTimedOut(i *service.Instance, s definition.Service, checks []Check) {
	if i.Status != service.Critical || s.KeepCritical > 0 || s.KeepNever || r.leases[s.ID].evict() {
		return
	}
	if passed := passedBeforeTimeouts(checks); !passed.IsZero() {
		i.TimedOut = true
		i.KeepCritical = time.Since(passed) < timeoutKeep && passed.After(r.replaced[s.ID])
	}
}

// passedBeforeTimeouts returns the oldest of the last passes of the critical checks. It is zero unless
// all of them belong to the service, and have only timed out.
func passedBeforeTimeouts(checks []Check) (passed time.Time) {
	for _, c := range checks {
		switch {
		case c.Result.Status != service.Critical:
			// Only critical checks count.
		case !c.TimedOut() || c.ServiceID == "":
			return time.Time{}
		case passed.IsZero() || c.Passed.Before(passed):
			passed = c.Passed
		}
	}
	return passed
}

// unanswered reports whether a check is critical, and the last failure of each such check was a timeout.
func unanswered(checks []Check) bool {
	critical := func(c Check) bool { return c.Result.Status == service.Critical }
	rejects := func(c Check) bool { return critical(c) && !c.Unanswered }
	return slices.ContainsFunc(checks, critical) && !slices.ContainsFunc(checks, rejects)
}

// answersLate reports whether a check is critical, and each such check of the service still gets late
// answers. The instance is then busy, and does not hang.
func answersLate(checks []Check) bool {
	notLate := func(c Check) bool { return c.Result.Status == service.Critical && !c.Late }
	return !passedBeforeTimeouts(checks).IsZero() && !slices.ContainsFunc(checks, notLate)
}

// keptUntil returns when time ends Instance.KeepCritical.
func (s *Service) keptUntil() time.Time {
	if s.Instance.TimedOut {
		return passedBeforeTimeouts(s.Checks).Add(timeoutKeep)
	}
	return s.Instance.Since.Add(s.KeepCritical)
}

// NoteTakeovers stops keeping each instance that another one may have replaced between two views,
// until it passes again. That includes instances that are not critical yet: a replica can be promoted
// before the check of its primary times out. applies selects services by their names in lower case.
// site is "" for the views of this site.
func (r *Registry) NoteTakeovers(site string, old, next *view.Snapshot, applies func(service string) bool) {
	services := map[string]bool{}
	r.mu.Lock()
	for _, name := range r.keepable {
		services[name] = true
	}
	r.mu.Unlock()
	maps.DeleteFunc(services, func(name string, _ bool) bool { return !applies(name) })
	if len(services) == 0 {
		return
	}

	found := takeovers(old, next, services)
	if len(found) == 0 {
		return
	}
	if affectsKept := r.recordTakeovers(site, next, found); affectsKept {
		r.Refresh()
	}
}

// keepable yields the services that can be kept after timeouts, because a check connects to the instance
// itself: the ID, and the name in lower case, once for each such check. The caller holds mu.
func (r *Registry) keepable(yield func(id, name string) bool) {
	for _, c := range r.running {
		if !c.AtInstance {
			continue
		}
		if s, ok := r.service(c.ServiceID); ok && !yield(s.ID, strings.ToLower(s.Name)) {
			return
		}
	}
}

// recordTakeovers updates r.replaced for each local instance that another instance may have replaced as
// the primary. found has the possible new primaries by service name. The result is true if a replaced
// instance is being kept as a last resort.
func (r *Registry) recordTakeovers(site string, snap *view.Snapshot, found map[string][]takeover) (kept bool) {
	r.publishing.Lock() // or a refresh in progress could publish an instance that r.last lacks
	defer r.publishing.Unlock()
	r.mu.Lock()
	defer r.mu.Unlock()

	now := time.Now()
	r.spareEquals(now, site, snap, found)
	for id, name := range r.keepable {
		replaced := r.replaced[id]
		withdrawal := r.standbyWithdrawn[id]
		for _, by := range found[name] {
			switch {
			case by.local && by.id == id:
			// An instance does not replace itself.
			case by.sign == promoted:
				replaced = now
			case by.sign == withdrawn:
				withdrawal = now
			case by.sign == promotedWhileOut && withdrawal.After(replaced):
				replaced = withdrawal
			}
		}

		if replaced.After(r.replaced[id]) && r.last[id].KeepCritical {
			kept = true
		}
		r.replaced[id] = replaced
		r.standbyWithdrawn[id] = withdrawal
	}
	return kept
}
