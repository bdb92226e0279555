package rollouts

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
)

func oneAtOnce(o *api.RolloutOptions) { o.MaxUnavailable, o.Timeout = "1", *seconds(60) }

// update runs 'service update' on a host for some time, and returns a function that waits for its end.
func (f *fleet) update(i int, takes time.Duration) (wait func()) {
	result := make(chan error, 1)
	go func() {
		result <- f.client(i).ServiceUpdate(f.t.Context(), api.ServiceUpdateRequest{Service: "web", MinHealthy: 1},
			func(context.Context) error { time.Sleep(takes); return nil }, func(api.ServiceUpdateRecord) {})
	}()
	time.Sleep(time.Second)
	return func() { f.must(<-result) }
}

func TestRollbackTakesTurns(t *testing.T) {
	for name, c := range map[string]struct {
		update  time.Duration
		broken  bool
		took    int // seconds, at most
		drained int
		warning bool
	}{
		"a member that serves waits": {update: 30 * time.Second, took: 40, drained: 1},
		"the wait is limited":        {update: 3 * time.Minute, took: 70, drained: 2, warning: true},
		"a broken member does not":   {update: 30 * time.Second, broken: true, took: 10, drained: 2},
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, 2, "v1", func(t *testing.T, f *fleet) {
				f.start(1, "v2", oneAtOnce, func(o *api.RolloutOptions) { o.PauseAfter = 1 })
				f.result(1, api.RolloutPaused, "approval")
				wait, start := f.update(1, c.update), time.Now()
				if c.broken {
					f.mu.Lock()
					f.hosts[0].release = "500"
					f.mu.Unlock()
				}
				f.control(1, api.RolloutAbort)
				r := f.result(1, api.RolloutRolledBack, "")
				if took := time.Since(start); took > time.Duration(c.took)*time.Second {
					t.Errorf("the rollback took %v", took)
				}
				if strings.Contains(fmt.Sprint(r.Warnings), "too few instances") != c.warning {
					t.Errorf("the warnings are %q", r.Warnings)
				}
				wait()
				f.settles("v1", c.drained)
			})
		})
	}
}

func TestRolloutsOfOneServiceTakeTurns(t *testing.T) {
	for _, delay := range []time.Duration{0, time.Second} {
		t.Run(delay.String(), func(t *testing.T) {
			withFleet(t, 2, "v1", func(t *testing.T, f *fleet) {
				ids := make(chan string, 2)
				for i := range f.hosts {
					f.slowDown(i, 15*time.Second)
					req := request("v2", oneAtOnce, func(o *api.RolloutOptions) { o.Members = []string{name(i)} })
					req.Key = "only/" + name(i)
					go func() {
						r, err := f.client(i).RolloutStart(t.Context(), req)
						if ids <- r.ID; err != nil {
							t.Error(err)
						}
					}()
					time.Sleep(delay)
				}
				for range f.hosts {
					if r, err := client.FollowRollout(t.Context(), f.config(0), <-ids, nil); err != nil || r.State != api.RolloutPromoted {
						t.Errorf("got %+v, %v", r, err)
					}
				}
				f.mu.Lock()
				defer f.mu.Unlock()
				if f.maxDrained != 1 {
					t.Errorf("%d hosts were drained at once", f.maxDrained)
				}
			})
		})
	}
}

func TestRolloutWaitsForAServiceUpdate(t *testing.T) {
	for takes, state := range map[time.Duration]api.RolloutState{30 * time.Second: api.RolloutPromoted, 3 * time.Minute: api.RolloutPaused} {
		t.Run(string(state), func(t *testing.T) {
			withFleet(t, 2, "v1", func(t *testing.T, f *fleet) {
				wait := f.update(1, takes)
				f.start(1, "v2", oneAtOnce, func(o *api.RolloutOptions) { o.Members = []string{name(0)} })
				f.result(1, state, "")
				if wait(); state == api.RolloutPaused {
					f.control(1, api.RolloutResume)
				}
				f.settles("v2", 1)
			})
		})
	}
}

// zoneA has web0 and web2.
var zoneA = api.BalancerPart{Service: "web", MemberTags: map[string]string{"zone": "a"}}

// balance attaches a load balancer that confirms all drains. The result becomes true if web0 and web2
// are drained together.
func (f *fleet) balance(part api.BalancerPart) *atomic.Bool {
	var empty atomic.Bool
	cl, req := f.client(1), api.BalancerRequest{Name: "edge", Services: []string{"web"}, Parts: []api.BalancerPart{part}}
	go func() {
		_ = cl.AnswerBalancer(f.t.Context(), req, func(api.BalancerQuestion) api.BalancerAnswer {
			if out := f.drained(); slices.Contains(out, name(0)) && slices.Contains(out, name(2)) {
				empty.Store(true)
			}
			return api.BalancerAnswer{Done: true}
		})
	}()
	time.Sleep(3 * time.Second)
	return &empty
}

// tryUpdate runs 'service update' with a change.
func (f *fleet) tryUpdate(i int, change func()) <-chan error {
	result, req := make(chan error, 1), api.ServiceUpdateRequest{Service: "web", MinHealthy: 1, Wait: time.Minute, CheckTimeout: 5 * time.Second, Queue: true}
	go func() {
		result <- f.client(i).ServiceUpdate(f.t.Context(), req, func(context.Context) error { change(); return nil }, func(api.ServiceUpdateRecord) {})
	}()
	return result
}

