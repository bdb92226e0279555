package rollouts

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
)

func patient(o *api.RolloutOptions) { o.Timeout, o.MaxUnavailable = *seconds(120), "1" }

func asDeploy(o *api.RolloutOptions) { o.Deploy = true }

// withDeployKey is withFleet for the key that deploys require.
func withDeployKey(t *testing.T, hosts int, release string, test func(*testing.T, *fleet)) {
	withFleet(t, hosts, "", func(t *testing.T, f *fleet) {
		if f.key = api.DeployKey("web"); release != "" {
			f.put(0, release)
		}
		time.Sleep(3 * time.Second)
		f.forget()
		test(t, f)
	})
}

// breakAll lets all hosts fail with the release that they run.
func (f *fleet) breakAll() {
	for i := range f.hosts {
		f.change(i, func(s *server) { s.release = "500" })
	}
	time.Sleep(3 * time.Second)
}

func (f *fleet) undo(i int) api.Rollout {
	f.t.Helper()
	r, err := f.client(i).RolloutUndo(f.t.Context(), api.RolloutUndoRequest{Key: f.key})
	f.must(err)
	return r
}

func TestUndoBringsASlowReleaseBack(t *testing.T) {
	for _, deploy := range []bool{false, true} {
		t.Run(fmt.Sprint("deploy=", deploy), func(t *testing.T) {
			withDeployKey(t, 3, "slow-start", func(t *testing.T, f *fleet) {
				time.Sleep(time.Minute)
				f.start(2, "v2", patient, func(o *api.RolloutOptions) {
					o.Deploy, o.PauseAfter, o.Watch = deploy, 1, seconds(60)
					if !deploy {
						o.MaxErrors = "5%"
					}
				})
				f.result(2, api.RolloutPaused, "approval")
				f.control(2, api.RolloutResume)
				f.result(2, api.RolloutPromoted, "")
				f.breakAll()
				began := time.Now()
				if o := f.undo(2).Options; o.Deploy != deploy || o.PauseAfter != 0 || o.MaxErrors != "" {
					t.Errorf("the options of the undo are %+v", o)
				}
				r := f.result(2, api.RolloutPromoted, "")
				if took := time.Since(began); took > 3*45*time.Second || len(r.Warnings) > 0 || member(r, 0).Note == "was critical before, and still is" {
					t.Errorf("after %v: %+v", took, r)
				}
				f.settles("slow-start", 1)
			})
		})
	}
}

func TestUndoWatchesWhileOthersServe(t *testing.T) {
	withFleet(t, 2, "v1", func(_ *testing.T, f *fleet) {
		f.start(1, "v2")
		f.result(1, api.RolloutPromoted, "")
		f.undo(1)
		f.await(1, watching(1))
		f.await(1, watching(2))
	})
}

func TestLaterPassIsProof(t *testing.T) {
	withFleet(t, 2, "500", func(_ *testing.T, f *fleet) {
		f.start(1, "slow-start", func(o *api.RolloutOptions) { o.Watch = seconds(30) })
		f.result(1, api.RolloutPromoted, "")
		f.settles("slow-start", 1)
	})
}

func TestRepairedHostsDoNotReturnToTheOutage(t *testing.T) {
	withFleet(t, 3, "v1", func(_ *testing.T, f *fleet) {
		f.put(0, "500")
		time.Sleep(5 * time.Second)
		f.forget()
		f.change(1, func(s *server) { s.slow = 65 * time.Second })
		f.start(2, "v2", oneAtOnce)
		f.result(2, api.RolloutPaused, "a rollback would return web0 to a value that was critical there")
		f.change(1, func(s *server) { s.slow = 0 })
		f.await(2, inPhase(1, api.PhaseReturned))
		f.control(2, api.RolloutResume)
		f.result(2, api.RolloutPromoted, "")
		f.settles("v2", 1)
		if runs := strings.Join(f.hosts[0].runs, ","); runs != "v2" {
			f.t.Errorf("web0 ran %s", runs)
		}
	})
}

func TestDeployStopsAtTheFirstHostThatStaysCritical(t *testing.T) {
	const cause = ` failed: the check of web does not pass: 500 Internal Server Error`
	t.Run("outage", func(t *testing.T) {
		withDeployKey(t, 3, "500", func(_ *testing.T, f *fleet) {
			f.start(2, "500.2", asDeploy)
			f.result(2, api.RolloutRolledBack, "web0"+cause)
			f.ran("500.2,500", "", "")
		})
	})
	t.Run("first deploy", func(t *testing.T) {
		withDeployKey(t, 3, "", func(_ *testing.T, f *fleet) {
			f.change(1, func(s *server) { s.dead = true })
			f.breakAll()
			f.start(2, "v1", asDeploy, oneAtOnce)
			f.result(2, api.RolloutPaused, "web1"+cause)
			f.await(2, inPhase(1, api.PhaseWithdrawn))
			f.ran("v1", "v1,", "")
		})
	})
}
