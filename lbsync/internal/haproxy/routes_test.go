package haproxy

import (
	"slices"
	"testing"
	"time"

	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/haproxy/plan"
)

func TestOrderOfMapChanges(t *testing.T) {
	routes := map[string]string{"h": "r:1", "h/a": "r:1", "moved": "r:1", "moves": "r:9", "new": "r:9", "same": "r:1"}
	a := newAdapter(config.Target{HAProxy: &config.HAProxy{RouteBackend: "r", Routes: routes}}, nil)
	a.liveMap = liveMap{"m", map[string]string{"moved/": "r:2", "moves/": "r:2", "same/": "r:1", "old/": "r:3", "old/a/": "r:4"}}
	seen := reading{backends: selection{"r:1": withConnections, "r:9": withConnections}, servers: plan.Actual{"r:1": {}}}

	var out adapter.Plan
	a.planMap(&out, seen) // the running process lacks r:9
	var got []string
	for _, c := range out.Commands {
		got = append(got, c.Text)
	}
	want := []string{"add map m new/ r", "set map m moved/ r:1", "add map m h/a/ r:1", "add map m h/ r:1", "del map m old/", "del map m old/a/"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}

	out = adapter.Plan{Commands: []adapter.Command{{Verb: "add"}}}
	if a.planMap(&out, seen); len(out.Commands) != 1 {
		t.Errorf("the map changes before the servers: %+v", out.Commands)
	}
}

func TestNewRouteWaitsForItsFirstCheck(t *testing.T) {
	routes := map[string]string{"h": "r:1", "h/a": "r:2", "other": "r:1"}
	a := newAdapter(config.Target{HAProxy: &config.HAProxy{RouteBackend: "r", Routes: routes}}, nil)
	a.liveMap = liveMap{"m", map[string]string{}}

	// The shorter route would get the requests of the longer one, so it waits, too.
	for since, want := range map[time.Duration]int{0: 1, firstCheckTime: 3} {
		onProbation := plan.Server{Found: "INI", Since: since}
		seen := reading{
			backends: selection{"r:1": withConnections, "r:2": withConnections},
			servers:  plan.Actual{"r:1": {}, "r:2": {"a": onProbation}},
		}
		var out adapter.Plan
		a.planMap(&out, seen)
		if len(out.Commands) != want || out.Commands[0].Text != "add map m other/ r:1" || (out.Again > 0) != (want == 1) {
			t.Errorf("after %v of probation, the plan is %+v", since, out)
		}
	}
}
