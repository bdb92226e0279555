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
	founder := found(t, "n1", "prod", tree)
	founder.invite("n2", previous)
	founder.awaitAccessWarnings("")

	byHand := blankHost(t, "n3")
	invitation := founder.cli("invite").ok(t)
	byHand.settings["invitation_file"] = write(t, byHand.dir, "invitation", invitation)
	byHand.start(previous)
	founder.awaitAccessWarnings("members-open n3;")

	byHand.start(tree)
	founder.awaitAccessWarnings("members-open n3;")
	founder.cli("status", "-fail-on=open-access").ok(t, "every user of n3")
	byHand.awaitAccessWarnings("open-access ;")

	byHand.settings["default_level"] = "read"
	byHand.start(tree)
	founder.awaitAccessWarnings("")
}

// TestOpenClusterGetsNoNewWarning: without init, each agent warns only of itself.
func TestOpenClusterGetsNoNewWarning(t *testing.T) {
	t.Parallel()
	hosts := newCluster(t, object{}, tree, tree, previous)
	hosts[0].awaitAccessWarnings("open-access ;")
}
