package decide

import (
	"encoding/json"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/kind"
)

// planFor returns the stored plan for the hosts a, b and so on. Each works (.), is quiet (q), has no
// counters (n), fails some (s) or all requests (x), is critical (c), or is critical and left out (m).
func planFor(t *testing.T, k kind.Kind, hosts string) (stored Plan) {
	t.Helper()
	responses := map[rune]Responses{'.': {100, 1}, 'q': {5, 0}, 's': {100, 30}, 'x': {100, 100}}
	recent := map[string]Responses{}
	var selected []Selected
	for i, state := range hosts {
		m := Selected{Name: string(rune('a' + i)), Critical: state == 'c' || state == 'm'}
		m.Serves = count(!m.Critical)
		if state == 'm' {
			m.Skip = "is in maintenance"
		}
		selected = append(selected, m)
		recent[m.Name] = responses[state]
	}

	options, _ := api.RolloutOptions{Service: "web", Deploy: k.Deploys()}.Complete()
	plan, err := NewPlan(k, options, selected, recent)
	if err != nil {
		t.Fatal(err)
	}
	data, _ := json.Marshal(plan)
	if err := json.Unmarshal(data, &stored); err != nil {
		t.Fatal(err)
	}
	return stored
}

func TestHealthAtTheStart(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		kind  kind.Kind
		hosts string
		want  api.DeployHealth
		order string
	}{
		{kind.Deploy, ".", api.DeployHealthy, "a"},
		{kind.Deploy, "x.", api.DeployHealthy, "ab"},
		{kind.Deploy, ".x", api.DeployHealthy, "ba"},
		{kind.Deploy, "x..", api.DeployHealthy, "bac"},
		{kind.Deploy, "s..", api.DeployHealthy, "bac"},
		{kind.Deploy, "..xc", api.DeployHealthy, "adcb"},
		{kind.Deploy, "mm.", api.DeployHealthy, "abc"},
		{kind.Deploy, "xx.", api.DeployFailing, "abc"},
		{kind.Deploy, "cc.", api.DeployFailing, "abc"},
		{kind.Deploy, "ss", api.DeployFailing, "ab"},
		{kind.Deploy, "qq", api.DeployHealthUnknown, "ab"},
		{kind.Deploy, "nnc", api.DeployHealthUnknown, "acb"},
		{kind.Restart, "x..", api.DeployHealthy, "bac"},
		{kind.Undo, "x..", "", "abc"},
		{kind.Repair, "x..", "", "abc"},
		{kind.Plain, "x..", api.DeployHealthy, "bac"},
		{kind.PlainUndo, "x..", "", "abc"},
	} {
		plan := planFor(t, c.kind, c.hosts)
		order := ""
		for _, m := range plan.Members {
			order += m.Name
		}
		if plan.Start.Health != c.want || order != c.order {
			t.Errorf("%+v: got %q and %s", c, plan.Start.Health, order)
		}
	}
}

// Host c was critical at its drain, and passes now. Then b fails.
func TestWhichCriticalHostCountsAsRepaired(t *testing.T) {
	t.Parallel()
	for hosts, want := range map[string]api.RolloutState{
		"..c": api.RolloutRollingBack,
		"...": api.RolloutRunning, // the deploy has broken the stable release
		".cc": api.RolloutRunning,
		"nnc": api.RolloutRunning, // workers, or no HAProxy
		"qqc": api.RolloutRunning,
	} {
		r, cluster := situation(Progress{State: api.RolloutRunning, Wave: 2}, "a=updated b=failed,error")
		r.Plan.Start = planFor(t, kind.Deploy, hosts).Start
		r.Reports["c"] = Report{ID: "id", Phase: api.PhaseUpdated, Touched: true, Down: true}
		if got := new(Driver).Decide(r, cluster); got.Progress.State != want {
			t.Errorf("%s: got %s", hosts, got)
		}
	}
}

func TestPlanKeepsTheFieldsOfVersion7(t *testing.T) {
	t.Parallel()
	plan := planFor(t, kind.Deploy, "x..")
	if plan.Requests != (Responses{200, 2}) || !slices.Equal(plan.Outliers, []string{"a"}) {
		t.Errorf("got %+v", plan)
	}
}

func TestPlanOfVersion7KeepsItsRules(t *testing.T) {
	t.Parallel()
	if e := (site{hosts: 1, rate: 100, candidate: 1, oldPlan: true}).deploy(1); e.promoted || e.seconds != installTime+1 {
		t.Errorf("the only host fails: got %+v", e)
	}
	if e := (site{hosts: 2, rate: 100, stable: 0.58, candidate: 1, oldPlan: true}).deploy(1); !e.promoted {
		t.Errorf("the errors do not double: got %+v", e)
	}
}

func TestResponsesBetween(t *testing.T) {
	t.Parallel()
	first := map[Counter]Responses{{"one", "a"}: {10, 5}, {"two", "a"}: {}, {"reloaded", "a"}: {90, 0}}
	last := map[Counter]Responses{{"one", "a"}: {15, 6}, {"two", "a"}: {3, 0}, {"reloaded", "a"}: {9, 9}, {"new", "a"}: {9, 9}}
	if got := ResponsesBetween(first, last); !maps.Equal(got, map[string]Responses{"a": {8, 1}}) {
		t.Errorf("got %v", got)
	}
}

func TestAwaitsRecovery(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		recent, counted Responses
		waited          time.Duration
		want            bool
	}{
		"new outage":               {Responses{150, 10}, Responses{50, 50}, 0, true},
		"outage of ten seconds":    {Responses{150, 100}, Responses{50, 50}, 0, true},
		"older outage":             {Responses{150, 150}, Responses{50, 50}, 0, false},
		"some errors":              {Responses{150, 10}, Responses{50, 25}, 0, false},
		"too few requests":         {Responses{10, 0}, Responses{3, 3}, 0, false},
		"it goes on":               {Responses{150, 150}, Responses{40, 40}, 17 * time.Second, true},
		"it ends during the count": {Responses{150, 90}, Responses{40, 10}, 5 * time.Second, true},
		"no host is in traffic":    {Responses{150, 50}, Responses{}, 5 * time.Second, true},
		"it has ended":             {Responses{150, 90}, Responses{40, 1}, 9 * time.Second, false},
		"the time is up":           {Responses{150, 150}, Responses{40, 40}, 18 * time.Second, false},
	} {
		if got := AwaitsRecovery(map[string]Responses{"a": c.recent}, map[string]Responses{"a": c.counted}, c.waited); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
