package rollout_test

import (
	"context"
	"fmt"
	"strings"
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
