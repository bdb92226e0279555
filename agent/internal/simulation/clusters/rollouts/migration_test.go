package rollouts

import (
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
)

// migration is a deploy of v2 whose install on web0 runs a one-shot.
type migration struct {
	first   *job
	files   func(*client.DeployRequest)
	began   chan struct{}
	stopped chan bool // at its end: whether the host began a rollback while it ran
}

// migrate starts a migration of some length, with web2 as the driver. As with Docker, the installer
// reports it a second late. Unless handlerEnds is 0, the migration outlives its handler from then on.
func (f *fleet) migrate(length, handlerEnds time.Duration) *migration {
	f.key = api.DeployKey("web")
	m := &migration{files: f.files(f.newKey(0, 1, 2), "a=1"), began: make(chan struct{}), stopped: make(chan bool, 1)}
	f.change(0, func(s *server) {
		s.slow = length
		s.root.hangs = handlerEnds
	})
	m.first = f.job(2, "v2", m.files)

	ctx := f.t.Context()
	cl := f.client(0)
	go func() {
		defer cl.Close()
		const poll = 50 * time.Millisecond
		for installs := false; !installs && ctx.Err() == nil; time.Sleep(poll) {
			f.change(0, func(s *server) { installs = len(s.root.orders) > 0 })
		}
		f.change(0, func(s *server) {
			s.slow = 0
			s.root.hangs = 0
		})
		close(m.began)

		stopped := false
		for age := 3 * poll; age < length && !stopped && ctx.Err() == nil; age += poll {
			if age == time.Second {
				f.waitIn(0, protocol.WaitMigration, 0)
			}
			r, err := cl.RolloutStatus(ctx, api.RolloutStatusRequest{Key: f.key})
			stopped = err == nil && member(r, 0).Phase == api.PhaseReturning
			time.Sleep(poll)
		}
		f.waitIn(0, "", 0)
		m.stopped <- stopped
	}()
	return m
}

func (m *migration) awaitReport() {
	m.first.f.await(1, func(r api.Rollout) bool { return member(r, 0).Code == protocol.WaitMigration })
}

func (m *migration) completes() {
	m.first.f.t.Helper()
	if <-m.stopped {
		m.first.f.t.Error("a rollback has stopped the migration")
	}
}

func withTimeout(n int) func(*client.DeployRequest) {
	return func(r *client.DeployRequest) { r.Options.Timeout = *seconds(n) }
}

func TestUnreportedMigrationOutlastsTheAbort(t *testing.T) {
	for _, then := range []string{"wait", "force", "abort"} {
		t.Run(then, func(t *testing.T) {
			withInstallers(t, 3, func(t *testing.T, f *fleet) {
				m := f.migrate(40*time.Second, 700*time.Millisecond)
				<-m.began
				f.job(1, "v3", m.files).fails("still runs a migration")
				if s := f.deploys(1).Unfinished(); s.State != api.RolloutRollingBack || len(f.drained()) > 0 {
					t.Errorf("the rollback should wait with all hosts in traffic: %+v", s)
				}

				if then == "abort" {
					f.control(1, api.RolloutAbort)
				}
				f.job(1, "v3", m.files, withTimeout(60), func(r *client.DeployRequest) {
					r.Options.Force = then == "force"
				}).succeeds()
				if stopped := <-m.stopped; stopped == (then == "wait") {
					t.Errorf("the migration was stopped: %t", stopped)
				}
				m.first.fails("replaced")
				f.endsWith("v3")
			})
		})
	}
}

func TestCommandsThatGiveUpLeaveTheMigration(t *testing.T) {
	withInstallers(t, 3, func(_ *testing.T, f *fleet) {
		m := f.migrate(15*time.Second, 0)
		m.awaitReport()
		f.job(1, "", undoing).fails("has not ended")
		f.job(1, "", restarting).fails("has not ended")
		f.job(1, "v3", m.files, withTimeout(5)).fails("'gossip rollout abort " + f.deploys(1).Unfinished().ID + "'")
		m.completes()
		m.first.succeeds()
		f.endsWith("v2")
	})
}

func TestLastJobThatAwaitsAMigrationWins(t *testing.T) {
	withInstallers(t, 3, func(t *testing.T, f *fleet) {
		m := f.migrate(15*time.Second, 0)
		m.awaitReport()
		second := f.job(1, "v3", m.files)
		harness.Within(t, time.Minute, time.Second, harness.That("the request of v3", func() bool {
			return f.deploys(0).Requested == "v3"
		}))
		f.job(0, "v4", m.files).succeeds()
		second.fails("replaced by a newer one, of v4")
		m.first.fails("replaced")
		m.completes()
		f.endsWith("v4")
	})
}

func TestMigrationOutlastsATakeover(t *testing.T) {
	for _, release := range []string{"v2", "v3"} {
		t.Run(release, func(t *testing.T) {
			withInstallers(t, 3, func(_ *testing.T, f *fleet) {
				m := f.migrate(19*time.Second, 0)
				m.awaitReport()
				m.first.cancel()
				f.kill(2)
				f.seesFailed(1, 2)
				f.job(1, release, m.files).succeeds()
				m.completes()
			})
		})
	}
}

func TestPauseSaysThatItsMigrationHasEnded(t *testing.T) {
	withInstallers(t, 3, func(t *testing.T, f *fleet) {
		m := f.migrate(30*time.Second, 21*time.Second)
		m.first.fails("is paused")
		m.completes()
		f.awaitDeploy(1, func(d api.Deploy) bool { return d.Code == "migration-ended" })
		if d := f.deploys(1).Unfinished(); !strings.Contains(d.Reason, "the migration on web0 has ended") {
			t.Errorf("got %+v", d)
		}
		f.job(1, "v3", m.files).succeeds()
		f.endsWith("v3")
	})
}

func TestDeployWithoutMigrationIsAbortedAtOnce(t *testing.T) {
	for release, phase := range map[string]api.RolloutPhase{"v2": api.PhaseApplying, "500": api.PhaseVerifying} {
		t.Run(string(phase), func(t *testing.T) {
			withInstallers(t, 2, func(t *testing.T, f *fleet) {
				f.key = api.DeployKey("web")
				files := f.files(f.newKey(0, 1), "a=1")
				first := f.job(1, release, files)
				f.await(1, inPhase(0, phase))

				start := time.Now()
				urgent := f.job(1, "v3", files)
				f.await(1, inPhase(0, api.PhaseReturning))
				if took := time.Since(start); took > time.Second {
					t.Errorf("the rollback began after %v", took)
				}
				urgent.succeeds()
				first.fails("replaced")
			})
		})
	}
}
