package decide

import (
	"cmp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
)

// restoration runs a driver and members without delays. Each letter of hosts is a member:
//
//	. passes
//	f has a full disk: its handlers fail, and it serves on
//	b is critical with the candidate
//	l is the same, but only after it has passed the gate
//	o is critical without the candidate
//	x is always critical
type restoration struct {
	Rollout
	hosts  string
	driver Driver
	now    time.Time
	steps  []string // "a" if a gets the candidate, "-a" if it returns
}

func newRestoration(hosts string, limit int, repair bool) *restoration {
	plan := testPlan()
	plan.Limit, plan.Created, plan.Members = limit, 1, plan.Members[:len(hosts)]
	plan.Waves, plan.Servers = plan.Members[len(hosts)-1].Wave, map[string]int{}
	if plan.Options.Deploy, plan.Options.Repair = true, repair; !repair {
		plan.Undoes, plan.Options.OnFailure = "earlier", api.OnFailurePause
	}
	w := &restoration{Rollout: Rollout{Plan: plan, Stable: plan.Base, Progress: map[string]Progress{}, Reports: map[string]Report{}}, hosts: hosts, now: start}
	plan.Servers = w.cluster().Servers
	return w
}

func (w *restoration) critical(i int) bool {
	r, kind := w.Report(w.Plan.Members[i].Name), w.hosts[i]
	if r.HasCandidate() {
		return kind == 'x' || kind == 'b' || kind == 'l' && !r.updating()
	}
	return kind == 'x' || kind == 'o'
}

func (w *restoration) cluster() Cluster {
	c := Cluster{Now: w.now, Servers: map[string]int{}}
	for i, p := range w.Plan.Members {
		m := Member{Name: p.Name, Wave: p.Wave, Up: true, Critical: w.critical(i)}
		if !m.Critical && !w.Report(p.Name).Drain {
			m.Serves = []string{"web"}
			c.Servers["web"]++
		}
		c.Members = append(c.Members, m)
	}
	return c
}

func (w *restoration) work(i int, name string) {
	old := w.Report(name)
	h := Host{Name: name, Now: w.now, Done: old.Busy(), Down: w.critical(i), Up: func(string) bool { return true }}
	h.Servers = func() map[string][]string { return nil }
	if w.hosts[i] == 'f' && (old.Phase == api.PhaseApplying || old.Phase == api.PhaseReturning) {
		h.Error = "no space"
	} else if h.Down && (old.Phase == api.PhaseVerifying || old.Phase == api.PhaseUpdated) {
		h.Error = "500"
	}
	next, _ := Next(old, w.Rollout, h)
	if w.Reports[name] = next; next.Phase == api.PhaseApplying {
		w.steps = append(w.steps, name)
	} else if next.Phase == api.PhaseReturning {
		w.steps = append(w.steps, "-"+name)
	}
}

func (w *restoration) run(seconds int) {
	for range seconds {
		w.now = w.now.Add(time.Second)
		d := w.driver.Decide(w.Rollout, w.cluster())
		if w.Progress[w.Driver()] = d.Progress; d.Promote {
			w.Stable = w.Plan.Version
		}
		for i, m := range w.Plan.Members {
			w.work(i, m.Name)
		}
	}
}

// takeOver is a request to another agent, which becomes the driver.
func (w *restoration) takeOver(action string) {
	w.Order = w.NextOrder(action, "z", w.cluster().Members)
	w.Order.Seq, w.Order.Driver, w.driver = 1, "z", Driver{}
}

func (w *restoration) String() string {
	s := w.Status(w.cluster().Members, "")
	return strings.Join(strings.Fields(strings.Join(w.steps, " ")+": "+string(s.State)+" "+s.Code+" "+s.Reason), " ")
}

