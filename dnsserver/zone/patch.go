package zone

import (
	"net/netip"
	"slices"
	"sort"
)

// If few members of a large record set change, the set is copied and patched instead of built
// again. Visiting 10,000 members that are spread over memory takes longer than copying the records.
const (
	minPatchSize = 64 // members; smaller sets are always built again
	maxEdits     = 16 // with more changes, the set is built again
)

// entryEdit is the change of one member in a group; nil means that it is not in the group.
type entryEdit struct{ old, now *entry }

// patchBase is an earlier record set with the changes since.
type patchBase struct {
	set    *RRset
	edits  []entryEdit
	active selection // before and after
}

// reuseSets lets the record sets of a group be patched from those of its predecessor.
func (g *group) reuseSets(old *group, edits []entryEdit) {
	if g.entries.len() < minPatchSize || len(edits) > maxEdits {
		return
	}
	if !g.active.equal(old.active) {
		return // another selection also affects the members that have not changed
	}
	if g.policy.order != OrderRandom || g.policy.answers > 0 {
		return // all records are needed if their order or number matters
	}

	inherit := func(next, previous *lazySet) {
		if b := previous.nextBase(edits, g.active); b != nil {
			next.base.Store(b)
		}
	}
	inherit(&g.a, &old.a)
	inherit(&g.aaaa, &old.aaaa)
	inherit(&g.srv, &old.srv)
}

// nextBase returns the base for the record set after these edits, or nil if there is none.
func (l *lazySet) nextBase(edits []entryEdit, sel selection) *patchBase {
	if set := l.built.Load(); set != nil {
		return &patchBase{set, edits, sel}
	}

	// The set was never built, so extend its own base.
	b := l.base.Load()
	if b == nil || len(b.edits)+len(edits) > maxEdits {
		return nil
	}
	return &patchBase{b.set, slices.Concat(b.edits, edits), sel}
}

// patched returns the set after the edits, or nil if it might differ from a set built from scratch.
func (b *patchBase) patched() *RRset {
	if b == nil || !b.set.patchable {
		return nil
	}

	old := b.set
	set := &RRset{Type: old.Type, TTL: old.TTL, patchable: true}
	sel := b.active
	if set.Type == TypeSRV {
		sel = sel.withBackups() // SRV records list all priorities
		set.SRV = append(make([]SRV, 0, len(old.SRV)+len(b.edits)), old.SRV...)
	} else {
		set.Addrs = append(make([]netip.Addr, 0, len(old.Addrs)+len(b.edits)), old.Addrs...)
	}

	for _, e := range b.edits {
		if sel.hasAny(e.old) {
			if ok := set.removeEntry(e.old, sel); !ok {
				return nil
			}
		}
		if sel.hasAny(e.now) {
			if ok := set.addEntry(e.now, sel); !ok {
				return nil
			}
		}
	}
	return set
}

// removeEntry removes a member's records. It reports false if that is not possible.
func (s *RRset) removeEntry(p *entry, sel selection) bool {
	if s.Type == TypeSRV {
		s.SRV = slices.DeleteFunc(s.SRV, func(rr SRV) bool { return rr.member == p.member })
		return true
	}
	for h := range p.hosts(sel) {
		for _, a := range h.addrs(s.Type) {
			i := slices.Index(s.Addrs, a)
			if i < 0 {
				return false
			}
			last := len(s.Addrs) - 1
			s.Addrs[i] = s.Addrs[last]
			s.Addrs = s.Addrs[:last]
		}
	}
	return true
}

// addEntry adds a member's records to a set that is being patched. It reports false if they would
// affect other records. The set must then be built from scratch.
func (s *RRset) addEntry(p *entry, sel selection) bool {
	if p.host.A.Stale {
		return false // the whole set becomes stale
	}

	if s.Type != TypeSRV {
		for h := range p.hosts(sel) {
			for _, a := range h.addrs(s.Type) {
				if slices.Contains(s.Addrs, a) {
					return false // the address is shared
				}
				s.Addrs = append(s.Addrs, a)
			}
		}
		return true
	}

	// Build the SRV records of this member alone, and insert each at the end of its priority.
	one := srvSet(&policy{}, sel, func(yield func(*entry) bool) { yield(p) })
	if !one.patchable {
		return false
	}
	for _, rr := range one.SRV {
		sameTarget := func(o SRV) bool { return o.Target.Name == rr.Target.Name }
		if rr.Target != p.host && slices.ContainsFunc(s.SRV, sameTarget) {
			return false // the instance's own address or host name is shared
		}
		i := sort.Search(len(s.SRV), func(i int) bool { return s.SRV[i].Priority > rr.Priority })
		s.SRV = slices.Insert(s.SRV, i, rr)
	}
	return true
}
