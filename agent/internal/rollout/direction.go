package rollout

import (
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/entries/kv"
)

// Direction tells the handlers of a member why they run for an entry: "candidate" if a rollout
// installs it, "rollback" if the member returns to it from a candidate, and otherwise "".
func Direction(self string, store kv.Reader, e *kv.Entry) string {
	report := store.Get(reportKey(e.Key, self))
	if report == nil {
		return ""
	}
	known := records{}.with([]*kv.Entry{report})
	id := known.reports[slot(e.Key)][self].ID
	if plan := store.Get(partKey(id, partPlan)); plan != nil {
		known = known.with([]*kv.Entry{plan})
	}
	if known.plans[id] == nil {
		return ""
	}
	r := known.rollout(known.plans[id], store)
	switch own := r.Report(self); {
	case !own.Touched:
		return ""
	case uint64(e.Version) == r.Plan.Version:
		if own.Changing() || !r.Overwritten() {
			return "candidate"
		}
	case !r.Overwritten() && (own.Phase == api.PhaseReturning || own.Phase == api.PhaseReturnFailed):
		return "rollback"
	}
	return ""
}
