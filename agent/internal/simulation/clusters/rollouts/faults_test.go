package rollouts

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
)

// moments are the phases of a member in which a fault occurs. The last two require an abort.
var moments = []api.RolloutPhase{
	api.PhaseDraining, api.PhaseApplying, api.PhaseVerifying, api.PhaseUpdated, api.PhaseReturnDraining, api.PhaseReturning,
}

// inEachPhase runs a test for each phase of web1, which is in the second wave. back means that the
// rollout was aborted.
func inEachPhase(t *testing.T, driver int, test func(t *testing.T, f *fleet, back bool)) {
	t.Parallel()
	for i, phase := range moments {
		t.Run(string(phase), func(t *testing.T) {
			withDisks(t, 5, "v1", []int{1}, func(t *testing.T, f *fleet) {
				f.start(driver, "v2")
				back := i >= 4
				if back {
					f.await(1, inPhase(1, api.PhaseUpdated))
					f.control(driver, api.RolloutAbort)
				}
				f.await(1, inPhase(1, phase))
				test(t, f, back)
			})
		})
	}
}

func outcome(back bool) (api.RolloutState, string) {
	if back {
		return api.RolloutRolledBack, "v1"
	}
	return api.RolloutPromoted, "v2"
}

func TestRestart(t *testing.T) {
	t.Parallel()
	for role, c := range map[string]struct{ driver, killed int }{"member": {4, 1}, "driver and member": {1, 1}} {
		t.Run(role, func(t *testing.T) {
			inEachPhase(t, c.driver, func(t *testing.T, f *fleet, back bool) {
				f.kill(c.killed)
				time.Sleep(3 * time.Second)
				f.boot(c.killed)
				state, release := outcome(back)
				f.result(2, state, "")
				f.settles(release, 2)
				if runs := strings.Join(f.hosts[1].runs, ","); strings.Contains(runs, "v1,v2") {
					t.Errorf("web1 ran the stable value in between: %s", runs)
				}
			})
		})
	}
}

func TestAnotherAgentTakesOver(t *testing.T) {
	t.Parallel()
	for _, fault := range []string{"kill", "partition"} {
		for _, action := range []string{api.RolloutResume, api.RolloutAbort} {
			t.Run(fmt.Sprint(fault, " and ", action), func(t *testing.T) {
				inEachPhase(t, 1, func(t *testing.T, f *fleet, back bool) {
					time.Sleep(10 * time.Millisecond)
					if fault == "kill" {
						f.kill(1)
					} else {
						f.partition(1)
					}
					f.result(3, api.RolloutPaused, "its coordinator web1 is lost")
					if r := f.control(3, action); r.Driver != "web3" {
						t.Errorf("got %+v", r)
					}
					state, release := outcome(back || action == api.RolloutAbort)
					f.result(3, state, "")
					if f.partition(); fault == "kill" {
						f.boot(1)
					}
					f.settles(release, 3) // the new driver cannot count the drain of the lost member
					f.result(1, state, "")
				})
			})
		}
	}
}

func TestSilenceIsFailure(t *testing.T) {
	if testing.Short() {
		t.Skip("tries many cases")
	}
	inEachPhase(t, 4, func(_ *testing.T, f *fleet, back bool) {
		f.partition(1)
		reason := "web1 failed: no answer"
		if back {
			reason = "aborted"
		}
		f.result(4, api.RolloutRolledBack, reason)
		f.partition()
		f.settles("v1", 3)
	})
}

