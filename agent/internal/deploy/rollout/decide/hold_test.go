package decide

import (
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
)

// settle decides as a driver does in a quiet minute, and records its progress.
func settle(d *Driver, r *Rollout, c *Cluster) (last Decision) {
	for range 3 {
		last = d.Decide(*r, *c)
		r.Progress["a"], c.Now = last.Progress, c.Now.Add(20*time.Second)
	}
	return last
}

func TestHolds(t *testing.T) {
	t.Parallel()
	const others = " c=waiting,down d=waiting,down e=waiting,down"
	codes := map[string]string{
		"last server": "last-instance", "load balancer": "balancers", "second leave": "members-left",
		"approval": "approval", "last wave's approval": "approval",
	}
	for name, c := range map[string]struct {
		wave                    int
		members                 string
		servers, pauseAfter     int
		halt, resumed, ifForced string
	}{
		"last server":          {2, "a=updated,critical" + others, 2, 0, "last that serves web", "admit b", "admit b"},
		"only server":          {2, "a=updated,critical" + others, 1, 0, "", "admit b", "admit b"},
		"others go first":      {2, "a=updated,critical c=waiting,critical d=waiting,down e=waiting,down", 2, 0, "", "admit c", "admit bc"},
		"load balancer":        {1, "a=returned,unconfirmed,error", 5, 0, "a was not changed, because 500", "admit a", ""},
		"second leave":         {2, "a=updated,left b=applying,left", 5, 0, "a, b have left", "admit c", "admit c"},
		"approval":             {1, "a=updated", 5, 1, "wave 1 has passed", "admit bc", "wave 1 has passed"},
		"last wave's approval": {3, "a=updated b=updated" + others, 5, 3, "wave 3 has passed", "promote", "wave 3 has passed"},
	} {
		for _, force := range []bool{false, true} {
			r, cluster := situation(Progress{State: api.RolloutRunning, Wave: c.wave}, c.members)
			r.Plan.Servers, r.Plan.Options.PauseAfter, r.Plan.Options.Force = map[string]int{"web": c.servers}, c.pauseAfter, force
			var d Driver
			got := settle(&d, &r, &cluster)
			if force {
				if !strings.Contains(got.String(), c.ifForced) || !r.AcceptsUnconfirmed() {
					t.Errorf("%s with force: got %q, want %q", name, got, c.ifForced)
				}
				continue
			}
			status := r.Status(cluster.Members, "")
			if status.Code != codes[name] {
				t.Errorf("%s: got the code %q, want %q", name, status.Code, codes[name])
			}
			if c.halt != "" && (!strings.Contains(status.Reason, c.halt) || len(got.Progress.Admit) > 0 || got.Promote) ||
				status.NeedsApproval != (c.pauseAfter > 0) || (status.State == api.RolloutPaused) != (c.halt != "") {
				t.Errorf("%s: got %q and %+v, want a pause with %q", name, got, status, c.halt)
			}
			r.Order = r.NextOrder(api.RolloutResume, "b", cluster.Members)
			r.Order.Seq = 1
			if got := settle(&d, &r, &cluster).String(); !strings.Contains(got, c.resumed) || r.AcceptsUnconfirmed() != (name == "load balancer") {
				t.Errorf("%s after a resume: got %q, want %q", name, got, c.resumed)
			}
		}
	}
}

func TestResumeOverridesOnlyThePauseThatItFollows(t *testing.T) {
	t.Parallel()
	r, cluster := situation(Progress{State: api.RolloutRunning, Wave: 1}, "a=updated")
	r.Plan.Options.PauseAfter = 1
	r.Order = r.NextOrder(api.RolloutResume, "b", cluster.Members)
	r.Order.Seq = 1
	if got := settle(new(Driver), &r, &cluster); got.Progress.Halt == "" {
		t.Errorf("got %q", got)
	}
}

