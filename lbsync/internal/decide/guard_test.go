package decide_test

import (
	"testing"

	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/decide"
	"github.com/gossip/gossip/lbsync/internal/desired"
)

func TestWhatTheMinimumHolds(t *testing.T) {
	t.Parallel()
	runScenarios(t, map[string]scenario{
		"by default, not a host that drains itself": {with: []setting{obeyDrains}, before: "a", moments: []moment{
			{members: "a+drain", want: "a+drain"},
		}},
		"a drain by gossip-lbsync": {with: []setting{obeyDrains}, before: "a", moments: []moment{
			{members: "a", orders: drains("a"), want: "a", held: "a:min_servers"},
		}},
		"a drain on a ring": {with: []setting{obeyDrains, onRing}, before: "a", moments: []moment{
			{members: "a+drain", want: "a", held: "a:min_servers"},
		}},
		"a leave": {with: []setting{obeyDrains}, before: "a", moments: []moment{
			{members: "a=left", want: "a", held: "a:min_servers"},
		}},
		"a backup, which stays a backup": {with: []setting{minServers(2)}, before: "a b/1", moments: []moment{
			{members: "a b/1+drain", want: "a b/1", held: "b:min_servers", wake: never},
		}},
		"a failure, despite allow_empty": {with: []setting{allowEmpty}, before: "a", moments: []moment{
			{members: "a=failed", want: "a", held: "a:min_servers"},
		}},
	})
}

func TestWhatUsesUpMaxRemoval(t *testing.T) {
	t.Parallel()
	quarter := []setting{maxRemoval(0.25)}
	runScenarios(t, map[string]scenario{
		"a failure": {with: quarter, before: "a b c d", moments: []moment{
			{members: "a=failed b c d", want: "b c d"},
			{at: sec, members: "a=failed b=failed c d", want: "b c d", held: "b:max_removal", wake: 60 * sec},
		}},
		"no leave": {with: quarter, before: "a b c d", moments: []moment{
			{members: "a=left b c d", want: "a+drain b c d"},
			{members: "a=left b=failed c d", want: "c d"},
		}},
		"no removal that an operator holds": {with: quarter, before: "a b c d", moments: []moment{
			{members: "a=failed b c d@10.9.9.9", orders: onHold, want: "a b c d", held: "a:operator"},
			{members: "a=failed b c d=left", want: "b c d+drain"},
		}},
		"no removal that waits for other servers": {with: quarter, before: "a b c d", moments: []moment{
			{members: "a=failed b c d=critical", up: "a+ b- c- d-", want: "a b c d+drain", held: "a:not_up"},
			{members: "a=failed b c d=critical", up: "a+ b+ c+ d-", want: "b c d+drain"},
		}},
		"a failure beside a leave that waits": {with: quarter, before: "a b c d", moments: []moment{
			{members: "a=failed b=left c d", up: "a- b+ c- d-", want: "b c d", held: "b:not_up"},
			{members: "a=failed b c=failed d", up: "b+ c+ d+", want: "b c d", held: "c:max_removal"},
		}},
	})
}

func TestHeldRemovalsAreAllowed(t *testing.T) {
	t.Parallel()
	runScenarios(t, map[string]scenario{
		"an ack overrides min_servers": {with: []setting{minServers(3)}, before: "a b c", moments: []moment{
			{members: "a b=failed c=failed", want: "a b c", held: "b:min_servers c:min_servers"},
			{members: "a b=failed c=failed", ack: true, want: "a"},
		}},
		"an ack is for exactly one set": {before: "a b c", moments: []moment{
			{members: "a b=failed c", distrust: true, want: "a b c", held: "b:view"},
			{members: "a b c=failed", distrust: true, ack: true, want: "a b c", held: "c:view"},
		}},
		"allow_empty is not for failures": {with: []setting{allowEmpty}, before: "a b", moments: []moment{
			{members: "a=failed b=failed", distrust: true, want: "a b", held: "a:view b:view"},
			{members: "a=failed b=failed", distrust: true, ack: true, want: "a", held: "a:min_servers"},
		}},
		"apply_after counts for each server": {with: []setting{applyAfter(20 * sec)}, before: "a b c", moments: []moment{
			{members: "a b=failed c", distrust: true, want: "a b c", held: "b:view"},
			{at: 5 * sec, members: "a b=failed c=failed", distrust: true, want: "a b c", held: "b:view c:view"},
			{at: 20 * sec, members: "a b=failed c=failed", distrust: true, want: "a c", held: "c:view", wake: 25 * sec},
		}},
		"a return resets apply_after": {with: []setting{applyAfter(20 * sec)}, before: "a b", moments: []moment{
			{members: "a b=failed", distrust: true, want: "a b", held: "b:view"},
			{at: 5 * sec, members: "a b", distrust: true, want: "a b"},
			{at: 20 * sec, members: "a b=failed", distrust: true, want: "a b", held: "b:view", wake: 40 * sec},
		}},
		"but not while an operator holds them": {with: []setting{applyAfter(sec)}, before: "a b c", moments: []moment{
			{members: "a b c=failed", distrust: true, want: "a b c", held: "c:view"},
			{
				at: 5 * sec, members: "a=critical b c=failed", distrust: true, ack: true,
				orders: onHold, want: "a b c", held: "a:operator c:view",
			},
		}},
	})
}

