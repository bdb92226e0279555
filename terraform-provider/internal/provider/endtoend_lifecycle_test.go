//go:build unix

package provider

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
)

// The tests of this file use each resource and each data source once with Terraform. Tests with
// [core] check their rules.

// lifeRows has the arguments of each resource. A change of var.n updates all of them.
var lifeRows = map[string]string{
	"gossip_barrier": `min_alive = 2` + lifeTimeouts,
	"gossip_cluster": `provider = gossip.fake
		invitation = { cluster = "prod", store_id = "` + fakeStore + `", imported = false }` + lifeTimeouts,
	"gossip_deploy": `service = "web"
		release = "v${var.n}"
		drain = "0s"
		watch = "0s"`,
	"gossip_entry": `key = "k"
		value = var.n`,
	"gossip_event": `name = "deploy"
		wait = {}` + lifeTimeouts,
	"gossip_external_service": `node = "rds"
		name = "db"
		address = "db.invalid"
		port = var.n`,
	"gossip_invitation": `cluster = "prod"
		seeds = ["seed-${var.n}.invalid"]`,
	"gossip_join": `peers = [terraform_data.peer.output]
		triggers = { boot = var.n }`,
	"gossip_key": `key_wo = "` + firstKey + `"
		key_wo_version = var.n`,
	"gossip_primary_key": `key_id = provider::gossip::key_id("` + oldKey + `")` + lifeTimeouts,
	"gossip_query": `name = "load"
		min_responses = 2
		query_timeout = "${var.n}m"`,
	"gossip_tags": `tags = { zone = var.n }`,
}

const lifeTimeouts = "\ntimeouts = { create = \"${var.n}m\" }"

// Each resource is created, updated and destroyed, and has no change in between.
func TestLifeOfEachResource(t *testing.T) {
	t.Parallel()
	w := newWorkspace(t)
	w.UseDevOverrides(t)
	agents := agenttest.Cluster(t, "web", 2, func(_ int, cfg *agent.Config) {
		cfg.KeyringFile = agenttest.KeyringFile(t, oldKey)
		cfg.EventHandlers = []string{"entry:" + api.DeployKey("web") + "=true", "user:deploy=true", "query:load=echo 1"}
	})
	r := release{workspace: w, t: t, addr: agents[0].RPCAddr(), client: agenttest.Dial(t, agents[0])}
	deployed{r}.register(agents[0])
	fake, _ := waitingAgent(t)
	fake.setDoubt(nil)

	w.Write(t, "main.tf", source+fmt.Sprintf(`
variable "n" {}
provider "gossip" { address = %q }
provider "gossip" {
  alias   = "fake"
  address = %q
}
resource "terraform_data" "peer" { input = %q }
`, r.addr, fake.Addr(), agents[1].GossipAddr()))
	for kind, arguments := range lifeRows {
		if joinNeeds[strings.TrimPrefix(kind, "gossip_")] != noJoin {
			arguments += "\ndepends_on = [gossip_join.this]"
		}
		w.Write(t, kind+".tf", fmt.Sprintf("resource %q \"this\" {\n%s\n}\n", kind, arguments))
	}
	all := len(lifeRows) + 1 // with terraform_data

	r.expect(applyNow+" -var=n=1", fmt.Sprintf("Resources: %d added, 0 changed, 0 destroyed", all))
	r.expect("plan -var=n=1", "No changes")
	succeeds(t, checkEntry(t, r.client, "k", "1"))

	r.expect(applyNow+" -var=n=2", fmt.Sprintf("Resources: 0 added, %d changed, 0 destroyed", len(lifeRows)))
	r.expect("plan -var=n=2", "No changes")
	succeeds(t, checkEntry(t, r.client, "k", "2"))

	r.expect("destroy -auto-approve -var=n=2", fmt.Sprintf("Resources: %d destroyed", all))
	succeeds(t, checkEntry(t, r.client, "k", ""))
}

func TestEachResourceHasALife(t *testing.T) {
	t.Parallel()
	for kind := range schemas(t).ResourceSchemas {
		if lifeRows[kind] == "" {
			t.Errorf("lifeRows has no row %s", kind)
		}
	}
}

// readRows has the arguments of each data source and ephemeral resource, and a condition for its
// result.
var readRows = map[string]struct{ arguments, condition string }{
	"data.gossip_agent":       {``, `self.name == "n1"`},
	"data.gossip_coordinates": {``, `length(self.nearest) == 0`},
	"data.gossip_entries":     {``, `self.values.k == "v"`},
	"data.gossip_keyring":     {``, `self.consistent`},
	"data.gossip_member":      {`name = "n1"`, `self.status == "alive"`},
	"data.gossip_members":     {``, `self.by_name.n1.tags.zone == "a"`},
	"data.gossip_service":     {`name = "web"`, `self.endpoints[0] == "127.0.0.1:80"`},
	"data.gossip_services":    {``, `self.names[0] == "web"`},
	"ephemeral.gossip_key":    {`length = 24`, `length(self.key) == 32`},
}

func TestReadOfEachDataSource(t *testing.T) {
	t.Parallel()
	w := release{workspace: newWorkspace(t), t: t}
	w.UseDevOverrides(t)
	a := agenttest.Start(t, "n1", func(cfg *agent.Config) {
		cfg.EncryptKey, cfg.Tags = oldKey, tagMap("svc:web=80 zone=a")
	})
	writeEntry(t, agenttest.Dial(t, a), "k", "v")()

	var config strings.Builder
	fmt.Fprintf(&config, "%sprovider \"gossip\" { address = %q }\n", source, a.RPCAddr())
	for address, row := range readRows {
		mode, kind, _ := strings.Cut(address, ".")
		fmt.Fprintf(&config, `%s %q "this" {
  %s
  lifecycle {
    postcondition {
      condition     = %s
      error_message = "The result is wrong."
    }
  }
}
`, mode, kind, row.arguments, row.condition)
	}
	w.Write(t, "main.tf", config.String())
	w.expect(applyNow, "Apply complete")
}

func TestEachDataSourceIsRead(t *testing.T) {
	t.Parallel()
	for mode, kinds := range map[string]map[string]*tfprotov6.Schema{
		"data": schemas(t).DataSourceSchemas, "ephemeral": schemas(t).EphemeralResourceSchemas,
	} {
		for kind := range kinds {
			if _, ok := readRows[mode+"."+kind]; !ok {
				t.Errorf("readRows has no row %s.%s", mode, kind)
			}
		}
	}
}
