package provider

import (
	"strings"
	"testing"

	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/terraform-provider/internal/keyid"
)

func TestRefreshWithoutAgentKeepsTheState(t *testing.T) {
	t.Parallel()
	a := agenttest.Start(t, "n1", func(cfg *agent.Config) { cfg.KeyringFile = agenttest.KeyringFile(t, numberedKey(0)) })
	id, _ := keyid.Of(numberedKey(0))
	for kind, arguments := range map[string]map[string]tftypes.Value{
		"gossip_entry":            {"key": text("k"), "value": text("v")},
		"gossip_external_service": {"node": text("rds"), "name": text("db"), "address": text("127.0.0.1")},
		"gossip_key":              {"key_wo": text(numberedKey(1)), "key_wo_version": text("1")},
		"gossip_primary_key":      {"key_id": text(id)},
		"gossip_tags":             {"tags": tftypes.NewValue(tftypes.Map{ElementType: tftypes.String}, map[string]tftypes.Value{"a": text("b")})},
	} {
		c := newCore(t, kind, a.RPCAddr())
		c.succeeds(block{arguments: arguments})
		before := c.state["this"].value
		c.address = loopback.Addr(t)
		c.succeeds(block{arguments: arguments})
		if now := c.state["this"].value; !now.Equal(before) || !strings.Contains(c.warnings.String(), "last known state") {
			t.Errorf("%s has the state %v, and the warnings %q", kind, now, &c.warnings)
		}
	}
}

func TestImportWithoutAgentFails(t *testing.T) {
	t.Parallel()
	key, _ := keyid.Of(numberedKey(0))
	for kind, id := range map[string]string{
		"gossip_deploy": "web", "gossip_entry": "k", "gossip_external_service": "rds/db", "gossip_join": "n1",
		"gossip_key": key, "gossip_primary_key": importedPrimary, "gossip_tags": "n1",
	} {
		_, errs := newCore(t, kind, loopback.Addr(t)).tryImport(id)
		if !strings.Contains(errs, "Check that the agent is running") {
			t.Errorf("the errors of %s are %q", kind, errs)
		}
	}
}

// Only a resource that has left something on the agent needs it to be destroyed.
func TestDestroyWithoutAgent(t *testing.T) {
	t.Parallel()
	agent, key, primary := newKeyCores(t)
	tags := newCore(t, "gossip_tags", agent.Addr())
	key.applies(toCreate, keyOf(firstKey, "1"))
	primary.applies(toCreate, primaryOf(t, oldKey))
	tags.applies(toCreate, `"tags": {"role": "web"}`)

	agent.Stop()
	primary.destroys()
	for _, c := range []*core{key, tags} {
		wantError(t, c.apply(nil), "Check that the agent is running")
		if len(c.state) != 1 {
			t.Errorf("%s is no longer in the state", c.kind)
		}
	}
}
