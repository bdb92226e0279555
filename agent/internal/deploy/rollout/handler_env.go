package rollout

import (
	"slices"
	"strconv"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/decide"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/kind"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/system/phrase"
)

// The values of GOSSIP_ROLLOUT.
const (
	toCandidate = "candidate" // a rollout installs the entry
	toStable    = "rollback"  // the member returns to the entry from a candidate
)

// Direction returns the environment variables that tell the handlers of the member self why they
// run for entry e: for the candidate of a rollout, for a rollback, or outside any rollout.
func Direction(self string, store kv.Reader, e *kv.Entry) []string {
	to, plan := direction(self, store, e)
	env := []string{"GOSSIP_ROLLOUT=" + to}

	// Outside a rollout, and in a restart, the handler also learns if an undo has brought the value.
	outsideRollout := to == ""
	if (outsideRollout || plan.Kind() == kind.Restart) && afterUndo(store, e) {
		env = append(env, protocol.EnvAfterUndo+"=true")
	}

	// The remaining variables are for the installer of a deploy.
	if outsideRollout || !plan.Kind().Deploys() {
		return env
	}

	purpose := protocol.ForDeploy
	switch {
	case plan.Kind() == kind.Repair: // also in its rollback, which only repeats the repair
		purpose = protocol.ForRepair
	case to == toStable:
		purpose = protocol.ForRollback
	case plan.Kind().Undoes():
		purpose = protocol.ForUndo
	case plan.Kind() == kind.Restart:
		purpose = protocol.ForRestart
	}
	return append(env,
		protocol.EnvPurpose+"="+string(purpose),
		protocol.EnvRollout+"="+plan.ID,
		protocol.EnvForce+"="+strconv.FormatBool(plan.Options.Force),
		protocol.EnvTimeout+"="+plan.Timeout().String())
}

// afterUndo reports whether the undo of a deploy has brought the value of an entry. A host that installs it
// later meets the same newer schema as the undo did.
func afterUndo(store kv.Reader, e *kv.Entry) bool {
	if phrase.Service(e.Key) == "" {
		return false
	}

	var entries []*kv.Entry
	store.Each(prefix, "", func(record *kv.Entry) bool {
		if id, _, _ := splitKey(record.Key); id != reports {
			entries = append(entries, record)
		}
		return true
	})

	decoded := records{}.with(entries)
	all := slices.DeleteFunc(decoded.all(store), func(r decide.Rollout) bool {
		return r.Plan.Key != e.Key
	})
	plan := broughtBy(store, all, uint64(e.Version))
	return plan != nil && plan.Kind() == kind.Undo
}

// direction returns toCandidate or toStable, and the plan, if a rollout is the reason why the
// member self gets an entry. Otherwise it returns "" and nil.
func direction(self string, store kv.Reader, e *kv.Entry) (string, *decide.Plan) {
	report := store.Get(reportKey(e.Key, self))
	if report == nil {
		return "", nil
	}

	// Decode only two records: the report of the member, and the plan that it names.
	known := records{}.with([]*kv.Entry{report})
	id := known.reports[slot(e.Key)][self].ID
	if plan := store.Get(partKey(id, partPlan)); plan != nil {
		known = known.with([]*kv.Entry{plan})
	}
	if known.plans[id] == nil {
		return "", nil
	}

	r := known.rollout(known.plans[id], store)
	own := r.Report(self)
	returning := own.Phase == api.PhaseReturning || own.Phase == api.PhaseReturnFailed
	switch {
	case !own.Touched: // the member never got the candidate
		return "", nil
	case uint64(e.Version) == r.Plan.Version:
		// The entry is the candidate. After the promotion it is an ordinary value, unless the
		// member is still in the middle of its change.
		if own.Changing() || !r.Overwritten() {
			return toCandidate, r.Plan
		}
	case returning && !r.Overwritten():
		// The member rolls back, and the key was not written since the rollout began.
		return toStable, r.Plan
	}
	return "", nil
}