// A wrong view of the members cannot make an instance critical, or announce its removal.
func TestWhatDistrustHolds(t *testing.T) {
	t.Parallel()
	until := func(v *decide.View) { v.Until = start.Add(7 * sec) }
	runScenarios(t, map[string]scenario{
		"failed and withdrawn servers, until it ends": {before: "a b c d", moments: []moment{
			{
				members: "a b=failed c=withdrawn d=flapping", distrust: true, edit: until,
				want: "a b c d+drain", held: "b:view c:view", wake: 7 * sec,
			},
		}},
		"the first decision": {moments: []moment{
			{members: "a b=held", up: "a+", distrust: true, edit: until, want: "?", wake: 7 * sec},
		}},
		"the end of distrust matters only for held servers": {before: "a", moments: []moment{
			{members: "a", distrust: true, edit: until, want: "a", wake: never},
		}},
		"members that had left are not missed": {with: []setting{minServers(3)}, before: "a b c", moments: []moment{
			{members: "a b=left c", want: "a b c", held: "b:min_servers"},
			{members: "a c=failed", want: "a b c", held: "b:min_servers c:min_servers"},
		}},
		"removed servers are not missed": {before: "a b c", moments: []moment{
			{members: "a b=failed c", up: "a+ b- c+", want: "a c"},
			{members: "a c=failed", up: "a+ b- c-", want: "a"},
		}},
	})
}

// A selection that has never found an instance is probably misspelled.
func TestChangedSelectionWithoutInstances(t *testing.T) {
	t.Parallel()
	misspelled, narrower := web(lax), web(lax)
	misspelled[0].Spec.Published = "wbe"
	narrower[0].Spec.Tags = []desired.Match{{Key: "svc:web", Exact: "80"}}
	view := decide.View{Members: members("a b c")}
	view.Members[2].Tags["svc:web"] = "81"

	d := decide.New(web(lax), nil)
	d.Step(start, view, true)
	for range 2 {
		d = restart(t, d, misspelled)
		if st, _ := d.Step(start, view, true); set(st[0].Service) != "a b c" {
			t.Fatalf("with a misspelled name: %q", set(st[0].Service))
		}
	}

	d = restart(t, d, narrower)
	if st, _ := d.Step(start, view, true); set(st[0].Service) != "a b c+drain" || !st[0].SaveNow {
		t.Fatalf("with a selection that finds instances: %+v", st[0])
	}

	// The selection has found instances, so it is believed if it finds none.
	d = restart(t, d, narrower)
	view.Members[0].Tags, view.Members[1].Tags = nil, nil
	if st, _ := d.Step(start, view, true); set(st[0].Service) != "a b+drain c+drain" {
		t.Errorf("after the members withdrew: %q", set(st[0].Service))
	}
}

func TestWhenAFirstSetMayBeEmpty(t *testing.T) {
	t.Parallel()
	empty := lax
	empty.AllowEmpty = true
	for name, tt := range map[string]struct {
		guard config.Guard
		in    decide.Initial
		want  bool
	}{
		"not if the existing file may have servers":  {lax, decide.Initial{Unsure: "it may"}, false},
		"with allow_empty":                           {empty, decide.Initial{Unsure: "it may"}, true},
		"if it was saved":                            {lax, decide.Initial{Unsure: "it may", Known: true}, true},
		"after another selection without a decision": {lax, decide.Initial{Last: decide.Kept{Selection: "other"}}, true},
	} {
		d := decide.New(web(tt.guard), map[string]decide.Initial{"web": tt.in})
		st, _ := d.Step(start, decide.View{}, true)
		if decided := st[0].Known && st[0].Waiting == ""; decided != tt.want || (len(d.Known()) == 1) != tt.want {
			t.Errorf("%s: got %+v", name, st[0])
		}
	}
}
