//go:build long

package provider

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/terraform-plugin-testing/helper/resource"
	"github.com/hashicorp/terraform-plugin-testing/plancheck"
	"github.com/hashicorp/terraform-plugin-testing/terraform"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/terraform-provider/internal/session"
)

// This runs the provider against gossip agents. A single agent joins a cluster of two, gets no
// event twice, and leaves at the end.
func TestAccGossipAgents(t *testing.T) {
	t.Parallel()
	cluster := agenttest.Cluster(t, "web", 2, func(_ int, cfg *agent.Config) {
		cfg.Tags = map[string]string{"role": "web"}
	})
	loner := agenttest.Start(t, "db-1", func(cfg *agent.Config) { cfg.RPCAuth = "open-sesame" })
	events, err := agenttest.Dial(t, cluster[1]).Stream(t.Context(), "user:deploy")
	if err != nil {
		t.Fatal(err)
	}
	config := func(release string) string {
		return fmt.Sprintf(`
provider "gossip" {
  address = "tcp://%s"
  token   = "open-sesame"
}
resource "gossip_join" "db" {
  peers      = [%q, %q, %q]
  wait       = { min = 3 }
  on_destroy = "leave"
}
data "gossip_members" "web" {
  tags       = { role = "web" }
  depends_on = [gossip_join.db]
}
data "gossip_member" "db" {
  name       = "db-1"
  depends_on = [gossip_join.db]
}
resource "gossip_event" "deploy" {
  name       = "deploy"
  payload    = %q
  wait       = { timeout = "0s" } # only a stream reads it
  depends_on = [gossip_join.db]
}
`, loner.RPCAddr(), cluster[0].GossipAddr(), cluster[1].GossipAddr(), loner.GossipAddr(), release)
	}
	heard := func(want string) resource.TestCheckFunc {
		return func(*terraform.State) error {
			select {
			case record := <-events.C():
				e, ok := record.(*api.UserEventRecord)
				if !ok || e.Name != "deploy" || string(e.Payload) != want {
					return errorf("web-2 heard %+v, want deploy %s", record, want)
				}
				return nil
			case <-time.After(time.Minute):
				return errorf("web-2 did not hear of deploy %s", want)
			}
		}
	}
	apply(t,
		resource.TestStep{
			Config: config("v1"),
			Check: resource.ComposeAggregateTestCheckFunc(
				resource.TestCheckResourceAttr("gossip_join.db", "node", "db-1"),
				resource.TestCheckResourceAttr("gossip_join.db", "contacted", "2"),
				resource.TestCheckResourceAttr("data.gossip_members.web", "names.#", "2"),
				resource.TestCheckResourceAttr("data.gossip_members.web", "endpoints.0", cluster[0].GossipAddr()),
				resource.TestCheckResourceAttr("data.gossip_member.db", "endpoint", loner.GossipAddr()),
				resource.TestCheckResourceAttr("gossip_event.deploy", "fired_by", "db-1"),
				heard("v1"),
			),
		},
		resource.TestStep{Config: config("v1"), PlanOnly: true},
		resource.TestStep{
			Config:           config("v2"),
			ConfigPlanChecks: planned(plancheck.ResourceActionReplace, "gossip_event.deploy"),
			Check:            heard("v2"),
		},
	)
	agenttest.WaitMembers(t, cluster[0], 1, "left")
}

