package balancer

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/view"
)

// The entry of a load balancer that is gone ends when a new one replaces it, a day later.
func TestWhatUnlistedMembersLeaveBehind(t *testing.T) {
	for name, c := range map[string]struct {
		end  func(*rig)
		kept bool
	}{
		"its agent has failed":    {func(*rig) {}, true},
		"only its agent has left": {func(r *rig) { _ = r.lb.Leaving() }, true},
		"its host has shut down":  {func(r *rig) { r.lb.PreStop(); r.detach() }, false},
		"its agent has left":      {func(r *rig) { r.detach(); _ = r.lb.Leaving(); r.lb.publishProblems() }, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t)
			c.end(r)
			r.publish()
			r.view.Publish([]*view.Member{{Name: "web", Status: view.StatusAlive}})
			time.Sleep(2 * forgetTime)
			if _, _, err := r.web.Attach(api.BalancerRequest{Name: "new"}); err != nil {
				t.Fatal(err)
			}

			kept := len(r.web.keys(key("lb", ""), api.BalancerQuestion{})) > 0
			found := r.web.Examine(t.Context(), func(string) bool { return false }, true)
			reported := len(found) == 1 && found[0].Code == codeAgentDown
			if kept != c.kept || reported != c.kept {
				t.Errorf("%s: kept is %t, and the findings are %+v", name, kept, found)
			}
		})
	}
}
