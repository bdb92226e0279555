package install

import (
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
)

const (
	releasedMigration = `migrate: {image: "shop:${RELEASE}"}`
	stockMigration    = `migrate: {image: flyway, environment: {TARGET: "${RELEASE}"}}`
)

func exitWithError(c *compose.Container) { exit(c, 1) }

func TestReleaseInEachField(t *testing.T) {
	if testing.Short() {
		t.Skip("tries many cases")
	}
	t.Parallel()
	for _, field := range migrationStampFields {
		t.Run(field, func(t *testing.T) {
			withTrial(t, func(m *modelHost, tr *trial, next testRelease) {
				next.migrationStamp = field
				m.want(tr.deployed(next), "[] []")
				stable := next.clone()
				next.tag++
				order := tr.order(protocol.ForDeploy)
				tr.succeeded(tr.send(order, next))
				tr.rollBack(order, stable)
				tr.compareWithNewHosts()
			})
		})
	}
}

func TestStockOneShotAfterAnUpgrade(t *testing.T) {
	t.Parallel()
	withShop(t, func(h *fakeHost) {
		h.edit(releasedMigration, stockMigration)
		h.edit("db: {image", `db: {labels: {version: "${RELEASE}"}, image`)
		h.all = nil
		h.want(h.do(protocol.ForRestart, "v1", "a"), "[]")
		// Version 0.7.0 does not save this field.
		h.write(h.path(detailsFile), strings.ReplaceAll(h.read(h.path(detailsFile)), `"uses_release":true,`, ""))
		db := h.find("db").ID

		h.when("migrate", exitWithError) // it works only once
		exit(h.find("db"), 0)
		h.want(h.do(protocol.ForDeploy, "v2", "b"), "[db has ${RELEASE}* migrate has exited with 1*]")
		h.want(h.find("migrate").Config.Env, "[TARGET=v2]")
		h.want(h.do(protocol.ForRollback, "v1", "b"), "[migrate has exited with 1*]")
		h.want(h.find("migrate").Config.Env, "[TARGET=v1]")
		h.want(h.find("db").ID, db)
	})
}

func TestResumeDoesNotRepeatAStockMigration(t *testing.T) {
	t.Parallel()
	withKey(t, func(h keyedHost) {
		value := h.seal("a", releasedMigration, stockMigration)
		h.when("migrate", keepRunning)
		h.timesOut(value, "a")
		first := h.find("migrate").ID

		h.when("", nil)
		h.afterWrite = func() { exit(h.find("migrate"), 0) } // after the plan
		h.want(h.send(protocol.ForDeploy, value, "a"), "[]")
		h.want(h.find("migrate").ID, first)
	})
}

func TestHostThatMissedAnUndo(t *testing.T) {
	t.Parallel()
	const awaited = ", migrate: {condition: service_completed_successfully}"
	for name, tt := range map[string]struct {
		fails, removed string
		afterUndo      bool
		want           string
	}{
		"a migration":               {"migrate", "", true, "[migrate has exited with 1*]"},
		"that is not awaited":       {"migrate", awaited, true, "[migrate has exited with 1*]"},
		"without an undo":           {"migrate", awaited, false, "the container of migrate has exited with 1*"},
		"a worker":                  {"worker", "", true, "the container of worker has exited with 1*"},
		"a server without restarts": {"app", "    restart: always\n", true, "the container of app has exited with 1*"},
	} {
		t.Run(name, func(t *testing.T) {
			withShop(t, func(h *fakeHost) {
				h.edit(tt.removed, "")
				h.when(tt.fails, exitWithError)
				h.want(h.carry(protocol.Order{Release: "v0", AfterUndo: tt.afterUndo}, nil), tt.want)
			})
		})
	}
}

func TestRemediesForAFailedOneShot(t *testing.T) {
	t.Parallel()
	withKey(t, func(h keyedHost) {
		h.when("migrate", exitWithError)
		h.want(h.do(protocol.ForRestart, "v1", "a"), "*exited with 1*deploy a release with the newer migrations*")
		h.want(h.do(protocol.ForRollback, "v1", "a"), "[migrate has exited*]")
		h.want(h.send(protocol.ForDeploy, h.seal("a"), "b"), "*exited with 1*first deploy the fix without it*")

		without := h.seal("a", releasedMigration, "", ", migrate: {condition: service_completed_successfully}", "")
		h.want(h.send(protocol.ForDeploy, without, "c"), "[]")
		h.when("", nil)
		h.want(h.send(protocol.ForDeploy, h.seal("a"), "d"), "[]")

		sharing := func(secret string) []byte {
			return h.seal(secret, releasedMigration, "migrate: {image: mc, environment: {PASSWORD: "+secret+"}}")
		}
		h.want(h.send(protocol.ForDeploy, sharing("a"), "e"), "[]")
		h.when("migrate", exitWithError)
		h.want(h.send(protocol.ForDeploy, sharing("b"), "f"), "*exited with 1*if it shares an env file, give it its own*")
	})
}

func TestFailedMigration(t *testing.T) {
	t.Parallel()
	withShop(t, func(h *fakeHost) {
		h.when("migrate", func(c *compose.Container) { exit(c, 3) })
		h.want(h.do(protocol.ForDeploy, "v2", "a"), "the container of migrate has exited with 3: log of shop:v2")
		h.want(h.last().Expected, "<nil>")
		h.want(h.do(protocol.ForRollback, "v1", "a"), "[migrate has exited with 3*")
		h.want(h.running(), shopWith("v1"))
		h.want(h.LogOf(h.t.Context(), "a"), "migrate | log of shop:v2\n")
		h.want(h.LogOf(h.t.Context(), "other"), "")

		h.edit("migrate: {image", "migrate: {restart: on-failure, image")
		h.when("migrate", func(c *compose.Container) { c.State.Status, c.State.Running, c.State.ExitCode = "restarting", true, 3 })
		h.want(h.do(protocol.ForUndo, "v0", "b"), "*migrate has exited with 3*")
		h.want(h.running(), "[app/shop:v0*proxy*")
	})
}

func TestWhichOneShotsMustSucceed(t *testing.T) {
	t.Parallel()
	withTrial(t, func(m *modelHost, tr *trial, next testRelease) {
		m.when("migrate", func(c *compose.Container) { exit(c, 1) })
		for range 2 {
			next.tag++
			m.want(tr.deployed(next), "[migrate has exited with 1*] []")
		}
		next.editions["script"]++
		for range 2 {
			m.want(tr.deployed(next), "the container of migrate has exited with 1; *")
		}
		m.want(tr.try("", false, next), "the container of migrate has exited*")
		tr.succeeded(tr.send(protocol.Order{AfterUndo: true}, next))
	})
}
