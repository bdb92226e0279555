//go:build long

package provider

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestLifeOfAConfiguration(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "open-sesame")
	w := newWorkspace(t, "GOSSIP_RPC_ADDR="+agent.Addr(), "GOSSIP_RPC_AUTH=open-sesame")
	w.Write(t, "main.tf", deployment)
	w.Run(t, "init")
	w.Run(t, "validate")
	w.Run(t, "apply", "-auto-approve", "-var", "release=v1")
	if out := w.Run(t, "output", "-json", "members"); strings.TrimSpace(out) != `["n1","peer-10.0.0.2:7946"]` {
		t.Errorf("members are %s", out)
	}
	w.Run(t, "plan", "-detailed-exitcode", "-var", "release=v1") // fails if there is any change
	w.Run(t, "apply", "-auto-approve", "-var", "release=v2")
	w.Run(t, "apply", "-auto-approve", "-var", "release=v2", "-replace=gossip_event.deploy")
	agent.Stop()
	// If the agent is down, data sources cannot be read, so the state is used.
	w.Run(t, "destroy", "-auto-approve", "-refresh=false", "-var", "release=v2")
	var got []string
	for _, e := range agent.Requests().Events {
		got = append(got, e.Name+" "+string(e.Payload))
	}
	if want := "deploy v1, deploy v2, deploy v2"; strings.Join(got, ", ") != want {
		t.Errorf("events fired are %q, want %q", got, want)
	}
}

// This creates a resource for each member with by_name.
func TestForEachMember(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "")
	agent.SetMembers(fakeMember("n2", "10.0.0.2", 7946, "alive", nil))
	w := newWorkspace(t, "GOSSIP_RPC_ADDR="+agent.Addr())
	w.Write(t, "main.tf", source+`
data "gossip_members" "all" {}
resource "terraform_data" "each" {
  for_each = data.gossip_members.all.by_name
  input    = "${each.value.address}:${each.value.port}"
}
output "made" {
  value = { for name, made in terraform_data.each : name => made.output }
}
`)
	w.Run(t, "init")
	w.Run(t, "apply", "-auto-approve")
	w.Run(t, "plan", "-detailed-exitcode") // fails if there is any change
	if out := w.Run(t, "output", "-json", "made"); strings.TrimSpace(out) != `{"n1":"127.0.0.1:7946","n2":"10.0.0.2:7946"}` {
		t.Errorf("made %s", out)
	}
	agent.SetMembers()
	if out := w.Run(t, "apply", "-auto-approve"); !strings.Contains(out, "0 added, 0 changed, 1 destroyed") {
		t.Errorf("with a member gone, apply printed:\n%s", out)
	}
}

// Terraform generates a valid configuration for imported resources. Applying it changes nothing.
func TestGeneratedConfiguration(t *testing.T) {
	t.Parallel()
	const primary = "MDEyMzQ1Njc4OTAxMjM0NQ=="
	agent := newFakeAgent(t, "n1", "")
	agent.BecomeOurs()
	agent.SetMembers(fakeMember("n2", "10.0.0.2", 7946, "alive", nil))
	agent.SetTags(map[string]string{"role": "web"})
	agent.SetKeys(2, primary, map[string]int{primary: 2})
	w := newWorkspace(t, "GOSSIP_RPC_ADDR="+agent.Addr())
	w.Write(t, "main.tf", source+`
import {
  to = gossip_key.k
  id = "`+fingerprint(t, primary)+`"
}
import {
  to = gossip_join.j
  id = "n1"
}
import {
  to = gossip_tags.t
  id = "n1:role"
}
import {
  to = gossip_primary_key.p
  id = "primary"
}
`)
	w.Run(t, "init")
	w.Run(t, "plan", "-generate-config-out="+filepath.Join(w.Dir, "generated.tf"))
	if out := w.Run(t, "apply", "-auto-approve"); !strings.Contains(out, "4 imported, 0 added, 0 changed, 0 destroyed") {
		t.Errorf("apply printed:\n%s", out)
	}
	w.Run(t, "plan", "-detailed-exitcode") // fails if there is any change
}
