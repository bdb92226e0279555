package mirror

import (
	"sort"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/view"
)

// convert returns a list that is sorted by name as that of a view, with the marks of the members. A
// member that has not changed keeps its pointer, so that readers find changes by comparing
// pointers. If a list has a name twice, the first counts.
func convert(list []api.Member, old []*view.Member) ([]*view.Member, view.Marks) {
	members := make([]*view.Member, 0, len(list))
	marks := map[string]view.Mark{}
	for i := range list {
		if i > 0 && list[i].Name == list[i-1].Name {
			continue
		}
		m, mark := view.FromAPI(&list[i])
		for len(old) > 0 && old[0].Name < m.Name {
			old = old[1:]
		}
		if len(old) > 0 && old[0].Equal(m) {
			m = old[0]
		}
		members = append(members, m)
		if mark != (view.Mark{}) {
			marks[m.Name] = mark
		}
	}
	return members, view.NewMarks(marks)
}

func sortMembers(list []api.Member) {
	sort.SliceStable(list, func(i, j int) bool { return list[i].Name < list[j].Name })
}
