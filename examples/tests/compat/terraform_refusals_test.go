//go:build long

package compat

import (
	"fmt"
	"strings"
	"testing"
)

// The last release has created resources that a plan now refuses to create. Their state needs no change.
func TestTerraformStateWithRefusedValues(t *testing.T) {
	t.Parallel()
	hosts := newCluster(t, nil, previous)
	addShop(hosts...)
	dir := hosts[0].workspace("shop.tf")
	write(t, dir, "refused.tf", fmt.Sprintf(`
resource "gossip_entry" "slash" {
  key   = "/shop/x"
  value = "v"
}
resource "gossip_event" "large" {
  name    = "large"
  payload = %q
  wait    = { timeout = "0s" }
}
`, strings.Repeat("x", 475)))
	previous.terraform(t, dir, "apply", "-auto-approve", "-var=release=v1").ok(t, "3 added")
	tree.terraform(t, dir, "plan", "-detailed-exitcode", "-var=release=v1").ok(t, "No changes")
}
