package provider

import (
	"encoding/base64"
	"strings"
	"testing"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
)

// A plan rejects exactly the values that the agent rejects, and does not show them.
func TestEntrySizeIsValidated(t *testing.T) {
	t.Parallel()
	node := agenttest.Start(t, "n1", nil)
	c := agenttest.Dial(t, node)
	s := newServed(t)
	s.configure(map[string]tftypes.Value{"address": text(node.RPCAddr())})
	for value, fits := range map[string]bool{
		strings.Repeat("é", 256<<10):       true,
		strings.Repeat("é", 256<<10) + "x": false,
		strings.Repeat("é", 300_000):       false,
	} {
		if _, err := c.KVWrite(t.Context(), api.KVWrite{Key: "k", Value: []byte(value)}); (err == nil) != fits {
			t.Errorf("the agent answers %d bytes with %v", len(value), err)
		}
		for name, set := range map[string]map[string]tftypes.Value{
			"value":        {"value": text(value)},
			"value_base64": {"value_base64": text(base64.StdEncoding.EncodeToString([]byte(value)))},
			"value_wo":     {"value_wo": text(value), "value_wo_version": text("1")},
		} {
			set["key"] = text("k")
			resp, err := s.server.ValidateResourceConfig(t.Context(), &tfprotov6.ValidateResourceConfigRequest{
				TypeName: "gossip_entry", Config: s.value(s.schemas.ResourceSchemas["gossip_entry"].Block, set),
				ClientCapabilities: &tfprotov6.ValidateResourceConfigClientCapabilities{WriteOnlyAttributesAllowed: true},
			})
			if err != nil {
				t.Fatal(err)
			}
			if got := said(resp.Diagnostics); fits && got != "" || !fits && !strings.Contains(got, "at most 512 KiB") || len(got) > 500 {
				t.Errorf("%s of %d bytes: got %.600q", name, len(value), got)
			}
		}
	}
}
