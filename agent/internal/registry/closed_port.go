package registry

import (
	"slices"

	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
)

// keptForClosedPort reports whether an instance with a status stays as a last resort, because it is
// critical only for scripts that warn while its port is closed. The agent can misread a port, such as
// that of a UDP service on another host, and a warning on all hosts must not empty a service. So this
// has no time limit. The caller holds mu.
func (r *Registry) keptForClosedPort(status service.Status, s definition.Service, checks []Check) bool {
	if status != service.Critical || s.KeepNever || r.leases[s.ID].evict() {
		return false
	}
	failsOtherwise := func(c Check) bool { return c.Result.Status == service.Critical && !c.PortClosed }
	closed := func(c Check) bool { return c.PortClosed }
	return slices.ContainsFunc(checks, closed) && !slices.ContainsFunc(checks, failsOtherwise)
}