// Gossip agents support more than Serf agents: receipts, the primary key, and the reliability of
// the member list.
func TestAccGossipAgentsMore(t *testing.T) {
	t.Parallel()
	cluster := agenttest.Cluster(t, "web", 2, func(_ int, cfg *agent.Config) {
		cfg.Tags = map[string]string{"svc:web": "8080,w=50"}
		cfg.KeyringFile = agenttest.KeyringFile(t, oldKey)
		cfg.EventHandlers = []string{"user:deploy=true", "query:deployed=printf ok"}
	})
	config := func(version string) string {
		return fmt.Sprintf(`
provider "gossip" {
  address = %q
}
resource "gossip_key" "k" {
  key_wo         = %q
  key_wo_version = %q
  lifecycle {
    create_before_destroy = true
  }
}
resource "gossip_primary_key" "p" {
  key_id = gossip_key.k.key_id
}
data "gossip_keyring" "r" {
  depends_on = [gossip_primary_key.p]
}
resource "gossip_event" "deploy" {
  name     = "deploy"
  triggers = { version = %q }
  wait     = { timeout = "1m" }
  gate     = { query = "deployed", query_timeout = "1m" }
}
data "gossip_service" "web" {
  name  = "web"
  wait  = { min = 2 }
  guard = { max_view_age = "1h" }
}
data "gossip_agent" "this" {}
`, cluster[0].RPCAddr(), map[string]string{"1": firstKey, "2": secondKey}[version], version, version)
	}
	apply(t,
		resource.TestStep{
			Config: config("1"),
			Check: resource.ComposeAggregateTestCheckFunc(
				resource.TestCheckResourceAttr("data.gossip_keyring.r", "primary_id", fingerprint(t, firstKey)),
				resource.TestCheckResourceAttr("data.gossip_keyring.r", "nodes", "2"),
				resource.TestCheckResourceAttr("data.gossip_keyring.r", "consistent", "true"),
				resource.TestCheckResourceAttr("gossip_event.deploy", "receipts.%", "2"),
				resource.TestCheckResourceAttr("gossip_event.deploy", "approved.#", "2"),
				resource.TestCheckResourceAttrSet("gossip_event.deploy", "lamport_time"),
				resource.TestCheckResourceAttr("data.gossip_service.web", "instances.1.weight", "50"),
				resource.TestCheckResourceAttr("data.gossip_agent.this", "features.#", "6"),
				resource.TestCheckTypeSetElemAttr("data.gossip_agent.this", "features.*", "rollouts"),
				notKept(firstKey, oldKey),
			),
		},
		resource.TestStep{Config: config("1"), PlanOnly: true},
		resource.TestStep{
			Config: config("2"),
			Check:  resource.TestCheckResourceAttr("data.gossip_keyring.r", "primary_id", fingerprint(t, secondKey)),
		},
		resource.TestStep{ // so that destroying may remove the key
			Config: strings.Replace(config("2"), "gossip_key.k.key_id", `"`+fingerprint(t, oldKey)+`"`, 1),
		},
	)
}

// A node may return without a key that was installed in the meantime, or that it did not save. This
// is drift, and the next apply installs the key again.
func TestAccKeyReturningNode(t *testing.T) {
	t.Parallel()
	back := loopback.Addr(t)
	cluster := agenttest.Cluster(t, "web", 2, func(i int, cfg *agent.Config) {
		cfg.EncryptKey = oldKey
		if i == 1 {
			cfg.Bind = back
		}
	})
	ring := session.New(session.Config{Addrs: []string{cluster[0].RPCAddr()}, Timeout: time.Minute})
	config := fmt.Sprintf("provider \"gossip\" {\n  address = %q\n}\n", cluster[0].RPCAddr()) +
		"resource \"gossip_key\" \"k\" {\n  key_wo = \"" + firstKey + "\"\n  key_wo_version = 1\n}\n"
	everywhere := func(*terraform.State) error {
		have, err := ring.Keyring(t.Context())
		if err != nil || have.Nodes != 2 || have.Keys[fingerprint(t, firstKey)] != 2 {
			return errorf("the keyrings are %+v, %v, want the key on two nodes", have, err)
		}
		return nil
	}
	complete := resource.ComposeAggregateTestCheckFunc(everywhere, resource.TestCheckResourceAttr("gossip_key.k", "complete", "true"))
	apply(t,
		resource.TestStep{Config: config, Check: complete},
		resource.TestStep{
			PreConfig: func() {
				agenttest.Stop(t, cluster[1])
				again := agenttest.Start(t, "web-2", func(cfg *agent.Config) {
					cfg.EncryptKey = oldKey // and no keyring_file, which would have kept the other one
					cfg.Bind = back
					cfg.StartJoin = []string{cluster[0].GossipAddr()}
				})
				agenttest.WaitMembers(t, again, 2, "alive")
				agenttest.WaitMembers(t, cluster[0], 2, "alive")
			},
			Config: config, ConfigPlanChecks: planned(plancheck.ResourceActionUpdate, "gossip_key.k"), Check: complete,
		},
		resource.TestStep{Config: config, PlanOnly: true},
	)
}

// TestAccFailedKeyLeavesNothing: if a new key cannot be installed on all nodes, it is removed from
// the others.
func TestAccFailedKeyLeavesNothing(t *testing.T) {
	t.Parallel()
	cluster := agenttest.Cluster(t, "db", 2, func(_ int, cfg *agent.Config) { cfg.KeyringFile = agenttest.KeyringFile(t, oldKey) })
	agenttest.Stop(t, cluster[1])
	agenttest.WaitMembers(t, cluster[0], 1, "failed")
	apply(t, resource.TestStep{
		Config: fmt.Sprintf("provider \"gossip\" {\n  address = %q\n}\nresource \"gossip_key\" \"k\" {\n  generate = true\n"+
			"  timeouts = { create = \"2s\" }\n}\n", cluster[0].RPCAddr()),
		ExpectError: saying("db-2"),
	})
	ring, err := agenttest.Dial(t, cluster[0]).ListKeys(t.Context())
	if err != nil || len(ring.Keys) != 1 || ring.Keys[oldKey] == 0 {
		t.Errorf("the keys are %v (%v), want the old one only", ring.Keys, err)
	}
}

