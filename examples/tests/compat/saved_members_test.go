package compat

import (
	"strings"
	"testing"
)

// A host leaves with a release, and returns with this tree, while its only seed is gone. A rollback must
// start with the files of this tree.
func TestInvitedHostOutlivesItsSeed(t *testing.T) {
	t.Parallel()
	for _, release := range releasesWith(t, "invite") {
		parallel(t, release.name, func(t *testing.T) {
			seed := found(t, "n1", "prod", release)
			invitation := strings.TrimSpace(seed.cli("invite").ok(t))
			var hosts []*host
			for _, name := range []string{"n2", "n3"} {
				h := blankHost(t, name)
				h.setUp(tree, "join", invitation).ok(t)
				same(t, "the stored invitation", invitation, strings.TrimSpace(read(t, h.configDir, "invitation")))
				h.start(release)
				h.awaitReady()
				hosts = append(hosts, h)
			}
			returning, other := hosts[0], hosts[1]
			returning.await("members -status=alive", "n3")
			for _, h := range []*host{seed, returning} {
				h.cli("leave").ok(t)
				other.await("members -status=left", h.name)
			}
			for _, b := range []*build{tree, release} {
				returning.start(b)
				returning.awaitReady()
				returning.await("members -status=alive", "n3")
				other.await("members -status=alive", "n2")
			}
		})
	}
}
