package rollout_test

import (
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
)

func TestUndoContinuesPastAFullDisk(t *testing.T) {
	for _, full := range []int{0, 3} {
		t.Run(name(full), func(t *testing.T) {
			withDeploys(t, 4, func(t *testing.T, f *fleet) {
				f.job(1, "v2").succeeds()
				f.forget()
				f.change(full, func(s *server) { s.full = true })
				r := f.job(1, "", undoing).fails(name(full)).Rollout
				m := member(*r, full)
				if r.State != api.RolloutPromoted || m.Phase != api.PhaseFailed || !strings.Contains(m.Error, "no space") {
					t.Errorf("got %+v", r)
				}
				time.Sleep(3 * time.Second)
				if s := f.deploys(2); s.Deploys[0].Reason != "it has failed on "+name(full) || !s.Hosts[full].Serves {
					t.Errorf("got %+v", s)
				}
				want := []string{"v1", "v1", "v1", "v1"}
				want[full] = ""
				f.ran(want...)
				f.change(full, func(s *server) { s.full = false })
				f.key = api.DeployKey("web")
				f.settles("v1", 1)
			})
		})
	}
}

func TestUndoCoversAllHosts(t *testing.T) {
	withDeployKey(t, 3, "v1", func(_ *testing.T, f *fleet) {
		f.start(0, "v2", asDeploy, func(o *api.RolloutOptions) { o.Members, o.Force = []string{"web0"}, true })
		f.result(0, api.RolloutPromoted, "")
		f.settles("v2", 1)
		f.forget()
		f.job(0, "", undoing).succeeds()
		f.ran("v1", "v1", "v1")
	})
}

func TestRepeatedJobBreaksNoFurtherHost(t *testing.T) {
	withDeploys(t, 3, func(_ *testing.T, f *fleet) {
		first := f.job(1, "500")
		f.key = api.DeployKey("web")
		f.await(1, inPhase(0, api.PhaseVerifying))
		f.change(0, func(s *server) { s.dead = true })
		first.fails("web0")
		f.job(1, "500").fails("web0")
		f.job(1, "500").fails("web0")
		f.ran("500,v1,500,v1,500,v1", "", "")
	})
}

func TestUndoAfterRepairsAndRestarts(t *testing.T) {
	withInstallers(t, 2, func(t *testing.T, f *fleet) {
		f.key = api.DeployKey("web")
		deploy := f.start(0, "v2", asDeploy)
		f.result(0, api.RolloutPromoted, "")
		plans := func(id, refusal string) {
			t.Helper()
			r, err := f.client(0).RolloutUndo(t.Context(), api.RolloutUndoRequest{Key: f.key, ID: id, DryRun: true})
			if refusal != "" && (err == nil || !strings.Contains(err.Error(), refusal)) ||
				refusal == "" && (err != nil || r.Undoes != deploy.ID || r.Options.Repair || r.Options.Restart || r.Total != 2) {
				t.Fatalf("got %+v, %v", r, err)
			}
		}
		for _, state := range []api.RolloutState{api.RolloutRolledBack, api.RolloutPromoted} {
			f.change(1, func(s *server) { s.root.drift, s.dead = api.DifferenceStopped, state != api.RolloutPromoted })
			time.Sleep(3 * time.Second)
			f.start(0, "v2", asDeploy, func(o *api.RolloutOptions) { o.Repair = true })
			f.result(0, state, "")
			plans("", "")
		}
		restart := f.start(0, "v2", asDeploy, func(o *api.RolloutOptions) { o.Restart = true })
		plans("", "has not ended")
		f.result(0, api.RolloutPromoted, "")
		plans("", "to install v1, repeat the command with -id "+deploy.ID)
		plans(deploy.ID, "")
		plans(restart.ID, "")
	})
}
