package view

import (
	"slices"
	"sync"
	"sync/atomic"
)

// published is one revision. If only services have changed, its first reader builds the snapshot. So
// a change that no one reads does not copy the list of members.
type published struct {
	built      atomic.Pointer[Snapshot]
	building   sync.Once // many readers wake at the same time
	superseded chan struct{}

	// What the snapshot is built from.
	rev      uint64
	base     *Snapshot
	replaced []replacement // oldest first; later revisions append to the same array
	external []*Member
}

// replacement is a new record for a position in Snapshot.Members.
type replacement struct {
	at     int
	failed bool // the status of the member
	member *Member
	build  func() *Member // in place of member, for one with many instances; always returns the same pointer
}

func publishedAs(snap *Snapshot) *published {
	p := &published{superseded: make(chan struct{})}
	p.built.Store(snap)
	return p
}

// with returns the next revision. It may be called once.
func (p *published) with(replaced []replacement, external []*Member) *published {
	next := &published{superseded: make(chan struct{}), external: external}
	if snap := p.built.Load(); snap != nil {
		next.rev = snap.Rev + 1
		next.base = snap
		next.replaced = replaced
	} else {
		next.rev = p.rev + 1
		next.base = p.base
		next.replaced = append(p.replaced, replaced...)
	}
	return next
}

// snapshot returns the same pointer to all callers.
func (p *published) snapshot() *Snapshot {
	if snap := p.built.Load(); snap != nil {
		return snap
	}
	p.building.Do(p.build)
	return p.built.Load()
}

func (p *published) build() {
	snap := *p.base
	snap.Rev = p.rev
	snap.Members = slices.Clone(snap.Members)
	unbuilt := map[int]func() *Member{} // only the newest record of a position is built
	for _, r := range p.replaced {
		snap.Members[r.at] = r.member
		if r.build != nil {
			unbuilt[r.at] = r.build
		}
	}
	for at, build := range unbuilt {
		if snap.Members[at] == nil {
			snap.Members[at] = build()
		}
	}
	snap.nodes = merge(snap.Members, p.external)
	p.built.Store(&snap)
}
