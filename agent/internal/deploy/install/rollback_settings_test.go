package install

import (
	"testing"

	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
)

func TestRollbackReturnsToTheSettingsThatRan(t *testing.T) {
	t.Parallel()
	withShop(t, func(h *fakeHost) {
		h.edit("right", "wrong")
		for _, o := range []protocol.Order{{Release: "v2", Purpose: protocol.ForDeploy, Rollout: "a"}, {Release: "v1", Purpose: protocol.ForRestart, Rollout: "b"}, {Release: "v1", Purpose: protocol.ForRestart, Rollout: "c"}} {
			h.want(h.do(o.Purpose, o.Release, o.Rollout), "[]")
			h.want(h.running(), "*PASSWORD=wrong*")
			h.want(h.do(protocol.ForRollback, "v1", o.Rollout), "["+savedSettings+"]")
			h.want(h.running(), shopWith("v1"))
			h.want(h.read(h.envFile()), "RELEASE=v1\n")
			h.remove(h.find("worker").ID)
		}
		h.want(h.do(protocol.ForRepair, "v1", "repair"), "["+savedSettings+"]")
		h.want(h.running(), shopWith("v1"))
		h.edit("wrong", "rotated")
		h.find("app").ID = "by-hand"
		h.want(h.do(protocol.ForDeploy, "v2", "d"), "[]")
		h.want(h.do(protocol.ForRollback, "v1", "d"), "["+presentFiles+"]")
		h.want(h.running(), "*PASSWORD=rotated*")
	})
}

func TestUnresolvedEnvFileSavesNoSettings(t *testing.T) {
	t.Parallel()
	withShop(t, func(h *fakeHost) {
		h.edit("worker: {", "worker: {env_file: [secrets.env], ")
		h.want(h.do(protocol.ForDeploy, "v2", "a"), "[]")
		h.want(h.last().details.Saved, "<nil>")
		h.want(h.do(protocol.ForRollback, "v1", "a"), "["+presentFiles+"]")
	})
}
