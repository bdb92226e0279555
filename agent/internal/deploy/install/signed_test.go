package install

import (
	"os"
	"testing"

	"github.com/gossip/gossip/agent/internal/deploy/bundle"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
)

func TestRefusedValues(t *testing.T) {
	withKey(t, func(h keyedHost) {
		h.want(h.send(protocol.ForDeploy, h.seal("one"), "a")+h.send(protocol.ForDeploy, h.seal("two"), "b"), "[][]")
		changed := h.seal("two")
		changed[len(changed)-70]++
		other, _ := bundle.NewKey("web")
		last, compose := h.last().Order, h.read(h.Compose)
		for _, purpose := range []protocol.Purpose{"", protocol.ForDeploy, protocol.ForRestart, protocol.ForRepair, protocol.ForUndo, protocol.ForRollback} {
			for _, rollout := range []string{"", "a", "b"} {
				for _, value := range [][]byte{nil, changed, []byte("v1"), keyedHost{h.fakeHost, other}.seal("two")} {
					for _, tag := range []string{"", "v1"} {
						o := protocol.Order{Release: tag, Purpose: purpose, Rollout: rollout, Files: last.Files, Force: true}
						got := h.carry(o, value)
						if got == "skipped" && !o.Withdraws() || len(h.runs) > 0 || h.last().Order != last || h.read(h.Compose) != compose {
							h.t.Fatalf("%+v with %.20q: %s", o, value, got)
						}
					}
				}
			}
		}
		// The saved settings have the same tag, but other files.
		h.want(h.send(protocol.ForRollback, h.seal("three"), "b"), "[]")
		h.want(h.running(), "*PASSWORD=three *")

		h.write(h.path(signedFile), "")
		h.want(h.do("", "v1", ""), "*only signed*")
		h.write(h.path(keysFile), h.key.Host().Text()+"damage")
		h.want(h.send("", h.seal("three"), ""), "*cannot be read*")
		h.want(*h.accepts(), "{[] false }")
		must(h.t, os.Remove(h.path(keysFile)))
		h.want(h.do("", "v1", ""), "*no key*")
	})
}

// A second signed release closes the way back for good, even if the first one is installed again.
func TestReturnToTheFirstSignedReleaseAllowsNothingUnsigned(t *testing.T) {
	withKey(t, func(h keyedHost) {
		first := h.seal("one")
		h.want(h.send(protocol.ForDeploy, first, "a"), "[]")
		h.want(h.send(protocol.ForDeploy, h.seal("two"), "b"), "[]")

		// The ID of a rollout is not signed, so an order can repeat that of the first release.
		h.want(h.send(protocol.ForDeploy, first, "a"), "[]")

		// Try to withdraw that deploy, and to install the tag from before it.
		for _, tag := range []string{"", "v1"} {
			h.do(protocol.ForRollback, tag, "a")
			h.want(h.running(), "*PASSWORD=one *")
		}
	})
}
