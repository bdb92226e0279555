package decide

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
)

// usualErrors is the share of requests that fail with each release.
const usualErrors = 0.005

// arrives reports whether a deploy to 50 hosts is promoted. Each host gets three requests a second, and
// needs eight seconds for its update. The candidate fails a share of its requests.
func arrives(t *testing.T, seed uint64, share float64) bool {
	random, watch := rand.New(rand.NewPCG(seed, 0)), api.Duration(api.DefaultRolloutWatch)
	r := Rollout{Plan: testPlan(), Stable: 10, Progress: map[string]Progress{}, Reports: map[string]Report{}}
	r.Plan.Options.Deploy, r.Plan.Options.Watch, r.Plan.Limit, r.Plan.Waves = true, &watch, 12, 3
	c := Cluster{Servers: map[string]int{"web": 50}}
	for wave, size := range []int{1, 12, 37} {
		for range size {
			c.Members = append(c.Members, Member{Name: fmt.Sprint(len(c.Members)), Wave: wave + 1, Up: true, Serves: []string{"web"}})
		}
	}
	var d Driver
	counters, updated := map[Counter]Responses{}, map[string]int{}
	for second := range 300 {
		for _, m := range c.Members {
			n, fails := counters[Counter{"lb", m.Name}], usualErrors
			if at, admitted := updated[m.Name]; admitted && second < at {
				continue
			} else if admitted {
				r.Reports[m.Name], fails = Report{ID: r.Plan.ID, Phase: api.PhaseUpdated, Touched: true}, share
			}
			for range 3 {
				n = Responses{n.Total + 1, n.Errors + uint64(count(random.Float64() < fails))}
			}
			counters[Counter{"lb", m.Name}] = n
		}
		d.Count(r, maps.Clone(counters), "")
		c.Now = start.Add(time.Duration(second) * time.Second)
		next := d.Decide(r, c)
		if next.Promote || next.Progress.State != api.RolloutRunning {
			return next.Promote
		}
		r.Progress[r.Driver()] = next.Progress
		for _, name := range next.Progress.Admit {
			if updated[name] == 0 {
				updated[name], r.Reports[name] = second+8, Report{ID: r.Plan.ID, Phase: api.PhaseApplying, Touched: true}
			}
		}
	}
	t.Fatalf("seed %d: the deploy does not end: %+v", seed, r.Current())
	return false
}

func TestUsualErrorsUndoNoRelease(t *testing.T) {
	t.Parallel()
	good, bad := 0, 0
	for seed := range uint64(100) {
		good, bad = good+count(arrives(t, seed, usualErrors)), bad+count(arrives(t, seed, 0.3))
	}
	if t.Logf("of 100 each, %d good and %d bad releases arrive", good, bad); good < 99 || bad > 0 {
		t.Error("want at least 99, and none")
	}
}

// The errors of the candidate must not pass for those of the stable value while a report is on its way.
func TestAdmittedMemberIsNoBaseline(t *testing.T) {
	t.Parallel()
	r := Rollout{Plan: testPlan()}
	r.Progress = map[string]Progress{r.Driver(): {Admit: []string{"a"}}}
	var d Driver
	d.Count(r, map[Counter]Responses{{"lb", "a"}: {}, {"lb", "b"}: {}}, "")
	d.Count(r, map[Counter]Responses{{"lb", "a"}: {100, 100}, {"lb", "b"}: {100, 1}}, "")
	if want := (Responses{100, 1}); d.errors.others != want {
		t.Errorf("got %v, want %v", d.errors.others, want)
	}
}
