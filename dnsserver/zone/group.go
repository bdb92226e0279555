package zone

import (
	"cmp"
	"iter"
	"net/netip"
	"slices"
	"sync/atomic"
)

// group is the set of members with a common service, tag or address. It is immutable, except that
// record sets are built at their first use.
type group struct {
	entries        tree[*entry] // by member name
	policy         *policy
	instanceSuffix string // for a service: the name of an instance without the member's label
	ranks          ranks
	types          typeCounts
	active         selection // the instances that get traffic

	a, aaaa, srv, ptr, cname lazySet
	activeSRV                lazySet // see active.go
	alt                      atomic.Pointer[altSRV]
	near                     atomic.Pointer[group] // see near.go
}

// edit fills the new group g with the members of old, which may be nil, and applies the changes. It
// reports whether the members differ. The changes must be sorted by member, without duplicates, and
// the caller must not use their slice afterwards. A nil entry removes a member.
func (g *group) edit(old *group, changes []item[*entry]) (changed bool) {
	if old == nil {
		old = new(group)
	}

	// Update the counts that decide which instances get traffic. Collect the edits, so that the
	// record sets of old can be patched instead of built again.
	g.ranks = old.ranks.clone()
	g.types = old.types
	var edits []entryEdit
	for _, c := range changes {
		was, _ := old.entries.get([]byte(c.key))
		if was == c.value {
			continue
		}
		if len(edits) <= maxEdits { // a list of maxEdits+1 tells reuseSets that there are too many
			edits = append(edits, entryEdit{was, c.value})
		}
		g.ranks.add(was, -1)
		g.ranks.add(c.value, 1)
		g.types.add(was, -1)
		g.types.add(c.value, 1)
	}

	g.active = g.ranks.selection()
	g.entries, changed = old.entries.with(changes)
	g.reuseSets(old, edits)
	return changed
}

func (g *group) set(t Type) *RRset {
	switch t {
	case TypeA:
		return g.a.get(func() *RRset { return g.addrSet(t) })
	case TypeAAAA:
		return g.aaaa.get(func() *RRset { return g.addrSet(t) })
	case TypeSRV:
		return g.srv.get(func() *RRset {
			return srvSet(g.policy, g.active.withBackups(), g.selected(g.active.withBackups()))
		})
	case TypePTR:
		return g.ptr.get(func() *RRset { return g.ptrSet() })
	}
	return nil
}

// selected yields the members that have a selected instance.
func (g *group) selected(sel selection) iter.Seq[*entry] {
	return func(yield func(*entry) bool) {
		for _, leaf := range g.entries.leaves {
			for _, it := range leaf {
				if sel.hasAny(it.value) && !yield(it.value) {
					return
				}
			}
		}
	}
}

func newSet(t Type, p *policy) *RRset {
	return &RRset{Type: t, TTL: p.ttl, Order: p.order, Answers: p.answers}
}

// markStale marks the set as stale if the member is.
func (s *RRset) markStale(p *entry) {
	if p.host.A.Stale {
		s.Stale = true
		s.TTL = min(s.TTL, MaxStaleTTL)
	}
}

// addrSet builds the A or AAAA records of the instances that get traffic. Members may share an
// address, but a record set has no duplicates (RFC 2181 section 5).
func (g *group) addrSet(t Type) *RRset {
	set := newSet(t, g.policy)

	// Count the addresses first, including duplicates.
	total := 0
	for p := range g.selected(g.active) {
		for h := range p.hosts(g.active) {
			total += len(h.addrs(t))
		}
		set.markStale(p) // a stale member counts even without addresses, which may just be unknown
	}
	if total == 0 {
		return set
	}

	set.Addrs = make([]netip.Addr, 0, total)
	var weights []uint64
	seen := make(map[netip.Addr]struct{}, total)
	for p := range g.selected(g.active) {
		for h := range p.hosts(g.active) {
			for _, a := range h.addrs(t) {
				if _, dup := seen[a]; dup {
					continue
				}
				seen[a] = struct{}{}
				set.Addrs = append(set.Addrs, a)
				// Ordering by distance needs the members, and a limited answer needs the weights.
				if g.policy.order == OrderNearest {
					set.Members = append(set.Members, p.member)
				}
				if g.policy.answers > 0 {
					weights = append(weights, p.weight(h, g.active))
				}
			}
		}
	}

	set.Weights = fitWeights(weights)
	// The next version of the zone can add or remove the addresses of single members, instead of
	// building the set again, unless an address is shared or stale.
	set.patchable = len(set.Addrs) == total && !set.Stale
	return set
}

// weight returns the weight of a host in a sample of the addresses.
func (p *entry) weight(h *Host, sel selection) uint64 {
	var sum uint64
	for _, i := range p.instances {
		if i.host == h && sel.has(i) {
			sum += uint64(max(i.weight, 1))
		}
	}
	return sum
}

// fitWeights reduces all weights by the same factor if one exceeds 16 bits.
func fitWeights(weights []uint64) []uint16 {
	if len(weights) == 0 {
		return nil
	}
	top := max(slices.Max(weights), 0xffff)
	fitted := make([]uint16, len(weights))
	for i, w := range weights {
		fitted[i] = uint16(max(w*0xffff/top, 1))
	}
	return fitted
}

