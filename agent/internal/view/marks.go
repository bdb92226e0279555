package view

import (
	"maps"
	"slices"
	"strings"
)

// Marks are the marks of members by name. They are immutable. A change copies only pointers,
// because a large cluster may have thousands of failed members. The zero value has no marks.
type Marks struct {
	sorted     []*marked
	suppressed []string // names, sorted
}

type marked struct {
	name string
	mark Mark
}

// NewMarks returns Marks with the contents of a map.
func NewMarks(marks map[string]Mark) Marks { return Marks{}.With(marks) }

func (m Marks) find(name string) (int, bool) {
	return slices.BinarySearchFunc(m.sorted, name, func(m *marked, name string) int {
		return strings.Compare(m.name, name)
	})
}

// Of returns the mark of a member, or the zero Mark.
func (m Marks) Of(name string) Mark {
	if i, ok := m.find(name); ok {
		return m.sorted[i].mark
	}
	return Mark{}
}

// Len returns the number of members with a mark.
func (m Marks) Len() int { return len(m.sorted) }

// Suppressed returns the names of the suppressed members, sorted. Do not modify the result.
func (m Marks) Suppressed() []string { return m.suppressed }

// Held returns the number of members that are held.
func (m Marks) Held() (n int) {
	for _, one := range m.sorted {
		if one.mark.Held {
			n++
		}
	}
	return n
}

// With returns a copy with changes. The zero Mark deletes an entry.
func (m Marks) With(changes map[string]Mark) Marks {
	next := Marks{sorted: slices.Clone(m.sorted), suppressed: m.suppressed}
	for _, name := range slices.Sorted(maps.Keys(changes)) {
		mark := changes[name]
		i, known := next.find(name)
		switch {
		case mark == Mark{} && known:
			next.sorted = slices.Delete(next.sorted, i, i+1)
		case mark == Mark{}:
			// There is no mark to delete.
		case known:
			next.sorted[i] = &marked{name, mark}
		default:
			next.sorted = slices.Insert(next.sorted, i, &marked{name, mark})
		}

		// The list of suppressed names is shared with m, so it is copied before a change.
		at, wasSuppressed := slices.BinarySearch(next.suppressed, name)
		if wasSuppressed != mark.Suppressed {
			next.suppressed = slices.Clone(next.suppressed)
			if wasSuppressed {
				next.suppressed = slices.Delete(next.suppressed, at, at+1)
			} else {
				next.suppressed = slices.Insert(next.suppressed, at, name)
			}
		}
	}
	return next
}

// Equal reports whether both have equal marks for the same members.
func (m Marks) Equal(other Marks) bool {
	return slices.EqualFunc(m.sorted, other.sorted, func(a, b *marked) bool { return a == b || *a == *b })
}

// Changed returns the names of the members whose mark differs from that in old, sorted.
func (m Marks) Changed(old Marks) (names []string) {
	// Walk through both sorted lists. A mark that differs is added from each, and Compact merges the two.
	before := old.sorted
	after := m.sorted
	for len(before)+len(after) > 0 {
		switch {
		case len(before) > 0 && len(after) > 0 && (before[0] == after[0] || *before[0] == *after[0]):
			before = before[1:]
			after = after[1:]
		case len(after) == 0 || (len(before) > 0 && before[0].name <= after[0].name):
			names = append(names, before[0].name)
			before = before[1:]
		default:
			names = append(names, after[0].name)
			after = after[1:]
		}
	}
	return slices.Compact(names)
}
