package compat

import (
	"strings"
	"testing"
)

// A host leaves with one build, and returns with the other, while its only seed is gone.
func storedMembers(t *testing.T, writer, reader *build) {
	hosts := written(t, writer, func() leftover {
		seed := found(t, "n1", "prod", writer)
		invitation := seed.cli("invite").ok(t)
		var hosts []*host
		for _, name := range []string{"n2", "n3"} {
			h := blankHost(t, name)
			h.setUp(writer, "join", invitation).ok(t)
			same(t, "the stored invitation", invitation, strings.TrimSpace(read(t, h.configDir, "invitation")))
			h.start(writer)
			h.awaitReady()
			hosts = append(hosts, h)
		}
		returning, other := hosts[0], hosts[1]
		returning.await("members -status=alive", "n3")
		for _, h := range []*host{seed, returning} {
			h.cli("leave").ok(t)
			other.await("members -status=left", h.name)
		}
		return leftover{hosts: hosts}
	}).hosts

	returning, other := hosts[0], hosts[1]
	changeAll(reader, other, returning)
	returning.awaitReady()
}
