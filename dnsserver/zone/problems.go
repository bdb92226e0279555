package zone

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
)

// Problem describes a name that could not be published unchanged.
type Problem struct {
	Member string
	Text   string // the problem and its effect
}

// problemCache is shared by the generations that have the same names of members and services.
type problemCache struct {
	once sync.Once
	list []Problem
}

// Problems returns the names that could not be published unchanged, ordered by member. It visits
// all members, unless only the states of instances have changed since the last call.
func (z *Zone) Problems() []Problem {
	if z.problems == nil {
		return nil
	}
	z.problems.once.Do(func() { z.problems.list = z.findProblems() })
	return slices.Clone(z.problems.list)
}

// findProblems visits all members. It finds the names of services that are too long for DNS, and
// those of nodes and services that differ from another name only in case.
func (z *Zone) findProblems() []Problem {
	var found []Problem
	add := func(member, format string, args ...any) {
		found = append(found, Problem{member, fmt.Sprintf(format, args...)})
	}

	respelled := map[string]bool{} // labels of services whose name is spelled differently, as in "Web"
	for _, n := range z.members.all() {
		if n.label != n.name {
			z.checkLabel(n, add)
		}
		if n.namesAreLabels {
			continue // the name of each service is its label
		}

		published := 0
		for _, o := range n.offers {
			published += len(o.entry.instances)
			for _, i := range o.entry.instances {
				if i.service != o.label {
					respelled[o.label] = true
				}
			}
		}

		if published >= len(n.services) {
			continue // all services have a label
		}
		for _, s := range n.services {
			if _, ok := n.findOffer(Escape(s.Name)); !ok {
				add(n.name, "service name %q of node %q has no DNS label (more than %d characters once escaped): "+
					"it is not published; give it a shorter name",
					s.Name, n.name, maxLabel)
			}
		}
	}

	for label := range respelled {
		z.checkSpelling(label, add)
	}
	slices.SortFunc(found, func(a, b Problem) int {
		return cmp.Or(cmp.Compare(a.Member, b.Member), cmp.Compare(a.Text, b.Text))
	})
	return found
}

// checkLabel adds a problem if the node is not published under the label of its name.
func (z *Zone) checkLabel(n *node, add func(member, format string, args ...any)) {
	label := MemberLabel(n.name)
	if n.label == label {
		return
	}

	// Another node has the label.
	owner, _ := z.names.get([]byte(key(label, nodeLabel)))
	first := owner.source.(*node).name
	if n.label == "" {
		add(n.name, "node name %q differs from %q in case only, and escaped it is too long: "+
			"it has no name in %s and no SRV records; rename one",
			n.name, first, z.Origin())
		return
	}
	add(n.name, "node name %q differs from %q in case only: it is published as %s; rename one",
		n.name, first, n.host.Name)
}

// checkSpelling adds a problem for each spelling of a service name except the preferred one.
func (z *Zone) checkSpelling(label string, add func(member, format string, args ...any)) {
	service, _ := z.names.get([]byte(key(label, serviceLabel)))
	members := map[string]string{} // the first member with each spelling
	for member, p := range service.source.(*group).entries.all() {
		for _, i := range p.instances {
			if _, ok := members[i.service]; !ok {
				members[i.service] = member
			}
		}
	}
	names := slices.SortedFunc(maps.Keys(members), compareSpellings)
	for _, name := range names[1:] {
		add(members[name], "service name %q differs from %q in case only: "+
			"both are found as %s.%s.%s; spell it alike on all nodes",
			name, names[0], label, serviceLabel, z.Origin())
	}
}
