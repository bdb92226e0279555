//go:build linux

package bench

// fleetChecks is the number of checks of each agent in the storm. Each agent applies each change, so the
// machine has about the work of testLargeStorm with half as many agents.
const fleetChecks = 2

// testFleet runs a storm of check changes with twice the agents of a large cluster. Above 129
// members, agents do not send their entries directly to all.
func (b *bench) testFleet() error {
	return b.withWeb(min(2*b.set.large, maxMass), func(c *webCluster) error {
		c.checks = fleetChecks
		return untilError(c.fill, func() error { return c.storm(noTarget, noTarget) })
	})(b.gossip(stormAgents))
}