func TestRestore(t *testing.T) {
	t.Parallel()
	const failed = ": promoted members-failed it has failed on "
	const spare = ", and no further member may be out of traffic"
	for name, c := range map[string]struct {
		hosts        string
		limit        int
		repair       bool
		action, want string
	}{
		"all pass":              {hosts: "....", want: "a b c d: promoted"},
		"first disk is full":    {hosts: "f...", want: "a -a b c d a" + failed + "a"},
		"last disk is full":     {hosts: "...f", want: "a b c d" + failed + "d"},
		"most disks are full":   {hosts: ".fff.", want: "a b c d e" + failed + "b, c, d"},
		"first host breaks":     {hosts: "b...", want: "a -a b c d a" + failed + "a"},
		"it breaks in a watch":  {hosts: "l.", want: "a -a b a" + failed + "a"},
		"two failures":          {hosts: "bl...", limit: 3, want: "a -a b -b: rolled-back a failed: 500; it has also failed on b"},
		"only host":             {hosts: "b", want: "a -a: rolled-back a failed: 500"},
		"limit is filled":       {hosts: ".b..", want: "a b: paused members-broken it has failed on b" + spare + "; a resume continues with the others"},
		"limit is not filled":   {hosts: ".b...", limit: 2, want: "a b c d e" + failed + "b"},
		"resume":                {hosts: ".b..", action: api.RolloutResume, want: "a b c d b" + failed + "b"},
		"abort":                 {hosts: ".b..", action: api.RolloutAbort, want: "a b -b -a: rolled-back aborted on z"},
		"broken before":         {hosts: "oxxo", want: "a b c d" + failed + "b, c"},
		"no capacity is taken":  {hosts: ".boo", want: "a b c d" + failed + "b"},
		"repair of one host":    {hosts: "o", repair: true, want: "a: promoted"},
		"repair of all hosts":   {hosts: "...", repair: true, want: "a b c: promoted"},
		"repair fails":          {hosts: "x", repair: true, want: "a -a: rolled-back a failed: 500"},
		"repair fails twice":    {hosts: "ff.", repair: true, want: "a b -a -b: rolled-back a failed: no space; it has also failed on b"},
		"repair fails in part":  {hosts: "oxo", repair: true, want: "a b c" + failed + "b"},
		"repair fills limit":    {hosts: ".b..", repair: true, want: "a b" + failed + "b"},
		"repair keeps the last": {hosts: "b.", repair: true, want: "a -a: rolled-back it has failed on a" + spare},
	} {
		w := newRestoration(c.hosts, cmp.Or(c.limit, 1), c.repair)
		if w.run(200); c.action != "" {
			w.takeOver(c.action)
			w.run(200)
		}
		if got := w.String(); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestUndoSurvivesATakeoverAtAnyMoment(t *testing.T) {
	t.Parallel()
	for _, hosts := range []string{"f...", "b...", ".f..", "...f"} {
		bad := strings.IndexAny(hosts, "fb")
		for moment := range 70 {
			w := newRestoration(hosts, 1, false)
			w.run(moment)
			w.takeOver(api.RolloutResume)
			w.run(120)
			s := w.Status(w.cluster().Members, "")
			if m := s.Members[bad]; s.State != api.RolloutPromoted || s.Updated != 3 || m.Phase != api.PhaseFailed || m.Error == "" {
				t.Errorf("%s after %d s: got %s and %+v", hosts, moment, w, m)
			}
		}
	}
}

func TestTrialTakesOneHostOfALargeWave(t *testing.T) {
	t.Parallel()
	w := newRestoration("....", 3, false)
	for i := range w.Plan.Members {
		w.Plan.Members[i].Wave, w.Plan.Waves = 1, 1
	}
	if w.run(14); w.String() != "a: running watch watching wave 1 for 10s" {
		t.Errorf("got %s", w)
	}
	if w.run(4); w.String() != "a b c d: running" {
		t.Errorf("got %s", w)
	}
}

func TestBlamedMemberIsNotRepaired(t *testing.T) {
	t.Parallel()
	for blamed, want := range map[string]api.RolloutState{"": api.RolloutRunning, "a": api.RolloutRollingBack} {
		r, cluster := situation(Progress{State: api.RolloutRunning, Wave: 2, Blamed: blamed}, "b=failed,error")
		r.Reports["a"] = Report{ID: "id", Phase: api.PhaseUpdated, Touched: true, Down: true}
		if got := new(Driver).Decide(r, cluster); got.Progress.State != want {
			t.Errorf("blamed %q: got %s", blamed, got)
		}
	}
}

func TestFailedRollbacksGoFirst(t *testing.T) {
	t.Parallel()
	failed, returned := Report{Phase: api.PhaseReturnFailed}, Report{Phase: api.PhaseReturned, Error: "500"}
	options, _ := api.RolloutOptions{Service: "web", Deploy: true}.Complete()
	for name, c := range map[string]struct {
		others int // services that they serve
		last   Selected
		want   int
	}{
		"down":               {1, Selected{Last: failed}, 0},
		"serves":             {1, Selected{Last: failed, Serves: 1}, 0},
		"in another group":   {1, Selected{Last: failed, Group: "z"}, 0},
		"after a second job": {1, Selected{Last: returned}, 0},
		"has recovered":      {1, Selected{Last: returned, Serves: 1}, 2},
		"standby":            {1, Selected{}, 1},
		"only server":        {0, Selected{Last: failed, Serves: 1}, 2},
	} {
		c.last.Name = "c"
		plan, err := Arrange(options, []Selected{{Name: "a", Serves: c.others}, {Name: "b", Serves: c.others}, c.last})
		if err != nil || slices.IndexFunc(plan.Members, func(m Planned) bool { return m.Name == "c" }) != c.want {
			t.Errorf("%s: got %+v, %v", name, plan, err)
		}
	}
}
