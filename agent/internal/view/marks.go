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
		case known:
			next.sorted[i] = &marked{name, mark}
		default:
			next.sorted = slices.Insert(next.sorted, i, &marked{name, mark})
		}
		if i, was := slices.BinarySearch(next.suppressed, name); was != mark.Suppressed {
			next.suppressed = slices.Clone(next.suppressed)
			if was {
				next.suppressed = slices.Delete(next.suppressed, i, i+1)
			} else {
				next.suppressed = slices.Insert(next.suppressed, i, name)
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
	for a, b := old.sorted, m.sorted; len(a)+len(b) > 0; {
		switch {
		case len(a) > 0 && len(b) > 0 && (a[0] == b[0] || *a[0] == *b[0]):
			a = a[1:]
			b = b[1:]
		case len(b) == 0 || len(a) > 0 && a[0].name <= b[0].name:
			names = append(names, a[0].name)
			a = a[1:]
		default:
			names = append(names, b[0].name)
			b = b[1:]
		}
	}
	return slices.Compact(names)
}
