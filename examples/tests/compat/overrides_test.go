package compat

import (
	"strings"
	"testing"
)

// TestCheckBeforeUpgradeFindsOverride runs the check of the package beside the previous release, which
// ignores a later false.
func TestCheckBeforeUpgradeFindsOverride(t *testing.T) {
	t.Parallel()
	h := newHost(t, "n1", newKey(), object{"cluster_tokens": true}, previous)
	off := write(t, h.dir, "off.hcl", "cluster_tokens = false")
	check := []string{"agent", "-check", "-config-file", h.configure(), "-config-file", off}

	r := h.client(tree, check...)
	if r.code != 1 || !strings.Contains(r.stderr, "n1.json") || !strings.Contains(r.stderr, "off.hcl") {
		t.Errorf("beside %s: got %+v", previous.name, r)
	}
	h.start(tree)
	h.client(tree, check...).ok(t)
}
