package provider

import (
	"strings"
	"testing"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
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
		c := newCore(t, kind, loopback.Addr(t))
		s := c.configure()
		resp, err := s.server.ImportResourceState(t.Context(), &tfprotov6.ImportResourceStateRequest{TypeName: kind, ID: id})
		if err != nil {
			t.Fatal(err)
		}
		var errs strings.Builder
		if !c.failed(resp.Diagnostics, &errs) {
			imported := resp.ImportedResources[0]
			c.read(s, object{value: c.decode(s, imported.State), private: imported.Private}, &errs)
		}
		if !strings.Contains(errs.String(), "Check that the agent is running") {
			t.Errorf("the errors of %s are %q", kind, &errs)
		}
	}
}
