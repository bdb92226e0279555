package check

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
)

func scripts(prefix string, n int) (checks []definition.Check) {
	for i := range n {
		c := definition.Check{ID: fmt.Sprint(prefix, i), Args: []string{"x"}, Interval: 5 * time.Second}
		c.Complete()
		checks = append(checks, c)
	}
	return checks
}

func TestNewCheckBehindHangingScripts(t *testing.T) {
	t.Parallel()
	for _, after := range []time.Duration{0, 300 * time.Millisecond, 2 * time.Second, 40 * time.Second, 5 * time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, Config{})
			r.set("new0", service.Passing, "ok")
			r.Set(scripts("bad", maxScripts))
			time.Sleep(after)
			r.Set(append(scripts("bad", maxScripts), scripts("new", 1)...))
			time.Sleep(time.Second)
			if len(r.runs("new0")) == 0 {
				t.Errorf("added after %v: no run within a second", after)
			}
		})
	}
}

// Scripts that worked begin to hang together, for example on a lost network file system.
func TestWorkingScriptsStayOnTime(t *testing.T) {
	t.Parallel()
	for _, takes := range []time.Duration{0, 2 * slowRun} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, Config{})
			checks := append(scripts("bad", 3*maxScripts), scripts("good", 1)...)
			for _, c := range checks {
				r.set(c.ID, service.Passing, "ok")
			}
			probe := r.probe
			r.probe = func(ctx context.Context, c definition.Check) outcome {
				if c.ID == "good0" {
					defer time.Sleep(takes)
				}
				return probe(ctx, c)
			}
			r.Set(checks)
			time.Sleep(time.Minute)
			r.mu.Lock()
			r.results = map[string]outcome{"good0": {service.Passing, "ok"}}
			r.mu.Unlock()
			time.Sleep(5 * time.Minute)
			times := append(r.runs("good0"), time.Since(r.began))
			for i := 2; i < len(times); i++ {
				if pause := times[i] - times[i-1]; pause > 7*time.Second {
					t.Errorf("a script that takes %v: run %d came after %v, with an interval of 5s", takes, i, pause)
				}
			}
			r.Set(nil, slices.Collect(maps.Keys(r.Results()))...)
			time.Sleep(takes)
		})
	}
}

func TestHangingScriptsAreLimited(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, Config{})
		r.Set(scripts("bad", 200))
		for _, step := range []struct {
			wait time.Duration
			want int
		}{{recentTime - 1, maxScripts}, {20 * time.Second, overbooking * maxScripts}} {
			time.Sleep(step.wait)
			synctest.Wait()
			r.mu.Lock()
			if len(r.ran) != step.want {
				t.Errorf("after %v, %d scripts have started, want %d", time.Since(r.began), len(r.ran), step.want)
			}
			r.mu.Unlock()
		}
	})
}
