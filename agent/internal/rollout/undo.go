package rollout

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/rollout/decide"
)

// Undo is a request that rolls out the value which a key had before a rollout.
type Undo struct {
	api.RolloutStartRequest
	Of string // the ID of that rollout
}

const undoRemedy = "find the value with 'gossip kv history', and use 'gossip rollout start'"

// Undoing returns the request that undoes the latest promotion of a key.
func (m *Manager) Undoing(req api.RolloutUndoRequest) (Undo, error) {
	if err := m.cfg.Entries.Ready(); err != nil {
		return Undo{}, err
	}
	records, _ := m.load()
	last, err := m.find(records, req.Key, "")
	if err != nil {
		return Undo{}, err
	}
	all := slices.DeleteFunc(records.all(m.store), func(r decide.Rollout) bool { return r.Plan.Key != req.Key })
	at := slices.IndexFunc(all, func(r decide.Rollout) bool { return r.Plan.Version == last.Stable })
	var promoted *decide.Plan
	if at >= 0 {
		promoted = all[at].Plan
	}
	if err := undoable(last, promoted, req.ID); err != nil {
		return Undo{}, err
	}
	u := Undo{api.RolloutStartRequest{Key: req.Key, DryRun: req.DryRun, If: &last.Stable}, promoted.ID}
	u.Options = m.withoutLostMembers(promoted.Options)
	u.Options.Force = req.Force
	u.Value, u.Flags, err = m.valueBefore(all, promoted)
	return u, err
}

// undoable returns why the rollout that has brought the present value, which may be nil, cannot be
// undone. A job that is repeated, or that undoes after any failure, must not bring another value.
func undoable(last decide.Rollout, promoted *decide.Plan, id string) error {
	key, repeated := last.Plan.Key, promoted != nil && last.Plan.Undoes == promoted.ID
	switch {
	case active(last) && !repeated:
		return fmt.Errorf("rollout %s of %q has not ended; 'gossip rollout abort' undoes it", last.Plan.ID, key)
	case promoted == nil:
		return fmt.Errorf("no rollout that is still kept has brought the present value of %q; %s", key, undoRemedy)
	case id == promoted.ID, id == "" && repeated:
		return nil
	case id != "":
		return fmt.Errorf("rollout %s has brought the present value of %q, not %.40q; nothing was changed", promoted.ID, key, id)
	case promoted.Undoes != "":
		return fmt.Errorf("rollout %s of %q is already undone; to bring its value back, name the ID %s", promoted.Undoes, key, promoted.ID)
	case last.Plan != promoted:
		return fmt.Errorf("rollout %s of %q was not promoted, so there is nothing to undo; to undo the one before it, name the ID %s",
			last.Plan.ID, key, promoted.ID)
	}
	return nil
}

// valueBefore returns the value that a promoted rollout has replaced. all are those of its key.
func (m *Manager) valueBefore(all []decide.Rollout, plan *decide.Plan) (value []byte, flags uint64, err error) {
	switch values := m.values(plan.ID); {
	case plan.Created == 0:
		return nil, 0, fmt.Errorf("%q had no value before rollout %s", plan.Key, plan.ID)
	case values == nil:
		return nil, 0, fmt.Errorf("the values of rollout %s are no longer kept; %s", plan.ID, undoRemedy)
	case !bytes.Equal(values.Stable, values.Candidate):
		return values.Stable, plan.StableFlags, nil
	}
	// A repeated job has rolled the same value out again, which is no step to undo.
	if at := slices.IndexFunc(all, func(r decide.Rollout) bool { return r.Plan.Version == plan.Base }); at >= 0 {
		return m.valueBefore(all, all[at].Plan)
	}
	return nil, 0, fmt.Errorf("rollout %s has not changed the value of %q; %s", plan.ID, plan.Key, undoRemedy)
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
