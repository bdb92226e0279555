package oracle

import (
	"errors"
	"testing"
)

// deployed returns the hosts a and b, which run v1.
func deployed() *Oracle {
	o := New("prod")
	o.Manages("release", "v1")
	for _, id := range []string{"a", "b"} {
		o.Runs(id, "v1", true)
		o.Started(id, Member{"prod", id, id, true}, start)
		o.Restarted(id, "v1", start)
	}
	return o
}

func TestDeploys(t *testing.T) {
	type step func(*Oracle) *Finding
	do := func(f func(*Oracle)) step { return func(o *Oracle) *Finding { f(o); return nil } }
	ask := func(d Deploy) step { return do(func(o *Oracle) { o.Deploying(d) }) }
	good, bad := ask(Deploy{Release: "v2", Unavailable: 1}), ask(Deploy{Release: "v2", Bad: true, Reach: 1, Undoes: true})
	stop := func(id string) step { return func(o *Oracle) *Finding { return o.Restarting(id, "v2", false) } }
	install := func(id, release string, bad bool) step {
		return func(o *Oracle) *Finding {
			defer o.Restarted(id, release, at(10))
			if f := o.Installing(id, release); f != nil {
				return f
			}
			return o.Restarting(id, release, bad)
		}
	}
	a, b, badA, backA := install("a", "v2", false), install("b", "v2", false), install("a", "v2", true), install("a", "v1", false)
	report := func(r Report) step { return func(o *Oracle) *Finding { return o.Deployed(r, start) } }
	success, undone := report(Report{Succeeded: true}), report(Report{RolledBack: true, Returned: []string{"a"}})
	obstacle := do(func(o *Oracle) { o.Obstacle("edge") })
	deletion := func(o *Oracle) *Finding { return o.Uninstalling("a") }
	breaks := do(func(o *Oracle) { o.ReleaseBroke("a", at(5)) })
	fails := func(second int) step {
		return func(o *Oracle) *Finding { return o.Request(at(second), at(second), "", errors.New("500")) }
	}
	answers := func(o *Oracle) *Finding { return o.Request(at(20), at(20), "b", nil) }
	complete := ask(Deploy{Release: "v2", Complete: true, Unselected: []string{"b"}})
	follows := func(value string) step {
		return func(o *Oracle) *Finding { o.Followed("a", value); return o.Stored("a", "v1") }
	}
	partial := ask(Deploy{Release: "v2", Unselected: []string{"b"}})
	for name, tt := range map[string]struct {
		steps []step
		want  Kind // of the last step
	}{
		"a good release":                 {steps: []step{good, a, b, success}},
		"success before the last host":   {steps: []step{good, a, success}, want: FalseReport},
		"two restarts at once":           {steps: []step{good, stop("a"), stop("b")}, want: LostCapacity},
		"a good release fails":           {steps: []step{good, report(Report{})}, want: Stuck},
		"a pause with the cause":         {steps: []step{good, obstacle, report(Report{Output: "edge is down"})}},
		"a pause without the cause":      {steps: []step{good, obstacle, report(Report{Output: "paused"})}, want: Stuck},
		"a wave without approval":        {steps: []step{ask(Deploy{Release: "v2", Reach: 1}), a, b}, want: WrongRelease},
		"a named host is not selected":   {steps: []step{partial, a, b, report(Report{Succeeded: true, Output: "b"})}},
		"another host is not selected":   {steps: []step{partial, a, b, success}, want: FalseReport},
		"a bad release is undone":        {steps: []step{bad, badA, backA, undone}},
		"a bad release spreads":          {steps: []step{bad, badA, install("b", "v2", true)}, want: BadRelease},
		"a bad release succeeds":         {steps: []step{bad, badA, success}, want: BadRelease},
		"a bad release stays":            {steps: []step{bad, badA, report(Report{})}, want: BadRelease},
		"a return that did not happen":   {steps: []step{bad, badA, undone}, want: FalseReport},
		"a restart after the rollback":   {steps: []step{bad, badA, backA, undone, stop("a")}, want: WrongRelease},
		"a handler for the same release": {steps: []step{backA}, want: NeedlessRun},
		"a release without a deploy":     {steps: []step{a}, want: WrongRelease},

		"an old answer during a deploy":   {steps: []step{complete, a, answers}},
		"an old answer after a deploy":    {steps: []step{complete, a, success, answers}, want: WrongRelease},
		"a blocking query has the value":  {steps: []step{follows("v1")}},
		"a blocking query misses a value": {steps: []step{follows("v0")}, want: LostEntry},

		"a deletion without a deploy": {steps: []step{deletion}, want: LostEntry},
		"a deletion during a deploy":  {steps: []step{good, deletion}, want: LostEntry},
		"another value is stored":     {steps: []step{func(o *Oracle) *Finding { return o.Stored("a", "v2") }}, want: LostEntry},

		"a request fails before a break": {steps: []step{bad, badA, breaks, fails(4)}, want: FailedRequest},
		"a request fails during a break": {steps: []step{bad, badA, breaks, fails(6), backA, fails(9)}},
		"a request fails after a break":  {steps: []step{bad, badA, breaks, backA, fails(11)}, want: FailedRequest},
	} {
		o := deployed()
		for i, step := range tt.steps {
			var got, want Kind
			f := step(o)
			if f != nil {
				got = f.Kind
			}
			if i == len(tt.steps)-1 {
				want = tt.want
			}
			if got != want {
				t.Errorf("%s, step %d: found %v, want %q", name, i+1, f, want)
			}
		}
	}
}

func TestHostsEndWithTheStableRelease(t *testing.T) {
	o := deployed()
	if f := o.judgeRelease("a", o.host("a")); f != nil {
		t.Errorf("with the stable release: %v", f)
	}
	o.Restarted("a", "v2", start)
	if f := o.judgeRelease("a", o.host("a")); f == nil || f.Kind != WrongRelease {
		t.Errorf("with another release: %v", f)
	}
}
