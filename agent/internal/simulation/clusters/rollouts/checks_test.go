package rollouts

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
)

func (f *fleet) register(i int, definition string) {
	f.t.Helper()
	_, err := f.hosts[i].agent.Session().ServiceRegister(f.t.Context(), api.ServiceRegisterRequest{Definition: []byte(definition)})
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
					_, err := f.hosts[0].agent.Session().CheckUpdate(t.Context(), api.CheckUpdateRequest{ID: "service:worker", Status: status})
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

// The alias check stands for one with a long interval: without a new run, it would pass for a second more.
func TestWatchEndsWithANewRun(t *testing.T) {
	withFleet(t, 2, "v1", func(t *testing.T, f *fleet) {
		f.register(0, `{"name":"app","check":{"ttl":"1h","status":"passing"}}`)
		f.register(0, `{"name":"worker","check":{"alias_service":"app"}}`)
		time.Sleep(3 * time.Second)
		f.start(1, "v2", func(o *api.RolloutOptions) { o.Service, o.Watch = "worker", new(api.Duration(10*time.Millisecond)) })
		f.await(0, inPhase(0, api.PhaseUpdated))
		_, err := f.hosts[0].agent.Session().CheckUpdate(t.Context(), api.CheckUpdateRequest{ID: "service:app", Status: "critical"})
		f.must(err)
		f.result(1, api.RolloutRolledBack, "web0 failed: the check of worker")
	})
}

func TestWorseRunIsRepeated(t *testing.T) {
	for _, status := range []service.Status{service.Critical, service.Warning} {
		for runs, state := range map[int]api.RolloutState{2: api.RolloutPromoted, 3: api.RolloutRolledBack} {
			t.Run(fmt.Sprint(runs, " ", status), func(t *testing.T) {
				withFleet(t, 1, "v1", func(t *testing.T, f *fleet) {
					f.add(false, func(s *server) { s.probed = true })
					f.add(false)
					f.register(1, `{"name":"web","port":80,"check":{"tcp":"127.0.0.1:80","interval":"1h","failures_before_critical":3}}`)
					time.Sleep(10 * time.Second)
					began := time.Now()
					f.start(1, "v2")
					for wave := 2; wave <= 3 && (wave == 2 || runs == 2); wave++ { // each watch ends with a run
						f.await(1, watching(wave))
						f.change(1, func(s *server) { s.blips = slices.Repeat([]service.Status{status}, runs) })
					}
					if f.result(1, state, ""); time.Since(began) > 30*time.Second {
						t.Errorf("it took %v", time.Since(began))
					}
				})
			})
		}
	}
}

func TestWorseRunIsRepeatedWithoutAThreshold(t *testing.T) {
	for _, repaired := range []bool{false, true} {
		for runs, state := range map[int]api.RolloutState{1: api.RolloutPromoted, 2: api.RolloutRolledBack} {
			for _, interval := range []string{"1s", "1h"} { // during the watch, and at its end
				t.Run(fmt.Sprint(runs, " ", interval, " repaired=", repaired), func(t *testing.T) {
					withFleet(t, 1, "v1", func(_ *testing.T, f *fleet) {
						f.add(false, func(s *server) { s.probed = true })
						fail := func(n int) {
							f.change(1, func(s *server) { s.blips = slices.Repeat([]service.Status{service.Critical}, n) })
						}
						if repaired {
							fail(1000)
						}
						f.register(1, `{"name":"web","port":80,"check":{"tcp":"127.0.0.1:80","interval":"`+interval+`"}}`)
						time.Sleep(10 * time.Second)
						f.start(1, "v2")
						f.await(1, inPhase(1, api.PhaseApplying))
						fail(0)
						f.await(1, inPhase(1, api.PhaseUpdated))
						fail(runs)
						f.result(1, state, "")
					})
				})
			}
		}
	}
}

func TestDeployPrintsTheWordsOfAnErrorPage(t *testing.T) {
	withDeploys(t, 2, func(t *testing.T, f *fleet) {
		f.change(1, func(s *server) { s.release = "500-page" })
		f.serves(0, 0)
		status := f.deploys(0)
		cl := f.client(0)
		defer cl.Close()
		why, err := cl.Why(t.Context(), api.WhyRequest{Node: name(1)})
		if err != nil || len(why.Services) == 0 {
			t.Fatalf("got %+v, %v", why, err)
		}

		j := f.job(0, "500-page")
		r := j.fails("500 Internal Server Error")
		for reader, text := range map[string]string{
			"status": fmt.Sprint(status), "error": j.err.Error(), "reason": r.Rollout.Reason, "why": why.Services[0].Output,
		} {
			if strings.Count(text, "DATABASE_URL is not set") != 1 || strings.Contains(text, "<title>") || strings.Contains(text, "p {}") {
				t.Errorf("%s: got %s", reader, text)
			}
		}
	})
}
