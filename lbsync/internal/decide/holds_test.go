package decide_test

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/decide"
	"github.com/gossip/gossip/lbsync/internal/instance"
)

// measured is merged with the status "held", and "down" for a held member whose instance is not held.
func measured(text, up string) decide.View {
	list := merged(text)
	for i := range list {
		m := &list[i]
		if m.Status == "down" {
			m.Down = []string{"web"}
		}
		if m.Status == "held" || m.Status == "down" {
			m.Status, m.Held = api.StatusFailed, true
		}
	}
	return decide.View{Members: list, Measured: true, Facts: map[string]decide.Facts{"web": health(up)}}
}

func TestHoldsByEvidence(t *testing.T) {
	t.Parallel()
	defaults := config.Guard{MinServers: 1, MaxRemoval: 0.5, Window: time.Minute, FailedGrace: 10 * time.Second}
	option, strict := defaults, defaults
	option.KeepWhileUp, strict.MinServers, strict.FailedGrace = true, 3, time.Hour
	type step struct {
		at                int // s
		members, up, want string
	}
	for name, tt := range map[string]struct {
		guard  config.Guard
		before string
		steps  []step // each after a restart
	}{
		"the holds of the agent are followed": {defaults, "a b c d", []step{
			{0, "a b=held c=held d=down", "", "a b c d"}, {10, "a b=held c=held d=down", "", "a b c"},
			{299, "a b=held c=held d=down", "", "a b c"}, {300, "a b=failed c=failed", "", "a"},
		}},
		"a late hold adds the server again": {defaults, "a b", []step{
			{0, "a b=failed", "", "a b"}, {10, "a b=failed", "", "a"}, {20, "a b=held", "", "a b"},
		}},
		"no guard keeps traffic from the next site": {strict, "a b c u.us/9", []step{
			{0, "a=held b=held c=held u.us/9", "", "a b c u.us/1"}, {1, "a=down b=failed c=failed u.us", "", "a/1 b/1 c/1 u.us"},
		}},
		"keep_while_up outlasts the agent's memory": {option, "a b c d", []step{
			{0, "a b=failed c=failed d=failed", "a+ b+ c+ d+", "a b c d"}, {900, "a b=failed c=failed d=failed", "", "a b c d"},
			{901, "a b=failed c", "a+ b+ c+ d+", "a b c d"}, {1000, "a b=failed c", "a+ b- c+ d+", "a c d"},
			{1001, "a b=failed c d=left", "a+ c+ d+", "a c d+drain"},
		}},
		"keep_while_up ignores a reused address": {option, "a b", []step{
			{0, "a b=failed x@10.0.1.98", "a+ b+", "a b x"}, {10, "a b=failed x@10.0.1.98", "a+ b+ x+", "a x"},
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			services := withFailover(tt.guard, strings.Contains(tt.before, ".us"))
			d := decide.New(services, nil)
			d.Step(start.Add(-time.Hour), measured(tt.before, ""), true)
			for _, s := range tt.steps {
				saved, err := json.Marshal(d.Kept("web"))
				in := decide.Initial{Known: true}
				if err != nil || json.Unmarshal(saved, &in.Last) != nil {
					t.Fatalf("%s: %v", saved, err)
				}
				d = decide.New(services, map[string]decide.Initial{"web": in})
				st, _ := d.Step(start.Add(time.Duration(s.at)*time.Second), measured(s.members, s.up), true)
				if got := levels(st[0].Service); got != s.want {
					t.Fatalf("at %d: got %q and held %v, want %q", s.at, got, st[0].Held, s.want)
				}
			}
		})
	}
}

func TestAckEndsHoldOfAgent(t *testing.T) {
	t.Parallel()
	d, view := decide.New(web(lax), nil), measured("a b=held", "")
	st, _ := d.Step(start, view, true)
	if got := set(st[0].Service); got != "a b" {
		t.Fatalf("the first decision is %q", got)
	}
	for _, ack := range []string{st[0].HeldSet, "", ""} {
		view.Overrides = map[string]decide.Overrides{"web": {Ack: ack}}
		if st, _ = d.Step(start, view, true); set(st[0].Service) != "a" {
			t.Fatalf("after the ack: %q", set(st[0].Service))
		}
	}
}

