// Package nodetest is package agenttest for tests that need the methods of node.Agent, which the
// public agent.Agent hides.
package nodetest

import (
	"testing"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/node"
)

// Start is [agenttest.Start].
func Start(t testing.TB, name string, change func(*agent.Config)) *node.Agent {
	t.Helper()
	return (*node.Agent)(agenttest.Start(t, name, change))
}

// Stop is [agenttest.Stop].
func Stop(t testing.TB, a *node.Agent) {
	t.Helper()
	agenttest.Stop(t, (*agent.Agent)(a))
}

// Cluster is [agenttest.Cluster].
func Cluster(t testing.TB, prefix string, n int, change func(int, *agent.Config)) []*node.Agent {
	t.Helper()
	var agents []*node.Agent
	for _, a := range agenttest.Cluster(t, prefix, n, change) {
		agents = append(agents, (*node.Agent)(a))
	}
	return agents
}

// Dial is [agenttest.Dial].
func Dial(t testing.TB, a *node.Agent) *client.Client {
	t.Helper()
	return agenttest.Dial(t, (*agent.Agent)(a))
}

// WaitMembers is [agenttest.WaitMembers].
func WaitMembers(t testing.TB, a *node.Agent, n int, status string) {
	t.Helper()
	agenttest.WaitMembers(t, (*agent.Agent)(a), n, status)
}

// WaitFor is [agenttest.WaitFor].
func WaitFor(t testing.TB, a *node.Agent, what string, cond func([]api.Member) bool) {
	t.Helper()
	agenttest.WaitFor(t, (*agent.Agent)(a), what, cond)
}
