package provider

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
)

// Import blocks import existing objects: nothing is replaced, no key is changed, and the next plan
// is empty.
func TestImportBlocks(t *testing.T) {
	t.Parallel()
	const primary, key = "MDEyMzQ1Njc4OTAxMjM0NQ==", "AAECAwQFBgcICQoLDA0ODw=="
	agent := newFakeAgent(t, "n1", "")
	agent.BecomeOurs()
	agent.SetMembers(fakeMember("n2", "10.0.0.2", 7946, "alive", nil))
	agent.SetTags(map[string]string{"role": "web", "dc": "east"})
	agent.SetKeys(2, primary, map[string]int{primary: 2, key: 2})
	w := newWorkspace(t, "GOSSIP_RPC_ADDR="+agent.Addr())
	w.Write(t, "main.tf", source+fmt.Sprintf(`
import {
  to = gossip_key.k
  id = %q
}
import {
  to = gossip_join.j
  id = %q
}
import {
  to = gossip_tags.t
  id = "n1:role"
}
import {
  to = gossip_primary_key.p
  id = "primary"
}
resource "gossip_key" "k" {
  key_wo         = %q
  key_wo_version = 1
}
resource "gossip_join" "j" {
  peers = ["10.0.0.2:7946"]
}
resource "gossip_tags" "t" {
  tags = { role = "web" }
}
resource "gossip_primary_key" "p" {
  key_id = %q
}
`, fingerprint(t, key), "n1", key, fingerprint(t, primary)))
	w.Run(t, "init")
	if out := w.Run(t, "apply", "-auto-approve"); !strings.Contains(out, "4 imported, 0 added, 1 changed, 0 destroyed") {
		t.Errorf("apply printed:\n%s", out)
	}
	w.Run(t, "plan", "-detailed-exitcode") // fails if there is any change
	if changes, joins := agent.Requests().KeyChanges, agent.Calls(api.CommandJoin); len(changes) != 0 || joins != 0 {
		t.Errorf("keys were changed: %v; the agent joined %d times, want none", changes, joins)
	}
}
