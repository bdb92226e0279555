package decide

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/x/suggest"
)

var start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// testPlan has the waves a, b c, and d e, with two members at once.
func testPlan() *Plan {
	return &Plan{
		ID: "id", Key: "key", Starter: "a", Base: 10, Version: 20, Limit: 2, Waves: 3, Handled: true,
		Options: api.RolloutOptions{Watch: new(api.Duration(10 * time.Second)), Timeout: api.Duration(time.Minute)},
		Members: []Planned{{Name: "a", Wave: 1}, {Name: "b", Wave: 2}, {Name: "c", Wave: 2}, {Name: "d", Wave: 3}, {Name: "e", Wave: 3}},
	}
}

// situation reads members as "NAME=PHASE", followed by any of ",down", ",left", ",critical",
// ",unhealthy", ",idle", ",retired", ",broken", ",unconfirmed" and ",error".
func situation(p Progress, text string) (Rollout, Cluster) {
	r := Rollout{Plan: testPlan(), Stable: 10, Progress: map[string]Progress{"a": p}, Reports: map[string]Report{}}
	states := map[string]string{}
	for field := range strings.FieldsSeq(text) {
		name, state, _ := strings.Cut(field, "=")
		phase, _, _ := strings.Cut(state, ",")
		report := Report{ID: "id", Phase: api.RolloutPhase(phase), Touched: true, Unhealthy: strings.Contains(state, ",unhealthy")}
		report.Touched = report.Phase != api.PhaseWaiting
		report.Idle, report.Retired, report.Broken = strings.Contains(state, ",idle"), strings.Contains(state, ",retired"), strings.Contains(state, ",broken")
		if strings.Contains(state, ",unconfirmed") {
			report.Hold = HoldBalancers
		}
		if strings.Contains(state, ",error") {
			report.Error = "500"
		}
		states[name], r.Reports[name] = state, report
	}
	c := Cluster{Now: start, Servers: map[string]int{}}
	for _, m := range r.Plan.Members {
		has := func(word string) bool { return strings.Contains(states[m.Name], word) }
		member := Member{Name: m.Name, Wave: m.Wave, Up: !has(",down") && !has(",left"), Left: has(",left"), Critical: has(",critical"), Idle: has(",idle")}
		if member.Up && !member.Critical {
			member.Serves = []string{"web"}
			c.Servers["web"]++
		}
		c.Members = append(c.Members, member)
	}
	return r, c
}

func (d Decision) String() string {
	p := d.Progress
	text := fmt.Sprintf("%s %d", p.State, p.Wave)
	for _, part := range [][2]string{
		{"admit", strings.Join(p.Admit, "")}, {"return", strings.Join(p.Return, "")}, {"cause", p.Cause}, {"halt", p.Halt}, {"waits", p.Waits},
	} {
		if part[1] != "" {
			text += ", " + part[0] + " " + part[1]
		}
	}
	if d.Promote {
		text += ", promote"
	}
	return text
}

