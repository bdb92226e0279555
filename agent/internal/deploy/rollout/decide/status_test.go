package decide_test

import (
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/decide"
)

// The driver's last word and a member's last report reach a third agent in any order.
func TestPhaseAfterARollback(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct{ recorded, reported, want api.RolloutPhase }{
		"the report is late":       {api.PhaseReturned, api.PhaseReturning, api.PhaseReturned},
		"several reports are late": {api.PhaseReturned, api.PhaseFailed, api.PhaseReturned},
		"without a stable value":   {api.PhaseWithdrawn, api.PhaseReturning, api.PhaseWithdrawn},
		"the member tries again":   {api.PhaseReturnFailed, api.PhaseReturning, api.PhaseReturning},
		"the member has recovered": {api.PhaseReturnFailed, api.PhaseReturned, api.PhaseReturned},
	} {
		r := decide.Rollout{
			Plan: &decide.Plan{ID: "1", Starter: "b", Version: 2, Created: 1, Members: []decide.Planned{{Name: "a", Wave: 1}}},
			Progress: map[string]decide.Progress{"b": {
				State:   api.RolloutRolledBack,
				Results: map[string]decide.Result{"a": {Phase: tt.recorded}},
			}},
			Reports: map[string]decide.Report{"a": {ID: "1", Phase: tt.reported, Touched: true}},
		}
		status := r.Status([]decide.Member{{Name: "a", Wave: 1, Up: true}}, "")
		if got := status.Members[0].Phase; got != tt.want {
			t.Errorf("%s: the phase is %s, want %s", name, got, tt.want)
		}
	}
}
