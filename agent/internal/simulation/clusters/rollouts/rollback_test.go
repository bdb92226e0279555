package rollouts

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
)

func TestBadReleaseStopsAtTheFirstWave(t *testing.T) {
	for release, cause := range map[string]string{
		"500":        "500 Internal Server Error",
		"429":        "warning: 429 Too Many Requests",
		"no-package": `web0 failed: handler "./deploy" failed: no such package`,
	} {
		t.Run(release, func(t *testing.T) {
			withFleet(t, 4, "v1", func(t *testing.T, f *fleet) {
				f.start(3, release)
				r := f.result(3, api.RolloutRolledBack, cause)
				if m := member(r, 0); m.Phase != api.PhaseReturned || len(f.drained()) > 0 {
					t.Errorf("at the end: %+v; drained: %v", m, f.drained())
				}
				f.settles("v1", 1)
				f.ran(release+",v1", "", "", "")
				if _, _, page := f.http(1, http.MethodGet, "/metrics", ""); !strings.Contains(page, `gossip_rollouts{state="rolled-back"} 1`) {
					t.Errorf("metrics: %s", page)
				}
			})
		})
	}
}

func TestReleaseThatBreaksLater(t *testing.T) {
	for _, waves := range []string{"1,100%", "100%"} {
		t.Run(waves, func(t *testing.T) {
			withFleet(t, 4, "v1", func(_ *testing.T, f *fleet) {
				f.start(3, "late", func(o *api.RolloutOptions) { o.Watch, o.Waves = seconds(15), waves })
				f.result(3, api.RolloutRolledBack, "500 Internal Server Error")
				f.settles("v1", 2)
			})
		})
	}
}

func TestAbortReturnsServingMembersWithADrain(t *testing.T) {
	withFleet(t, 5, "v1", func(_ *testing.T, f *fleet) {
		f.start(4, "v2", func(o *api.RolloutOptions) { o.Waves, o.Watch = "4,5", seconds(60) })
		f.await(1, func(r api.Rollout) bool { return r.Updated == 4 })
		f.control(1, api.RolloutAbort)
		f.result(1, api.RolloutRolledBack, "aborted on web1")
		f.settles("v1", 2)
		f.ran("v2,v1", "v2,v1", "v2,v1", "v2,v1", "")
	})
}

func (f *fleet) slowDown(i int, d time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.hosts[i].slow = d
}

// The simulated handler cannot be killed.
func TestDrainOutlastsASlowHandler(t *testing.T) {
	withFleet(t, 2, "v1", func(t *testing.T, f *fleet) {
		f.slowDown(0, 35*time.Second)
		f.start(1, "v2")
		if m := member(f.result(1, api.RolloutRolledBack, "has not finished in time"), 0); m.Phase != api.PhaseReturned {
			t.Errorf("got %+v", m)
		}
		f.settles("v1", 1)
		f.ran("v2,v1", "")
	})
}

func TestMemberReportsALateRecovery(t *testing.T) {
	withFleet(t, 2, "v1", func(t *testing.T, f *fleet) {
		f.slowDown(0, 90*time.Second)
		f.start(1, "v2")
		f.await(1, inPhase(0, api.PhaseReturnFailed))
		if m := member(f.await(1, inPhase(0, api.PhaseReturned)), 0); strings.Contains(m.Error, "stable value") {
			t.Errorf("got %+v", m)
		}
	})
}

func TestNextRolloutFollowsAFailedReturn(t *testing.T) {
	withFleet(t, 2, "no-package", func(_ *testing.T, f *fleet) {
		time.Sleep(time.Minute) // until the retries of the handler are rare
		f.start(1, "500")
		f.result(1, api.RolloutRolledBack, "")
		f.await(1, inPhase(0, api.PhaseReturnFailed))
		f.start(1, "v2")
		f.result(1, api.RolloutPromoted, "")
	})
}

func TestFirstRolloutHasNothingToReturnTo(t *testing.T) {
	withFleet(t, 2, "", func(t *testing.T, f *fleet) {
		f.start(1, "v2", func(o *api.RolloutOptions) { o.Watch = seconds(60) })
		f.await(1, inPhase(0, api.PhaseUpdated))
		f.control(1, api.RolloutAbort)
		if r := f.result(1, api.RolloutRolledBack, "aborted"); member(r, 0).Phase != api.PhaseWithdrawn {
			t.Errorf("got %+v", r)
		}
	})
}
