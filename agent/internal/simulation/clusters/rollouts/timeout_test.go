package rollouts

import (
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
)

// waitIn makes the installs of a host wait for some time.
func (f *fleet) waitIn(i int, code string, d time.Duration) {
	f.change(i, func(s *server) { s.slow, s.root.wait = d, protocol.Wait{Code: code, Text: code} })
}

func TestGracePeriodIsNoPartOfTheTimeout(t *testing.T) {
	withInstallers(t, 2, func(t *testing.T, f *fleet) {
		f.waitIn(0, protocol.WaitGrace, 3*time.Minute)
		f.job(1, "v2").succeeds()
		if r := f.job(1, "500").fails("web keeps v2"); member(*r.Rollout, 0).Phase != api.PhaseReturned {
			t.Errorf("got %+v", r.Rollout)
		}
		f.ran("v2,500,v2", "v2")
	})
}

// The timeout is 20 s. The migration and the rest of the install each need about 15.
func TestMigrationLeavesTimeToStart(t *testing.T) {
	withInstallers(t, 2, func(_ *testing.T, f *fleet) {
		f.key = api.DeployKey("web")
		f.waitIn(0, protocol.WaitMigration, 30*time.Second)
		j := f.job(1, "v2")
		f.await(0, func(r api.Rollout) bool { return member(r, 0).Phase == api.PhaseApplying })
		time.Sleep(15 * time.Second)
		f.waitIn(0, "", 0)
		j.succeeds()
	})
}

func TestMigrationBeyondTheTimeoutPauses(t *testing.T) {
	for action, want := range map[string]string{"repeat": "deploy,deploy", "force": "deploy,rollback,deploy"} {
		t.Run(action, func(t *testing.T) {
			withInstallers(t, 2, func(t *testing.T, f *fleet) {
				f.change(0, func(s *server) {
					s.root.wait, s.root.hangs = protocol.Wait{Code: protocol.WaitMigration}, 21*time.Second
				})
				r := f.job(1, "v2").fails("is paused")
				time.Sleep(time.Minute)
				if r.Rollout.Code != "migration" || !web(f.hosts[1].agent, name(0)).Available() {
					t.Errorf("the host should serve: %+v", r.Rollout)
				}
				f.job(1, "v3").fails("still runs a migration")
				f.change(0, func(s *server) { s.root.wait, s.root.hangs = protocol.Wait{}, 0 })
				if action == "repeat" {
					r = f.job(1, "v2").succeeds()
				} else {
					r = f.job(1, "v3", forcing).succeeds()
				}
				f.endsWith(r.Release)
				f.ordered(want, "deploy")
			})
		})
	}
}

func TestStartIsNoAlarm(t *testing.T) {
	withInstallers(t, 2, func(t *testing.T, f *fleet) {
		f.key = api.DeployKey("web")
		if first := f.await(1, func(api.Rollout) bool { return true }); strings.Contains(member(first, 0).Note, "critical") {
			t.Errorf("the first deploy has %+v", member(first, 0))
		}
		j := f.job(1, "500")
		for _, want := range []string{"it is starting", "500 Internal Server Error"} {
			f.await(1, func(r api.Rollout) bool { return strings.Contains(member(r, 0).Waits, want) })
		}
		j.fails("500 Internal Server Error")
	})
}

func TestSlowDockerHidesNoEarlierCrash(t *testing.T) {
	withInstallers(t, 2, func(_ *testing.T, f *fleet) {
		f.change(0, func(s *server) { s.root.always = api.DifferenceUnknown })
		time.Sleep(time.Second)
		j := f.job(1, "v2")
		time.Sleep(5 * time.Second)
		f.change(0, func(s *server) { s.root.always = api.DifferenceCrashing })
		j.fails("v2 is the release of web, but is not ready on web0")
	})
}

func TestFirstInstallDoesNotUseTheTimeout(t *testing.T) {
	withFleet(t, 2, "v1", func(t *testing.T, f *fleet) {
		f.start(1, "v2")
		f.add(false, func(s *server) { s.slow = 65 * time.Second })
		time.Sleep(5 * time.Second)
		f.slowDown(2, 0)
		if r := f.result(1, api.RolloutPromoted, ""); r.Updated != 3 {
			t.Errorf("got %+v", r)
		}
	})
}

func TestHandlerOfAnotherKeyDoesNotUseTheTimeout(t *testing.T) {
	withFleet(t, 2, "v1", func(t *testing.T, f *fleet) {
		f.slowDown(0, time.Minute)
		_, err := f.client(0).KVWrite(t.Context(), api.KVWrite{Key: "release/api", Value: []byte("v1")})
		f.must(err)
		time.Sleep(5 * time.Second)
		f.slowDown(0, 0)
		f.start(1, "v2")
		if time.Sleep(30 * time.Second); len(f.drained()) > 0 {
			t.Errorf("drained while it waits: %v", f.drained())
		}
		f.result(1, api.RolloutPromoted, "")
	})
}
