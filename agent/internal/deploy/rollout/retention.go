package rollout

import (
	"slices"
	"time"

	"github.com/gossip/gossip/agent/internal/deploy/rollout/decide"
	"github.com/gossip/gossip/agent/internal/entries/kv"
)

// Limits of the rollouts in the store.
const (
	maxPast      = 20
	maxPastBytes = 4 << 20 // of the values of past rollouts, apart from those of records.undos
	// An undo needs the last rollouts of its key, however many other keys have had one since. So
	// keptPerKey of them stay beyond maxPast. Their records, and values up to smallValues, may take
	// maxKeptBytes in total, so that they do not fill the store.
	keptPerKey   = 3
	smallValues  = 4 << 10
	maxKeptBytes = 4 << 20
	// orphanAge is how long an entry may wait for its plan.
	orphanAge = time.Hour
)

// retainedParts says which entries of a past rollout stay.
type retainedParts struct{ records, values, reports bool }

// retain decides what stays in the store of each past rollout when a new one starts, by ID.
//
// The records stay for the most recent rollouts of the cluster, and for those that an undo may need.
// The stable and candidate values can be large, so they may be deleted although the records stay.
func (r records) retain(store kv.Reader) map[string]retainedParts {
	past := slices.DeleteFunc(r.all(store), active)
	presentDeploys := r.undos(store)
	forUndo := retainForUndo(past, store)

	retained := map[string]retainedParts{}
	var preferred, others []string // rollouts whose values stay only if there is room
	for i, one := range past {
		id := one.Plan.ID
		recent := i < maxPast-1 // the new rollout takes one place

		// Keep the rollout that has written the present release with files. If it is a restart or
		// repair, an undo finds its deploy through it.
		wrotePresent := one.Stable == one.Plan.Version && releaseIn(store.Get(one.Plan.Key)).Files != ""
		keep := retainedParts{records: recent || forUndo[id].records || wrotePresent, reports: recent}

		switch {
		case presentDeploys[id]:
			// The deploy of a present release with files always stays, whatever its size.
			keep.records = true
			keep.values = true
		case forUndo[id].values:
			keep.values = true
		case forUndo[id].records:
			// An undo may need the values, but they are large.
			preferred = append(preferred, id)
		case recent:
			others = append(others, id)
		}
		retained[id] = keep
	}

	// Keep further values until maxPastBytes is used up.
	usedBytes := 0
	for _, id := range slices.Concat(preferred, others) {
		_, valuesSize := sizes(store, id)
		usedBytes += valuesSize
		keep := retained[id]
		keep.values = usedBytes <= maxPastBytes
		retained[id] = keep
	}
	return retained
}

// retainForUndo selects the past rollouts that an undo may need, newest first, until maxKeptBytes
// is used up. It keeps the records of each, and the values only if they are small.
func retainForUndo(past []decide.Rollout, store kv.Reader) map[string]retainedParts {
	// Restarts and repairs are counted apart, so that they do not displace the deploy that an undo needs.
	type series struct {
		key        string
		reinstalls bool
	}
	seen := map[series]int{}

	retained := map[string]retainedParts{}
	usedBytes := 0
	for _, one := range past {
		s := series{one.Plan.Key, one.Plan.Kind().Reinstalls()}
		seen[s]++
		if !needed(one, seen[s], store) {
			continue
		}

		totalSize, valuesSize := sizes(store, one.Plan.ID)
		keepValues := valuesSize <= smallValues
		if keepValues {
			usedBytes += totalSize
		} else {
			usedBytes += totalSize - valuesSize
		}
		if usedBytes <= maxKeptBytes {
			retained[one.Plan.ID] = retainedParts{records: true, values: keepValues}
		}
	}
	return retained
}

// undos returns the IDs of the deploys that have brought the present releases with files. Their values
// always stay, because an operator cannot type the previous one again. undoSpace limits them.
func (r records) undos(store kv.Reader) map[string]bool {
	byKey := map[string][]decide.Rollout{}
	ids := map[string]bool{}
	for _, one := range r.all(store) {
		byKey[one.Plan.Key] = append(byKey[one.Plan.Key], one)
	}
	for key, all := range byKey {
		plan := broughtBy(store, all, all[0].Stable)
		if plan != nil && plan.Kind().Deploys() && releaseIn(store.Get(key)).Files != "" {
			ids[plan.ID] = true
		}
	}
	return ids
}

// undoBytes returns what the undos of all keys but one need, now or after their deploys.
func (r records) undoBytes(store kv.Reader, except string) (sum int) {
	undos := r.undos(store)
	most := map[string]int{}
	for _, one := range r.all(store) {
		p := one.Plan
		deploying := active(one) && p.Kind().Deploys()
		if p.Key != except && (undos[p.ID] || deploying) {
			_, values := sizes(store, p.ID)
			most[p.Key] = max(most[p.Key], values)
		}
	}

	for _, values := range most {
		sum += values
	}
	return sum
}

// needed reports whether the nth past rollout of a key is one of its last, or has brought its value.
func needed(r decide.Rollout, nth int, store kv.Reader) bool {
	e := store.Get(r.Plan.Key)
	return e != nil && !e.Deleted && (nth <= keptPerKey || r.Stable == r.Plan.Version)
}

// sizes returns what the entries of a rollout count in the store, and the length of its two values.
func sizes(store kv.Reader, id string) (all, values int) {
	store.Each(partKey(id, ""), "", func(e *kv.Entry) bool {
		all += kv.Size(e.Key, e.Value)
		if _, part, _ := splitKey(e.Key); isValue(part) {
			values += len(e.Value)
		}
		return true
	})
	return all, values
}

func isValue(part string) bool { return part == partCandidate || part == partStable }

// obsolete returns the deletions that keep the past rollouts within their limits.
func (r records) obsolete(store kv.Reader, now time.Time) (writes []kv.Write) {
	retained := r.retain(store)
	store.Each(prefix, "", func(e *kv.Entry) bool {
		id, part, member := splitKey(e.Key)
		report := id == reports
		if report {
			id = r.reports[part][member].ID
		}

		s, past := retained[id]
		orphan := r.plans[id] == nil && now.Sub(e.Version.Time()) > orphanAge
		droppedReport := report && !s.reports
		droppedValue := isValue(part) && !s.values
		expired := past && (!s.records || droppedReport || droppedValue)
		if !e.Deleted && (orphan || expired) {
			writes = append(writes, kv.Write{Key: e.Key, Delete: true})
		}
		return true
	})
	return writes
}
