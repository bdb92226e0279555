package provider

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The tests in endtoend_*_test.go run Terraform with the provider as users install it: a built
// binary in a filesystem mirror. They also run the tests of modules/.

// modules is the directory of the Terraform modules, relative to this package.
const modules = "../../../modules"

const deployment = `
terraform {
  required_providers {
    gossip = {
      source = "gossip/gossip"
    }
  }
}
variable "release" {
  type = string
}
resource "gossip_join" "this" {
  peers = ["10.0.0.2:7946"]
  wait  = { min = 2 }
}
data "gossip_members" "all" {
  depends_on = [gossip_join.this]
}
resource "gossip_event" "deploy" {
  name       = "deploy"
  payload    = var.release
  depends_on = [gossip_join.this]
}
output "members" {
  value = data.gossip_members.all.names
}
`

// These are the module's own tests with a mocked provider.
func TestModules(t *testing.T) {
	t.Parallel()
	entries, err := os.ReadDir(modules)
	if err != nil {
		t.Fatal(err)
	}
	if len(entries) == 0 {
		t.Fatalf("there is no module in %s", modules)
	}
	for _, e := range entries {
		if !e.IsDir() {
			continue
		}
		t.Run(e.Name(), func(t *testing.T) {
			t.Parallel()
			w := newWorkspace(t)
			if err := os.CopyFS(w.Dir, os.DirFS(filepath.Join(modules, e.Name()))); err != nil {
				t.Fatal(err)
			}
			for _, file := range []string{"README.md", "main.tf", "outputs.tf", "variables.tf", "versions.tf"} {
				if _, err := os.Stat(filepath.Join(w.Dir, file)); err != nil {
					t.Errorf("the module lacks %s", file)
				}
			}
			w.Run(t, "fmt", "-check", "-diff", "-recursive")
			w.Run(t, "init")
			w.Run(t, "validate")
			if e.Name() == "key-rotation" { // TestModulesForReal runs its other tests
				skipWithTofu(t, "its mocks return write-only arguments, which it then rejects")
			}
			w.Run(t, "test", "-filter=tests/mocked.tftest.hcl")
		})
	}
}

// The module's tests against an agent, with the provider that Terraform starts.
func TestClusterJoinForReal(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "")
	w := newWorkspace(t, "GOSSIP_RPC_ADDR="+agent.Addr(), `TF_VAR_peers=["10.0.0.2:7946"]`)
	if err := os.CopyFS(w.Dir, os.DirFS(filepath.Join(modules, "cluster-join"))); err != nil {
		t.Fatal(err)
	}
	w.Run(t, "init")
	out := w.Run(t, "test", "-filter=tests/real.tftest.hcl")
	if !strings.Contains(out, "2 passed, 0 failed") {
		t.Errorf("terraform test printed:\n%s", out)
	}
	if agent.Requests().Left {
		t.Error("the clean-up of the test made the agent leave")
	}
}

// This is the setup for development, without a mirror and init.
func TestDevOverrides(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "")
	w := newWorkspace(t, "GOSSIP_RPC_ADDR="+agent.Addr())
	w.UseDevOverrides(t)
	w.Write(t, "main.tf", deployment)
	out := w.Run(t, "apply", "-auto-approve", "-var", "release=v1") // without init
	if !strings.Contains(out, "Apply complete!") || len(agent.Requests().Events) != 1 {
		t.Errorf("%d events were fired, want 1; apply printed:\n%s", len(agent.Requests().Events), out)
	}
}
