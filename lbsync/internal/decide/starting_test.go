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
