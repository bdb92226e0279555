package rollout

import (
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/decide"
	"github.com/gossip/gossip/agent/internal/view"
)

// A client stops reading when it sees the promotion, which can be before the driver's last record.
func TestPromotedRolloutHasAnEnd(t *testing.T) {
	now := time.Unix(1e9, 0)
	m := &Manager{cfg: Config{Now: func() time.Time { return now }}}
	snap := &view.Snapshot{Members: []*view.Member{{Name: "a", Status: view.StatusAlive, DelegateMax: view.GossipVersion}}}
	snap.Confidence.Synced = true
	r := decide.Rollout{Plan: &decide.Plan{Base: 1, Version: 2}, Order: decide.Order{Driver: "a"}, Stable: 1}
	if s := m.status(r, snap); !s.Ended.IsZero() {
		t.Errorf("before the promotion: %+v", s)
	}
	r.Stable = 2
	first := m.status(r, snap)
	if first.State != api.RolloutPromoted || !first.Ended.Equal(now) {
		t.Errorf("after the promotion: %+v", first)
	}
	if now = now.Add(time.Second); m.status(r, snap).Revision != first.Revision {
		t.Error("the clock has changed the revision")
	}
}

func TestCurrentHasNoOldRollouts(t *testing.T) {
	of := func(id, key string, state api.RolloutState) decide.Rollout {
		return decide.Rollout{
			Plan:     &decide.Plan{ID: id, Key: key, Base: 1, Version: 2, Starter: "a"},
			Progress: map[string]decide.Progress{"a": {State: state}},
			Stable:   1,
		}
	}
	newestFirst := []decide.Rollout{
		of("1", "web", api.RolloutRolledBack),
		of("2", "db", api.RolloutRunning),
		of("3", "web", api.RolloutRolledBack),
		of("4", "web", api.RolloutRollingBack),
		of("5", "db", api.RolloutRolledBack),
	}

	m := &Manager{cfg: Config{Now: time.Now}}
	ids := ""
	for _, s := range m.describeCurrent(newestFirst, &view.Snapshot{}) {
		ids += s.ID
	}
	if ids != "124" {
		t.Errorf("got the rollouts %s, want 124", ids)
	}
}
