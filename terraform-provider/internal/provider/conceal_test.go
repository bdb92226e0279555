package provider

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/gate"
)

func TestConcealRollout(t *testing.T) {
	t.Parallel()
	const cause = "a failed: hunter"
	failed := func() []api.RolloutMember { return []api.RolloutMember{{Name: "a", Error: "hunter"}} }
	for name, tt := range map[string]struct {
		rollout api.Rollout
		want    string
	}{
		"rolled back":     {api.Rollout{State: api.RolloutRolledBack, Reason: cause, Members: failed()}, "a failed: " + concealed},
		"a late report":   {api.Rollout{State: api.RolloutPaused, Code: "members-failed", Reason: cause}, concealed},
		"failed rollback": {api.Rollout{State: api.RolloutPaused, Code: "rollback-failed", Reason: "it was: " + cause}, concealed},
		"another pause":   {api.Rollout{State: api.RolloutPaused, Code: "operator", Reason: "paused on b", Members: failed()}, "paused on b"},
		"promoted":        {api.Rollout{State: api.RolloutPromoted}, ""},
	} {
		concealRollout(&tt.rollout)
		if tt.rollout.Reason != tt.want || strings.Contains(fmt.Sprint(tt.rollout), "hunter") {
			t.Errorf("%s: got %+v", name, tt.rollout)
		}
	}
}

func TestGateOmitsTheOutputOfChecks(t *testing.T) {
	t.Parallel()
	instances := func(status service.Status) []gate.Instance {
		return []gate.Instance{{Service: "web", ID: "web", Checks: []gate.Check{{ID: "http", Status: status, Last: status, Output: "hunter"}}}}
	}
	for _, before := range []service.Status{service.Passing, service.Critical} {
		now := instances(service.Critical)
		m := watchedMember{Baseline: gate.Note(instances(before), nil)}
		m.recordVerdict(m.Baseline.Judge(now, gate.Changed), now)
		if !strings.Contains(m.fault, `check "http" of web`) || strings.Contains(m.fault, "hunter") {
			t.Errorf("%s before: got %q", before, m.fault)
		}
	}
}
