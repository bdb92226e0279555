package decide_test

import (
	"testing"
	"time"

	"github.com/gossip/gossip/lbsync/internal/decide"
	"github.com/gossip/gossip/lbsync/internal/instance"
)

// runningIn returns a view in which the load balancers have the servers a and b.
func runningIn(counted bool, disabled string) func(*decide.View) {
	return func(v *decide.View) {
		facts := decide.Facts{Counted: counted, Servers: map[string]instance.Fact{}}
		for _, name := range []string{"a", "b"} {
			facts.Servers[name] = instance.Fact{Present: true, Addr: portOf(name), Disabled: name == disabled, Sessions: 1}
		}
		v.Facts = map[string]decide.Facts{"web": facts}
	}
}

func TestFirstDecisionContinuesFromTheRunningServers(t *testing.T) {
	t.Parallel()
	all := runningIn(true, "")
	runScenarios(t, map[string]scenario{
		"the list has them all":   {moments: []moment{{members: "a b c", distrust: true, edit: all, want: "a b c"}}},
		"a failed one is held":    {moments: []moment{{members: "a b=failed", distrust: true, edit: all, want: "a b", held: "b:view"}}},
		"unless it was disabled":  {moments: []moment{{members: "a b=failed", distrust: true, edit: runningIn(true, "b"), want: "a"}}},
		"the list lacks one":      {moments: []moment{{members: "a", distrust: true, edit: all, want: "?"}}},
		"a target reports none":   {moments: []moment{{members: "a b", distrust: true, edit: runningIn(false, ""), want: "?"}}},
		"a trusted list has none": {moments: []moment{{members: "a b=failed", edit: all, want: "a"}}},
	})
}

func TestFirstDecisionClosesTheSessionsOfADeadHost(t *testing.T) {
	t.Parallel()
	d := decide.New(database(), nil)
	view := reported("a b=failed", "")
	runningIn(false, "")(&view)
	view.Port = silentPorts(portOf("b"))
	view.Facts["web"].Servers["a"] = instance.Fact{Present: true, Addr: portOf("a"), HealthKnown: true, Up: true}

	for _, after := range []time.Duration{0, time.Second, 62 * time.Second} {
		d.Step(start.Add(after), view, true)
	}
	if got := fencedOf(d); got != "b" || set(d.Status("web").Service) != "a" {
		t.Errorf("%q is fenced, and the status is %+v", got, d.Status("web"))
	}
}
