package provider

import (
	"strings"
	"testing"
)

// Terraform itself decides when it plans a destruction, so only it can show how renames are detected.
func TestRenameMakesNoSecondCluster(t *testing.T) {
	t.Parallel()
	a, _ := waitingAgent(t)
	a.setDoubt(nil)
	w := newWorkspace(t, "GOSSIP_RPC_ADDR="+a.Addr())
	w.UseDevOverrides(t)
	const config = source + `
resource "gossip_invitation" "old" {
  cluster = "prod"
  lifecycle {
    create_before_destroy = true
  }
}
resource "gossip_cluster" "old" {
  invitation = gossip_invitation.old
}
`
	w.Write(t, "main.tf", config)
	w.Run(t, "apply", "-auto-approve")

	w.Write(t, "main.tf", strings.ReplaceAll(config, "old", "new"))
	out, err := w.Try(t, "apply", "-auto-approve")
	if err == nil || !strings.Contains(out, `Error: This plan destroys the gossip_invitation of "prod" and creates another`) {
		t.Errorf("a renamed invitation ended with %v:\n%s", err, out)
	}
	w.Write(t, "main.tf", strings.ReplaceAll(config, `"gossip_cluster" "old"`, `"gossip_cluster" "new"`))
	out, err = w.Try(t, "apply", "-auto-approve")
	if err == nil || !strings.Contains(out, `Error: This plan destroys the gossip_cluster of "prod" and creates another`) {
		t.Errorf("a renamed cluster ended with %v:\n%s", err, out)
	}

	w.Write(t, "main.tf", config)
	w.Run(t, "apply", "-auto-approve", "-replace=gossip_invitation.old")
	wantFoundings(t, a, 1)
}
