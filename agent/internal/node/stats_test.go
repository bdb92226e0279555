package node_test

import (
	"testing"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/node"
	"github.com/gossip/gossip/agent/internal/node/nodetest"
)

func TestStatAlone(t *testing.T) {
	t.Parallel()
	expect := func(situation string, a *node.Agent, want string) {
		t.Helper()
		if got := a.Stats()["gossip"][api.StatAlone]; got != want {
			t.Errorf("%s: alone is %q, want %s", situation, got, want)
		}
	}

	a := nodetest.Start(t, "a", nil)
	c := nodetest.Dial(t, a)
	expect("after the start", a, "true")

	if _, err := c.JoinWith(t.Context(), api.JoinRequest{Existing: []string{loopback.Addr(t)}}); err == nil {
		t.Fatal("the agent has joined a closed port")
	}
	expect("after a failed join", a, "true")

	b := nodetest.Start(t, "b", func(cfg *agent.Config) { cfg.StartJoin = []string{a.GossipAddr()} })
	nodetest.WaitMembers(t, a, 2, api.StatusAlive)
	expect("with a member", a, "false")

	if err := nodetest.Dial(t, b).Leave(t.Context()); err != nil {
		t.Fatal(err)
	}
	nodetest.WaitMembers(t, a, 1, api.StatusAlive)
	expect("after that member has left", a, "false")

	seeded := nodetest.Start(t, "c", func(cfg *agent.Config) { cfg.RetryJoin = []string{loopback.Addr(t)} })
	expect("with a silent seed", seeded, "false")
}
