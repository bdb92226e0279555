package compat

import (
	"strings"
	"testing"
)

// Releases store and forward the tokens of the cluster, and let no client change them.
func TestClusterTokensBesideReleases(t *testing.T) {
	t.Parallel()
	for _, release := range releases {
		parallel(t, release.name, func(t *testing.T) {
			hosts := newCluster(t, nil, tree, release)
			current, earlier := hosts[0], hosts[1]
			accepting := object{"cluster_tokens": true}
			current.settings = accepting
			current.start(tree)
			current.cli("join", earlier.bind()).ok(t)
			current.await("kv ls")
			r := current.cli("token", "new", "kept")
			kept, revoked := r.ok(t), current.cli("token", "new", "revoked").ok(t)
			if !strings.Contains(r.stderr, "do not accept tokens of the cluster: n2") {
				t.Errorf("got %v", r)
			}
			current.cli("token", "rm", "revoked").ok(t)
			if !release.has(t, "kv") {
				return
			}
			for _, line := range []string{"put _token/new x", "rm _token/kept", "rm -recursive _token/"} {
				earlier.cli(append([]string{"kv"}, strings.Fields(line)...)...)
			}
			earlier.await("kv ls _token/", "_token/kept", "_token/revoked/")
			current.await("kv verify")

			// After this rollback, only stores of the release have the tokens.
			current.settings = nil
			current.start(release)
			earlier.settings = accepting
			earlier.start(tree)
			earlier.await("members -rpc-auth "+kept, "n2")
			if r, list := earlier.cli("members", "-rpc-auth", revoked), earlier.cli("token", "ls").ok(t); r.code == 0 || strings.Contains(list, "\n") {
				t.Errorf("got %v, and the tokens %q", r, list)
			}
		})
	}
}
