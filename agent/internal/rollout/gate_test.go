package rollout_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/service"
)

func (f *fleet) register(i int, definition string) {
	f.t.Helper()
	_, err := f.hosts[i].agent.ServiceRegister(f.t.Context(), api.ServiceRegisterRequest{Definition: []byte(definition)})
	f.must(err)
}

func TestStandbyExcusesOnlyItself(t *testing.T) {
	for release, state := range map[string]api.RolloutState{"v2": api.RolloutPromoted, "500": api.RolloutRolledBack} {
		t.Run(release, func(t *testing.T) {
			withFleet(t, 3, "v1", func(t *testing.T, f *fleet) {
				for i := range f.hosts {
					f.register(i, `{"name":"worker","check":{"ttl":"1h"}}`)
				}
				time.Sleep(time.Second)
				plan := f.start(2, release, func(o *api.RolloutOptions) { o.Service, o.Members = "", []string{"web0", "web1", "web2"} })
				if note := member(plan, 0).Note; note != "had critical instances before: worker" {
					t.Errorf("the note is %q", note)
				}
				if f.result(2, state, ""); release == "500" {
					f.ran("500,v1", "", "")
				}
			})
		})
	}
}

func TestIgnoredCheck(t *testing.T) {
	withFleet(t, 2, "v1", func(t *testing.T, f *fleet) {
		ignore := func(name string) func(*api.RolloutOptions) {
			return func(o *api.RolloutOptions) { o.IgnoreChecks = []string{name} }
		}
		if _, err := f.client(0).RolloutStart(t.Context(), request("429", ignore("typo"))); err == nil || !strings.Contains(err.Error(), `"typo"`) {
			t.Errorf("got %v", err)
		}
		f.start(0, "429", ignore("service:web"))
		f.result(0, api.RolloutPromoted, "")
	})
}

func TestSharedFailureKeepsTheLimit(t *testing.T) {
	withFleet(t, 4, "v1", func(t *testing.T, f *fleet) {
		f.start(3, "v2", func(o *api.RolloutOptions) { o.Waves, o.MaxUnavailable, o.Watch = "100%", "1", seconds(30) })
		f.await(3, func(r api.Rollout) bool { return r.Updated == 4 })
		f.mu.Lock()
		for _, s := range f.hosts {
			s.started = time.Now().Add(time.Second) // all fail for 2 s
		}
		f.mu.Unlock()
		f.await(3, func(r api.Rollout) bool {
			if returning := strings.Count(fmt.Sprint(r.Members), " returning "); returning > 1 {
				t.Errorf("%d members restart at once", returning)
			}
			return r.State.Ended()
		})
		f.result(3, api.RolloutRolledBack, "500")
		f.settles("v1", 4)
		f.ran("v2,v1", "v2,v1", "v2,v1", "v2,v1")
	})
}

func TestLastServerIsNotDrained(t *testing.T) {
	withFleet(t, 2, "v1", func(t *testing.T, f *fleet) {
		f.start(1, "v2")
		f.await(1, inPhase(0, api.PhaseUpdated))
		f.must(f.client(0).ServiceMaintenance(t.Context(), api.ServiceMaintenanceRequest{ID: "web", On: true}))
		f.result(1, api.RolloutPaused, "the last that serves web")
		f.ran("v2", "")
		f.must(f.client(0).ServiceMaintenance(t.Context(), api.ServiceMaintenanceRequest{ID: "web"}))
		f.control(0, api.RolloutResume)
		f.result(1, api.RolloutPromoted, "")
	})
}

func TestOnlyServerAtTheStart(t *testing.T) {
	for name, c := range map[string]struct {
		takeOut func(*fleet) error
		note    string
	}{
		"maintenance": {func(f *fleet) error {
			return f.client(1).ServiceMaintenance(f.t.Context(), api.ServiceMaintenanceRequest{ID: "web", On: true})
		}, "the rollout pauses"},
		"drain": {func(f *fleet) error {
			return f.client(1).ServiceMaintenance(f.t.Context(), api.ServiceMaintenanceRequest{ID: "web", On: true, Drain: true})
		}, "the rollout pauses"},
		"standby": {func(f *fleet) error {
			f.register(1, `{"name":"web","port":80,"check":{"id":"role","name":"role","alias_service":"primary"}}`)
			return nil
		}, "requests will fail"},
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, 2, "v1", func(t *testing.T, f *fleet) {
				f.must(c.takeOut(f))
				time.Sleep(2 * time.Second)
				if note := member(f.start(1, "v2"), 0).Note; !strings.Contains(note, c.note) {
					t.Errorf("the note is %q", note)
				}
				if name != "standby" {
					f.result(1, api.RolloutPaused, "the last that serves web")
					f.ran("", "v2")
					f.control(1, api.RolloutResume)
				}
				f.result(1, api.RolloutPromoted, "")
			})
		})
	}
}