func TestChangeThatCutsTheNetworkUndoesItself(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name          string
		hosts, driver int
		restart       bool
	}{{"member", 4, 3, false}, {"driver", 4, 0, false}, {"two hosts", 2, 1, false}, {"with a restart", 4, 3, true}} {
		t.Run(c.name, func(t *testing.T) {
			withDisks(t, c.hosts, "v1", []int{0}, func(t *testing.T, f *fleet) {
				f.start(c.driver, "firewall")
				if f.await(0, inPhase(0, api.PhaseVerifying)); c.restart {
					f.kill(0)
					f.boot(0)
				}
				f.result(1, api.RolloutRolledBack, "web0 failed")
				f.settles("v1", 1)
				if got := strings.Join(f.hosts[0].runs, ","); got != "firewall,v1" || len(f.hosts[1].runs) > 0 {
					t.Errorf("web0 ran %s, and web1 %v", got, f.hosts[1].runs)
				}
			})
		})
	}
}

func TestAbsentAndNewHostsEndWithTheFinalValue(t *testing.T) {
	withDisks(t, 6, "v1", []int{3, 4, 5}, func(t *testing.T, f *fleet) {
		f.kill(4)
		f.kill(5)
		f.seesFailed(0, 4, 5)
		plan := f.start(0, "v2", func(o *api.RolloutOptions) { o.Watch = seconds(10) })
		if m := plan.Members[0]; m.Name != "web4" || m.Phase != api.PhaseSkipped || m.Note != "is down" {
			t.Errorf("plan: %+v", plan)
		}
		f.await(0, inPhase(0, api.PhaseUpdated))
		f.kill(3)
		f.boot(4)
		f.add(false)
		if r := f.result(0, api.RolloutPromoted, ""); r.Updated != 5 {
			t.Errorf("got %+v", r)
		}
		f.undrained = nil // the first installation on the new host
		f.ran("v2", "v2", "v2", "", "v2", "", "v1,v2")
		f.boot(3)
		f.boot(5)
		f.settles("v2", 2)
	})
}

func TestMemberThatLosesItsDataIsUpdatedAgain(t *testing.T) {
	withFleet(t, 3, "v1", func(_ *testing.T, f *fleet) {
		f.start(2, "v2", func(o *api.RolloutOptions) { o.Watch = seconds(10) })
		f.await(2, inPhase(1, api.PhaseUpdated))
		f.kill(1)
		f.boot(1)
		f.result(2, api.RolloutPromoted, "")
		f.undrained = nil // the first installation
		f.ran("v2", "v2,v1,v2", "v2")
	})
}

// After a restart, the checks of a member have time to pass. The rollout must not advance meanwhile.
func TestRestartedMemberMustPassBeforeThePromotion(t *testing.T) {
	withDisks(t, 3, "v1", []int{0}, func(t *testing.T, f *fleet) {
		_, err := f.hosts[0].agent.Session().ServiceRegister(t.Context(), api.ServiceRegisterRequest{
			Definition: []byte(`{"name":"web","port":80,"check":{"ttl":"2s"}}`),
		})
		f.must(err)
		time.Sleep(2 * time.Second)
		f.start(1, "late", func(o *api.RolloutOptions) { o.Members, o.Force, o.Watch = []string{name(0)}, true, seconds(12) })
		f.await(1, inPhase(0, api.PhaseUpdated))
		f.kill(0)
		time.Sleep(10 * time.Second) // the release breaks, and the saved result expires
		f.boot(0)
		f.result(1, api.RolloutRolledBack, "web0 failed: the check of web")
		f.settles("v1", 1)
	})
}

func TestFollowerWaitsForARestartOfTheDriver(t *testing.T) {
	withDisks(t, 3, "v1", []int{2}, func(t *testing.T, f *fleet) {
		started := f.start(2, "v2")
		f.await(1, inPhase(0, api.PhaseUpdated))
		f.kill(2)
		f.result(1, api.RolloutPaused, "is lost")
		var booting sync.WaitGroup
		defer booting.Wait()
		booting.Go(func() {
			time.Sleep(5 * time.Second)
			f.boot(2)
		})
		if r, err := client.FollowRollout(t.Context(), f.config(1), started.ID, nil); err != nil || r.State != api.RolloutPromoted {
			t.Errorf("got %+v, %v", r, err)
		}
	})
}
