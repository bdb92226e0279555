//go:build long

package provider

import (
	"fmt"
	"regexp"
	"testing"

	"github.com/hashicorp/terraform-plugin-testing/helper/resource"
	"github.com/hashicorp/terraform-plugin-testing/plancheck"
	"github.com/hashicorp/terraform-plugin-testing/terraform"

	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
)

// TestAccExternalService: the service follows the configuration, also after other clients have changed it.
func TestAccExternalService(t *testing.T) {
	t.Parallel()
	a := agenttest.Start(t, "external-1", nil)
	c := agenttest.Dial(t, a)
	const (
		address = "gossip_external_service.db"
		moved   = "moved {\n  from = " + address + "\n  to = gossip_external_service.renamed\n}\n"
	)
	config := func(label, node, arguments string) string {
		return fmt.Sprintf("provider \"gossip\" {\n  address = %q\n}\nresource \"gossip_external_service\" %q {\n"+
			"  node = %q\n  name = \"db\"\n  address = \"db.invalid\"\n  %s\n}\n", a.RPCAddr(), label, node, arguments)
	}
	has := func(want string) resource.TestCheckFunc {
		return func(*terraform.State) error {
			nodes, _, err := c.Nodes(t.Context())
			got := ""
			for _, one := range api.Candidates(nodes, service.Selector{}) {
				got += fmt.Sprint(one.Instance.Address, " ", one.Instance.Port, " ", one.Instance.Weight, " ", one.Instance.Tags, " ", one.Instance.Meta)
			}
			if err != nil || got != want {
				return errorf("got %q, %v; want %q", got, err, want)
			}
			return nil
		}
	}
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	full, registered := config("db", "rds", "port = 5432\nweight = 2\nservice_tags = [\"v16\"]\nmeta = { env = \"prod\" }"), "db.invalid 5432 200 [v16] map[env:prod]"
	nulls := config("db", "rds", "port = 5432\nweight = 2\nservice_tags = [null, \"v16\"]\nmeta = { env = \"prod\", nothing = null }")
	apply(t,
		resource.TestStep{Config: config("db", "external-1", ""), ExpectError: regexp.MustCompile(`is\s+a\s+member`)},
		resource.TestStep{
			Config: full + readsExternal,
			Check: resource.ComposeAggregateTestCheckFunc(has(registered),
				resource.TestCheckResourceAttr("data.gossip_service.db", "endpoints.0", "db.invalid:5432"),
				resource.TestCheckResourceAttr("data.gossip_members.all", "members.#", "1")),
		},
		resource.TestStep{ResourceName: address, ImportState: true, ImportStateId: "rds/db", ImportStateVerify: true, ImportStateVerifyIdentifierAttribute: "node"},
		resource.TestStep{
			PreConfig: func() {
				_, err := c.ExternalRegister(t.Context(), api.ExternalRegisterRequest{Node: "rds", Definition: []byte(`{"name": "db", "address": "::1"}`)})
				must(err)
			},
			Config: full, ConfigPlanChecks: planned(plancheck.ResourceActionUpdate, address), Check: has(registered),
		},
		resource.TestStep{
			PreConfig: func() { must(c.ExternalDeregister(t.Context(), api.ExternalDeregisterRequest{Node: "rds"})) },
			Config:    nulls, ConfigPlanChecks: planned(plancheck.ResourceActionCreate, address), Check: has(registered),
		},
		resource.TestStep{Config: config("renamed", "rds", ""), ExpectError: saying("and creates another")},
		resource.TestStep{Config: config("renamed", "rds", "service_tags = []") + moved, Check: has("db.invalid 0 100 [] map[]")},
	)
	if err := has("")(nil); err != nil {
		t.Error("after destroy:", err)
	}
}

const readsExternal = `
data "gossip_service" "db" {
  name       = "db"
  depends_on = [gossip_external_service.db]
}
data "gossip_members" "all" {
  depends_on = [gossip_external_service.db]
}
`
