package install

import (
	"testing"

	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
)

func TestStoppedDatabaseWithTheReleaseInItsNameIsKept(t *testing.T) {
	t.Parallel()
	withShop(t, func(h *fakeHost) {
		h.edit("db: {image", `db: {container_name: "db-${RELEASE}", image`)
		h.find("db").Name = "/db-v1"
		db := h.find("db").ID
		exit(h.find("db"), 0)

		warnings := h.do(protocol.ForUndo, "v0", "a")
		h.want(h.find("db").ID, db)
		h.want(warnings, "[db has ${RELEASE}*]")
	})
}

func TestReleaseInTheNamesOfResources(t *testing.T) {
	t.Parallel()
	withTrial(t, func(m *modelHost, tr *trial, next testRelease) {
		next.services["cache"] = testService{image: "stock:1", network: "net-${RELEASE}"}
		next.edit("app", func(s *testService) {
			s.network = "net-${RELEASE}"
			s.volume = "assets-${RELEASE}"
		})
		m.want(tr.deployed(next), "[] []")

		next.tag++
		m.want(tr.deployed(next), "the release gives a volume of app another source*${RELEASE}*, or use -force")
		m.want(tr.try(protocol.ForDeploy, true, next), "[-force has accepted * cache has ${RELEASE}*] []")
		parts := tr.describe(next)
		m.want(parts["app"], "*web_assets-v2 web_net-v2")
		m.want(parts["cache"], "*web_net-v1")
	})
}

func TestOneShotLosesTheVariableOfTheRelease(t *testing.T) {
	t.Parallel()
	withTrial(t, func(m *modelHost, tr *trial, next testRelease) {
		next.migrates = true
		next.migrationStamp = "variable"
		m.want(tr.deployed(next), "[] []")
		m.want(stampsIn(tr.describe(next)["migrate"]), "stamp-variable-v1")

		next.tag++
		next.migrationStamp = ""
		m.want(tr.deployed(next), "[] []")
		m.want(stampsIn(tr.describe(next)["migrate"]), "")
	})
}
