package registry

import (
	"fmt"
	"maps"
	"slices"

	"github.com/gossip/gossip/agent/internal/registry/check"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
)

// Checks returns the checks of the node and of all services, sorted by ID.
func (r *Registry) Checks() []Check {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.results()
}

// results is Checks for callers that hold mu.
func (r *Registry) results() []Check { return r.withResults(r.allChecks()) }

// withResults returns many checks with their results.
func (r *Registry) withResults(checks []definition.Check) []Check {
	results := r.checks.Results()
	list := slices.Grow([]Check(nil), len(checks))
	for _, c := range checks {
		list = append(list, withResult(c, results[c.ID]))
	}
	return list
}

// allChecks returns the checks of the node and of all services, sorted by ID. Do not modify them. The
// caller holds mu.
func (r *Registry) allChecks() []definition.Check {
	if r.sortedChecks == nil {
		r.sortedChecks = sortedByID(r.running)
	}
	return r.sortedChecks
}

func sortedByID(checks map[string]definition.Check) []definition.Check {
	list := make([]definition.Check, 0, len(checks))
	for _, id := range slices.Sorted(maps.Keys(checks)) {
		list = append(list, checks[id])
	}
	return list
}

// check finds one of Checks. The caller holds mu.
func (r *Registry) check(id string) (Check, bool) {
	c, found := r.running[id]
	if !found {
		return Check{}, false
	}
	return withResult(c, r.checks.Result(id)), true
}

// withResult returns a check with its result. An unknown status is critical.
func withResult(c definition.Check, result check.Result) Check {
	if !healthy(result.Status) {
		result.Status = service.Critical
	}
	return Check{c, result}
}

func healthy(s service.Status) bool { return s == service.Passing || s == service.Warning }

// allNodeChecks returns the checks of the node: those of files, and those that were
// registered at run time. The caller holds mu.
func (r *Registry) allNodeChecks() []definition.Check {
	checks := slices.Clone(r.nodeChecks)
	for _, id := range slices.Sorted(maps.Keys(r.runtimeChecks)) {
		checks = append(checks, r.runtimeChecks[id])
	}
	for i, c := range checks { // a file can add a check to the service of another file
		checks[i] = c.At(r.configured[c.ServiceID], r.cfg.Address)
	}
	return checks
}

// RegisterCheck adds a check, or replaces one with the same ID. A check without a ServiceID belongs
// to the node. Otherwise its service must have been registered at run time. The error wraps
// ErrUnknown if there is no such service.
func (r *Registry) RegisterCheck(c definition.Check, applied ...Applied) error {
	return r.apply(c.ServiceID, applied, func() error {
		if err := r.checkIDFree(c); err != nil {
			return err
		}
		if c.ServiceID == "" {
			r.runtimeChecks[c.ID] = c
			return r.admitCheck(c)
		}

		if _, ok := r.configured[c.ServiceID]; ok {
			return fmt.Errorf("service %q is defined in a configuration file; add the check there", c.ServiceID)
		}
		s, ok := r.registered[c.ServiceID]
		if !ok {
			return fmt.Errorf("%w: there is no service %q on this agent", ErrUnknown, c.ServiceID)
		}
		s.Checks = append(without(s.Checks, c.ID), c)
		r.registered[s.ID] = s
		return r.admitCheck(c)
	})
}

// admitCheck completes the registration of a check. The caller holds mu.
func (r *Registry) admitCheck(c definition.Check) error {
	if err := r.admit(c.ServiceID); err != nil {
		return err
	}
	r.renew(c)
	return nil
}

// checkIDFree returns an error if a check cannot be registered, because its ID belongs to another one.
// The caller holds mu.
func (r *Registry) checkIDFree(c definition.Check) error {
	if slices.ContainsFunc(r.nodeChecks, func(n definition.Check) bool { return n.ID == c.ID }) {
		return fmt.Errorf("check %q is defined in a configuration file; change it there", c.ID)
	}
	if other, taken := r.running[c.ID]; taken && other.ServiceID != c.ServiceID {
		// The error does not name the other service, which may be outside the caller's scope.
		return fmt.Errorf("there is another check with the ID %q; give each check its own ID", c.ID)
	}
	return nil
}

// DeregisterCheck deletes a check that was registered at run time. The error wraps ErrUnknown if there is none.
func (r *Registry) DeregisterCheck(id string, applied ...Applied) error {
	r.mu.Lock()
	owner := r.running[id].ServiceID
	r.mu.Unlock()

	return r.apply(owner, applied, func() error {
		if _, ok := r.runtimeChecks[id]; ok && owner == wholeNode {
			delete(r.runtimeChecks, id)
			return nil
		}
		s := r.registered[owner]
		if rest := without(s.Checks, id); len(rest) < len(s.Checks) {
			s.Checks = rest
			r.registered[owner] = s
			return nil
		}
		return fmt.Errorf("%w: no check %q was registered at run time", ErrUnknown, id)
	})
}

func without(checks []definition.Check, id string) []definition.Check {
	return slices.DeleteFunc(slices.Clone(checks), func(c definition.Check) bool { return c.ID == id })
}
