package kv

import "slices"

// Limits of the values that are kept after they were overwritten.
const (
	historySize  = 1024 // entries
	historyBytes = 4 << 20
)

// superseded are the latest overwritten and deleted values, oldest first.
type superseded struct {
	entries []*Entry
	bytes   int
}

func (h *superseded) add(e *Entry) {
	h.entries = append(h.entries, e)
	h.bytes += e.size()
	for len(h.entries) > historySize || h.bytes > historyBytes {
		h.bytes -= h.entries[0].size()
		h.entries[0] = nil
		h.entries = h.entries[1:]
	}
}

// supersede keeps an earlier value. The caller holds mu.
func (s *Store) supersede(e *Entry) {
	s.history.add(e)
	s.unsaved.keep(e, s.HistoryLimit())
}

func (h *superseded) has(e *Entry) bool {
	return slices.ContainsFunc(h.entries, func(o *Entry) bool { return o.sum == e.sum })
}

// History returns the present version of a key, the earlier ones that are still in memory, and the
// saved ones, newest first.
func (s *Store) History(key string, saved ...*Entry) []*Entry {
	s.mu.RLock()
	defer s.mu.RUnlock()

	out := slices.Clone(saved)
	if e := s.get(key); e != nil {
		out = append(out, e)
	}
	for _, e := range slices.Backward(s.history.entries) {
		if e.Key == key {
			out = append(out, e)
		}
	}

	slices.SortStableFunc(out, func(a, b *Entry) int {
		if a.newer(b) {
			return -1
		}
		return 1
	})
	// A version can be both in memory and in the file.
	out = slices.CompactFunc(out, func(a, b *Entry) bool { return a.sum == b.sum })
	return out[:min(len(out), 1+KeptVersions)]
}

// inHistory reports whether a value is kept after it was overwritten.
func (e *Entry) inHistory() bool { return !e.Deleted && !Reserved(e.Key) }
