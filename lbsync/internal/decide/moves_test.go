package decide_test

import (
	"testing"

	"github.com/gossip/gossip/lbsync/internal/decide"
	"github.com/gossip/gossip/lbsync/internal/instance"
)

func TestEachChangeHasItsWait(t *testing.T) {
	t.Parallel()
	urgent := func(v *decide.View) { v.Urgent = map[string]bool{"web": true} }
	heavier := func(v *decide.View) { v.Members[1].Registered[0].Weight = 200 }
	runScenarios(t, map[string]scenario{
		"maintenance has none": {waits: true, before: "a b", moments: []moment{
			{members: "a b=maintenance", want: "a b+drain"},
		}},
		"a withdrawal beside a wanted server waits like a leave": {waits: true, before: "a b", moments: []moment{
			{members: "a b=withdrawn", want: "a b", wake: 100 * ms},
		}},
		"an update shortens the wait of a drain": {waits: true, before: "a b", moments: []moment{
			{members: "a b+drain", edit: urgent, want: "a b", wake: 20 * ms},
		}},
		"and that of an addition": {waits: true, before: "a", moments: []moment{
			{members: "a b", edit: urgent, want: "a", wake: 20 * ms},
		}},
		"but not that of a failure": {waits: true, before: "a b", moments: []moment{
			{members: "a b=failed", edit: urgent, want: "a b", wake: sec},
		}},
		"a further change of a server restarts the wait": {waits: true, before: "a", moments: []moment{
			{members: "a b", want: "a", wake: 300 * ms},
			{at: 100 * ms, members: "a b@10.9.9.9", want: "a", wake: 400 * ms},
			{at: 200 * ms, members: "a b@10.9.9.9", edit: heavier, want: "a", wake: 500 * ms},
		}},
		"the maximum counts from the last commit": {waits: true, before: "a", moments: []moment{
			{members: "a b", want: "a"},
			{at: 4900 * ms, members: "a b", want: "a b"},
			{at: 4950 * ms, members: "a b c", want: "a b", wake: 5250 * ms},
		}},
	})
}

// Even clients with a cookie must avoid a server that has been critical during its drain.
func TestCriticalMarkLastsForTheDrain(t *testing.T) {
	t.Parallel()
	d := decide.New(web(lax), map[string]decide.Initial{"web": {Known: true, Last: active("a b")}})
	for n, s := range []struct {
		members           string
		immediately       bool
		critical, changed bool
	}{
		{"a b+drain", true, false, true},
		{"a b=critical", false, true, true},
		{"a b=critical", false, true, false},
		{"a b+drain", true, true, false},
		{"a b", true, false, true},
	} {
		st, _ := d.Step(start, reported(s.members, "a+ b+"), s.immediately)
		b, _ := st[0].Service.Server("b")
		if b.Critical != s.critical || st[0].Changed != s.changed || st[0].Pending {
			t.Errorf("step %d: got %+v", n, st[0])
		}
	}
}

func TestUnknownSessionsKeepADrain(t *testing.T) {
	t.Parallel()
	uncounted := func(servers map[string]instance.Fact) func(*decide.View) {
		return func(v *decide.View) { v.Facts["web"] = decide.Facts{Gen: 1000, Servers: servers} }
	}
	runScenarios(t, map[string]scenario{
		"until a load balancer reports none": {before: "a b", moments: []moment{
			{members: "a b=left", want: "a b+drain"},
			{members: "a b=left", edit: uncounted(nil), want: "a b+drain"},
			{members: "a b=left", edit: uncounted(map[string]instance.Fact{"b": {Present: true}}), want: "a"},
		}},
	})
}

// A report from before the drain cannot show that the server has no sessions left.
func TestDrainIgnoresReportsOfEarlierGenerations(t *testing.T) {
	t.Parallel()
	d := decide.New(web(lax), map[string]decide.Initial{"web": {Known: true, Last: active("a b")}})
	before := d.Known()[0].Gen
	view := decide.View{Members: members("a b=left")}
	d.Step(start, view, true)

	view.Facts = map[string]decide.Facts{"web": {Gen: before, Counted: true}}
	if st, _ := d.Step(start, view, true); set(st[0].Service) != "a b+drain" {
		t.Errorf("got %q", set(st[0].Service))
	}
}