// cnameSet returns the aliases for a service whose instances have only unresolved host names. A name
// has at most one such record (RFC 2181 section 10.1), so each answer has one of them.
func (g *group) cnameSet() *RRset {
	set := newSet(TypeCNAME, g.policy)
	set.Answers = 1
	if g.set(TypeA).Len()+g.set(TypeAAAA).Len() > 0 {
		return set
	}

	for p := range g.selected(g.active) {
		for h := range p.hosts(g.active) {
			if h != p.host && !slices.Contains(set.Names, h.Name) {
				set.Names = append(set.Names, h.Name)
				set.markStale(p)
			}
		}
	}
	return set
}

// SRV weights are multiplied by 256 if they fit: HAProxy divides them by 256, which would make all
// weights below 512 equal. If the largest does not fit, all are scaled by the same factor and
// rounded up, so that HAProxy computes the original ratio. No weight is 0, which HAProxy treats as
// "no traffic".
const srvWeightScale = 256

// scaledWeight returns the SRV weight for w, if top is the largest weight in the set.
func scaledWeight(w, top uint32) uint16 {
	w = max(w, 1)
	top = max(top, 1)
	if top <= 0xffff/srvWeightScale {
		return uint16(w * srvWeightScale)
	}
	return uint16((uint64(w)*0xffff + uint64(top) - 1) / uint64(top))
}

// srvSet builds the SRV records of the selected instances, sorted by priority and without
// duplicates. Instances without a port, and hosts without a name, get no record.
func srvSet(policy *policy, sel selection, entries iter.Seq[*entry]) *RRset {
	set := newSet(TypeSRV, policy)

	// Find the largest weight, which determines the scale of all weights.
	var maxWeight uint32
	selected := 0
	for p := range entries {
		set.markStale(p)
		for _, inst := range p.instances {
			if sel.has(inst) {
				maxWeight = max(maxWeight, inst.weight)
				selected++
			}
		}
	}

	set.SRV = make([]SRV, 0, selected)
	hasDuplicates := addSRVRecords(set, sel, entries, maxWeight)

	// The next version of the zone can add or remove the records of single members, unless members
	// affect each other: by a duplicate, by a weight so large that it rescales all, or by being stale.
	fixedScale := maxWeight <= 0xffff/srvWeightScale
	set.patchable = !hasDuplicates && fixedScale && !set.Stale
	return set
}

// addSRVRecords fills an empty set with a record for each selected instance that has a port and a
// host name, sorted by priority. maxWeight is the largest weight of the instances. It leaves out
// duplicates, and reports whether there were any.
func addSRVRecords(set *RRset, sel selection, entries iter.Seq[*entry], maxWeight uint32) (hasDuplicates bool) {
	built := 0 // records, including duplicates
	hostByName := map[string]*Host{}
	seen := map[SRV]struct{}{}
	for p := range entries {
		for _, inst := range p.instances {
			if inst.port == 0 || !sel.has(inst) || inst.host.Name == "" {
				continue
			}
			built++
			rr := SRV{
				Priority: inst.priority,
				Weight:   scaledWeight(inst.weight, maxWeight),
				Port:     inst.port,
				Target:   inst.host,
				member:   p.member,
			}

			// If the instance has its own address or host name, other members may publish the same.
			// Use one Host for each name, and skip records that differ only in their member.
			if inst.host != p.host {
				if h := hostByName[inst.host.Name]; h != nil {
					rr.Target = h
				}
				hostByName[inst.host.Name] = rr.Target
				withoutMember := rr
				withoutMember.member = ""
				if _, dup := seen[withoutMember]; dup {
					continue
				}
				seen[withoutMember] = struct{}{}
			}
			set.SRV = append(set.SRV, rr)
		}
	}

	slices.SortStableFunc(set.SRV, func(a, b SRV) int { return cmp.Compare(a.Priority, b.Priority) })
	set.SRV = slices.Compact(set.SRV)
	return len(set.SRV) < built
}

func (h *Host) addrs(t Type) []netip.Addr {
	if h.resolved != nil {
		h = h.resolved
	}
	if t == TypeA {
		return h.A.Addrs
	}
	return h.AAAA.Addrs
}

// hasInstances reports whether the service has an instance for DNS-SD.
func (g *group) hasInstances() bool {
	for p := range g.selected(g.active.withBackups()) {
		if g.hasInstance(p) {
			return true
		}
	}
	return false
}

// hasInstance reports whether the member is an instance of this service with a valid name.
func (g *group) hasInstance(p *entry) bool {
	// The last dot counts as a length octet.
	return p.connectable(g.active.withBackups()) && len(p.host.label())+len(g.instanceSuffix) < maxName
}

// ptrSet returns the instances of a service, or the names of the members with an address.
func (g *group) ptrSet() *RRset {
	set := newSet(TypePTR, &policy{ttl: g.policy.ttl, order: OrderStable})
	for p := range g.selected(g.active.withBackups()) {
		switch {
		case g.instanceSuffix == "": // the group of an address
			set.Names = append(set.Names, p.host.Name)
		case g.hasInstance(p):
			set.Names = append(set.Names, p.host.label()+g.instanceSuffix)
		default:
			continue
		}
		set.markStale(p)
	}
	return set
}
