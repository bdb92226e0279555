package rollout

import (
	"fmt"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/bundle"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/decide"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/kind"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/x/suggest"
)

var undoRemedy = "find the value with '" + suggest.Command("gossip kv history") + "', and use '" +
	suggest.Command("gossip rollout start") + "'"

// Undoing returns the request that undoes the latest promotion of a key.
func (m *Manager) Undoing(req api.RolloutUndoRequest) (Request, error) {
	if err := m.cfg.Entries.Ready(); err != nil {
		return Request{}, err
	}
	records, _ := m.load()
	last, err := m.find(records, req.Key, "")
	if err != nil {
		return Request{}, err
	}

	// Drop the rollouts of other keys.
	all := slices.DeleteFunc(records.all(m.store), func(r decide.Rollout) bool { return r.Plan.Key != req.Key })

	// last is the rollout that the user has in mind: one that has not ended, or else the newest
	// that did more than install the release again.
	if at := slices.IndexFunc(all, m.isStep); at >= 0 && !active(last) {
		last = all[at]
	}

	// The rollout to undo is the one that has brought the present value. The user may also give the
	// ID of a later repair or restart, which has only installed that value again.
	promoted := broughtBy(m.store, all, last.Stable)
	if promoted != nil && m.installedValueOf(all, req.ID, promoted) {
		req.ID = promoted.ID
	}

	// After a restart, the user must name the rollout, because an undo restores no edited files.
	followsRestart := last.Plan.Kind() == kind.Restart && !active(last)
	if followsRestart && promoted != nil && req.ID == "" {
		return Request{}, m.afterRestart(all, promoted)
	}
	if err := undoable(last, promoted, req.ID); err != nil {
		return Request{}, err
	}

	return m.undoRequest(req, all, promoted, last.Stable)
}

// installedValueOf reports whether the rollout with an ID was promoted, and has installed the value
// that origin introduced. all has the rollouts of the key.
func (m *Manager) installedValueOf(all []decide.Rollout, id string, origin *decide.Plan) bool {
	return slices.ContainsFunc(all, func(r decide.Rollout) bool {
		return r.Plan.ID == id &&
			r.Current().State == api.RolloutPromoted &&
			broughtBy(m.store, all, r.Plan.Version) == origin
	})
}

// undoRequest builds the request that brings back the value which the rollout promoted has replaced.
// The request succeeds only if the key still has the given version. all has the rollouts of the key.
func (m *Manager) undoRequest(
	req api.RolloutUndoRequest, all []decide.Rollout, promoted *decide.Plan, version uint64,
) (u Request, err error) {
	u = Request{
		RolloutStartRequest: api.RolloutStartRequest{Key: req.Key, DryRun: req.DryRun, If: &version},
		Undoes:              promoted.ID,
	}
	u.Options = m.withoutLostMembers(promoted.Options)
	// An undo is for emergencies: it waits for no approval, and requires no counted requests.
	u.Options.Force = req.Force
	u.Options.PauseAfter = 0
	u.Options.MaxErrors = ""
	if u.kind() == kind.Undo {
		// The undo of a deploy goes to all hosts of the service.
		u.Options.Members = nil
		u.Options.Tags = nil
		// A failure must not bring the bad release back.
		u.Options.OnFailure = api.OnFailurePause
	}

	u.Value, u.Flags, err = m.valueBefore(all, promoted)
	return u, err
}

// isStep reports whether the user of an undo may mean a rollout. That excludes those that have only
// installed the release again: a repair, and a restart whose files come with the release.
func (m *Manager) isStep(r decide.Rollout) bool {
	if r.Plan.Kind() == kind.Restart && r.Current().State == api.RolloutPromoted {
		e := m.store.Get(r.Plan.Key)
		return e == nil || bundle.IDOf(e.Value).Files == ""
	}
	return r.Plan.Kind() != kind.Repair
}

// broughtBy returns the plan of the rollout that introduced the value which a key had at a version,
// or nil if none is stored. Repairs and restarts write the same value under a new version, so it
// searches past them, also if some are deleted. all has the rollouts of the key, newest first.
func broughtBy(store kv.Reader, all []decide.Rollout, version uint64) *decide.Plan {
	at := slices.IndexFunc(all, func(r decide.Rollout) bool { return r.Plan.Version == version })
	if at < 0 {
		return nil
	}
	plan := all[at].Plan
	if !plan.Kind().Reinstalls() {
		return plan
	}

	// A repair or restart has written this version. Find the value that it has installed again.
	value := store.Get(plan.Key)
	if uint64(value.Stamp().Version) != version {
		value = candidate(plan, store)
	}

	previous := promotionBefore(plan, all[at:])
	if previous == nil {
		return nil
	}
	if e := candidate(previous, store); e != nil && value != nil && sameValue(e.Value, value.Value) {
		return previous
	}
	return nil // a plain write has changed the value since that promotion, or a value is not stored
}

