//go:build long

package provider

import (
	"testing"

	"github.com/hashicorp/terraform-plugin-testing/helper/resource"
	"github.com/hashicorp/terraform-plugin-testing/plancheck"
)

func tagsBlock(arguments string) string {
	return "resource \"gossip_tags\" \"t\" {\n" + arguments + "\n}\n"
}

func tagged(agent *fakeAgent, want string) resource.TestCheckFunc {
	return verify(func() error { return checkTags(agent, want) })
}

func TestAccTags(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "")
	agent.SetTags(map[string]string{"dc": "east"})
	const address = "gossip_tags.t"
	apply(t,
		resource.TestStep{ // a tag of the agent's configuration
			Config:      provided(agent, tagsBlock(`tags = { dc = "west" }`)),
			ExpectError: sayingAnyCase("these tags already exist with another value: dc=east"),
		},
		resource.TestStep{
			Config: provided(agent, tagsBlock(`tags = { role = "web", zone = "a" }`)),
			Check: resource.ComposeAggregateTestCheckFunc(
				tagged(agent, "dc=east role=web zone=a"),
				resource.TestCheckResourceAttr(address, "node", "n1"),
			),
		},
		resource.TestStep{Config: provided(agent, tagsBlock(`tags = { role = "web", zone = "a" }`)), PlanOnly: true},
		resource.TestStep{ // drift is repaired in place
			PreConfig:        func() { agent.SetTags(map[string]string{"dc": "east", "role": "db", "new": "x"}) },
			Config:           provided(agent, tagsBlock(`tags = { role = "web", zone = "a" }`)),
			ConfigPlanChecks: planned(plancheck.ResourceActionUpdate, address),
			Check:            tagged(agent, "dc=east role=web zone=a new=x"),
		},
		resource.TestStep{ // a key that is not owned any more is deleted
			Config:           provided(agent, tagsBlock(`tags = { role = "db" }`)),
			ConfigPlanChecks: planned(plancheck.ResourceActionUpdate, address),
			Check:            tagged(agent, "dc=east role=db new=x"),
		},
		resource.TestStep{
			Config: provided(agent, tagsBlock("tags = { role = \"db\", dc = \"west\" }\n overwrite = true")),
			Check:  tagged(agent, "dc=west role=db new=x"),
		},
		resource.TestStep{
			Config: provided(agent, tagsBlock("tags = { role = \"db\", dc = \"west\" }\n overwrite = true")), ResourceName: address, ImportState: true,
			ImportStateId: "n1:role,dc", ImportStateVerify: true, ImportStateVerifyIdentifierAttribute: "node", ImportStateVerifyIgnore: []string{"overwrite"},
		},
		resource.TestStep{
			Config: provided(agent, tagsBlock("tags = { role = \"db\", dc = \"west\" }\n overwrite = true")), ResourceName: address, ImportState: true,
			ImportStateId: "other", ExpectError: sayingAnyCase("the agent at this address is n1, not other"),
		},
	)
	if err := tagged(agent, "dc=east new=x")(nil); err != nil {
		t.Errorf("after destroying: %v", err)
	}
}
