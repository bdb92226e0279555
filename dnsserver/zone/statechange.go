package zone

import "slices"

// Most changes concern only the state of some instances, such as the result of a check. They cost as
// much as these instances, however many others the member has.

// applyStateChange is the fast path for a member whose instances have changed only in their state. It builds
// only the affected services again. For any other change it does nothing and reports false.
func (u *update) applyStateChange(old *node, m *Member) bool {
	// The member must have a DNS label that no other member claims, and be unchanged apart from its
	// services.
	if old.label == "" {
		return false
	}
	hasLabelConflict := len(u.labelConflicts) > 0 && u.hasLabelConflict(old)
	if hasLabelConflict || !old.sameHost(m) {
		return false
	}
	labels, ok := changedServiceLabels(old.services, m.Services)
	if !ok {
		return false
	}

	// Take all instances of the affected services, also those that have not changed.
	var services []Service
	for i := range m.Services {
		if l, _ := groupLabel(m.Services[i].Name); labels[l] {
			services = append(services, m.Services[i])
		}
	}

	// Nodes are immutable, so work on a copy. Clip keeps appends out of the old node's array.
	n := *old
	n.services = u.share(m.Services, old)
	n.offers = slices.Clone(old.offers)
	n.targets = slices.Clip(old.targets)

	changed := false
	for _, o := range n.newOffers(u.cfg, services, old) {
		at, _ := old.findOffer(o.label)
		if was := old.offers[at]; was.entry == o.entry && slices.Equal(was.tagged, o.tagged) {
			continue // no answer shows the change
		}
		n.offers[at] = o
		changed = true

		// Update each group that has the service, and its name for DNS-SD.
		n.offerGroups(o, func(k string, p *entry) bool {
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
		u.setNode(&n, Name{shapeNode, &n})
	}
	return true
}

// hasLabelConflict reports whether another member claims the label of a node.
func (u *update) hasLabelConflict(n *node) bool {
	return len(u.labelConflicts[MemberLabel(n.name)]) > 0
}

// changedServiceLabels compares two versions of a member's services, and returns the DNS labels of
// those that differ. It reports false if more than their state has changed, such as a name, a tag or
// an address, because names in the zone may then appear or disappear.
func changedServiceLabels(old []*Service, now []Service) (labels map[string]bool, ok bool) {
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

		l, ok := groupLabel(a.Name)
		if !ok || !sameNamesAndTarget(a, b) {
			return nil, false
		}
		labels[l] = true
	}
	return labels, true
}

// sameNamesAndTarget reports whether two versions of an instance are in the same groups, and point
// to the same host.
func sameNamesAndTarget(a, b *Service) bool {
	if a.Name != b.Name || a.Address != b.Address {
		return false
	}
	if a.Address != "" && a.Drain != b.Drain {
		return false // an instance that drains has no target for its own address
	}
	return slices.Equal(a.Tags, b.Tags) && slices.Equal(a.Resolved, b.Resolved)
}
