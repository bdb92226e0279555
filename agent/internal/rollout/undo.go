package rollout

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/rollout/decide"
)

// Undoing returns the request that rolls out the value which a key had before its latest promotion.
func (m *Manager) Undoing(req api.RolloutUndoRequest) (start api.RolloutStartRequest, err error) {
	if err := m.cfg.Entries.Ready(); err != nil {
		return start, err
	}
	records, _ := m.load()
	last, err := m.find(records, req.Key, "")
	if err != nil {
		return start, err
	}
	if active(last) {
		return start, fmt.Errorf("rollout %s of %q has not ended; 'gossip rollout abort' undoes it", last.Plan.ID, req.Key)
	}
	const remedy = "find the value with 'gossip kv history', and use 'gossip rollout start'"
	all := records.all(m.store)
	start = api.RolloutStartRequest{Key: req.Key, DryRun: req.DryRun, If: &last.Stable}
	// A repeated job rolls the same value out again, which is no step to undo.
	for version := last.Stable; ; {
		at := slices.IndexFunc(all, func(r decide.Rollout) bool { return r.Plan.Key == req.Key && r.Plan.Version == version })
		if at < 0 {
			return start, fmt.Errorf("no rollout that is still kept has brought the present value of %q; %s", req.Key, remedy)
		}
		plan, values := all[at].Plan, m.values(all[at].Plan.ID)
		if version == last.Stable {
			start.Options = m.withoutLostMembers(plan.Options)
			start.Options.Force = req.Force
		}
		switch {
		case plan.Created == 0:
			return start, fmt.Errorf("%q had no value before rollout %s", req.Key, plan.ID)
		case values == nil:
			return start, fmt.Errorf("the values of rollout %s are no longer kept; %s", plan.ID, remedy)
		case !bytes.Equal(values.Stable, values.Candidate):
			start.Value, start.Flags = values.Stable, plan.StableFlags
			return start, nil
		}
		version = plan.Base
	}
}

// withoutLostMembers removes the names of members that no longer exist, unless none would remain.
func (m *Manager) withoutLostMembers(o api.RolloutOptions) api.RolloutOptions {
	snap := m.cfg.View.Load()
	known := slices.DeleteFunc(slices.Clone(o.Members), func(name string) bool {
		_, listed := snap.Member(name)
		return !listed
	})
	if len(known) > 0 {
		o.Members = known
	}
	return o
}
