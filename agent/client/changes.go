package client

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
)

// replica is the client's copy of the agent's members, built from the records of api.CommandWatch.
// The reader of the connection adds records, and the Watcher calls take at its own pace. Changes are
// merged as they arrive, so memory does not depend on how often they are taken.
type replica struct {
	updated chan struct{} // capacity 1; signals each record, and the end

	mu         sync.Mutex
	members    []api.Member           // as last taken, sorted by name
	changed    map[string]*api.Member // since then; nil for a member that is gone
	confidence *api.Confidence
	suspects   []string
	partial    []api.WatchRecord // of a revision that is not complete yet
	fresh      bool              // a revision was completed since the last take
	err        error
}

func newReplica() *replica {
	return &replica{updated: make(chan struct{}, 1), members: []api.Member{}, changed: map[string]*api.Member{}}
}

// record receives one record of the watch. A revision can span several records, which are applied
// together when the last one arrives. Only an invalid record ends the watch.
func (r *replica) record(body []byte) (last bool) {
	record, err := decodeWatchRecord(body)
	if err != nil {
		r.end(err)
		return true
	}

	defer r.signal()
	r.mu.Lock()
	defer r.mu.Unlock()

	r.partial = append(r.partial, record)
	if record.More {
		return false
	}

	for _, part := range r.partial {
		r.apply(part)
	}
	r.partial = nil
	r.confidence = record.Confidence
	r.suspects = record.Suspects
	r.fresh = true
	return false
}

// apply merges a record into the changes since the last take. The caller holds mu.
func (r *replica) apply(part api.WatchRecord) {
	for _, name := range part.Removed {
		if r.lastTaken(name) == nil {
			delete(r.changed, name) // it came and went between two takes
		} else {
			r.changed[name] = nil
		}
	}

	// A record has only the changed instances of a member. Add the others from its latest state.
	for _, m := range part.Members {
		old, ok := r.changed[m.Name]
		if !ok {
			old = r.lastTaken(m.Name)
		}
		if old != nil {
			m.Registered = mergeInstances(old.Registered, m.Registered, part.Deregistered[m.Name])
		}
		r.changed[m.Name] = &m
	}
}

func (r *replica) end(err error) {
	defer r.signal()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.err = cmp.Or(r.err, err)
}

func (r *replica) signal() {
	select {
	case r.updated <- struct{}{}:
	default:
	}
}

// lastTaken returns a member of the last take, or nil. The caller holds mu.
func (r *replica) lastTaken(name string) *api.Member {
	if i, ok := findMember(r.members, name); ok {
		return &r.members[i]
	}
	return nil
}

// take returns the members, the confidence and the suspects of the newest complete revision. ok
// reports whether a revision was completed since the last call. If no member has changed, Members is
// the same slice as before. err is set if the watch has failed.
func (r *replica) take() (revision View, ok bool, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()

	if len(r.changed) > 0 {
		// Merge the changes into a copy of the sorted list, because readers share the old one.
		next := make([]api.Member, 0, len(r.members)+len(r.changed))
		rest := r.members
		for _, name := range slices.Sorted(maps.Keys(r.changed)) {
			i, known := findMember(rest, name)
			next = append(next, rest[:i]...)
			rest = rest[i:]
			if known {
				rest = rest[1:] // it is replaced or removed
			}
			if m := r.changed[name]; m != nil {
				next = append(next, *m)
			}
		}
		r.members = slices.Clip(append(next, rest...))
		r.changed = map[string]*api.Member{}
	}

	ok = r.fresh
	r.fresh = false
	return View{Members: r.members, Confidence: r.confidence, Suspects: r.suspects}, ok, r.err
}

func findMember(sorted []api.Member, name string) (int, bool) {
	return slices.BinarySearchFunc(sorted, name, func(m api.Member, name string) int {
		return strings.Compare(m.Name, name)
	})
}

// mergeInstances applies changes to instances. All lists are sorted by ID. old is not modified.
func mergeInstances(old, changed []service.Instance, gone []string) []service.Instance {
	if len(changed)+len(gone) == 0 {
		return old
	}

	merged := make([]service.Instance, 0, len(old)+len(changed))
	for _, instance := range old {
		// Add the new and changed instances that sort before this one.
		for len(changed) > 0 && changed[0].ID < instance.ID {
			merged = append(merged, changed[0])
			changed = changed[1:]
		}

		_, deregistered := slices.BinarySearch(gone, instance.ID)
		replaced := len(changed) > 0 && changed[0].ID == instance.ID
		if !deregistered && !replaced {
			merged = append(merged, instance)
		}
	}

	merged = append(merged, changed...)
	if len(merged) == 0 {
		return nil
	}
	return slices.Clip(merged)
}
