package zone

import "slices"

// Most changes concern only the state of some instances, such as the result of a check. They cost as
// much as these instances, however many others the member has.

// restate applies a change of that kind. It reports false for any other change.
func (u *update) restate(old *node, m *Member) bool {
	if old.label == "" || len(u.labelConflicts) > 0 && u.contested(old) || !old.sameHost(m) {
		return false
	}
	labels, ok := restatedLabels(old.services, m.Services)
	if !ok {
		return false
	}
	var services []Service
	for i := range m.Services {
		if l, _ := Label(m.Services[i].Name); labels[l] {
			services = append(services, m.Services[i])
		}
	}
	n := *old
	n.services, n.offers, n.targets = u.share(m.Services, old), slices.Clone(old.offers), slices.Clip(old.targets)
	changed := false
	for _, o := range n.newOffers(u.cfg, services, old) {
		at, _ := old.findOffer(o.label)
		if was := old.offers[at]; was.entry == o.entry && slices.Equal(was.tagged, o.tagged) {
			continue
		}
		n.offers[at] = o
		changed = true
		u.offerGroups(&n, o, func(k string, p *entry) bool {
			changesOf(u.groups, k).set(n.name, p)
			return true
		})
		if o.browse != nil {
			u.names.set(o.instanceKey(), Name{shapeInstance, o.browse})
		} else if old.offers[at].browse != nil {
			u.names.delete(o.instanceKey())
		}
	}
	if changed {
		u.changed = true
		u.members.set(n.name, &n)
		u.setNode(n.label, Name{shapeNode, &n})
	}
	return true
}

// contested reports whether another member claims the label of a node.
func (u *update) contested(n *node) bool {
	label, _ := Label(n.name)
	return len(u.labelConflicts[label]) > 0
}

// restatedLabels returns the labels of the services that differ. It reports false if the lists
// differ in more than states, so that groups or targets may come or go.
func restatedLabels(old []*Service, now []Service) (labels map[string]bool, ok bool) {
	if len(old) != len(now) {
		return nil, false
	}
	labels = map[string]bool{}
	for i := range now {
		a := old[i]
		b := &now[i]
		if a.equal(b) {
			continue
		}
		l, ok := Label(a.Name)
		if !ok || a.Name != b.Name || a.Address != b.Address || a.Address != "" && a.Drain != b.Drain ||
			!slices.Equal(a.Tags, b.Tags) || !slices.Equal(a.Resolved, b.Resolved) {
			return nil, false
		}
		labels[l] = true
	}
	return labels, true
}
