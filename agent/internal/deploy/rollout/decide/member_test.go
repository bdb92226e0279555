package decide

import (
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
)

func TestMember(t *testing.T) {
	t.Parallel()
	running, back := Progress{State: api.RolloutRunning}, Progress{State: api.RolloutRollingBack}
	done, failed := Host{Done: true}, Host{Done: true, Error: "500"}
	in := func(phase api.RolloutPhase) Report {
		r := Report{Phase: phase, Touched: phase != api.PhaseWaiting && phase != api.PhaseDraining, Deadline: start}
		r.Drain = r.Changing()
		return r
	}
	servers := func(names ...string) func() map[string][]string {
		return func() map[string][]string { return map[string][]string{"web": names} }
	}
	broken, withheld := in(api.PhaseFailed), in(api.PhaseUpdated)
	broken.Broken, withheld.Withheld = true, true
	stopped, lost := Host{Done: true, Error: "500", Withheld: true}, func(string) bool { return false }
	for name, c := range map[string]struct {
		report   Report
		progress Progress
		host     Host
		want     string
	}{
		"not admitted":                 {in(api.PhaseWaiting), running, Host{}, "waiting"},
		"admitted":                     {in(api.PhaseWaiting), Progress{State: api.RolloutRunning, Admit: []string{"c"}}, Host{}, "draining drained"},
		"admitted, but isolated":       {in(api.PhaseWaiting), Progress{State: api.RolloutRunning, Admit: []string{"c"}}, Host{Isolated: start}, "waiting"},
		"admitted too late":            {in(api.PhaseWaiting), Progress{State: api.RolloutRollingBack, Admit: []string{"c"}}, Host{}, "returned"},
		"drained":                      {in(api.PhaseDraining), running, done, "applying drained candidate"},
		"drain fails":                  {in(api.PhaseDraining), running, failed, "returned"},
		"handler fails":                {in(api.PhaseApplying), running, failed, "returning drained"},
		"check fails":                  {in(api.PhaseVerifying), running, failed, "returning drained"},
		"still critical":               {in(api.PhaseVerifying), running, Host{Done: true, Down: true}, "undraining drained candidate"},
		"rollback in the middle":       {in(api.PhaseVerifying), back, Host{}, "returning drained"},
		"rollback with traffic":        {in(api.PhaseUndraining), back, Host{}, "return-draining drained candidate"},
		"serves again":                 {in(api.PhaseUndraining), running, done, "updated candidate"},
		"breaks":                       {in(api.PhaseUpdated), running, Host{Done: true, Error: "500", Servers: servers("a")}, "failed drained candidate"},
		"breaks as the last server":    {in(api.PhaseUpdated), running, failed, "failed candidate"},
		"breaks with the others":       {broken, back, Host{Servers: servers("d")}, "failed candidate"},
		"recovers before its turn":     {broken, back, Host{Done: true, Servers: servers("a")}, "failed candidate"},
		"breaks without a driver":      {broken, running, Host{Up: lost}, "return-draining drained candidate"},
		"stopped before it has passed": {in(api.PhaseVerifying), running, stopped, "updated candidate"},
		"stopped by an operator":       {in(api.PhaseUpdated), running, stopped, "updated candidate"},
		"breaks in an old maintenance": {withheld, running, stopped, "failed candidate"},
		"waits for its turn":           {in(api.PhaseUpdated), back, Host{}, "updated candidate"},
		"its turn":                     {in(api.PhaseUpdated), Progress{State: api.RolloutRollingBack, Return: []string{"c"}}, Host{}, "return-draining drained candidate"},
		"missed the rollback":          {in(api.PhaseUpdated), Progress{State: api.RolloutRolledBack}, Host{Up: func(name string) bool { return name == "a" }}, "return-draining drained candidate"},
		"missed it with others":        {in(api.PhaseUpdated), Progress{State: api.RolloutRolledBack}, Host{Up: func(string) bool { return true }}, "updated candidate"},
		"cut off after the start":      {in(api.PhaseUpdated), running, Host{Isolated: start}, "return-draining drained candidate"},
		"partition much later":         {in(api.PhaseUpdated), running, Host{Isolated: start.Add(time.Minute)}, "updated candidate"},
		"return fails":                 {in(api.PhaseReturning), back, failed, "return-failed"},
	} {
		r, _ := situation(c.progress, "a=updated b=updated d=waiting,broken")
		if c.host.Up == nil {
			c.host.Up = func(string) bool { return true }
		}
		if c.host.Servers == nil {
			c.host.Servers = servers()
		}
		c.report.ID, c.host.Name, c.host.Now = "id", "c", start.Add(time.Hour)
		next, _ := Next(c.report, r, c.host)
		got := string(next.Phase)
		if next.Drain {
			got += " drained"
		}
		if next.HasCandidate() {
			got += " candidate"
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// A short timeout finds a bad release sooner. It must not fail a good one while nginx reloads.
func TestShortTimeoutLeavesTimeForLoadBalancers(t *testing.T) {
	t.Parallel()
	r, _ := situation(Progress{State: api.RolloutRunning, Admit: []string{"c"}}, "")
	r.Plan.Options.Timeout = api.Duration(3 * time.Second)
	report, host := Report{ID: "id", Phase: api.PhaseWaiting}, Host{Name: "c", Now: start}
	for _, want := range []time.Duration{2*time.Minute + slack, 3 * time.Second, 3 * time.Second, 2*time.Minute + slack} {
		if report, _ = Next(report, r, host); report.Deadline.Sub(start) != want {
			t.Errorf("%s may take %v, want %v", report.Phase, report.Deadline.Sub(start), want)
		}
		host.Done = true
	}
}

func TestObservationEvictsNoMember(t *testing.T) {
	t.Parallel()
	r, _ := situation(Progress{State: api.RolloutRunning}, "c=updated")
	next, _ := Next(r.Report("c"), r, Host{Name: "c", Done: true, Error: "crashes", Differs: true, Up: func(string) bool { return true }})
	if next.Phase != api.PhaseFailed || next.Broken || next.Drain {
		t.Errorf("got %+v", next)
	}
}

func TestNoticesAddUp(t *testing.T) {
	t.Parallel()
	r := Report{}.WithNotice("a; b").WithNotice("").WithNotice("b; c").WithNotice("a")
	if r.Notice != "a; b; c" {
		t.Errorf("got %q", r.Notice)
	}
	r = r.WithNotice(strings.Repeat("ä", maxNotice)).WithNotice("last")
	if len(r.Notice) > maxNotice || !strings.HasPrefix(r.Notice, "...ä") || !strings.HasSuffix(r.Notice, "; last") || r.WithNotice("last") != r {
		t.Errorf("got %q", r.Notice)
	}
}
