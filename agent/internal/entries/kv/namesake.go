package kv

import "time"

// An agent corrects each entry that it receives under its own name, because it may be from an earlier
// run. Two agents with one name would correct each other without a pause. So the store takes only a
// few such entries for each key in a period. The next comparison brings the newest of the others.
const (
	namesakePeriod  = 10 * time.Second
	namesakeEntries = 3
)

// namesakes counts these entries by key.
type namesakes struct {
	since time.Time
	taken map[string]int
}

// postponed counts an entry of another agent that would replace old, and reports whether it must wait.
func (s *Store) postponed(now time.Time, old, e *Entry) bool {
	if old == nil || e.Writer != s.cfg.Writer || e.Buried() || !Public(e.Key) {
		return false
	}
	n := &s.namesakes
	if now.Sub(n.since).Abs() >= namesakePeriod {
		*n = namesakes{now, map[string]int{}}
	}
	n.taken[e.Key]++
	return n.taken[e.Key] > namesakeEntries
}