// promotionBefore returns the newest promoted rollout in older that is no repair or restart, or nil.
// A rollout also counts as promoted if the key had its version when plan began.
func promotionBefore(plan *decide.Plan, older []decide.Rollout) *decide.Plan {
	for _, r := range older {
		wasPromoted := r.Plan.Version == plan.Base || r.Current().State == api.RolloutPromoted
		if wasPromoted && !r.Plan.Kind().Reinstalls() {
			return r.Plan
		}
	}
	return nil
}

// afterRestart refuses an undo whose user may expect the files from before the restart.
func (m *Manager) afterRestart(all []decide.Rollout, promoted *decide.Plan) error {
	const refusal = "the last deploy was a restart, and an undo restores no files that were edited on the hosts"
	value, _, err := m.valueBefore(all, promoted)
	if err != nil {
		return fmt.Errorf("%s; %w", refusal, err)
	}
	release := "the previous value"
	if id := bundle.IDOf(value); api.CheckRelease(id.Tag) == nil {
		release = bundle.Name(id.Tag, id.Files)
	}
	return fmt.Errorf("%s; to undo the deploy before it and to install %s, repeat the command with -id %s",
		refusal, release, promoted.ID)
}

// undoable returns an error unless promoted can be undone. promoted has brought the present value,
// and is nil if no such rollout is kept. last is the latest rollout of the key, and id the one that
// the user has named, or "".
//
// Without an id, the rules are strict: a job that runs its undo twice, or after a deploy that was
// rolled back anyway, must not change the value by accident.
func undoable(last decide.Rollout, promoted *decide.Plan, id string) error {
	key := last.Plan.Key
	repeated := promoted != nil && last.Plan.Undoes == promoted.ID // this undo was started before
	switch {
	case active(last) && !repeated:
		return fmt.Errorf("rollout %s of %q has not ended; '%s' undoes it",
			last.Plan.ID, key, suggest.Command("gossip rollout abort"))
	case promoted == nil:
		return fmt.Errorf("no rollout that is still kept has brought the present value of %q; %s", key, undoRemedy)
	case id == promoted.ID, id == "" && repeated:
		return nil
	case id != "":
		return fmt.Errorf("rollout %s has brought the present value of %q, not %.40q; nothing was changed",
			promoted.ID, key, id)
	case promoted.Kind().Undoes():
		return fmt.Errorf("rollout %s of %q is already undone; "+
			"to bring its value back, repeat the command with -id %s", promoted.Undoes, key, promoted.ID)
	case last.Plan != promoted:
		return fmt.Errorf("rollout %s of %q was not promoted, so there is nothing to undo; "+
			"to undo the one before it, repeat the command with -id %s",
			last.Plan.ID, key, promoted.ID)
	}
	return nil
}

// valueBefore returns the value that a promoted rollout has replaced. all are those of its key.
func (m *Manager) valueBefore(all []decide.Rollout, plan *decide.Plan) (value []byte, flags uint64, err error) {
	switch values := m.Values(plan.ID); {
	case plan.Created == 0:
		return nil, 0, fmt.Errorf("%q had no value before rollout %s", plan.Key, plan.ID)
	case values == nil:
		return nil, 0, fmt.Errorf("the values of rollout %s are no longer kept; %s", plan.ID, undoRemedy)
	case !sameValue(values.Stable, values.Candidate):
		return values.Stable, plan.StableFlags, nil
	}

	// A repeated job has rolled the same value out again, which is no step to undo.
	if before := broughtBy(m.store, all, plan.Base); before != nil {
		return m.valueBefore(all, before)
	}
	return nil, 0, fmt.Errorf("rollout %s has not changed the value of %q; %s", plan.ID, plan.Key, undoRemedy)
}

// Repeating returns the request that rolls out the candidate of a past rollout again, with its
// options except force, repair and restart. version, unless nil, is the one that the key must have.
func (m *Manager) Repeating(key, id string, version *uint64) (Request, error) {
	if err := m.cfg.Entries.Ready(); err != nil {
		return Request{}, err
	}
	records, _ := m.load()
	r, err := m.find(records, key, id)
	if err != nil {
		return Request{}, err
	}

	e := candidate(r.Plan, m.store)
	switch {
	case active(r):
		return Request{}, fmt.Errorf("rollout %s of %q has not ended", r.Plan.ID, r.Plan.Key)
	case version != nil && *version != 0 && *version != r.Stable:
		// Begin checks this too, but its error names only the versions.
		return Request{}, fmt.Errorf("the value of %q %w", r.Plan.Key, ErrChanged)
	case e == nil:
		return Request{}, fmt.Errorf("the values of rollout %s are no longer kept; %s", r.Plan.ID, undoRemedy)
	}

	req := api.RolloutStartRequest{
		Key:     e.Key,
		Value:   e.Value,
		Flags:   e.Flags,
		If:      version,
		Options: m.withoutLostMembers(r.Plan.StatedOptions()),
	}
	req.Options.Force = false
	req.Options.Repair = false
	req.Options.Restart = false
	if r.Plan.Kind() == kind.Undo {
		req.Options.OnFailure = "" // Undoing has set it
	}
	return Request{RolloutStartRequest: req}, nil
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
