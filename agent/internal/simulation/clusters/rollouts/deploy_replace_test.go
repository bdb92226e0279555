package rollouts

import (
	"fmt"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
)

// Each job begins a time after the one before it. The last one must win, also if it has nothing to install.
func TestLastDeployWins(t *testing.T) {
	t.Parallel()
	for _, releases := range [][]string{{"v2", "v3"}, {"v2", "v3", "v4"}, {"v2", "v3", "v2"}, {"v2", "v3", "v1"}} {
		for _, gap := range []time.Duration{300 * time.Millisecond, 4 * time.Second} {
			t.Run(fmt.Sprint(releases, gap), func(t *testing.T) {
				withDeploys(t, 3, func(t *testing.T, f *fleet) {
					var jobs []*job
					for i, release := range releases {
						jobs = append(jobs, f.job(2-i, release)) // the clock of each agent is further behind
						time.Sleep(gap >> (2 * i))
					}
					last := len(jobs) - 1
					jobs[last].succeeds()
					for i, j := range jobs[:last] {
						if releases[i] != releases[last] {
							j.fails("was replaced by a newer one")
						}
					}
					f.endsWith(releases[last])
				})
			})
		}
	}
}

func TestDeploysAtTheSameMoment(t *testing.T) {
	t.Parallel()
	for _, second := range []struct {
		agent   int
		release string
	}{{0, "v3"}, {1, "v3"}, {1, "v1"}, {1, "v2"}} {
		t.Run(fmt.Sprint(second), func(t *testing.T) {
			withDeploys(t, 3, func(t *testing.T, f *fleet) {
				a, b := f.job(0, "v2"), f.job(second.agent, second.release)
				<-a.done
				if <-b.done; a.err != nil {
					a, b = b, a
				}
				winner := a.succeeds().Release
				if second.release == "v2" {
					b.succeeds()
				} else {
					b.fails("was replaced by a newer one, of " + winner)
				}
				f.endsWith(winner)
			})
		})
	}
}

func TestCancelledDeployIsFollowedOrTakenOver(t *testing.T) {
	withDeploys(t, 4, func(t *testing.T, f *fleet) {
		first := f.job(0, "v2")
		f.awaitDeploy(1, hasUpdated)
		first.cancel()
		if id := first.fails("canceled").Rollout.ID; f.job(1, "v2").succeeds().Rollout.ID != id {
			t.Error("the repeated job has started another rollout")
		}
		first = f.job(3, "v3", func(r *client.DeployRequest) { r.Options.Watch = seconds(20) })
		f.awaitDeploy(1, hasUpdated)
		first.cancel()
		f.kill(3)
		f.seesFailed(1, 3)
		if r := f.job(1, "v3").succeeds(); r.Rollout.Driver != name(1) || r.Hosts[3].State != api.HostDown {
			t.Errorf("got %+v", r)
		}
		f.ran("v2,v3", "v2,v3", "v2,v3", "v2")
	})
}

func TestDeployAbortsUndoOnlyWithForce(t *testing.T) {
	withDeploys(t, 3, func(t *testing.T, f *fleet) {
		f.job(0, "v2").succeeds()
		undo := f.job(0, "", undoing)
		f.awaitDeploy(1, func(api.Deploy) bool { return true })
		f.job(1, "v3").fails("an undo to v1 has not ended")
		overrode(t, f.job(1, "v3", forcing).succeeds().Overridden, "unfinished-undo")
		undo.fails("aborted")
		f.endsWith("v3")
	})
}

func TestDeployNeedsCleanRollback(t *testing.T) {
	withDeploys(t, 3, func(t *testing.T, f *fleet) {
		f.job(0, "v2").succeeds()
		older := f.job(0, "v3")
		f.awaitDeploy(1, hasUpdated)
		f.change(0, func(s *server) { s.broken = true })
		f.job(1, "v4").fails("the rollback of v3 has failed on web0")
		older.fails("replaced")

		// With the release that is stable, there is no rollout, but the hosts count.
		f.job(1, "v2").fails("is not ready on web0 (failed: ")
		time.Sleep(10 * time.Minute)
		f.change(0, func(s *server) { s.broken = false })
		f.job(1, "v2").succeeds()
	})
}
