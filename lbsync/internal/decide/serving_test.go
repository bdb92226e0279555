package decide_test

import (
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/decide"
	"github.com/gossip/gossip/lbsync/internal/instance"
)

// health parses a report of a load balancer: in "a+ b-", a is up and b is down. "" means that it
// does not check servers.
func health(text string) decide.Facts {
	f := decide.Facts{Gen: ^uint64(0), Counted: true, Checked: text != "", Servers: map[string]instance.Fact{}}
	for _, word := range strings.Fields(text) {
		up := strings.HasSuffix(word, "+")
		f.Servers[word[:len(word)-1]] = instance.Fact{Present: true, HealthKnown: true, Up: up, Down: !up, Sessions: 1}
	}
	return f
}

// TestRemovalsWaitForServersThatServe: a removal waits until enough other servers pass the health
// checks of the load balancer.
func TestRemovalsWaitForServersThatServe(t *testing.T) {
	t.Parallel()
	type step struct{ after, members, health, want string }
	tests := []struct {
		name  string
		guard config.Guard
		start string
		steps []step // want has the servers that take traffic
	}{
		{"a new release joins, and the old one leaves", lax, "a b c", []step{
			{"1s", "a b c x y z", "a+ b+ c+", "a b c x y z"},
			{"1s", "a=left b=left c=left x y z", "a+ b+ c+ x- y- z-", "a b c x y z"},
			{"1s", "a=left b=left c=left x y z", "a+ b+ c+ x+ y- z-", "a b x y z"},
			{"1s", "a=left b=left c=left x y z", "a+ b+ x+ y+ z+", "x y z"},
		}},
		{"one is replaced in a single step", lax, "a b", []step{{"1s", "a=left b x", "a+ b+", "a b x"}, {"1s", "a=left b x", "a+ b+ x+", "b x"}}},
		{"one leaves, and none is expected", lax, "a b c", []step{{"1s", "a=left b c", "a+ b+ c+", "b c"}}},
		{"one drains by its tag", lax, "a b", []step{{"1s", "a+drain b x", "a+ b+", "a b x"}}},
		{"checks of all fail for a moment", lax, "a b", []step{
			{"1s", "a=left b=left x", "a- b-", "a b x"},
			{"1s", "a=left b=left x", "a+ b- x-", "a x"},
			{"1s", "a=left b=left x", "a+ b- x+", "x"},
		}},
		{"the others never come up", lax, "a", []step{
			{"1s", "a x", "a+ x-", "a x"},
			{"1s", "a=left x", "a+ x-", "a x"},
			{"29s", "a=left x", "a+ x-", "a x"},
			{"1s", "a=left x", "a+ x-", "x"},
		}},
		{"min_servers counts those that serve", config.Guard{MinServers: 2, MaxRemoval: 1, Window: time.Minute}, "a b c d", []step{
			{"1s", "a=left b c d", "a+ b- c+ d-", "a b c d"},
			{"1s", "a=left b c d", "a+ b- c+ d+", "b c d"},
		}},
		{"a failed member still serves, and no other", lax, "a b", []step{{"1s", "a=failed b", "a+ b-", "a b"}, {"1h", "a=failed b", "a+ b-", "a b"}, {"1s", "a=failed b", "a+ b+", "b"}}},
		{"a failed member is down", lax, "a b", []step{{"1s", "a=failed b", "a- b+", "b"}}},
		{"no balancer checks", lax, "a", []step{{"1s", "a=left x", "", "x"}}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			d := decide.New(web(tt.guard), map[string]decide.Initial{"web": {Known: true, Last: active(tt.start)}})
			at := start
			for i, s := range tt.steps {
				pause, err := time.ParseDuration(s.after)
				if err != nil {
					t.Fatal(err)
				}
				at = at.Add(pause)
				all, again := d.Step(at, decide.View{Members: members(s.members), Facts: map[string]decide.Facts{"web": health(s.health)}}, true)
				var got []string
				for _, srv := range all[0].Service.Ready() {
					got = append(got, srv.Name)
				}
				if text := strings.Join(got, " "); text != s.want {
					t.Errorf("step %d: got %q, want %q", i, text, s.want)
				}
				if len(all[0].Held) > 0 && strings.Contains(s.members, "=left") && !again.After(at) {
					t.Errorf("step %d: removals are held, and the next look is at %v", i, again)
				}
			}
		})
	}
}

func TestLimitsOfWaitingForOtherServers(t *testing.T) {
	t.Parallel()
	runScenarios(t, map[string]scenario{
		"the wait ends with the drain timeout": {before: "a", moments: []moment{
			{at: sec, members: "a=left x", up: "a+", want: "a x", held: "a:not_up", wake: 31 * sec},
		}},
		"a failed server that works waits without a limit": {before: "a b", moments: []moment{
			{members: "a=failed b", up: "a+ b-", want: "a b", held: "a:not_up", wake: never},
		}},
		"a failed server that is down does not wait": {before: "a b", moments: []moment{
			{members: "a=failed b", up: "a- b-", want: "b"},
		}},
		"a failed server waits only for the minimum": {before: "a b", moments: []moment{
			{members: "a=failed b x", up: "a+ b+", want: "b x"},
		}},
		"an ack ends the wait": {before: "a", moments: []moment{
			{members: "a=left x", up: "a+", want: "a x", held: "a:not_up"},
			{members: "a=left x", up: "a+ x-", ack: true, want: "a+drain x"},
		}},
		"the server that is up stays, and the others go": {before: "a b", moments: []moment{
			{members: "a=left b=left x", up: "a- b+", want: "a+drain b x", held: "b:not_up"},
		}},
		"a new server is expected": {before: "a b", moments: []moment{
			{members: "a b x", up: "a+ b+", want: "a b x"},
			{at: 29 * sec, members: "a=left b x", up: "a+ b+ x-", want: "a b x", held: "a:not_up"},
			{at: 30 * sec, members: "a=left b x", up: "a+ b+ x-", want: "a+drain b x"},
		}},
		"a server that was up before is not expected": {before: "a b", moments: []moment{
			{members: "a b x", up: "a+ b+", want: "a b x"},
			{members: "a b x", up: "a+ b+ x+", want: "a b x"},
			{members: "a=left b x", up: "a+ b+ x-", want: "a+drain b x"},
		}},
		"a new server of a failed member is not expected": {before: "a b", moments: []moment{
			{members: "a=left b x=held", up: "a+ b+", want: "a+drain b x", held: "x:view"},
		}},
		"a server without a check counts as up": {guard: graceful, before: "a b c", moments: []moment{
			{members: "a=left b c", up: "a+ c-", want: "a+drain b c"},
			{members: "a=left b=failed c", up: "c-", want: "b c"},
			{members: "b=failed c=left x=withdrawn", up: "c+", want: "b c+drain"},
		}},
		"allow_empty has nothing to wait for": {with: []setting{allowEmpty}, before: "a", moments: []moment{
			{members: "a=left", up: "a+", want: "a+drain"},
		}},
		"an operator holds the removals that do not wait": {before: "a b", moments: []moment{
			{
				members: "a=left b=critical x", up: "a+ b+", orders: onHold,
				want: "a b x", held: "a:not_up b:operator",
			},
		}},
		"holds by two rules are sorted": {before: "a b c", moments: []moment{
			{members: "a=left b=failed c", up: "a+ b- c-", distrust: true, want: "a b c", held: "a:not_up b:view"},
		}},
	})
}
