package install

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
	"github.com/gossip/gossip/agent/internal/deploy/install/observe"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
)

func TestRollbackKeepsUntouchedContainers(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		meanwhile func(h keyedHost)
		kept      string
	}{
		"untouched":        {func(keyedHost) {}, "[app db proxy worker]"},
		"restarted":        {func(h keyedHost) { h.find("app").State.StartedAt = time.Now() }, "[db worker]"},
		"stopped":          {func(h keyedHost) { exit(h.find("worker"), 0) }, "[app db proxy]"},
		"another image":    {func(h keyedHost) { h.find("worker").Config.Image = "shop:v0" }, "[app db proxy]"},
		"a new dependency": {func(h keyedHost) { h.remove(h.find("db").ID) }, "[worker]"},
		"about to stop": {func(h keyedHost) {
			h.events = map[string][]observe.Event{"worker": {{Kind: observe.StopRequest, At: time.Now()}}}
		}, "[app db proxy]"},
	} {
		t.Run(name, func(t *testing.T) {
			withKey(t, func(h keyedHost) {
				h.want(h.send(protocol.ForDeploy, h.seal("right"), "a"), "[]")
				before := h.all.IDs()
				time.Sleep(time.Second) // virtual
				h.when("migrate", exitWithError)
				h.want(h.send(protocol.ForDeploy, h.seal("wrong"), "b"), "the container of migrate has exited*")
				tt.meanwhile(h)

				h.want(h.send(protocol.ForRollback, h.seal("right"), "b"), "[migrate has exited*]")
				kept := h.all.Where(func(c compose.Container) bool { return slices.Contains(before, c.ID) }).Services()
				slices.Sort(kept)
				h.want(kept, tt.kept)
				h.want(h.running(), shopWith("v1"))
				h.want(len(h.last().Expected.Services), "4")
			})
		})
	}
}

func TestRollbackReplacesWhatMayHaveReadNewFiles(t *testing.T) {
	t.Parallel()
	withTrial(t, func(m *modelHost, tr *trial, next testRelease) {
		app := m.find("app").ID
		next.migrationFails = true
		next.editions["app.conf"]++
		order := tr.order(protocol.ForDeploy)
		m.want(tr.send(order, next), "the container of migrate has exited*")
		tr.rollBack(order, firstRelease())
		m.want(m.find("app").ID == app, "false")
	})
}

func TestRollbackReplacesTheContainersOfAnEarlierTry(t *testing.T) {
	t.Parallel()
	withShop(t, func(h *fakeHost) {
		h.edit("right", "wrong")
		h.when("worker", func(c *compose.Container) { c.State.Status = "created" })
		h.want(h.do(protocol.ForRestart, "v1", "a"), "up has failed")
		time.Sleep(time.Second) // virtual
		h.onRun = func(context.Context, Command) error { return errors.New("busy") }
		h.want(h.do(protocol.ForRestart, "v1", "a"), "busy")

		h.onRun = nil
		h.when("", nil)
		h.do(protocol.ForRollback, "v1", "a")
		h.want(h.running(), shopWith("v1"))
	})
}
