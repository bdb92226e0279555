package node_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/node"
	"github.com/gossip/gossip/agent/internal/node/nodetest"
)

// A new agent does not list a member that has failed before, but drains must wait for its load balancer.
func TestLoadBalancerOfAnUnlistedMember(t *testing.T) {
	t.Parallel()
	for name, remove := range map[string]func(t *testing.T, old, joined *node.Agent, lb string) error{
		"forget-balancer": func(t *testing.T, _, joined *node.Agent, lb string) error {
			_, err := nodetest.Dial(t, joined).BalancerForget(t.Context(), lb)
			return err
		},
		"removed as after a change of its name": func(t *testing.T, old, _ *node.Agent, lb string) error {
			return old.Parts().Cluster.ForceLeave(t.Context(), lb, true)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			old := nodetest.Cluster(t, "web", 2, nil)[0]
			joining := func(cfg *agent.Config) { cfg.StartJoin = []string{old.GossipAddr()} }
			lb := nodetest.Start(t, "lb", joining)
			process := nodetest.Dial(t, lb)
			go func() {
				_ = process.ServeBalancer(t.Context(), api.BalancerRequest{Name: "edge", Services: []string{"web"}},
					func(api.BalancerQuestion) (bool, string) { return true, "" })
			}()
			awaitDrain(t, old, "1 load balancer confirms")
			nodetest.Stop(t, lb)
			nodetest.WaitMembers(t, old, 1, api.StatusFailed)

			joined := nodetest.Start(t, "new", joining)
			awaitDrain(t, joined, "load balancer on lb: its member is not listed")
			if err := remove(t, old, joined, "lb"); err != nil {
				t.Fatal(err)
			}
			awaitDrain(t, joined, "[draining web has no load balancer to wait for]")
		})
	}
}

// awaitDrain gives an agent the service web, and repeats a forced drain until its output has a text.
func awaitDrain(t *testing.T, a *node.Agent, want string) {
	t.Helper()
	web := api.ServiceRegisterRequest{Definition: []byte(`{"name": "web", "port": 80}`)}
	if _, err := a.Session().ServiceRegister(t.Context(), web); err != nil {
		t.Fatal(err)
	}

	c, got := nodetest.Dial(t, a), ""
	agenttest.Poll(t, want, func() bool {
		var lines []string
		req := api.ServiceUpdateRequest{Action: api.UpdateDrain, Force: true}
		err := c.ServiceUpdate(t.Context(), req, nil, func(r api.ServiceUpdateRecord) { lines = append(lines, r.Text) })
		got = fmt.Sprint(lines, err)
		return strings.Contains(got, want)
	}, func() string { return got })
}