// Together, the updates take longer than their wait for other instances.
func TestServiceUpdatesTakeAQuarterAtOnce(t *testing.T) {
	withFleet(t, 10, "v1", func(t *testing.T, f *fleet) {
		var results []<-chan error
		for i := range f.hosts {
			results = append(results, f.tryUpdate(i, func() {
				if out := f.drained(); len(out) > 2 {
					t.Errorf("%v are drained together", out)
				}
				time.Sleep(20 * time.Second)
			}))
		}
		for _, result := range results {
			f.must(<-result)
		}
	})
}

func TestWaitForATurnTakesNoTimeOfTheChange(t *testing.T) {
	for name, c := range map[string]struct {
		takes   time.Duration
		minimum int
		want    string // in each error
	}{
		"the last turn comes late":           {takes: 15 * time.Second, minimum: 1},
		"it comes after the timeout":         {takes: 50 * time.Second, minimum: 1},
		"a minimum makes them wait":          {takes: 15 * time.Second, minimum: 3},
		"the timeout still stops the change": {takes: 61 * time.Second, minimum: 0, want: "took more than 1m0s"},
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, 4, "v1", func(t *testing.T, f *fleet) {
				req := api.ServiceUpdateRequest{
					Service: "web", MinHealthy: c.minimum, Wait: time.Minute, Drain: time.Second, Timeout: time.Minute, Queue: true,
				}
				change := func(ctx context.Context) error {
					select {
					case <-time.After(c.takes):
						return nil
					case <-ctx.Done():
						return context.Cause(ctx)
					}
				}
				results := make(chan error, len(f.hosts))
				for i := range f.hosts {
					go func() { results <- f.client(i).ServiceUpdate(t.Context(), req, change, nil) }()
				}
				for range f.hosts {
					if err := <-results; (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
						t.Errorf("got %v, want %q", err, c.want)
					}
				}
			})
		})
	}
}

func TestUpdateWithoutADrainDoesNotQueue(t *testing.T) {
	withFleet(t, 4, "v1", func(t *testing.T, f *fleet) {
		wait := f.update(0, time.Minute)
		req := api.ServiceUpdateRequest{Service: "web", MinHealthy: 1, NoDrain: true, Queue: true}
		f.must(f.client(1).ServiceUpdate(t.Context(), req, func(context.Context) error { return nil }, nil))
		wait()
	})
}

func TestRolloutTakesTurnsInABackend(t *testing.T) {
	withFleet(t, 4, "v1", func(t *testing.T, f *fleet) {
		empty := f.balance(zoneA)
		f.start(1, "v2", func(o *api.RolloutOptions) { o.Waves, o.MaxUnavailable = "100%", "3" })
		f.result(1, api.RolloutPromoted, "")
		if empty.Load() {
			t.Error("the backend had no server")
		}
	})
}

func TestUpdatesTakeTurnsInABackend(t *testing.T) {
	withFleet(t, 3, "v1", func(t *testing.T, f *fleet) {
		empty := f.balance(api.BalancerPart{Service: "web", MemberPatterns: map[string]string{"zone": "^[ac]$"}})
		restart := func() { time.Sleep(5 * time.Second) }
		first, second := f.tryUpdate(0, restart), f.tryUpdate(2, restart)
		f.must(<-first)
		f.must(<-second)

		refused := func(err error) {
			t.Helper()
			if err == nil || !strings.Contains(err.Error(), "no other instance of web with zone=^[ac]$ (a backend on web1) serves") {
				t.Errorf("got %v", err)
			}
		}
		first = f.tryUpdate(0, func() {
			f.mu.Lock()
			f.hosts[0].release = "500"
			f.mu.Unlock()
			restart()
		})
		time.Sleep(time.Second)
		refused(<-f.tryUpdate(2, restart))
		if <-first == nil || empty.Load() {
			t.Errorf("the broken update has passed, or the backend had no server: %v", empty.Load())
		}
		f.must(<-f.tryUpdate(2, restart)) // web0 cannot be told from a standby

		f.must(f.client(0).ServiceMaintenance(t.Context(), api.ServiceMaintenanceRequest{ID: "web", On: true}))
		time.Sleep(time.Second)
		refused(<-f.tryUpdate(2, restart))
	})
}

func TestOnlyServerOfABackendIsUpdated(t *testing.T) {
	withFleet(t, 2, "v1", func(_ *testing.T, f *fleet) {
		f.balance(zoneA)
		f.must(<-f.tryUpdate(0, func() {}))
		f.start(1, "v2", oneAtOnce)
		f.result(1, api.RolloutPromoted, "")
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

func TestRolloutsOfTheSameServiceTakeTurns(t *testing.T) {
	withFleet(t, 4, "v1", func(t *testing.T, f *fleet) {
		f.start(3, "v2")
		second := request("v2")
		second.Key = "release/config"
		r, err := f.client(2).RolloutStart(t.Context(), second)
		f.must(err)
		if r, err = client.FollowRollout(t.Context(), f.config(2), r.ID, nil); err != nil || r.State != api.RolloutPromoted {
			t.Fatalf("got %+v, %v", r, err)
		}
		f.result(3, api.RolloutPromoted, "")
		f.settles("v2", 2)
		f.ran("v2,v2", "v2,v2", "v2,v2", "v2,v2")
	})
}
