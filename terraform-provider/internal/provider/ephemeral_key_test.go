package provider

import (
	"encoding/base64"
	"testing"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6"

	"github.com/gossip/gossip/agent/agenttest/loopback"
)

// The ephemeral key has the requested length and a fingerprint. It is different each time, and
// needs no agent.
func TestEphemeralKey(t *testing.T) {
	t.Parallel()
	s := serveAt(t, text(loopback.Addr(t)))
	seen := map[string]bool{}
	for arguments, length := range map[string]int{``: 32, `"length": 16`: 16, `"length": 24`: 24, `"length": 32`: 32} {
		request := &tfprotov6.OpenEphemeralResourceRequest{TypeName: "gossip_key", Config: jsonConfig(arguments)}
		resp, err := s.server.OpenEphemeralResource(t.Context(), request)
		if err != nil || len(resp.Diagnostics) > 0 {
			t.Fatal(err, said(resp.Diagnostics))
		}
		value, err := resp.Result.Unmarshal(s.schemas.EphemeralResourceSchemas["gossip_key"].ValueType())
		succeeds(t, err)

		got := flatten(t, value)
		key, err := base64.StdEncoding.DecodeString(got["key"])
		if err != nil || len(key) != length || seen[got["key"]] || got["key_id"] != fingerprint(t, got["key"]) {
			t.Errorf("got %v (%v), want a new key of %d bytes with its fingerprint", got, err, length)
		}
		seen[got["key"]] = true
	}
}
