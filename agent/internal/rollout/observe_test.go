package rollout_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
)

func restarting(r *client.DeployRequest) { r.Options.Restart = true }

func hasWarning(t *testing.T, r client.DeployResult, text string) {
	t.Helper()
	if !slices.Contains(r.Rollout.Warnings, text) {
		t.Errorf("the warnings %q lack %q", r.Rollout.Warnings, text)
	}
}

func TestCrashingWorkerIsNotPromoted(t *testing.T) {
	withInstallers(t, 3, func(t *testing.T, f *fleet) {
		r := f.job(2, "crashing-worker").fails("web keeps v1: web0 failed: the worker is crashing")
		if want := (api.DeployLog{Host: "web0", Text: "log of " + r.Rollout.ID}); r.Log == nil || *r.Log != want {
			t.Errorf("the log is %+v, want %+v", r.Log, want)
		}
		f.endsWith("v1")
	})
}

func TestPromotionWaitsForFirstWorkers(t *testing.T) {
	withInstallers(t, 3, func(t *testing.T, f *fleet) {
		start, j := time.Now(), f.job(1, "worker")
		f.awaitDeploy(1, func(d api.Deploy) bool { return d.Code == "workers" && d.Updated == 3 })
		if j.succeeds(); time.Since(start) < 30*time.Second || time.Since(start) > 35*time.Second {
			t.Errorf("the deploy took %v, want 30 s after the first install", time.Since(start))
		}
	})
}

func TestCrashEndsTheWaitForChecks(t *testing.T) {
	withInstallers(t, 2, func(t *testing.T, f *fleet) {
		start := time.Now()
		if f.job(1, "500-exits").fails("the worker is crashing"); time.Since(start) > 10*time.Second {
			t.Errorf("the deploy took %v", time.Since(start))
		}
		f.ordered("deploy,rollback", "")
	})
}

func TestDoubtfulObservations(t *testing.T) {
	for code, want := range map[api.DifferenceCode]struct{ waits, fails bool }{
		api.DifferenceTolerated: {}, api.DifferenceStarting: {waits: true}, api.DifferenceUnknown: {waits: true, fails: true},
	} {
		t.Run(string(code), func(t *testing.T) {
			withInstallers(t, 2, func(t *testing.T, f *fleet) {
				f.change(0, func(s *server) { s.root.settings = code })
				start, j := time.Now(), f.job(1, "v2")
				if want.waits {
					f.awaitDeploy(1, func(d api.Deploy) bool { return d.Code == string(code) })
					if drained := f.drained(); len(drained) > 0 {
						t.Errorf("%v stay drained for a look", drained)
					}
				}
				if want.fails {
					j.fails("web0 failed: it is not known what runs")
				} else {
					hasWarning(t, j.succeeds(), "web0: the worker is "+string(code))
				}
				if took := time.Since(start); took > 20*time.Second != want.waits || took > 40*time.Second {
					t.Errorf("the deploy took %v with a timeout of 20s", took)
				}
			})
		})
	}
}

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

func TestFailedInstallIsRepeatedWithADrain(t *testing.T) {
	withInstallers(t, 3, func(_ *testing.T, f *fleet) {
		f.job(0, "v2").succeeds()
		f.change(2, func(s *server) { s.full = true })
		f.job(0, "", undoing).fails("has failed on web2")
		time.Sleep(10 * time.Minute)
		f.change(2, func(s *server) { s.full = false })
		f.job(0, "v1").succeeds()
		f.endsWith("v1")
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

func TestWaitOfAHostIsReported(t *testing.T) {
	withDeploys(t, 2, func(t *testing.T, f *fleet) {
		f.key = api.DeployKey("web")
		start, j := time.Now(), f.job(1, "500")
		m := member(f.await(1, func(r api.Rollout) bool { return member(r, 0).Code == "checks" }), 0)
		if !strings.Contains(m.Waits, "500 Internal Server Error") || time.Since(start) > 5*time.Second {
			t.Errorf("after %v, the host is %+v", time.Since(start), m)
		}
		if r := j.fails("web keeps v1"); member(*r.Rollout, 0).Waits != "" || r.Log != nil {
			t.Errorf("the result is %+v", r)
		}
	})
}

func TestRetire(t *testing.T) {
	withDeploys(t, 2, func(t *testing.T, f *fleet) {
		cl := f.client(0)
		for i, s := range f.hosts {
			if err := cl.DeployRetire(t.Context(), "web"); err == nil || !strings.Contains(err.Error(), "is still on "+name(i)) {
				t.Fatalf("with hosts: %v", err)
			}
			_, err := s.agent.ServiceDeregister(t.Context(), api.ServiceDeregisterRequest{ID: "web"})
			f.must(err)
			time.Sleep(3 * time.Second)
		}
		if list, err := cl.DeployList(t.Context()); err != nil || len(list) != 1 || list[0].Release != "v1" || len(list[0].Hosts) > 0 {
			t.Fatalf("without hosts: %+v, %v", list, err)
		}
		f.must(cl.DeployRetire(t.Context(), "web"))
		time.Sleep(time.Second)
		if s := f.deploys(1); s.Release != "" || s.Protected {
			t.Errorf("afterwards: %+v", s)
		}
		if err := cl.DeployRetire(t.Context(), "wbe"); err == nil {
			t.Error("a mistyped name is no error")
		}
	})
}
