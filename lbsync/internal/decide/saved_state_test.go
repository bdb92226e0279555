package decide_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/lbsync/internal/decide"
	"github.com/gossip/gossip/lbsync/internal/desired"
	"github.com/gossip/gossip/lbsync/internal/pool"
)

func TestUpgradeKeepsRing(t *testing.T) {
	t.Parallel()
	const capped, scaled = "a:200 b:256 c:256", "a:85 b:170 c:256"
	ring := func(s pool.Service) string {
		var words []string
		for _, srv := range s.Servers {
			words = append(words, fmt.Sprint(srv.DNSLabel, ":", srv.Weight))
		}
		return strings.Join(words, " ")
	}
	for _, tt := range []struct {
		name                   string
		first, ring            bool // saved by the first release; used by twemproxy
		setting, members, want string
	}{
		{"first release", true, true, "", "a b c", capped},
		{"first release, with a failed server", true, true, "", "a b c=failed", capped},
		{"first release, with a draining server", true, true, "", "a b c d+drain", capped},
		{"first release, without twemproxy", true, false, "", "a b c", scaled},
		{"first release, with a setting", true, true, "scale", "a b c", scaled},
		{"second release", false, true, "", "a b c", scaled},
		{"second release, with a setting", false, true, "cap", "a b c", capped},
	} {
		t.Run(tt.name, func(t *testing.T) {
			cfg, list := web(graceful), members(tt.members)
			cfg[0].Spec.Ring, cfg[0].Spec.HighWeights = tt.ring, tt.setting
			kept, running := active("a b c d"), scaled
			kept.Instances[3].State, kept.Instances[3].Since = pool.Draining, start
			kept.Instances = kept.Instances[:len(list)]
			for n := range list {
				list[n].Tags["svc:web"] += fmt.Sprint(",w=", 200*(n%3+1))
				s := &kept.Instances[n].Server
				if s.Weight = []uint16{85, 170, 256}[n%3]; tt.first {
					s.Member, s.DNSLabel, s.Weight, running = "", "", []uint16{200, 256, 256}[n%3], capped
				}
			}
			for run := range 2 {
				d := decide.New(cfg, map[string]decide.Initial{"web": {Last: kept, Known: true}})
				if got := ring(d.Known()[0].Service); got != running {
					t.Errorf("run %d, before the agent answers: %s, want %s", run, got, running)
				}
				st, _ := d.Step(start.Add(time.Second), decide.View{Members: list}, true)
				if running = ring(st[0].Service); running != tt.want {
					t.Errorf("run %d: %s, want %s", run, running, tt.want)
				}
				data, _ := json.Marshal(d.Kept("web"))
				kept = decide.Kept{}
				if err := json.Unmarshal(data, &kept); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

// Version 0.1.0 saved no members and no levels, and took draining servers off a ring at once.
func TestStateOfTheFirstRelease(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		ring   bool
		states []pool.State // of a, and of the backup b
		want   string
	}{
		"a backup gets a level":      {true, []pool.State{pool.Active, pool.Active}, "a b/1"},
		"a drain goes on":            {false, []pool.State{pool.Active, pool.Draining}, "a b+drain"},
		"but not on a ring":          {true, []pool.State{pool.Active, pool.Draining}, "a"},
		"unless that would be empty": {true, []pool.State{pool.Draining, pool.Draining}, "a+drain b+drain"},
	} {
		kept := active("a b")
		kept.Instances[1].Server.Backup = true
		for n, state := range tt.states {
			kept.Instances[n].State = state
			kept.Instances[n].Server.Member = ""
		}
		services := web(lax)
		services[0].Spec.Ring = tt.ring

		d := decide.New(services, map[string]decide.Initial{"web": {Last: kept, Known: true}})
		got := d.Known()[0].Service
		if a := got.Servers[0]; levels(got) != tt.want || a.Member != "a" || a.Level != 0 {
			t.Errorf("%s: got %+v, want %q", name, got.Servers, tt.want)
		}
		if setting := d.Kept("web").HighWeights; setting != "" {
			t.Errorf("%s: low weights have set high_weights to %q", name, setting)
		}
		if kept.Instances[0].Server.Member != "" {
			t.Errorf("%s: the state of the caller was changed", name)
		}
	}
}

func TestHighWeightsAreSavedOnlyForARing(t *testing.T) {
	t.Parallel()
	for ring, want := range map[bool]string{true: desired.WeightsCap, false: ""} {
		services := web(lax)
		services[0].Spec.Ring, services[0].Spec.HighWeights = ring, desired.WeightsCap
		if got := decide.New(services, nil).Kept("web").HighWeights; got != want {
			t.Errorf("ring %t: got %q, want %q", ring, got, want)
		}
	}
}

// Versions up to 0.10.0 saved the points of a flapping server, and the state "suppressed".
func TestStateWithSuppressedServer(t *testing.T) {
	t.Parallel()
	const saved = `{"format": 1, "instances": [
	  {"server": {"name": "a", "member": "a", "weight": 100}, "state": "active", "ask": "wants traffic",
	   "points": 1.5, "points_at": "2026-01-01T00:00:00Z", "doubtful": true},
	  {"server": {"name": "b", "member": "b", "weight": 100}, "state": "suppressed", "ask": "wants traffic",
	   "points": 4, "points_at": "2026-01-01T00:00:00Z", "suppressed": "2026-01-01T00:00:00Z"}]}`
	var kept decide.Kept
	if err := json.Unmarshal([]byte(saved), &kept); err != nil {
		t.Fatal(err)
	}

	d := decide.New(web(lax), map[string]decide.Initial{"web": {Last: kept, Known: true}})
	if got := levels(d.Known()[0].Service); got != "a" {
		t.Errorf("before the agent answers, the servers are %q, want a", got)
	}
	if got := d.Kept("web").Instances[1].State; got != pool.Pending {
		t.Errorf("b is %q, want %q", got, pool.Pending)
	}
	st, _ := d.Step(start, decide.View{Members: members("a b")}, true)
	if got := levels(st[0].Service); got != "a b" {
		t.Errorf("the servers are %q, want a b", got)
	}
}
