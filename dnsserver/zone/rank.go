package zone

import (
	"maps"
	"math"
	"slices"
)

// This file applies the rule for who gets traffic (docs/reference/concepts.md) incrementally: a group counts
// its instances by priority and rank, so a change of one member does not visit the others.

// rank is how suitable an instance is for answers.
type rank uint8

const (
	rankSteady rank = iota
	rankFlapping
	rankLate     // like rankKept, but it still answers
	rankKept     // critical, with KeepCritical
	rankExcluded // never in answers
)

// counts has the number of instances of each rank, and of the busy ones.
type counts struct {
	of   [rankExcluded]int32
	busy int32
}

func (c *counts) add(i instance, n int32) {
	c.of[i.rank] += n
	if i.busy {
		c.busy += n
	}
}

// ranks has the counts of each priority.
type ranks struct {
	first   counts // priority 0; most groups have no other
	backups map[uint16]counts
	// withNearMinimum counts the instances of all priorities that ask for the rule in near.go.
	withNearMinimum int32
}

func (r *ranks) clone() ranks { return ranks{r.first, maps.Clone(r.backups), r.withNearMinimum} }

// empty reports whether no instance gets traffic. If any is counted, the selection has at least one.
func (r *ranks) empty() bool { return r.first == counts{} && len(r.backups) == 0 }

// add adds n to the counts by priority and rank, for each instance of a member: 1 if the member is
// added, and -1 if it is removed. The entry may be nil.
func (r *ranks) add(p *entry, n int32) {
	if p == nil {
		return
	}
	for _, i := range p.instances {
		if i.nearMinimum > 0 {
			r.withNearMinimum += n
		}
		switch {
		case i.rank == rankExcluded:
			// It never gets traffic, so it is not counted.
		case i.priority == 0:
			r.first.add(i, n)
		default:
			if r.backups == nil {
				r.backups = map[uint16]counts{}
			}
			c := r.backups[i.priority]
			c.add(i, n)
			r.backups[i.priority] = c
			if c == (counts{}) {
				delete(r.backups, i.priority)
			}
		}
	}
}

// selection returns which instances get traffic: the steady ones of the best (lowest) priority that
// has a steady or flapping instance. Flapping instances are included where they outnumber the steady
// ones of their priority, and late ones where they are as many as both kinds, of which one is busy. If
// no priority has either kind, the critical instances with KeepCritical are selected, again of their
// best priority.
func (r *ranks) selection() selection {
	// Build both possible results. Each begins with the worst priority, which visit lowers.
	usable := upTo(rankSteady)
	kept := upTo(rankKept)
	anyUsable := false
	visit := func(priority uint16, c counts) {
		if n := c.of[rankSteady] + c.of[rankFlapping]; n > 0 {
			anyUsable = true
			usable.priority = min(usable.priority, priority)
			if c.of[rankLate] >= n && c.busy > 0 {
				usable.overloaded = append(usable.overloaded, priority)
			}
		}
		if c.of[rankFlapping] > c.of[rankSteady] {
			usable.undamped = append(usable.undamped, priority)
		}
		if c.of[rankLate]+c.of[rankKept] > 0 {
			kept.priority = min(kept.priority, priority)
		}
	}

	visit(0, r.first)
	for priority, c := range r.backups {
		visit(priority, c)
	}

	if !anyUsable {
		return kept
	}
	slices.Sort(usable.undamped)
	slices.Sort(usable.overloaded)
	return usable
}

// selection describes the instances in an answer.
type selection struct {
	rank     rank     // the worst rank that is selected
	priority uint16   // the worst (highest) priority that is selected
	undamped []uint16 // priorities with too few steady instances, so that flapping ones are selected
	// overloaded are the priorities with too few usable instances, so that late ones are selected.
	overloaded []uint16
}

// upTo selects the instances of all priorities up to a rank.
func upTo(worst rank) selection { return selection{rank: worst, priority: math.MaxUint16} }

// withBackups returns the selection for records that have priorities.
func (s selection) withBackups() selection {
	s.priority = math.MaxUint16
	return s
}

func (s selection) has(i instance) bool {
	if i.priority > s.priority {
		return false
	}
	switch {
	case i.rank <= s.rank:
		return true
	case i.rank == rankFlapping:
		return slices.Contains(s.undamped, i.priority)
	default:
		return i.rank == rankLate && slices.Contains(s.overloaded, i.priority)
	}
}

// hasAny reports whether an instance of the member is selected.
func (s selection) hasAny(p *entry) bool { return p != nil && slices.ContainsFunc(p.instances, s.has) }

func (s selection) equal(o selection) bool {
	sameExceptions := slices.Equal(s.undamped, o.undamped) && slices.Equal(s.overloaded, o.overloaded)
	return s.rank == o.rank && s.priority == o.priority && sameExceptions
}
