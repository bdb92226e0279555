package decide_test

import (
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/lbsync/internal/decide"
)

func TestAgentsStartTogether(t *testing.T) {
	t.Parallel()
	codes := map[string]service.MaintenanceCode{"starts": service.AwaitsHandlers, "installs": service.AwaitsRelease, "ordered": service.ByOperator}
	type step struct {
		at            int // s
		members, want string
	}
	for name, steps := range map[string][]step{
		"after a failure": {
			{0, "a=held b=held c=held", "a b c"}, {15, "a=starts b=held c=held", "a b c"}, {16, "a=starts b=starts c=starts", "a b c"},
			{17, "a b=starts c=starts", "a b c"}, {18, "a b c", "a b c"},
		},
		"others serve":          {{0, "a b c=starts", "a b c+drain"}, {1, "a=starts b=starts c=starts", "a b c+drain"}},
		"no agent catches up":   {{0, "a=starts b=starts c=starts", "a b c"}, {30, "a=starts b=starts c=starts", "a+drain b+drain c+drain"}},
		"any other maintenance": {{0, "a=ordered b=installs c=installs", "a+drain b+drain c+drain"}},
	} {
		d := decide.New(web(graceful), map[string]decide.Initial{"web": {Known: true, Last: active("a b c")}})
		for _, s := range steps {
			view := measured(s.members, "")
			view.Facts = nil
			for i := range view.Members {
				if m := &view.Members[i]; codes[m.Status] != "" {
					m.Registered = []service.Instance{{ID: "web", Name: "web", Port: 80, Weight: 100, Status: service.Maintenance, MaintenanceCode: codes[m.Status]}}
					m.Status, m.Tags = api.StatusAlive, nil
				}
			}
			statuses, _ := d.Step(start.Add(time.Duration(s.at)*time.Second), view, true)
			if got := set(statuses[0].Service); got != s.want {
				t.Errorf("%s, at %d s: got %q, want %q", name, s.at, got, s.want)
			}
		}
	}
}

// Starting servers stay only if they work, and outnumber the other servers that work.
func TestWhichStartingServersStay(t *testing.T) {
	t.Parallel()
	runScenarios(t, map[string]scenario{
		"none if as many others serve": {before: "a b", moments: []moment{
			{members: "a b=starting", up: "a+ b+", want: "a b+drain"},
		}},
		"none that is down": {before: "a b", moments: []moment{
			{members: "a=starting b=starting", up: "a+ b-", want: "a b+drain", held: "a:not_up", wake: 30 * sec},
		}},
		"another server that is down does not count": {before: "a b", moments: []moment{
			{members: "a b=starting", up: "a- b+", want: "a b", held: "b:not_up"},
		}},
		"nor does one of a failed member": {before: "a b", moments: []moment{
			{members: "a=starting b=held", up: "a+ b+", want: "a b", held: "a:not_up b:view"},
		}},
		"nor does one that only returns to service": {before: "a b", moments: []moment{
			{members: "a+drain b", up: "a+ b+", want: "a+drain b"},
			{members: "a b=starting", up: "a+ b+", want: "a b", held: "b:not_up"},
		}},
		"an operator's hold does not list them twice": {before: "a", moments: []moment{
			{members: "a=starting", orders: onHold, want: "a", held: "a:not_up"},
		}},
		"none after an ack": {before: "a b", moments: []moment{
			{members: "a=starting b=starting", want: "a b", held: "a:not_up b:not_up"},
			{members: "a=starting b=starting", ack: true, want: "a+drain b+drain"},
		}},
	})
}
