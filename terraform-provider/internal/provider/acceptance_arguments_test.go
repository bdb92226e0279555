//go:build long

package provider

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hashicorp/terraform-plugin-testing/helper/resource"
	"github.com/hashicorp/terraform-plugin-testing/plancheck"

	"github.com/gossip/gossip/agent/api"
)

// If the address comes from a resource of the same run, resources can be planned, and data sources
// return an error with advice.
func TestAccProviderUnknownAddress(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "")
	config := fmt.Sprintf(`
resource "terraform_data" "agent" {
  input = %q
}
provider "gossip" {
  address = terraform_data.agent.output
}
`, agent.Addr())
	apply(t,
		resource.TestStep{Config: config + readMembers, ExpectError: saying("address is not known yet")},
		resource.TestStep{
			Config: config + "resource \"gossip_event\" \"e\" {\n  name = \"deploy\"\n}\n",
			Check:  resource.TestCheckResourceAttr("gossip_event.e", "fired_by", "n1"),
		},
	)
}

// Two texts for the same duration are equal, in all arguments.
func TestAccDurationsWrittenOtherwise(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "")
	answering(agent, map[string]string{"n1": "ok"})
	config := func(minute string) string {
		return provided(agent, `
locals {
  minute = "`+minute+`"
}
resource "gossip_event" "deploy" {
  name     = "deploy"
  gate     = { query = "q", min_responses = 1, timeout = local.minute, query_timeout = local.minute, interval = local.minute }
  timeouts = { create = local.minute, delete = local.minute }

  depends_on = [gossip_join.j]
}
resource "gossip_query" "q" {
  name          = "q"
  query_timeout = local.minute
  timeouts      = { create = local.minute }
  depends_on    = [gossip_join.j]
}
resource "gossip_barrier" "b" {
  min_alive  = 1
  stable_for = "0s"
  timeouts   = { create = local.minute }
}
resource "gossip_join" "j" {
  peers    = ["10.0.0.2:7946"]
  wait     = { min = 1, poll = local.minute }
  timeouts = { create = local.minute }
}
`)
	}
	apply(t,
		resource.TestStep{Config: config("1m"), Check: asked(agent, 1)},
		resource.TestStep{Config: config("60s"), PlanOnly: true},
		resource.TestStep{Config: config("1m0s"), ConfigPlanChecks: planned(plancheck.ResourceActionNoop, deploy)},
		resource.TestStep{Config: config("61s"), ConfigPlanChecks: planned(plancheck.ResourceActionUpdate, deploy), Check: asked(agent, 2)},
	)
}

// This tests the provider block, nested arguments and functions with Terraform, and a variable that
// is not set.
func TestAccNullElements(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "")
	agent.Answer(func(api.QueryRequest) map[string]string { return map[string]string{"n1": "ok"} })
	config := func(zone, more string) string {
		return `
provider "gossip" {
  addresses = [null, "` + agent.Addr() + `"]
}
variable "zone" {
  type    = string
  default = ` + zone + `
}
resource "gossip_tags" "t" {
  tags = { "svc:web" = "8080", zone = var.zone` + more + ` }
}
resource "gossip_event" "e" {
  name     = "deploy"
  triggers = { zone = var.zone }
  gate     = { query = "deployed", filter_tags = { zone = var.zone }, min_percent = 1 }
}
`
	}
	apply(t,
		resource.TestStep{Config: config("null", ""), Check: tagged(agent, "svc:web=8080")},
		resource.TestStep{Config: config("null", ""), PlanOnly: true},
		resource.TestStep{Config: config("null", ", dc = null"), PlanOnly: true}, // it means the same
		resource.TestStep{Config: strings.ReplaceAll(config(`"a"`, ""), "filter_tags = { zone = var.zone }", "filter_tags = {}"), Check: tagged(agent, "svc:web=8080 zone=a")},
		resource.TestStep{Config: config("null", ""), Check: tagged(agent, "svc:web=8080")},
		resource.TestStep{Config: strings.ReplaceAll(config("null", ""), `"svc:web" = "8080",`, ""), Check: tagged(agent, "")},
		resource.TestStep{Config: strings.ReplaceAll(config("null", ""), `"svc:web" = "8080",`, ""), PlanOnly: true},
	)
}

// A run that does not use the agent works without one.
func TestAccProviderDialsNobodyUnasked(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "")
	apply(t, resource.TestStep{Config: provided(agent, "resource \"terraform_data\" \"x\" {}\n")})
	if n := agent.Calls("handshake"); n != 0 {
		t.Errorf("the agent was dialled %d times, want never", n)
	}
}