func TestDrainEndsIfTheOtherServerStops(t *testing.T) {
	withFleet(t, 2, "v1", func(t *testing.T, f *fleet) {
		f.start(1, "v2", func(o *api.RolloutOptions) { o.Drain, o.MaxUnavailable = seconds(20), "1" })
		time.Sleep(3 * time.Second)
		f.must(f.client(1).ServiceMaintenance(t.Context(), api.ServiceMaintenanceRequest{ID: "web", On: true}))
		if time.Sleep(time.Second); len(f.drained()) > 0 {
			t.Errorf("drained: %v", f.drained())
		}
		f.result(1, api.RolloutPaused, "web0 was not changed, because too few instances would serve")
		f.ran("", "")
		f.control(1, api.RolloutResume)
		f.result(1, api.RolloutPromoted, "")
	})
}

func TestOtherServiceThatBreaksPauses(t *testing.T) {
	for name, c := range map[string]struct {
		options          func(*api.RolloutOptions)
		recovers         bool
		pauses, warnings bool
	}{
		"by default":     {options: oneAtOnce, pauses: true, warnings: true},
		"within a wave":  {options: func(o *api.RolloutOptions) { o.Waves, o.MaxUnavailable = "100%", "1" }, pauses: true, warnings: true},
		"force":          {options: func(o *api.RolloutOptions) { o.Force = true }, warnings: true},
		"ignored":        {options: func(o *api.RolloutOptions) { o.IgnoreChecks = []string{"service:worker"} }},
		"only a restart": {options: oneAtOnce, recovers: true},
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, 2, "v1", func(t *testing.T, f *fleet) {
				report := func(status service.Status) {
					_, err := f.hosts[0].agent.CheckUpdate(t.Context(), api.CheckUpdateRequest{ID: "service:worker", Status: status})
					f.must(err)
				}
				f.register(0, `{"name":"worker","check":{"ttl":"1h","status":"passing"}}`)
				time.Sleep(2 * time.Second)
				f.start(1, "v2", c.options)
				f.await(1, inPhase(0, api.PhaseApplying))
				if report(service.Critical); c.recovers {
					time.Sleep(15 * time.Second)
					report(service.Passing)
				}
				if c.pauses {
					f.result(1, api.RolloutPaused, "have become critical after the change: worker on web0")
					f.ran("v2", "")
					f.control(1, api.RolloutResume)
				}
				r := f.result(1, api.RolloutPromoted, "")
				if strings.Contains(fmt.Sprint(r.Warnings), "worker on web0 has become critical") != c.warnings {
					t.Errorf("got %+v", r)
				}
			})
		})
	}
}

func TestScaleInIsNoFailureAndNoPass(t *testing.T) {
	withFleet(t, 4, "v1", func(t *testing.T, f *fleet) {
		f.start(3, "v2", func(o *api.RolloutOptions) { o.Waves, o.Watch = "1,100%", seconds(10) })
		f.await(3, inPhase(0, api.PhaseUpdated))
		f.must(f.client(0).ServiceMaintenance(t.Context(), api.ServiceMaintenanceRequest{ID: "web", On: true}))
		f.mu.Lock()
		f.hosts[0].started = time.Now().Add(time.Hour)
		f.mu.Unlock()
		f.await(3, inPhase(1, api.PhaseUpdated))
		time.Sleep(9 * time.Second)
		f.ran("v2", "v2", "", "")
		if r := f.result(3, api.RolloutPromoted, ""); r.Updated != 3 || member(r, 0).Phase != api.PhaseLeft {
			t.Errorf("got %+v", r)
		}
	})
}

