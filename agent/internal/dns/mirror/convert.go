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

// convert returns a list that is sorted by name as that of a view, with the marks of the members.
// If a list has a name twice, the first counts.
func (c *converter) convert(list []api.Member) ([]*view.Member, view.Marks) {
	sameName := func(a, b api.Member) bool { return a.Name == b.Name }
	for i := 1; i < len(list); i++ {
		if list[i].Name == list[i-1].Name {
			list = slices.CompactFunc(slices.Clone(list), sameName)
		}
	}
	members := make([]*view.Member, len(list))
	marks := map[string]view.Mark{}
	old := 0
	for i := range list {
		m := &list[i]
		for old < len(c.list) && c.list[old].Name < m.Name {
			old++
		}
		known := old < len(c.list) && c.list[old].Name == m.Name
		var mark view.Mark
		if known && m.Equal(&c.list[old]) {
			members[i], mark = c.members[old], c.marks.Of(m.Name)
		} else if members[i], mark = view.FromAPI(m); known && members[i].Equal(c.members[old]) {
			members[i] = c.members[old] // only the mark has changed
		}
		if mark != (view.Mark{}) {
			marks[m.Name] = mark
		}
	}
	c.list, c.members, c.marks = list, members, view.NewMarks(marks)
	return c.members, c.marks
}

func sortMembers(list []api.Member) {
	sort.SliceStable(list, func(i, j int) bool { return list[i].Name < list[j].Name })
}