// TestGuardsKeepNoServerThatIsDown: what passes the check of the load balancer later can be another host.
func TestGuardsKeepNoServerThatIsDown(t *testing.T) {
	t.Parallel()
	quarter := config.Guard{MinServers: 1, MaxRemoval: 0.25, Window: time.Minute}
	three := config.Guard{MinServers: 3, MaxRemoval: 1, Window: time.Minute}
	const all, withoutC = "a+ b+ c+ d+", "a+ b+ c- d+"
	for name, tt := range map[string]struct {
		guard             config.Guard
		members, distrust string
		withdrawn         bool   // c is alive, without the service
		held, want        string // before c is down, and after its address answers again
	}{
		"max_removal, failed":       {guard: quarter, members: "a b=failed c=failed d", held: "a c d", want: "a d"},
		"max_removal, forgotten":    {guard: quarter, members: "a d", held: "a c d", want: "a d"},
		"min_servers, deregistered": {guard: three, members: "a b c d=left", withdrawn: true, held: "a b c", want: "a b"},
		"min_servers, left":         {guard: three, members: "a b c=left d=left", held: "a b c", want: "a b"},
		"the last server":           {guard: lax, members: "a=left b=left c=failed d=left", held: "c", want: ""},
		"a member that drains":      {guard: three, members: "a b c+drain d=left", held: "a b c", want: "a b c"},
		"the view may be wrong":     {guard: quarter, members: "a b c=failed d", distrust: "no agent", held: "a b c d", want: "a b c d"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := decide.New(web(tt.guard), map[string]decide.Initial{"web": {Known: true, Last: active("a b c d")}})
			view := decide.View{Members: members(tt.members), Distrust: tt.distrust}
			if tt.withdrawn {
				view.Members[2].Tags = nil
			}
			step := func(second int, up string) string {
				view.Facts = map[string]decide.Facts{"web": health(up)}
				st, _ := d.Step(start.Add(time.Duration(second)*time.Second), view, true)
				var names []string
				for _, srv := range st[0].Service.Ready() {
					names = append(names, srv.Name)
				}
				return strings.Join(names, " ")
			}
			step(0, all)
			if got := step(31, all); got != tt.held {
				t.Fatalf("at first: got %q, want %q", got, tt.held)
			}
			step(32, withoutC)
			if got := step(33, all); got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}

func TestLimitsOfHoldsByEvidence(t *testing.T) {
	t.Parallel()
	unmeasured := func(v *decide.View) { v.Measured = false }
	otherPort := func(v *decide.View) { v.Members[2].Registered[0].Port = 81 }
	whileUp := []setting{keepWhileUp}
	runScenarios(t, map[string]scenario{
		"a hold without probes is no evidence": {before: "a b", moments: []moment{
			{members: "a b=held", edit: unmeasured, want: "a"},
		}},
		"a hold is reported only after failed_grace": {guard: graceful, before: "a b", moments: []moment{
			{members: "a b=held", want: "a b"},
			{at: 5 * sec, members: "a b=held", want: "a b", held: "b:view"},
		}},
		"holds of both kinds are sorted": {before: "a b c", moments: []moment{
			{members: "a b=held c=failed", distrust: true, want: "a b c", held: "b:view c:view"},
		}},
		"an ack does not count for the next failure": {before: "a b", moments: []moment{
			{members: "a b=held", want: "a b", held: "b:view"},
			{members: "a b=held", ack: true, want: "a"},
			{members: "a b=failed", want: "a"},
			{members: "a b=held", want: "a b", held: "b:view"},
		}},
		"an ack that ends before the removal changes nothing": {waits: true, before: "a b", moments: []moment{
			{members: "a b=held", want: "a b", held: "b:view"},
			{members: "a b=held", ack: true, want: "a b"},
			{at: sec, members: "a b=held", want: "a b", held: "b:view"},
		}},
		"keep_while_up keeps no member that has left": {with: whileUp, before: "a b", moments: []moment{
			{members: "a b=left", up: "a+ b+", want: "a b+drain"},
		}},
		"keep_while_up brings no server back": {with: whileUp, before: "a b", moments: []moment{
			{members: "a b=failed", up: "a+ b+", want: "a b", held: "b:keep_while_up"},
			{members: "a b=failed", up: "a+ b-", want: "a"},
			{members: "a b=failed", up: "a+ b+", want: "a"},
		}},
		"keep_while_up ignores another port of the address": {with: whileUp, before: "a b", moments: []moment{
			{members: "a b=failed x@10.0.1.98", up: "a+ b+", edit: otherPort, want: "a b x", held: "b:keep_while_up"},
		}},
		"keep_while_up ignores the member's own held server": {with: whileUp, before: "a b", moments: []moment{
			{members: "a b=held", up: "a+ b+", edit: unmeasured, want: "a b", held: "b:keep_while_up"},
		}},
		"keep_while_up is local": {with: []setting{keepWhileUp, failsOver}, before: "u.us v.us", moments: []moment{
			{members: "u.us v.us=failed", up: "u.us+ v.us+", want: "u.us"},
		}},
		"no hold for a remote backup": {with: []setting{failsOver}, before: "a u.us/9", moments: []moment{
			{members: "a u.us/9=held", want: "a"},
		}},
	})
}

func TestServersThatFailTheCheckOfTheLoadBalancer(t *testing.T) {
	t.Parallel()
	disputed := func(v *decide.View) {
		v.Facts["web"].Servers["b"] = instance.Fact{Present: true, HealthKnown: true, Up: true, Down: true}
	}
	two := []setting{minServers(2)}
	runScenarios(t, map[string]scenario{
		"min_servers ends its hold": {with: two, before: "a b", moments: []moment{
			{members: "a b=failed", up: "a+ b-", want: "a"},
		}},
		"but not if another load balancer reaches the server": {with: two, before: "a b", moments: []moment{
			{members: "a b=failed", up: "a+ b-", edit: disputed, want: "a b", held: "b:min_servers"},
		}},
		"nor if the list of members may be wrong": {with: two, before: "a b", moments: []moment{
			{members: "a b=left", up: "a+ b-", distrust: true, want: "a b", held: "b:min_servers"},
		}},
		"nor while an operator holds the service": {with: two, before: "a b", moments: []moment{
			{members: "a b=failed", up: "a+ b-", orders: onHold, want: "a b", held: "b:operator"},
		}},
		"the hold of the agent stays": {before: "a b", moments: []moment{
			{members: "a b=held", up: "a+ b-", want: "a b", held: "b:view"},
		}},
		"a server that only some reach is no replacement": {before: "a b", moments: []moment{
			{members: "a=left b", up: "a+ b+", edit: disputed, want: "a b", held: "a:not_up"},
		}},
	})
}

// Requests for a failed server would reach the other member, so it has nothing to drain.
func TestAddressIsTakenOver(t *testing.T) {
	t.Parallel()
	runScenarios(t, map[string]scenario{
		"despite all guards": {guard: graceful, before: "a", moments: []moment{
			{members: "a=failed x@10.0.1.97=withdrawn", up: "a+", distrust: true, want: "a+drain"},
			{members: "a=failed x@10.0.1.97=withdrawn", up: "a+", distrust: true, want: ""},
		}},
	})
}