func TestApprovalFreezeAndUndo(t *testing.T) {
	withFleet(t, 3, "v1", func(t *testing.T, f *fleet) {
		undo := func() (api.Rollout, error) {
			return f.client(1).RolloutUndo(t.Context(), api.RolloutUndoRequest{Key: key})
		}
		freeze := func(on bool) { f.must(f.client(0).KVFreeze(t.Context(), on, "")) }
		if _, err := undo(); err == nil {
			t.Error("undone without a rollout")
		}
		f.start(2, "v2", func(o *api.RolloutOptions) { o.PauseAfter = 1 })
		if r := f.result(1, api.RolloutPaused, "waits for approval"); !r.NeedsApproval {
			t.Errorf("got %+v", r)
		}
		if _, err := undo(); err == nil || !strings.Contains(err.Error(), "abort") {
			t.Errorf("got %v", err)
		}
		freeze(true)
		time.Sleep(time.Second)
		f.control(1, api.RolloutResume)
		f.result(1, api.RolloutPaused, "frozen")
		f.ran("v2", "", "")
		freeze(false)
		time.Sleep(time.Second)
		f.control(1, api.RolloutResume)
		f.result(1, api.RolloutPromoted, "")

		f.start(1, "v2", func(o *api.RolloutOptions) { o.MaxUnavailable = "1" })
		f.result(1, api.RolloutPromoted, "")
		if code, _, body := f.http(1, http.MethodPost, "/v1/gossip/rollouts/undo?key="+key, ""); code != http.StatusOK {
			t.Fatal(body)
		}
		if r := f.result(1, api.RolloutPromoted, ""); r.MaxUnavailable != 1 {
			t.Errorf("got %+v", r)
		}
		if _, err := undo(); err == nil || !strings.Contains(err.Error(), "already undone") {
			t.Errorf("got %v", err)
		}
		f.settles("v1", 2)
		f.start(1, "v2")
		good := f.result(1, api.RolloutPromoted, "")
		f.start(1, "no-package")
		f.result(1, api.RolloutRolledBack, "")
		if _, err := undo(); err == nil || !strings.Contains(err.Error(), "with -id "+good.ID) {
			t.Errorf("got %v", err)
		}
		if r, err := f.client(1).RolloutUndo(t.Context(), api.RolloutUndoRequest{Key: key, ID: good.ID, DryRun: true}); err != nil || r.Undoes != good.ID {
			t.Errorf("got %+v, %v", r, err)
		}
		f.put(1, "v3")
		if _, err := undo(); err == nil || !strings.Contains(err.Error(), "kv history") {
			t.Errorf("got %v", err)
		}
	})
}

func TestRepeatedStartsFollowOneRollout(t *testing.T) {
	withFleet(t, 3, "v1", func(t *testing.T, f *fleet) {
		started := make([]api.Rollout, 3)
		var starts sync.WaitGroup
		for i := range 2 {
			starts.Go(func() { started[i], _ = f.client(i).RolloutStart(t.Context(), request("v2")) })
		}
		starts.Wait()
		started[2] = f.start(2, "v2")
		if id := started[2].ID; started[0].ID != id || started[1].ID != id || !started[2].Existing {
			t.Errorf("got %+v", started)
		}
		f.result(2, api.RolloutPromoted, "")
		f.ran("v2", "v2", "v2")
	})
}

func TestPausedRolloutBlocksOtherKeys(t *testing.T) {
	withFleet(t, 3, "v1", func(t *testing.T, f *fleet) {
		f.start(2, "v2", func(o *api.RolloutOptions) { o.PauseAfter = 1 })
		f.result(2, api.RolloutPaused, "approval")
		second := request("v2")
		second.Key = "release/config"
		r, err := f.client(2).RolloutStart(t.Context(), second)
		f.must(err)
		time.Sleep(time.Minute)
		f.ran("v2", "", "")
		f.control(2, api.RolloutResume)
		if r, err = client.FollowRollout(t.Context(), f.config(2), r.ID, nil); err != nil || r.State != api.RolloutPromoted {
			t.Fatalf("got %+v, %v", r, err)
		}
		f.result(2, api.RolloutPromoted, "")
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

// The alias check stands for one with a long interval: without a new run, it would pass for a second more.
func TestWatchEndsWithANewRun(t *testing.T) {
	withFleet(t, 2, "v1", func(t *testing.T, f *fleet) {
		f.register(0, `{"name":"app","check":{"ttl":"1h","status":"passing"}}`)
		f.register(0, `{"name":"worker","check":{"alias_service":"app"}}`)
		time.Sleep(3 * time.Second)
		f.start(1, "v2", func(o *api.RolloutOptions) { o.Service, o.Watch = "worker", new(api.Duration(10*time.Millisecond)) })
		f.await(0, inPhase(0, api.PhaseUpdated))
		_, err := f.hosts[0].agent.CheckUpdate(t.Context(), api.CheckUpdateRequest{ID: "service:app", Status: "critical"})
		f.must(err)
		f.result(1, api.RolloutRolledBack, "web0 failed: the check of worker")
	})
}