// If a node would be locked out, it is reported before the new key is used and before the old key
// is removed. Without this node, the key is never complete.
func TestAccKeyRotationWithoutNodes(t *testing.T) {
	t.Parallel()
	back := loopback.Addr(t)
	files := []string{agenttest.KeyringFile(t, oldKey), agenttest.KeyringFile(t, oldKey), ""}
	start := func(i int, cfg *agent.Config) {
		if cfg.KeyringFile = files[i]; i == 2 {
			cfg.EncryptKey = oldKey
		}
		if i == 1 {
			cfg.Bind = back
		}
	}
	cluster := agenttest.Cluster(t, "web", 3, start)
	client := agenttest.Dial(t, cluster[0])
	config := func(key, requireInstalled, requireUsed string) string {
		return fmt.Sprintf("provider \"gossip\" {\n  address = %q\n}\n", cluster[0].RPCAddr()) +
			strings.NewReplacer("lifecycle", "require_all = "+requireInstalled+"\n  lifecycle", "gossip_key.k.key_id", "gossip_key.k.key_id\n  require_all = "+requireUsed).
				Replace(keyBlock(key, key, "true"))
	}
	primary := func(want string) resource.TestCheckFunc {
		return func(*terraform.State) error {
			ring, err := client.ListKeys(t.Context())
			if err != nil || len(ring.PrimaryKeys) != 1 || ring.PrimaryKeys[want] == 0 {
				return errorf("the keyrings are %+v, %v, want the primary key %s", ring, err, want)
			}
			return nil
		}
	}
	unchanged := func() {
		if err := primary(oldKey)(nil); err != nil {
			t.Error(err)
		}
	}
	apply(t,
		resource.TestStep{ // installed on all, but one node has no keyring file
			Config:      config(firstKey, "true", "true"),
			ExpectError: saying("- web-3: has no keyring file"),
		},
		resource.TestStep{
			PreConfig: func() {
				unchanged()
				if err := cluster[2].Leave(t.Context()); err != nil {
					t.Error(err)
				}
				agenttest.WaitMembers(t, cluster[0], 1, "left")
				agenttest.Stop(t, cluster[1])
				agenttest.WaitMembers(t, cluster[0], 1, "failed")
			},
			Config:      config(firstKey, "true", "true"),
			ExpectError: saying("- web-2: has failed"),
		},
		resource.TestStep{
			PreConfig:   unchanged,
			Config:      config(secondKey, "false", "true"),
			ExpectError: saying("nothing was changed, because these nodes would lose contact with the cluster:\n  - web-2: has failed"),
		},
		resource.TestStep{ // the new key is used, but the first is still required to be known to all
			PreConfig:   unchanged,
			Config:      config(secondKey, "false", "false"),
			ExpectError: saying("gossip keys -force -remove KEY"),
		},
		resource.TestStep{
			PreConfig: func() {
				if _, err := client.RemoveKey(t.Context(), firstKey); err != nil {
					t.Error(err)
				}
			},
			Config: config(secondKey, "false", "false") + "data \"gossip_keyring\" \"r\" {\n  depends_on = [gossip_primary_key.p]\n}\n",
			Check: resource.ComposeAggregateTestCheckFunc(
				primary(secondKey),
				resource.TestCheckResourceAttr("gossip_key.k", "complete", "false"),
				resource.TestCheckResourceAttr("data.gossip_keyring.r", "consistent", "false"),
				resource.TestCheckResourceAttr("data.gossip_keyring.r", "missing."+fingerprint(t, secondKey)+".0", "web-2"),
			),
		},
		resource.TestStep{ // the node comes back with the keyring file of another
			PreConfig: func() {
				text, err := os.ReadFile(files[0])
				if err == nil {
					err = os.WriteFile(files[1], text, 0o600)
				}
				if err != nil {
					t.Fatal(err)
				}
				agenttest.Start(t, "web-2", func(cfg *agent.Config) {
					start(1, cfg)
					cfg.StartJoin = []string{cluster[0].GossipAddr()}
				})
				agenttest.WaitMembers(t, cluster[0], 2, "alive")
			},
			Config: config(secondKey, "true", "true"),
			Check:  resource.TestCheckResourceAttr("gossip_key.k", "complete", "true"),
		},
		resource.TestStep{ // so that destroying may remove the key
			Config: strings.ReplaceAll(config(secondKey, "true", "true"), "gossip_key.k.key_id", `"`+fingerprint(t, oldKey)+`"`),
		},
	)
}