func TestMaxErrors(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		canary, other Responses // in each of ten seconds
		problem       string
		early, want   string
	}{
		"good":                {Responses{100, 5}, Responses{100, 0}, "", "watching", "admit bc"},
		"most fail":           {Responses{10, 6}, Responses{10, 0}, "", "a failed: 54 of 90 requests got 5xx or no answer", ""},
		"few errors":          {Responses{4, 1}, Responses{4, 0}, "", "watching", "could not judge wave 1: 9 of 36"},
		"the others fail too": {Responses{100, 19}, Responses{100, 10}, "", "watching", "admit bcin wave 1, 171 of 900 requests got 5xx or no answer (19.0%)"},
		"twice the others":    {Responses{100, 60}, Responses{100, 30}, "", "the others had 30.0%", ""},
		"no others":           {Responses{100, 60}, Responses{}, "", "more than 5%; too few requests to the stable value", ""},
		"too few requests":    {Responses{1, 0}, Responses{1, 0}, "", "watching", "could not judge wave 1: the updated members had fewer than 20 requests"},
		"none succeeds":       {Responses{1, 1}, Responses{1, 0}, "", "watching", "a failed: 9 of 9"},
		"few, and all fail":   {Responses{2, 2}, Responses{2, 0}, "", "a failed: 18 of 18", ""},
		"no HAProxy":          {Responses{}, Responses{}, "none counts", "watching", "could not judge wave 1: none counts"},
	} {
		r, cluster := situation(Progress{State: api.RolloutRunning, Wave: 1}, "a=undraining")
		r.Plan.Options.MaxErrors = "5%"
		var d Driver
		d.Decide(r, cluster)
		d.Count(r, map[Counter]Responses{{"lb", "a"}: {}}, "")
		r.Reports["a"] = Report{ID: "id", Phase: api.PhaseUpdated, Touched: true}
		for n := range uint64(10) { // the first 1,000 errors are those of the release before
			d.Count(r, map[Counter]Responses{
				{"lb", "a"}: {1000 + n*c.canary.Total, 1000 + n*c.canary.Errors}, {"lb", "b"}: {n * c.other.Total, n * c.other.Errors},
			}, c.problem)
		}
		early := d.Decide(r, cluster).String()
		cluster.Now = start.Add(r.Plan.Watch() + r.Plan.Timeout())
		late := d.Decide(r, cluster)
		if got := late.String() + strings.Join(late.Progress.Warnings, ""); !strings.Contains(early, c.early) || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, then %q", name, early, got)
		}
	}
}

func TestErrorLimitOfDeploys(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		deploy        bool
		limit, undoes string
		each          Responses // of the three updated members
		early, late   string    // after the watch, and after the timeout
	}{
		"members together":      {false, "5%", "", Responses{7, 4}, "the updated members failed: 12 of 21", ""},
		"stray errors":          {false, "5%", "", Responses{7, 1}, "watching wave 2 for up to 1m0s more", ""},
		"no limit":              {false, "", "", Responses{70, 10}, "admit de", ""},
		"default of a deploy":   {true, "", "", Responses{70, 10}, "over 5%", ""},
		"its own limit":         {true, "20%", "", Responses{70, 10}, "admit de", ""},
		"undo without baseline": {true, "", "earlier", Responses{70, 70}, "admit dethe error rate of wave 2 was not tested: 70 of 70", ""},
		"default, few requests": {true, "", "", Responses{6, 0}, "admit dethe error rate of wave 2 was not tested", ""},
		"given, few requests":   {true, "5%", "", Responses{6, 0}, "waits waiting, because max-errors cannot", "halt max-errors cannot judge wave 2"},
	} {
		r, cluster := situation(Progress{State: api.RolloutRunning, Wave: 2}, "a=updated b=updated c=updated")
		r.Plan.Options.Deploy, r.Plan.Options.MaxErrors, r.Plan.Undoes = c.deploy, c.limit, c.undoes
		var d Driver
		d.Decide(r, cluster)
		for _, n := range []Responses{{}, c.each} {
			d.Count(r, map[Counter]Responses{{"lb", "a"}: n, {"lb", "b"}: n, {"lb", "c"}: n}, "")
		}
		cluster.Now = start.Add(10 * time.Second)
		got := d.Decide(r, cluster)
		if text := got.String() + strings.Join(got.Progress.Warnings, ""); !strings.Contains(text, c.early) {
			t.Errorf("%s: got %q, want %q", name, text, c.early)
		}
		if c.late == "" {
			continue
		}
		cluster.Now = start.Add(time.Minute)
		if got = settle(&d, &r, &cluster); !strings.Contains(got.String(), c.late) {
			t.Errorf("%s: got %q, want %q", name, got, c.late)
		}
		r.Order = r.NextOrder(api.RolloutResume, "b", cluster.Members)
		r.Order.Seq = 1
		if got = settle(&d, &r, &cluster); !strings.Contains(got.String(), "admit de") || len(got.Progress.Warnings) != 1 {
			t.Errorf("%s after a resume: got %+v", name, got.Progress)
		}
	}
}

