package node

import (
	"context"
	"slices"

	"github.com/gossip/gossip/agent/internal/registry/check"
	"github.com/gossip/gossip/agent/internal/registry/role"
	"github.com/gossip/gossip/agent/internal/view"
)

// newRoleGuard returns the guard that publishes the instances of the registry, and that of the tag role.
func (a *Agent) newRoleGuard() *role.Guard {
	return role.New(role.Config{
		View:    a.View(),
		Tags:    a.publishedTags,
		Ports:   a.portsOfOthers,
		NewTest: a.newPortTest,
		Publish: a.publisher(),
		NewHost: a.isNewHost(),
	})
}

// isNewHost reports whether the agent joins a cluster for the first time. That needs a data folder: without
// one, each restart would look like a new host.
func (a *Agent) isNewHost() bool {
	hasSeeds := len(a.cfg.StartJoin)+len(a.cfg.RetryJoin) > 0
	return a.newStore && a.dataDir != "" && hasSeeds
}

// publishedTags is Tags, but prefers the view, so that a reader of the view misses no change.
func (a *Agent) publishedTags() map[string]string {
	if self, listed := a.View().Roster().Member(a.cfg.NodeName); listed {
		return self.Tags
	}
	return a.Tags()
}

// portsOfOthers returns the fixed ports of a service on other members. Failed members count, or their
// failure would bring hosts without the service into traffic.
func (a *Agent) portsOfOthers(service string) []uint16 {
	snap := a.View().Roster()
	return a.catalog.FixedPorts(service, func(name string) bool {
		m, listed := snap.Member(name)
		left := listed && m.Status == view.StatusLeft
		return name != a.cfg.NodeName && !left
	})
}

// newPortTest is role.Config.NewTest. It tests the address that clients use.
func (a *Agent) newPortTest(ports []uint16) func(context.Context) bool {
	if a.host.Transport != nil { // the addresses of a simulation are not those of the real network
		open := func(port uint16) bool { return a.host.PortClosed == nil || !a.host.PortClosed(port) }
		return func(context.Context) bool { return !slices.ContainsFunc(ports, open) }
	}

	var test check.PortTest
	return func(ctx context.Context) bool { return test.Closed(ctx, a.cluster.Address().String(), ports...) }
}