func TestDriver(t *testing.T) {
	t.Parallel()
	const all = "a=updated b=updated c=updated d=updated e=updated"
	const stays = "=updated,critical,unhealthy "
	const none = "a" + stays + "b" + stays + "c" + stays + "d" + stays + "e" + stays
	const unproven = "the candidate has passed on no member: a, b, c, d, e stayed critical"
	running := func(wave int, admit ...string) Progress {
		return Progress{State: api.RolloutRunning, Wave: wave, Admit: admit}
	}
	back := Progress{State: api.RolloutRollingBack, Wave: 3}
	order := func(action string, excused ...string) func(*Rollout, *Cluster) {
		return func(r *Rollout, _ *Cluster) { r.Order = Order{Seq: 1, Action: action, By: "b", Excused: excused} }
	}
	frozen := func(_ *Rollout, c *Cluster) { c.Frozen = true }
	for name, c := range map[string]struct {
		progress Progress
		members  string
		change   func(*Rollout, *Cluster)
		after    time.Duration
		want     string
	}{
		"first wave":            {running(1), "", nil, 0, "running 1, admit a"},
		"first member is down":  {running(1), "a=waiting,down", nil, 0, "running 1, admit b"},
		"watch":                 {running(1, "a"), "a=updated", nil, 9 * time.Second, "running 1, waits watching wave 1 for 10s"},
		"next wave":             {running(1), "a=updated", nil, 10 * time.Second, "running 2, admit bc"},
		"limit":                 {running(3, "b"), "a=updated b=applying", nil, 0, "running 3, admit bc"},
		"last serving member":   {running(3, "d"), "a=updated,critical b=updated,critical c=updated,critical d=applying", nil, 0, "running 3, admit d"},
		"promotion":             {running(3), all, nil, 10 * time.Second, "running 3, promote"},
		"earlier wave fails":    {running(3), all + " a=returning,error", nil, 0, "rolling-back 3, return b, cause a failed: 500"},
		"silence holds":         {running(2), "a=updated,down", nil, 29 * time.Second, "running 2, waits waiting for a: no answer"},
		"silence is failure":    {running(2), "a=updated,down", nil, 30 * time.Second, "rolled-back 2, cause a failed: no answer for 30s"},
		"member never finishes": {running(1, "a"), "a=applying", nil, time.Hour, "rolled-back 1, cause a failed: no result after 55m30s"},
		"excused member":        {running(2), "a=applying,down", order(api.RolloutResume, "a"), time.Minute, "running 2, admit bc"},
		"excused member is back": {Progress{State: api.RolloutRunning, Wave: 1, Seq: 1, Admit: []string{"a"}, Back: []string{"a"}}, "a=applying,down",
			order(api.RolloutResume, "a"), time.Minute, "rolled-back 1, cause a failed: no answer for 30s"},
		"excused member loses its admission": {running(2, "a"), "a=applying,down", order(api.RolloutResume, "a"), 0, "running 2, admit bc"},
		"pause":                              {running(1), "a=updated", order(api.RolloutPause), time.Hour, "running 1"},
		"abort":                              {running(3), all, order(api.RolloutAbort), 0, "rolling-back 3, return ab, cause aborted on b"},
		"failed member first":                {back, all + " e=failed", nil, 0, "rolling-back 3, return ea"},
		"stable value fails":                 {back, all + " a=return-failed,critical b=return-failed,critical", nil, 0, "rolling-back 3, halt the rollback has stopped, because the stable value fails on a, b; the cause was: "},
		"isolated":                           {running(3), all, func(_ *Rollout, c *Cluster) { c.Distrust = "isolated" }, time.Hour, "running 3"},
		"plain write":                        {running(3), all, func(r *Rollout, _ *Cluster) { r.Stable, r.Writer = 15, "x" }, 0, "superseded 3, cause a write of the key on x has ended the rollout; all members get that value"},
		"earlier rival":                      {running(1), "", func(_ *Rollout, c *Cluster) { c.Rival = "r" }, 0, "rolled-back 1, cause rollout r of the same key was started earlier"},
		"no member passes":                   {running(3), none, nil, time.Minute, "rolling-back 3, return ab, cause " + unproven},
		"no member passes, with pause": {running(3), none, func(r *Rollout, _ *Cluster) {
			r.Plan.Options.OnFailure = api.OnFailurePause
		}, time.Minute, "running 3, halt " + unproven},
		"one member passes":         {running(3), none + "e=updated", nil, time.Minute, "running 3, promote"},
		"a wave proves nothing":     {running(1), "a" + stays, nil, time.Minute, "running 1, admit b"},
		"its substitute is watched": {running(1), "b=updated a" + stays, nil, time.Second, "running 1, waits watching wave 1 for 10s"},
		"its substitute has passed": {running(1), "b=updated a" + stays, nil, time.Minute, "running 2, admit c"},
		"critical members go on":    {running(1), "b=waiting,critical c=waiting,critical a" + stays, nil, time.Minute, "running 2, admit bc"},
		"pause on failure": {running(1), "a=failed,error", func(r *Rollout, _ *Cluster) {
			r.Plan.Options.OnFailure = api.OnFailurePause
		}, 0, "running 1, halt a failed: 500"},
		"a leave is no pass":                 {running(2), "a=updated,left", nil, time.Minute, "running 2, admit b"},
		"the next canary is watched":         {Progress{State: api.RolloutRunning, Wave: 2, Canary: "b"}, "a=updated,left b=updated", nil, time.Second, "running 2, waits watching wave 2 for 10s"},
		"the next canary has passed":         {Progress{State: api.RolloutRunning, Wave: 3, Retested: []string{"a"}}, "a=updated,left b=updated", nil, 0, "running 3, admit cd"},
		"a leave does not shorten a watch":   {running(2), "a=updated b=updated c=updated,left", nil, time.Second, "running 2, waits watching wave 2 for 10s"},
		"the next wave begins with a canary": {running(2), "a=updated b=updated c=updated,left", nil, time.Minute, "running 3, admit d"},
		"a latecomer follows the only wave": {running(1), "a=updated", func(r *Rollout, c *Cluster) {
			r.Plan.Waves, c.Members = 1, append(c.Members[:1], Member{Name: "z", Wave: 2, Up: true})
		}, time.Minute, "running 2, admit z"},
		"a later leave needs a canary too":          {running(3), "a=updated b=updated c=updated,retired,critical", nil, 0, "running 3, admit d"},
		"a leave in a step may be a restart":        {running(1, "a"), "a=applying,left", nil, 29 * time.Second, "running 1, admit a, waits waiting for a: no answer"},
		"a leave before the handler":                {running(2, "b"), "a=updated b=waiting,left", nil, 30 * time.Second, "running 2, admit c"},
		"second leave may return":                   {running(2), "a=updated,left b=applying,left", nil, time.Second, "running 2, waits waiting for b: no answer"},
		"the only prover has left":                  {running(3), none + "e=updated,left", nil, time.Minute, "rolling-back 3, return ab, cause the candidate has passed on no member: a, b, c, d stayed critical"},
		"a member without a handler proves nothing": {running(1), "a=updated,idle", nil, time.Minute, "running 1, admit b"},
		"broken members return first":               {back, all + " d=failed e=failed,broken", nil, 0, "rolling-back 3, return ed"},
		"a warning with the stable value":           {back, all + " a=return-failed,broken b=return-failed,broken", nil, 0, "rolling-back 3, halt the rollback has stopped, because the stable value fails on a, b; the cause was: "},
		"freeze":                                    {running(1), "a=updated", frozen, time.Hour, "running 1, halt the entries are frozen; '" + suggest.Command("gossip kv thaw") + "' allows a resume"},
		"rollback in a freeze":                      {running(3), all + " a=failed,error", frozen, 0, "rolling-back 3, return ab, cause a failed: 500"},
		"takeover counts earlier admissions": {running(3, "b", "c"), "a=updated", func(r *Rollout, _ *Cluster) {
			r.Order = Order{Seq: 1, Action: api.RolloutResume, Driver: "e"}
		}, 0, "running 3, admit bc"},
	} {
		r, cluster := situation(c.progress, c.members)
		if c.change != nil {
			c.change(&r, &cluster)
		}
		var d Driver
		d.Decide(r, cluster)
		cluster.Now = start.Add(c.after)
		decision := d.Decide(r, cluster)
		if p := decision.Progress; (p.Waits == "") != (p.WaitsCode == "") || (p.Halt == "") != (p.HaltCode == "") {
			t.Errorf("%s: the codes do not match in %+v", name, p)
		}
		if got := decision.String(); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
