package install

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
)

func TestMigrationOutlivesItsInstall(t *testing.T) {
	for _, next := range []protocol.Purpose{protocol.ForDeploy, protocol.ForRollback} {
		withKey(t, func(h keyedHost) {
			h.when("migrate", func(c *compose.Container) { c.State.Status, c.State.Running = "running", true })
			app, value, migration := h.find("app").ID, h.seal("new"), ""
			for try := range 2 {
				ctx, cancel := context.WithTimeout(h.t.Context(), 10*time.Second)
				h.want(h.Install(ctx, protocol.Order{Purpose: protocol.ForDeploy, Rollout: "a"}, value) != nil, "true")
				cancel()
				if try == 0 {
					migration = h.find("migrate").ID
				}
				h.want(h.find(app).Runs() && h.find("migrate").ID == migration, "true")
				h.want(h.report().Wait, "{migration the one-shot migrate still runs}")
			}
			h.when("", nil)
			if next == protocol.ForRollback {
				h.want(h.do(next, "v1", "a"), "[]")
				h.wantOriginal()
			} else {
				exit(h.find(migration), 0)
				h.want(h.send(next, value, "a"), "[]")
			}
			h.want(h.report().Wait.Code, "")
		})
	}
}

// Without files, the application is stopped during a migration. A wait would delay the rollback or
// the deploy that ends this outage.
func TestMigrationWithoutFilesIsNoReasonToWait(t *testing.T) {
	withShop(t, func(h *fakeHost) {
		wait := protocol.Wait{Code: "Compose has not run"}
		h.onRun = func(_ context.Context, c Command) error {
			if c.Args[1] != "compose" {
				return nil
			}
			exit(h.find("app"), 137)
			keepRunning(h.find("migrate"))
			wait = h.report().Wait
			return errors.New("killed")
		}
		h.do(protocol.ForRestart, "v1", "a")
		h.want(wait, "{ }")
	})
}

func TestGracePeriodIsReportedUntilItEnds(t *testing.T) {
	withShop(t, func(h *fakeHost) {
		h.find("worker").Config.StopTimeout = 600
		w := watcher{in: h.Installer}
		defer w.close()
		var codes []string
		h.onRun = func(ctx context.Context, c Command) error {
			for c.Args[1] == "compose" && len(codes) < 3 {
				codes = append(codes, w.report(ctx).Wait.Code)
				time.Sleep(10 * time.Minute)
			}
			return nil
		}
		h.do(protocol.ForRestart, "v1", "a")
		h.want(codes, "[stop-grace stop-grace ]")
	})
}

func TestDependencyHasTheTimeoutToStart(t *testing.T) {
	for timeout, want := range map[time.Duration]string{time.Minute: "[]", 30 * time.Second: "the container of app is unhealthy*"} {
		withShop(t, func(h *fakeHost) {
			h.when("app", func(c *compose.Container) { c.State.Health.Status = compose.Unhealthy })
			start := time.Now()
			h.step = func() {
				if time.Since(start) > 40*time.Second {
					h.find("app").State.Health.Status = compose.Healthy
				}
			}
			h.want(h.carry(protocol.Order{Release: "v2", Purpose: protocol.ForDeploy, Rollout: "a", Timeout: timeout}, nil), want)
		})
	}
}

func TestWaitForAMigrationNamesWhatIsStopped(t *testing.T) {
	withKey(t, func(h keyedHost) {
		h.when("migrate", keepRunning)
		for range 2 {
			h.timesOut(h.seal("new", "worker:", "jobs:"), "a")
			h.want(h.report().Wait.Text, "the old container of worker is stopped, and the one-shot migrate still runs")
		}
	})
}

func keepRunning(c *compose.Container) {
	c.State.Status = "running"
	c.State.Running = true
}

// timesOut deploys a release whose install does not end.
func (h keyedHost) timesOut(value []byte, rollout string) {
	ctx, cancel := context.WithTimeout(h.t.Context(), 10*time.Second)
	defer cancel()
	h.want(h.Install(ctx, protocol.Order{Purpose: protocol.ForDeploy, Rollout: rollout}, value), "the install was stopped")
}
