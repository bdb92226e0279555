package compat

import (
	"path/filepath"
	"strings"
	"testing"
)

// TestRebuiltCopyMeetsRelease rebuilds a cluster of the last release, which then returns with newer
// entries.
func TestRebuiltCopyMeetsRelease(t *testing.T) {
	t.Parallel()
	for _, saver := range []*build{previous, tree} {
		parallel(t, "backup of "+saver.name, func(t *testing.T) {
			original, file := found(t, "n1", "prod", previous), filepath.Join(tempDir(t), "backup")
			change := func(lines ...string) {
				for _, line := range lines {
					original.cli(strings.Fields(line)...).ok(t)
				}
			}
			view := func(h *host) string {
				return h.client(previous, "kv", "export").ok(t) + h.client(previous, "token", "ls").ok(t)
			}
			change("kv put same 1", "kv put changed 1", "kv put deleted 1", "kv protect freed", "failover set web -to=us", "token new ci")
			original.client(saver, "backup", file).ok(t)
			change("kv put changed 2", "kv rm deleted", "kv unprotect freed", "failover rm web", "token rm ci")
			token, want := original.cli("token", "new", "-level=write", "ci").ok(t), view(original)
			original.stop()

			h := blankHost(t, "new-1")
			h.setUp(tree, "restore", "-yes", file).ok(t)
			h.start(tree)
			h.cli("restore", "-found", "-yes", file).ok(t)
			h.cli("kv", "get", "deleted").ok(t, "1")
			original.start(previous)
			original.cli("join", h.bind()).ok(t)
			h.await("kv verify")
			for _, member := range []*host{original, h} {
				same(t, "the entries and tokens of "+member.name, want, view(member))
				member.await("members -rpc-auth "+token, "n1", "new-1")
			}
			h.cli("token", "ls", "-format=json").ok(t, `"created_by": "n1"`)
		})
	}
}
