package backend

import (
	"context"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/backend/monitoring"
	"github.com/gossip/gossip/agent/internal/rollout"
)

// ErrUnknownRollout means that no rollout has a key or an ID.
var ErrUnknownRollout = rollout.ErrUnknown

// RolloutStart starts a rollout. A caller that may write the key may also write it in waves.
func (s Session) RolloutStart(ctx context.Context, req api.RolloutStartRequest) (api.Rollout, error) {
	if err := access.Allow(s.caller, access.Change, access.Entries, req.Key); err != nil {
		return api.Rollout{}, err
	}
	return s.b.cfg.Rollouts.Begin(ctx, req)
}

// RolloutStatus returns a rollout.
func (s Session) RolloutStatus(ctx context.Context, req api.RolloutStatusRequest) (api.Rollout, error) {
	if err := access.Allow(s.caller, access.See, access.Entries, req.Key); err != nil {
		return api.Rollout{}, err
	}
	return s.b.cfg.Rollouts.Status(ctx, req)
}

// RolloutList returns running and past rollouts.
func (s Session) RolloutList(_ context.Context, req api.RolloutListRequest) (api.RolloutListResponse, error) {
	if err := access.Allow(s.caller, access.See, access.Entries, req.Key); err != nil {
		return api.RolloutListResponse{}, err
	}
	list, err := s.b.cfg.Rollouts.List(req.Key)
	return api.RolloutListResponse{Rollouts: list}, err
}

// FollowRollouts passes all rollouts to report, or why this agent cannot list them: at once, and
// whenever they may have changed. It returns when ctx ends, or when report returns false.
func (s Session) FollowRollouts(ctx context.Context, report func(api.RolloutListResponse, error) bool) error {
	if err := access.Allow(s.caller, access.See, access.Entries, ""); err != nil {
		return err
	}
	for {
		records, members := s.b.cfg.Rollouts.Changes()
		if !report(s.RolloutList(ctx, api.RolloutListRequest{})) {
			return nil
		}
		select {
		case <-records:
		case <-members:
		case <-ctx.Done():
			return nil
		}
	}
}

// RolloutControl pauses, resumes or aborts a rollout.
func (s Session) RolloutControl(ctx context.Context, req api.RolloutControlRequest) (api.Rollout, error) {
	if err := access.Allow(s.caller, access.Change, access.Entries, req.Key); err != nil {
		return api.Rollout{}, err
	}
	return s.b.cfg.Rollouts.Control(ctx, req)
}

// writeEntries is a plain write, which wins over rollouts.
func (b *Backend) writeEntries(ctx context.Context, req api.KVWriteRequest) (api.KVWriteResponse, error) {
	running := b.cfg.Rollouts.ActiveKeys()
	resp, err := b.cfg.Entries.Write(ctx, req)
	for _, e := range resp.Entries {
		if slices.Contains(running, e.Key) {
			resp.Superseded = append(resp.Superseded, e.Key)
		}
	}
	return resp, err
}

// collectRollouts adds the latest rollout of each key. Keys are no labels, so the series stay the same.
func (b *Backend) collectRollouts(p *monitoring.Page) {
	list, err := b.cfg.Rollouts.List("")
	if err != nil {
		return
	}
	counts, seen := map[api.RolloutState]int{}, map[string]bool{}
	rolledBack := int64(0)
	for _, r := range list {
		if !seen[r.Key] || !r.State.Ended() {
			counts[r.State]++
		}
		if !seen[r.Key] && r.State == api.RolloutRolledBack {
			rolledBack = max(rolledBack, r.Ended.Unix())
		}
		seen[r.Key] = true
	}
	var samples []monitoring.Sample
	for _, state := range []api.RolloutState{
		api.RolloutRunning, api.RolloutPaused, api.RolloutRollingBack, api.RolloutPromoted, api.RolloutRolledBack, api.RolloutSuperseded,
	} {
		samples = append(samples, monitoring.Sample{Value: float64(counts[state]), Labels: []string{"state", string(state)}})
	}
	p.Gauge("gossip_rollouts", "Keys by the state of their latest rollout.", samples...)
	p.Gauge("gossip_rollout_rolled_back_timestamp_seconds", "When the latest rollout of a key was last rolled back; 0 if none was.",
		monitoring.Value(float64(rolledBack)))
}
