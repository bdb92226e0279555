//go:build long

package provider

import (
	"strings"
	"testing"

	"github.com/hashicorp/terraform-plugin-testing/helper/resource"
	"github.com/hashicorp/terraform-plugin-testing/plancheck"
	"github.com/hashicorp/terraform-plugin-testing/terraform"
)

const joined = "gossip_join.n1"

func join(arguments string) string {
	return "resource \"gossip_join\" \"n1\" {\n" + arguments + "\n}\n"
}

// asked checks the number of peers in all join requests.
func asked(agent *fakeAgent, times int) resource.TestCheckFunc {
	return func(*terraform.State) error {
		if joins := agent.Requests().Joins; len(joins) != times {
			return errorf("the agent was asked %d times to join, want %d: %+v", len(joins), times, joins)
		}
		return nil
	}
}

func TestAccJoin(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "")
	const peers = `peers = ["10.0.0.2:7946", "10.0.0.3", "127.0.0.1:7946"]` // the last is the agent itself
	config := provided(agent, join(peers+"\n wait = { min = 3, stable_for = \"20ms\", poll = \"10ms\" }"))
	apply(t,
		resource.TestStep{
			Config: config,
			Check: resource.ComposeAggregateTestCheckFunc(
				asked(agent, 2),
				resource.TestCheckResourceAttr(joined, "node", "n1"),
				resource.TestCheckResourceAttr(joined, "contacted", "2"),
				resource.TestCheckResourceAttr(joined, "joined", "true"),
				resource.TestCheckResourceAttr(joined, "min_contacted", "1"),
				resource.TestCheckResourceAttr(joined, "replay_events", "false"),
				resource.TestCheckResourceAttr(joined, "on_destroy", "none"),
			),
		},
		resource.TestStep{Config: config, ConfigPlanChecks: planned(plancheck.ResourceActionNoop, joined), Check: asked(agent, 2)},
	)
	if agent.Requests().Left {
		t.Error("destroying made the agent leave, though on_destroy is none")
	}
}

// The peers are not known while Terraform plans.
func TestAccJoinUnknownPeers(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "")
	apply(t, resource.TestStep{
		Config: provided(agent, "resource \"terraform_data\" \"p\" {\n  input = \"10.0.0.2:7946\"\n}\n"+
			join(`peers = [terraform_data.p.output]`)),
		Check: resource.TestCheckResourceAttr(joined, "joined", "true"),
	})
}

// If an agent must leave when the resource is destroyed, this does not apply to another agent that
// now has its address.
func TestAccRebuiltHostDoesNotLeave(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "old", "")
	config := provided(agent, join("peers = [\"10.0.0.2:7946\"]\n on_destroy = \"leave\""))
	apply(t,
		resource.TestStep{Config: config},
		resource.TestStep{PreConfig: func() { agent.Rebuild("new") }, Config: strings.Replace(config, join("peers = [\"10.0.0.2:7946\"]\n on_destroy = \"leave\""), "", 1)},
	)
	if agent.Requests().Left {
		t.Error("the new node had to leave")
	}
}
