package rollouts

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
