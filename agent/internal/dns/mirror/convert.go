package mirror

import (
	"slices"
	"sort"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/view"
)

// converter converts successive lists. A member that has not changed keeps its pointer, so that
// readers find changes by comparing pointers.
type converter struct {
	list    []api.Member   // the last one
	members []*view.Member // for each element of list
	marks   view.Marks
}

// convert turns a list that is sorted by name into the members of a view, and their marks (such as
// "held"). A member that has not changed since the previous call keeps its pointer, because readers
// find changes by comparing pointers. If the list has a name twice, the first counts.
func (c *converter) convert(list []api.Member) ([]*view.Member, view.Marks) {
	list = withoutDuplicates(list)

	members := make([]*view.Member, len(list))
	marks := map[string]view.Mark{}
	old := 0 // position in the previous list, which is sorted, too
	for i := range list {
		m := &list[i]
		for old < len(c.list) && c.list[old].Name < m.Name {
			old++
		}
		known := old < len(c.list) && c.list[old].Name == m.Name

		var mark view.Mark
		if known && m.Equal(&c.list[old]) {
			members[i] = c.members[old]
			mark = c.marks.Of(m.Name)
		} else {
			members[i], mark = view.FromAPI(m)
			if known && members[i].Equal(c.members[old]) {
				members[i] = c.members[old] // only the mark has changed
			}
		}
		if mark != (view.Mark{}) {
			marks[m.Name] = mark
		}
	}

	c.list = list
	c.members = members
	c.marks = view.NewMarks(marks)
	return c.members, c.marks
}

// withoutDuplicates returns a sorted list with only the first member of each name. If it must remove
// a member, it does so in a copy.
func withoutDuplicates(list []api.Member) []api.Member {
	for i := 1; i < len(list); i++ {
		if list[i].Name == list[i-1].Name {
			return slices.CompactFunc(slices.Clone(list), func(a, b api.Member) bool { return a.Name == b.Name })
		}
	}
	return list
}

func sortMembers(list []api.Member) {
	sort.SliceStable(list, func(i, j int) bool { return list[i].Name < list[j].Name })
}
