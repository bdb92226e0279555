package promises

import (
	"slices"
	"time"
)

// founding is what the model knows about the disk of an invited host.
type founding struct {
	founded truth     // its agent has had the entries of the cluster, so it also starts alone
	had     time.Time // since when the running agent must have them, or has reported that it is ready
}

// hasEntries applies that the agent has the entries. It has saved that after spreadBound.
func (f *founding) hasEntries(diskFull bool) {
	switch {
	case f.had.IsZero() || diskFull:
		f.had = time.Now()
	case passed(f.had.Add(spreadBound)):
		f.founded = yes
	}
}

// ended applies the end of the agent. saved means that it had the time and the room to save.
func (f *founding) ended(saved bool) {
	if saved && !f.had.IsZero() {
		f.founded = yes
	}
	f.had = time.Time{}
}

// contact says how an observer can find another member. With all hosts in retry_join, it always can.
type contact struct {
	seed bool      // the member has the address of one of its seeds
	met  time.Time // when it last had to know the member; zero if it may have lost it since
}

// finds reports whether o contacts h.
func (m *model) finds(o, h *member) bool {
	l := o.links[h.index]
	return l.works == yes && (l.seed || !l.met.IsZero() && !passed(l.met.Add(m.retention)))
}

// forget applies that others may no longer know h.
func (m *model) forget(h *member) {
	for _, o := range m.members {
		o.links[h.index].met = time.Time{}
	}
}

// forgetOthers applies that the agent may no longer know any member.
func (m *member) forgetOthers() {
	for i := range m.links {
		m.links[i].met = time.Time{}
	}
}

// neighbors returns the other running agents to which the network connects o.
func (m *model) neighbors(o *member) []*member {
	return slices.DeleteFunc(m.peers(o), func(h *member) bool { return !h.running || o.links[h.index].works != yes })
}

// arrived must follow started. An agent that contacts no member must wait until one finds it.
// After a partition, it cannot know that a member is back before one of its contacts does.
func (m *model) arrived(o *member) {
	others := m.neighbors(o)
	contacts := slices.DeleteFunc(slices.Clone(others), func(h *member) bool { return !m.finds(o, h) })
	if len(others) > 0 && len(contacts) == 0 {
		m.stray(o)
		return
	}
	for _, h := range others {
		first := slices.MinFunc(contacts, func(a, b *member) int { return a.links[h.index].settled.Compare(b.links[h.index].settled) })
		o.links[h.index].settled = latest(o.links[h.index].settled, first.links[h.index].settled)
	}
}

func (m *model) stray(o *member) {
	o.unsure = latest(o.unsure, after(m.rejoin))
	m.troubled = true
}

// advanceContacts finds the agents that neither a seed nor a saved member connects with most others.
func (m *model) advanceContacts() {
	for _, o := range m.members {
		if !o.running {
			continue
		}
		group, rest := []*member{o}, m.neighbors(o)
		for i := 0; i < len(group) && len(rest) > 0; i++ {
			rest = slices.DeleteFunc(rest, func(h *member) bool {
				joins := m.finds(group[i], h) || m.finds(h, group[i])
				if joins {
					group = append(group, h)
				}
				return joins
			})
		}
		if len(rest) >= len(group) {
			m.stray(o)
		}
		for _, h := range group[1:] {
			if !o.diskFull && passed(o.settled) && m.answers(o, h) == yes && m.alive(o, h) == yes {
				o.links[h.index].met = time.Now()
			}
		}
	}
}

// advanceFounding follows the entries of the cluster from host to host.
func (m *model) advanceFounding(o *member) {
	if !o.running || o.founded == yes {
		return
	}
	source := no
	for _, h := range m.peers(o) {
		source = max(source, min(h.founded, m.answers(o, h)))
	}
	if o.founded = max(o.founded, min(source, maybe)); source != yes && o.had.IsZero() {
		o.waits = after(spreadBound)
	}
	if passed(o.waits) && passed(o.joined) || !o.had.IsZero() {
		o.hasEntries(o.diskFull)
	}
}

// complete reports whether o must list all hosts of its cluster as alive.
func (m *model) complete(o *member) bool {
	return !slices.ContainsFunc(m.peers(o), func(h *member) bool { return min(m.answers(o, h), m.alive(o, h)) != yes })
}
