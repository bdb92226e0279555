package install

import (
	"runtime"
	"sync"
	"testing"

	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
)

// interrupt kills an install after a number of commands, requests to Docker and writes of state.
func (tr *trial) interrupt(m *modelHost, steps int, order protocol.Order, r testRelease) (completed bool) {
	m.step = func() {
		if steps--; steps < 0 {
			runtime.Goexit()
		}
	}
	killable := tr.Installer
	killable.afterWrite = m.step
	var install sync.WaitGroup
	install.Go(func() {
		if err := killable.Install(tr.t.Context(), order, tr.seal(r)); err != nil {
			tr.t.Error(err)
		}
		completed = true
	})
	install.Wait()
	m.step = func() {}
	m.Settle()
	return completed
}

// TestInterruptedInstall kills an install before each of its steps, and each of those of Compose.
func TestInterruptedInstall(t *testing.T) {
	t.Parallel()
	for _, next := range []protocol.Order{{Release: "v1", Purpose: protocol.ForRollback, Rollout: "a"}, {Release: "v2", Purpose: protocol.ForDeploy, Rollout: "a"}, {Release: "v3", Purpose: protocol.ForDeploy, Rollout: "b"}, {Release: "v1"}} {
		for moment, completed := 0, false; !completed; moment++ {
			withShop(t, func(h *fakeHost) {
				volume, left := h.find("app").Config.Labels[volumeLabel], moment
				h.edit("worker:", "jobs:")
				h.edit("right", "wrong")
				h.step = func() {
					if left--; left < 0 {
						runtime.Goexit()
					}
				}
				var install sync.WaitGroup
				install.Go(func() {
					h.do(protocol.ForDeploy, "v2", "a")
					completed = true
				})
				install.Wait()
				if h.step = func() {}; completed {
					h.want(moment > 20, "true")
					return
				}
				if h.last().Expected != nil {
					h.want(h.running(), shopWith("v1"))
				}
				if next.Purpose != protocol.ForRollback {
					h.write(h.Compose, shopFile)
				}
				must(h.t, h.Install(h.t.Context(), next, nil))
				h.want(h.running(), shopWith(next.Release))
				h.want(h.find("app").Config.Labels[volumeLabel], volume)
			})
		}
	}
}
