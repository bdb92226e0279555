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

func overrode(t *testing.T, guards []api.OverriddenGuard, want string) {
	t.Helper()
	var names []string
	for _, g := range guards {
		names = append(names, g.Name)
	}
	if got := strings.Join(names, " "); got != want {
		t.Errorf("-force has overridden %q, want %q", got, want)
	}
}

func TestNeedlessForceNamesNoGuard(t *testing.T) {
	withInstallers(t, 2, func(t *testing.T, f *fleet) {
		oneWave := func(r *client.DeployRequest) { r.Options.Waves = "100%" }
		overrode(t, f.job(0, "v2", forcing, oneWave).succeeds().Overridden, "")
		overrode(t, f.job(1, "", forcing, undoing).succeeds().Overridden, "")
		overrode(t, f.job(1, "500", forcing).fails("web keeps v1").Overridden, "")
	})
}

func TestForceNamesTheMigrationThatItStops(t *testing.T) {
	withInstallers(t, 3, func(t *testing.T, f *fleet) {
		m := f.migrate(15*time.Second, 0)
		m.awaitReport()
		dryRun := func(r *client.DeployRequest) { r.DryRun = true }
		overrode(t, f.job(1, "v3", m.files, dryRun).succeeds().Overridden, "")
		overrode(t, f.job(1, "v3", m.files, forcing, dryRun).succeeds().Overridden, "migration")
		overrode(t, f.job(1, "v3", m.files, forcing).succeeds().Overridden, "migration")
		if !<-m.stopped {
			t.Error("the deploy has waited for the migration")
		}
	})
}

func TestForceNamesTheLastInstance(t *testing.T) {
	withDeploys(t, 2, func(t *testing.T, f *fleet) {
		f.must(f.maintain(1, true, false))
		f.serves(0, 0)
		overrode(t, f.job(0, "v2", forcing).succeeds().Overridden, "last-instance")
	})
}

func TestForceNamesASilentLoadBalancer(t *testing.T) {
	withDeploys(t, 2, func(t *testing.T, f *fleet) {
		stop := f.balancer(0, func() bool { return false })
		overrode(t, f.job(0, "v2", forcing).succeeds().Overridden, "balancers")
		stop()

		// The next deploy replaces the reports of the members.
		f.job(0, "v3", forcing).succeeds()
		overrode(t, f.deploys(1).Deploys[1].Overridden, "balancers")
	})
}

func TestForceNamesAFailedRollback(t *testing.T) {
	withDeploys(t, 3, func(t *testing.T, f *fleet) {
		f.job(0, "v2").succeeds()
		older := f.job(0, "v3")
		f.awaitDeploy(1, hasUpdated)
		f.change(0, func(s *server) { s.broken = true })
		overrode(t, f.job(1, "v4", forcing).fails("no such package").Overridden, "failed-rollback")
		older.fails("replaced")
	})
}

func TestForceNamesTheGuardsOfASelection(t *testing.T) {
	withFleet(t, 2, "v1", func(t *testing.T, f *fleet) {
		plan := f.start(0, "v2", func(o *api.RolloutOptions) {
			o.Members = []string{"web0"}
			o.IgnoreChecks = []string{"mistyped"}
			o.Force = true
		})
		overrode(t, plan.Overridden, "unknown-check unselected-hosts")
	})
}

func TestForceNamesAFailover(t *testing.T) {
	withDeploys(t, 2, func(t *testing.T, f *fleet) {
		_, err := f.client(0).SiteReport(t.Context(), api.SiteIdentityRequest{Datacenter: "eu", Failovers: api.ListOf("web")})
		f.must(err)
		harness.Within(t, time.Minute, time.Second, harness.That("the refusal of a dry run", func() bool {
			j := f.job(0, "v2", func(r *client.DeployRequest) { r.DryRun = true })
			<-j.done
			return j.err != nil
		}))
		overrode(t, f.job(0, "v2", forcing).succeeds().Overridden, "failover")
	})
}

func TestForceNamesAPausedFix(t *testing.T) {
	withDeploys(t, 3, func(t *testing.T, f *fleet) {
		f.change(1, func(s *server) { s.dead = true })
		f.breakAll()
		f.job(2, "v2", func(r *client.DeployRequest) { oneAtOnce(&r.Options) }).fails("is paused")
		f.job(2, "v3").fails("would bring the fault back")
		f.change(1, func(s *server) { s.dead = false })
		overrode(t, f.job(2, "v3", forcing).succeeds().Overridden, "paused-fix")
	})
}

func TestForceNamesTheCrashesOfAnUndo(t *testing.T) {
	withInstallers(t, 2, func(t *testing.T, f *fleet) {
		f.job(0, "v2").succeeds()
		crash := func(r *protocol.Report) {
			if r.Order.Purpose == protocol.ForUndo {
				r.Observed.Parts = []api.Part{{Name: "app", State: "running"}}
				r.Observed.Differences = []api.Difference{{Code: api.DifferenceCrashing, Part: "worker", Text: "the worker crashes"}}
			}
		}
		f.change(0, func(s *server) { s.root.amend = crash })
		undo := f.job(1, "", undoing, forcing)
		<-undo.done
		overrode(t, undo.result.Overridden, "crashes")
	})
}

func TestGuardOfAnInstallerReachesTheClient(t *testing.T) {
	withInstallers(t, 2, func(t *testing.T, f *fleet) {
		f.change(1, func(s *server) {
			s.root.amend = func(r *protocol.Report) {
				if r.Order.Release == "v2" {
					r.Overridden = "removed-service"
				}
			}
		})
		overrode(t, f.job(0, "v2", forcing).succeeds().Overridden, "removed-service")
		overrode(t, f.job(0, "v3", forcing).succeeds().Overridden, "")
	})
}
