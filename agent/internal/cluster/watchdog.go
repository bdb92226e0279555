package cluster

import "github.com/gossip/gossip/agent/internal/cluster/state"

// Pass returns when the core has applied all earlier inputs, or has stopped.
func (c *Cluster) Pass() { c.core.Inspect(func(*state.State) {}) }

// Steps returns how many inputs the core has taken.
func (c *Cluster) Steps() uint64 { return c.core.Steps() }
