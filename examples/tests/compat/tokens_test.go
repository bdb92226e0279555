package compat

import (
	"strings"
	"testing"
)

// An agent of the last release that does not accept the tokens of the cluster stores and forwards
// them, and lets no client change them.
func TestMixedClusterTokens(t *testing.T) {
	t.Parallel()
	hosts := newCluster(t, nil, tree, previous)
	current, earlier := hosts[0], hosts[1]
	current.settings = acceptTokens
	current.start(tree)
	current.cli("join", earlier.bind()).ok(t)
	current.await("kv ls")
	r := current.cli("token", "new", "kept")
	kept, revoked := r.ok(t), current.cli("token", "new", "revoked").ok(t)
	if !strings.Contains(r.stderr, "do not accept tokens of the cluster: n2") {
		t.Errorf("got %v", r)
	}
	current.cli("token", "rm", "revoked").ok(t)
	for _, line := range []string{"put _token/new x", "rm _token/kept", "rm -recursive _token/"} {
		earlier.cli(append([]string{"kv"}, strings.Fields(line)...)...)
	}
	earlier.await("kv ls _token/", "_token/kept", "_token/revoked/")
	current.await("kv verify")

	// After this rollback, only stores of the release have the tokens.
	current.settings = nil
	current.start(previous)
	earlier.settings = acceptTokens
	earlier.start(tree)
	earlier.await("members -rpc-auth "+kept, "n2")
	if r, list := earlier.cli("members", "-rpc-auth", revoked), earlier.cli("token", "ls").ok(t); r.code == 0 || strings.Contains(list, "\n") {
		t.Errorf("got %v, and the tokens %q", r, list)
	}
}
