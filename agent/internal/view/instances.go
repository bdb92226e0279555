package view

import (
	"slices"
	"sort"
	"strings"
	"sync"

	"github.com/gossip/gossip/agent/service"
)

// Instances are the registered instances of one member at one time. nil has none. Safe for concurrent use.
//
// Readers need a sorted list that never changes. On a host with many instances, its copy would be most of
// the cost of a change. So a long list only notes its changes, and the first reader merges them.
type Instances struct {
	mu      sync.Mutex
	sorted  []service.Instance // by ID
	changes []service.Instance // oldest first; later versions append to the same array
}

// instancesPerChange limits the unmerged changes: a list needs so many instances for each. A list with
// such changes therefore is never empty.
const instancesPerChange = 16

// NewInstances returns the instances of a list that is sorted by ID, and is not modified later.
func NewInstances(sorted []service.Instance) *Instances {
	if len(sorted) == 0 {
		return nil
	}
	return &Instances{sorted: sorted}
}

// With returns the next version, and may be called once. A change without a name removes its instance.
func (l *Instances) With(changes ...service.Instance) *Instances {
	sorted, earlier := l.parts()
	all := append(earlier, changes...) //nolint:gocritic // l does not see the appended elements
	if len(all)*instancesPerChange < len(sorted) {
		return &Instances{sorted: sorted, changes: all}
	}
	return NewInstances(edited(sorted, all))
}

func (l *Instances) parts() (sorted, changes []service.Instance) {
	if l == nil {
		return nil, nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.sorted, l.changes
}

// merged reports whether All costs nothing.
func (l *Instances) merged() bool {
	_, changes := l.parts()
	return len(changes) == 0
}

// All returns the instances, sorted by ID. Do not modify them.
func (l *Instances) All() []service.Instance {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.changes) > 0 {
		l.sorted = edited(l.sorted, l.changes)
		l.changes = nil
	}
	return l.sorted
}

// Find returns an instance, or nil. Do not modify it.
func (l *Instances) Find(id string) *service.Instance {
	sorted, changes := l.parts()
	for n := len(changes) - 1; n >= 0; n-- {
		if change := &changes[n]; change.ID == id {
			if change.Name == "" {
				return nil
			}
			return change
		}
	}
	if at, found := searchID(sorted, id); found {
		return &sorted[at]
	}
	return nil
}

func searchID(list []service.Instance, id string) (at int, found bool) {
	at = sort.Search(len(list), func(i int) bool { return list[i].ID >= id })
	return at, at < len(list) && list[at].ID == id
}

// edited merges changes into a list that is sorted by ID, and returns the result as a new list.
// Of two changes of an instance, the later one counts.
func edited(list, changes []service.Instance) []service.Instance {
	changes = slices.Clone(changes) // other versions share them
	slices.SortStableFunc(changes, func(a, b service.Instance) int { return strings.Compare(a.ID, b.ID) })

	size := len(list)
	for i := range changes {
		if _, found := searchID(list, changes[i].ID); !found {
			size++
		}
	}

	next := make([]service.Instance, 0, size)
	for i, change := range changes {
		// Copy the instances before the changed one, and skip its old version.
		at, found := searchID(list, change.ID)
		next = append(next, list[:at]...)
		list = list[at:]
		if found {
			list = list[1:]
		}

		superseded := i+1 < len(changes) && changes[i+1].ID == change.ID
		removed := change.Name == ""
		if !superseded && !removed {
			next = append(next, change)
		}
	}
	return append(next, list...)
}
