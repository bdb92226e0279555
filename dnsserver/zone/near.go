package zone

import "slices"

// Programs on the serving host can prefer the instances in its availability zone. Here these are
// called near, because "zone" means a DNS zone. The rule is that of docs/reference/agent/zones.md.

// HasNear reports whether the answers of ForOwnHost can differ from those of z.
func (z *Zone) HasNear() bool { return z.nearGroups > 0 }

// ForOwnHost returns the zone as programs on the serving host see it. Its lookups of a service
// return only the near instances, if these suffice: see Service.NearMinimum. DNS-SD, other sites, and
// the records for copies of the zone are those of z.
func (z *Zone) ForOwnHost() *Zone {
	own := *z
	own.forOwnHost = true
	return &own
}

// IsForOwnHost reports whether z is a result of ForOwnHost.
func (z *Zone) IsForOwnHost() bool { return z.forOwnHost }

// preferNear returns the name with only its near instances, if these suffice. If they have no records
// of the type, it returns n: a client with only IPv6 must still find the instances that it can reach.
func (z *Zone) preferNear(n Name, t Type) Name {
	if !z.forOwnHost || (n.shape != shapeService && n.shape != shapeRFC2782) {
		return n
	}
	g, isGroup := n.source.(*group)
	if !isGroup || !g.asksForNear() {
		return n
	}
	if near := (Name{n.shape, g.nearGroup()}); near.answer(t) != nil {
		return near
	}
	return n
}

// asksForNear reports whether a near instance has a minimum. g may be nil.
func (g *group) asksForNear() bool { return g != nil && g.ranks.withNearMinimum > 0 }

// countNearGroup updates Zone.nearGroups for a group that replaces before, which may be nil.
func (u *update) countNearGroup(before, now *group) {
	if before.asksForNear() {
		u.nearGroups--
	}
	if now.asksForNear() {
		u.nearGroups++
	}
}

// nearGroup returns the group of the active near instances if they suffice, and otherwise g. It is
// built at the first query, so that updates do not visit the members.
func (g *group) nearGroup() *group {
	if known := g.near.Load(); known != nil {
		return known
	}

	near := g
	if members := g.activeNear(); suffice(members) {
		near = temporaryGroup(members, g.policy)
		near.active = g.active // whether a flapping or late instance serves depends on all instances
		near.near.Store(near)
	}
	g.near.Store(near) // concurrent calls store equal groups
	return near
}

// activeNear returns the near members with only their active instances. Backups are left out: in SRV
// records, they would replace the regular instances of other zones.
func (g *group) activeNear() (members []*entry) {
	inactive := func(i instance) bool { return !g.active.has(i) }
	for p := range g.selected(g.active) {
		if !p.instances[0].near {
			continue
		}
		if slices.ContainsFunc(p.instances, inactive) {
			p = &entry{member: p.member, host: p.host, instances: slices.DeleteFunc(slices.Clone(p.instances), inactive)}
		}
		members = append(members, p)
	}
	return members
}

// suffice reports whether each instance has a minimum, and the steady ones reach the highest.
func suffice(members []*entry) bool {
	steady := 0
	needed := 1
	for _, p := range members {
		for _, i := range p.instances {
			if i.nearMinimum == 0 {
				return false
			}
			needed = max(needed, int(i.nearMinimum))
			if i.rank == rankSteady {
				steady++
			}
		}
	}
	return steady >= needed
}
