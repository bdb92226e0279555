package compat

import (
	"fmt"
	"strings"
	"testing"
)

// awaitAccessWarnings waits until 'gossip status' has exactly these warnings about access, each as
// "CODE SUBJECT;". They must not change its exit code.
func (h *host) awaitAccessWarnings(want string) {
	h.t.Helper()
	type status struct {
		Attention []struct{ Check, Code, Subject string }
	}
	eventually(h.t, func() error {
		r := h.cli("status", "-format=json")
		if err := r.shows("attention"); err != nil {
			return err
		}
		var got strings.Builder
		for _, p := range decode[status](h.t, r.stdout).Attention {
			if p.Check == "access" {
				got.WriteString(p.Code + " " + p.Subject + ";")
			}
		}
		if got.String() != want {
			return fmt.Errorf("%s warns of %q, want %q", h.name, &got, want)
		}
		return nil
	})
}

// TestOpenMemberIsNamed adds a host without access rules to a cluster of init, and upgrades it.
func TestOpenMemberIsNamed(t *testing.T) {
	t.Parallel()
	for _, release := range releasesSince("0.7.0") {
		parallel(t, release.name, func(t *testing.T) {
			founder := found(t, "n1", "prod", tree)
			founder.invite("n2", release)
			founder.awaitAccessWarnings("")

			byHand := blankHost(t, "n3")
			invitation := founder.cli("invite").ok(t)
			byHand.settings["invitation_file"] = write(t, byHand.dir, "invitation", invitation)
			byHand.start(release)
			if release.since("0.8.0") { // the first version that reports its access rules
				founder.awaitAccessWarnings("members-open n3;")
			} else {
				founder.awaitAccessWarnings("access-unknown n3;")
			}

			byHand.start(tree)
			founder.awaitAccessWarnings("members-open n3;")
			founder.cli("status", "-fail-on=open-access").ok(t, "every user of n3")
			byHand.awaitAccessWarnings("open-access ;")

			byHand.settings["default_level"] = "read"
			byHand.start(tree)
			founder.awaitAccessWarnings("")
		})
	}
}

// TestOpenClusterGetsNoNewWarning: without init, each agent warns only of itself.
func TestOpenClusterGetsNoNewWarning(t *testing.T) {
	t.Parallel()
	for _, release := range releasesSince("0.7.0") {
		parallel(t, release.name, func(t *testing.T) {
			hosts := newCluster(t, object{}, tree, tree, release)
			hosts[0].awaitAccessWarnings("open-access ;")
		})
	}
}
