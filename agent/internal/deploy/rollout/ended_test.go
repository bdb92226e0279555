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
