package provider

import (
	"path/filepath"
	"strings"
	"testing"
)

// If the agent's address comes from a resource that will be replaced, a plan works, even if the
// state has resources of the agent.
func TestUnknownAddressWithState(t *testing.T) {
	t.Parallel()
	const primary = "MDEyMzQ1Njc4OTAxMjM0NQ=="
	agent := newFakeAgent(t, "n1", "")
	agent.BecomeOurs()
	agent.SetKeys(1, primary, map[string]int{primary: 1})
	w := newWorkspace(t)
	w.Write(t, "main.tf", source+`
variable "host" {
  type = string
}
resource "terraform_data" "host" {
  input            = "`+agent.Addr()+`"
  triggers_replace = var.host
}
provider "gossip" {
  address = terraform_data.host.output
}
resource "gossip_tags" "t" {
  tags = { role = "web" }
}
resource "gossip_join" "j" {
  peers = ["10.0.0.2:7946"]
}
resource "gossip_key" "k" {
  key_wo         = "AAECAwQFBgcICQoLDA0ODw=="
  key_wo_version = 1
}
resource "gossip_primary_key" "p" {
  key_id = "`+fingerprint(t, primary)+`"
}
`)
	w.Run(t, "init")
	w.Run(t, "apply", "-auto-approve", "-var=host=1")
	if out := w.Run(t, "apply", "-auto-approve", "-var=host=2"); !strings.Contains(out, "1 added, 0 changed, 1 destroyed") {
		t.Errorf("apply printed:\n%s", out)
	}
}

// The example of the module cluster-join: a change that cannot add members deploys nothing.
func TestClusterJoinDeploysOnlyForNewMembers(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "")
	agent.SetMembers(fakeMember("n4", "10.0.0.4", 7946, "alive", nil), fakeMember("n5", "fd00::5", 7946, "alive", nil),
		fakeMember("n6", "10.0.0.6", 7000, "alive", nil))
	w := newWorkspace(t, "GOSSIP_RPC_ADDR="+agent.Addr())
	root, err := filepath.Abs(modules)
	if err != nil {
		t.Fatal(err)
	}
	w.Write(t, "main.tf", source+`
variable "timeout" {
  type = string
}
variable "peers" {
  type = set(string)
}
module "cluster" {
  source  = "`+filepath.Join(root, "cluster-join")+`"
  peers   = var.peers
  timeout = var.timeout
}
resource "gossip_event" "deploy" {
  name     = "deploy"
  triggers = { members = module.cluster.digest }
}
`)
	w.Run(t, "init")
	for _, tt := range []struct {
		timeout, peers string
		events         int
	}{
		{"1m", `["10.0.0.2:7946"]`, 1},
		{"2m", `["10.0.0.2:7946"]`, 1},
		{"2m", `["10.0.0.2:7946","10.0.0.3:7946"]`, 2},                               // members joined
		{"2m", `["10.0.0.2:7946","10.0.0.4","[FD00:0::5]:7946","10.0.0.6:7000"]`, 2}, // one peer less, and members as peers
		{"2m", `["10.0.0.2:7946","10.0.0.6"]`, 3},                                    // another port than that of the member
	} {
		out := w.Run(t, "apply", "-auto-approve", "-var=timeout="+tt.timeout, "-var=peers="+tt.peers)
		if n := len(agent.Requests().Events); n != tt.events {
			t.Errorf("with timeout %s and peers %s, %d events were fired, want %d:\n%s", tt.timeout, tt.peers, n, tt.events, out)
		}
	}
}
