package haproxy

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// slots are the assignments of members to the fixed servers of backends. They are saved, because a
// member keeps its slot.
type slots struct {
	Backends map[string]*slotMap `json:"backends"`
}

// slotMap has the slots of one backend, numbered from 1.
type slotMap struct {
	Size int            `json:"size"`
	Held map[string]int `json:"held"` // by member
	// Freed are slots without a member, in the order in which they became free.
	Freed []freedSlot `json:"freed,omitempty"`
}

type freedSlot struct {
	Slot int    `json:"slot"`
	Last string `json:"last"`
}

// growBy is the step in which the number of slots grows, because growing requires a reload.
const growBy = 10

// of returns the slots of a backend.
func (s *slots) of(backend string) *slotMap {
	if s.Backends == nil {
		s.Backends = map[string]*slotMap{}
	}
	m := s.Backends[backend]
	if m == nil {
		m = &slotMap{}
		s.Backends[backend] = m
	}
	if m.Held == nil {
		m.Held = map[string]int{}
	}
	return m
}

// assign assigns a slot to each member, and frees the slots of all others. It prefers slots that
// were never used, then the slot that has been free for the longest time. It does not use slots
// with sessions of the last member. If there are too few slots, it grows them to twice the number
// of members. The names must be sorted.
func (m *slotMap) assign(names []string, minSize int, busy func(slot int) bool) {
	m.Size = max(m.Size, minSize)

	// Free the slots of members that are gone, and collect all slots that ever had a member.
	everUsed := map[int]bool{}
	for _, name := range slices.Sorted(maps.Keys(m.Held)) {
		slot := m.Held[name]
		if _, in := slices.BinarySearch(names, name); !in {
			delete(m.Held, name)
			m.Freed = append(m.Freed, freedSlot{slot, name})
		}
		everUsed[slot] = true
	}
	for _, f := range m.Freed {
		everUsed[f.Slot] = true
	}

	next := 1 // candidate for a slot that was never used
	for _, name := range names {
		if m.Held[name] != 0 {
			continue
		}
		for everUsed[next] && next <= m.Size {
			next++
		}

		if next > m.Size { // each slot has had a member
			if slot, ok := m.takeFreed(busy); ok {
				m.Held[name] = slot
				continue
			}
			// Grow to a multiple of growBy. Then next is the first of the new slots.
			doubled := (2*len(names) + growBy - 1) / growBy * growBy
			m.Size = max(m.Size+1, doubled)
		}
		everUsed[next] = true
		m.Held[name] = next
	}
}

// takeFreed removes the oldest slot that is not busy from m.Freed, and returns it.
func (m *slotMap) takeFreed(busy func(slot int) bool) (slot int, ok bool) {
	i := slices.IndexFunc(m.Freed, func(f freedSlot) bool { return !busy(f.Slot) })
	if i < 0 {
		return 0, false
	}
	slot = m.Freed[i].Slot
	m.Freed = slices.Delete(m.Freed, i, i+1)
	return slot, true
}

// holders returns the member of each slot, from slot 1; empty for an unused slot.
func (m *slotMap) holders() []string {
	out := make([]string, m.Size)
	for name, slot := range m.Held {
		if slot >= 1 && slot <= m.Size {
			out[slot-1] = name
		}
	}
	return out
}

// members returns the current or last member of each slot.
func (m *slotMap) members() map[int]string {
	out := make(map[int]string, len(m.Held)+len(m.Freed))
	for name, slot := range m.Held {
		out[slot] = name
	}
	for _, f := range m.Freed {
		out[f.Slot] = f.Last
	}
	return out
}

func slotName(slot int) string { return fmt.Sprintf("slot%d", slot) }

// slotNumber returns the number of a slot name; 0 for other names.
func slotNumber(name string) int {
	digits, ok := strings.CutPrefix(name, "slot")
	n, err := strconv.Atoi(digits)
	if !ok || err != nil || n < 1 {
		return 0
	}
	return n
}
