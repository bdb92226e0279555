//go:build long

package provider

import (
	"fmt"
	"testing"

	"github.com/hashicorp/terraform-plugin-testing/compare"
	"github.com/hashicorp/terraform-plugin-testing/helper/resource"
	"github.com/hashicorp/terraform-plugin-testing/knownvalue"
	"github.com/hashicorp/terraform-plugin-testing/plancheck"
	"github.com/hashicorp/terraform-plugin-testing/statecheck"
	"github.com/hashicorp/terraform-plugin-testing/tfjsonpath"

	"github.com/gossip/gossip/agent/api"
)

const readMembers = `data "gossip_members" "all" {}`

const allMembers = "data.gossip_members.all"

func names(want ...string) knownvalue.Check {
	checks := make([]knownvalue.Check, 0, len(want))
	for _, name := range want {
		checks = append(checks, knownvalue.StringExact(name))
	}
	return knownvalue.ListExact(checks)
}

func TestAccMembersResults(t *testing.T) {
	t.Parallel()
	apply(t, resource.TestStep{
		Config: provided(fleet(t), readMembers+`
resource "terraform_data" "each" {
  input = { for name, m in data.gossip_members.all.by_name : name => "${m.address} ${m.port} ${lookup(m.tags, "role", "-")}" }
}
`),
		ConfigStateChecks: []statecheck.StateCheck{
			statecheck.ExpectKnownValue(allMembers, tfjsonpath.New("observer"), knownvalue.StringExact("n1")),
			statecheck.ExpectKnownValue(allMembers, tfjsonpath.New("endpoints"),
				names("127.0.0.1:7946", "[2001:db8::1]:7947", "10.0.0.2:7946")),
			statecheck.ExpectKnownValue(allMembers, tfjsonpath.New("members").AtSliceIndex(1), knownvalue.ObjectExact(map[string]knownvalue.Check{
				"name":     knownvalue.StringExact("web-1"),
				"address":  knownvalue.StringExact("2001:db8::1"),
				"port":     knownvalue.Int64Exact(7947),
				"status":   knownvalue.StringExact("alive"),
				"protocol": knownvalue.Int64Exact(5),
				"services": names("web"),
				"tags": knownvalue.MapExact(map[string]knownvalue.Check{
					"role": knownvalue.StringExact("web"), "zone": knownvalue.StringExact("a"),
				}),
			})),
			statecheck.ExpectKnownValue("terraform_data.each", tfjsonpath.New("output"), knownvalue.ObjectExact(map[string]knownvalue.Check{
				"n1":    knownvalue.StringExact("127.0.0.1 7946 -"),
				"web-1": knownvalue.StringExact("2001:db8::1 7947 web"),
				"web-2": knownvalue.StringExact("10.0.0.2 7946 web"),
			})),
		},
	})
}

// The agent returns the members in a different order each time. The digest must stay the same.
func TestAccMembersDigest(t *testing.T) {
	t.Parallel()
	agent := fleet(t)
	config := provided(agent, readMembers+`
resource "terraform_data" "x" {
  triggers_replace = data.gossip_members.all.digest
}
`)
	differs := statecheck.CompareValue(compare.ValuesDiffer())
	digest := func() statecheck.StateCheck { return differs.AddStateValue(allMembers, tfjsonpath.New("digest")) }
	apply(t,
		resource.TestStep{Config: config, ConfigStateChecks: []statecheck.StateCheck{digest()}},
		resource.TestStep{Config: config, PlanOnly: true},
		resource.TestStep{
			PreConfig: func() {
				agent.SetMembers(fakeMember("web-2", "10.0.0.2", 7946, "alive", map[string]string{"role": "web", "zone": "c"}))
			},
			Config: config,
			ConfigPlanChecks: resource.ConfigPlanChecks{PreApply: []plancheck.PlanCheck{
				plancheck.ExpectResourceAction("terraform_data.x", plancheck.ResourceActionReplace),
			}},
			ConfigStateChecks: []statecheck.StateCheck{digest()},
		},
	)
}

// A plan can read a thousand members, and a second one has no changes.
func TestAccThousandMembers(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "")
	var others []api.Member
	for i := range 999 {
		others = append(others, fakeMember(fmt.Sprintf("web-%03d", i), fmt.Sprintf("10.0.%d.%d", i/250, i%250+1), 7946, "alive",
			map[string]string{"role": "web", "port": "8080", "dc": "east", "release": "2026.11.1"}))
	}
	agent.SetMembers(others...)
	config := provided(agent, readMembers+"\noutput \"digest\" {\n  value = data.gossip_members.all.digest\n}\n")
	apply(t,
		resource.TestStep{Config: config, Check: resource.TestCheckResourceAttr("data.gossip_members.all", "total", "1000")},
		resource.TestStep{Config: config, PlanOnly: true},
	)
}