func TestCompareParts(t *testing.T) {
	t.Parallel()
	observed := func(text string) *api.Observation {
		o := &api.Observation{Parts: []api.Part{{Name: "migrate", State: "exited"}, {Name: "web", State: "running"}, {Name: "worker", State: "running"}}}
		for field := range strings.FieldsSeq(text) {
			part, code, _ := strings.Cut(field, "=")
			o.Differences = append(o.Differences, api.Difference{Part: part, Code: api.DifferenceCode(code)})
		}
		return o
	}
	for _, c := range []struct {
		before, after   string
		critical, fails bool
	}{
		{"", "worker=crashing", false, true},
		{"worker=crashing", "worker=crashing", false, false},
		{"worker=stopped", "worker=crashing", false, false},
		{"worker=unhealthy", "worker=crashing", false, true},
		{"=not-known", "worker=crashing", false, true},
		{"worker=crashing", "worker=wrong-image", false, true},
		{"worker=crashing", "worker=crashing web=crashing", false, true},
		{"worker=crashing web=crashing", "worker=crashing", true, false},
		{"worker=crashing web=crashing", "worker=crashing web=crashing", true, true},
	} {
		failure, asBefore := Report{Parts: NoteParts(observed(c.before)), Down: c.critical}.CompareParts(observed(c.after))
		if (failure != nil) != c.fails || (asBefore == nil) != c.fails {
			t.Errorf("%+v: got %v and %v", c, failure, asBefore)
		}
	}
}

func TestDriverWaitsForAGracePeriod(t *testing.T) {
	t.Parallel()
	for code, want := range map[string]api.RolloutState{"stop-grace": api.RolloutRunning, "": api.RolloutRolledBack} {
		r, cluster := situation(Progress{State: api.RolloutRunning, Wave: 1}, "")
		r.Reports["a"] = Report{ID: "id", Phase: api.PhaseApplying, Touched: true, WaitsCode: code}
		var d Driver
		d.Decide(r, cluster)
		cluster.Now = start.Add(5 * time.Hour)
		if got := d.Decide(r, cluster); got.Progress.State != want {
			t.Errorf("%q: got %s", code, got)
		}
	}
}

func TestPausedMigrationNamesCriticalMembers(t *testing.T) {
	t.Parallel()
	r, cluster := situation(Progress{State: api.RolloutRunning, Wave: 1}, "b=waiting,critical c=waiting,critical")
	r.Reports["a"] = Report{ID: "id", Phase: api.PhaseFailed, Touched: true, Error: "it still runs", Hold: HoldMigration}
	if got := new(Driver).Decide(r, cluster).Progress.Halt; !strings.Contains(got, "critical on b, c") {
		t.Errorf("got %q", got)
	}
}

func TestWhichRequestsPreventARollback(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		own, later, others Responses
		pauses             bool
	}{
		"all failed before":     {Responses{1, 0}, Responses{}, Responses{5, 5}, true},
		"30% failed before":     {Responses{17, 0}, Responses{}, Responses{33, 10}, true},
		"a stray error later":   {Responses{17, 0}, Responses{1, 1}, Responses{33, 10}, true},
		"a lucky start":         {Responses{17, 0}, Responses{50, 15}, Responses{33, 10}, false},
		"too few to tell":       {Responses{5, 0}, Responses{}, Responses{33, 10}, false},
		"still above the limit": {Responses{100, 12}, Responses{}, Responses{100, 30}, false},
		"usual errors":          {Responses{1000, 0}, Responses{}, Responses{1000, 60}, false},
	} {
		r, cluster := situation(Progress{State: api.RolloutRunning, Wave: 1}, "a=updated")
		r.Plan.Options.Deploy = true
		var d Driver
		for _, counts := range [][2]Responses{{}, {c.own, c.others}, {c.own.plus(c.later), c.others}} {
			d.Count(r, map[Counter]Responses{{"lb", "a"}: counts[0], {"lb", "b"}: counts[1]}, "")
			r.Progress["a"] = d.Decide(r, cluster).Progress
		}
		r.Reports["b"] = Report{ID: "id", Phase: api.PhaseReturned, Touched: true, Error: "the port is in use"}
		if got := d.Decide(r, cluster); (got.Progress.State == api.RolloutRunning) != c.pauses {
			t.Errorf("%s: got %s", name, got)
		}
	}
}
