package rollouts

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
)

func TestRepeatedDeployRepairs(t *testing.T) {
	withInstallers(t, 4, func(t *testing.T, f *fleet) {
		f.job(0, "v2").succeeds()
		f.ordered("deploy", "deploy", "deploy", "deploy")
		f.change(1, func(s *server) { s.release, s.root.drift = "v1", api.DifferenceImage })
		f.change(3, func(s *server) { s.release, s.root.drift = "500", api.DifferenceMissing })
		time.Sleep(time.Minute)
		s := f.deploys(0)
		if h := s.Hosts[1]; s.Complete() == nil || h.State != api.HostDiffers || !h.Serves || h.Observed.Release != "v1" ||
			h.Observed.Differences[0].Age < *seconds(59) {
			t.Errorf("the host that was put back is %+v, %+v", h, h.Observed)
		}
		if r := f.job(0, "v2", func(r *client.DeployRequest) { r.DryRun = true }).succeeds(); r.Rollout.Total != 2 {
			t.Errorf("the plan is %+v", r.Rollout)
		}
		f.ordered("", "", "", "")
		f.job(0, "v2", func(r *client.DeployRequest) { r.Options.Waves, r.Options.PauseAfter = "2,50%", 2 }).succeeds()
		f.endsWith("v2")
		f.ordered("", "repair", "", "repair")
		if r := f.job(0, "v2").succeeds(); r.Rollout != nil {
			t.Errorf("a third deploy has started %+v", r.Rollout)
		}
		f.job(0, "", undoing).succeeds()
		f.ordered("undo", "undo", "undo", "undo")
		f.endsWith("v1")
	})
}

func TestRepairDrainsHandlersOfUsers(t *testing.T) {
	withInstallers(t, 2, func(_ *testing.T, f *fleet) {
		f.add(false)
		f.change(1, func(s *server) { s.root.drift = api.DifferenceStopped })
		time.Sleep(10 * time.Second)
		f.forget()
		f.job(0, "v1").succeeds()
		f.endsWith("v1")
		f.ordered("", "repair")
	})
}

func TestRepairAwaitsAContainerThatStops(t *testing.T) {
	withInstallers(t, 2, func(_ *testing.T, f *fleet) {
		f.change(1, func(s *server) { s.root.drift = api.DifferenceStarting })
		j := f.job(0, "v1")
		time.Sleep(2 * time.Second)
		f.change(1, func(s *server) { s.root.drift = api.DifferenceStopped })
		j.succeeds()
		f.ordered("", "repair")
	})
}

func TestFailedRepairRevertsNoHost(t *testing.T) {
	withInstallers(t, 3, func(_ *testing.T, f *fleet) {
		f.change(0, func(s *server) { s.root.drift = api.DifferenceStopped })
		f.change(2, func(s *server) { s.root.always = api.DifferenceCrashing })
		time.Sleep(time.Second)
		f.job(1, "v1").fails("the worker is crashing")
		f.ordered("repair", "")
		f.change(2, func(s *server) { s.root.always = "" })
		f.job(1, "v2").succeeds()
	})
}

func TestDeployRestart(t *testing.T) {
	withInstallers(t, 3, func(t *testing.T, f *fleet) {
		f.job(0, "500-exits").fails("crashing") // it stays the release that was announced last
		f.ordered("deploy,rollback", "", "")
		f.change(0, func(s *server) { s.root.settings = api.DifferenceCrashing })
		hasWarning(t, f.job(1, "", restarting).fails("the restart of web has failed"), "web0: the files still have the change")
		f.ordered("restart,rollback", "", "")

		f.change(0, func(s *server) { s.root.settings = "" })
		first := f.job(1, "", restarting)
		f.awaitDeploy(2, hasUpdated)
		f.job(2, "", restarting).fails("has not ended")
		first.succeeds()
		f.endsWith("v1")
		f.ordered("restart", "restart", "restart")

		req := api.RolloutStartRequest{Key: api.DeployKey("web"), Value: []byte("v2"), Options: api.RolloutOptions{Service: "web", Deploy: true, Restart: true}}
		if _, err := f.client(0).RolloutStart(t.Context(), req); err == nil || !strings.Contains(err.Error(), "v2 is not the release") {
			t.Errorf("a restart with another release: %v", err)
		}
		f.add(false)
		time.Sleep(10 * time.Second)
		f.job(1, "", restarting).fails("nothing would restart on web3")
	})
}

func TestSameDeployRepairsOnlyRepairableDrift(t *testing.T) {
	withInstallers(t, 2, func(t *testing.T, f *fleet) {
		f.change(0, func(s *server) { s.root.warns = []api.Drift{{Text: "db is outdated", Remedy: "recreate it"}} })
		f.change(1, func(s *server) { s.root.warns = []api.Drift{{Text: "a file was edited"}} })
		var notes []string
		f.job(0, "v1", collectNotes(&notes)).succeeds()
		f.ordered("", "repair")
		if !slices.Contains(notes, "warning: on "+name(0)+", db is outdated; recreate it") {
			t.Errorf("got %q", notes)
		}
	})
}

func TestRepeatFailsIfTheTagHasMoved(t *testing.T) {
	withInstallers(t, 3, func(_ *testing.T, f *fleet) {
		f.change(1, func(s *server) { s.root.tagMoved = true })
		f.change(2, func(s *server) { s.root.tagMoved = true })
		f.job(0, "v1").fails("the tag v1 has moved to another build, but web keeps the earlier build on web1")
		f.ordered("", "", "")

		// A repair still takes place, and a new tag ends the failure.
		f.change(2, func(s *server) { s.root.tagMoved = false })
		f.change(1, func(s *server) { s.root.drift = api.DifferenceStopped })
		f.job(0, "v1").fails("has moved")
		f.ordered("", "repair", "")
		f.change(1, func(s *server) { s.root.tagMoved = true })
		f.job(0, "v2").succeeds()
		f.job(0, "v2").succeeds()
	})
}

func TestNewFilesFailIfTheTagHasMoved(t *testing.T) {
	withInstallers(t, 2, func(_ *testing.T, f *fleet) {
		files := f.files(f.newKey(0, 1), "a=1")
		j := f.job(0, "v1", files)
		f.awaitDeploy(1, hasUpdated)
		f.change(0, func(s *server) { s.root.tagMoved = true })
		j.fails("has moved")
		f.ordered("deploy", "deploy")
	})
}

func TestRestartFailsForHostsThatAreDown(t *testing.T) {
	withInstallers(t, 5, func(t *testing.T, f *fleet) {
		f.must(f.maintain(3, true, false))
		f.kill(4)
		f.seesFailed(0, 4)
		f.job(0, "", restarting).fails("web was restarted, except on web4;")
		f.ordered("restart", "restart", "restart")
		f.job(0, "v2").succeeds()

		f.must(f.client(0).ForceLeave(t.Context(), name(4), false))
		f.job(0, "", restarting).succeeds()
	})
}
