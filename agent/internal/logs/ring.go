package logs

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"
)

// DefaultRingSize is the default number of lines in a Ring, and the maximum number of waiting lines
// of a subscriber, as in Serf.
const DefaultRingSize = 512

// Ring keeps the latest lines of all levels and passes them, and later ones, to subscribers. It
// never waits for a subscriber. Safe for concurrent use.
type Ring struct {
	mu    sync.Mutex
	lines []ringLine // oldest first; once full, the oldest is at next
	next  int
	full  bool
	subs  map[*Subscription]struct{}
}

type ringLine struct {
	level hclog.Level
	text  string
}

// NewRing returns a ring for size lines. 0 or less means DefaultRingSize.
func NewRing(size int) *Ring {
	if size <= 0 {
		size = DefaultRingSize
	}
	return &Ring{lines: make([]ringLine, size), subs: make(map[*Subscription]struct{})}
}

// Subscription is a reader of a Ring. If DefaultRingSize lines are waiting, further ones are
// dropped and counted.
type Subscription struct {
	ring    *Ring
	level   hclog.Level
	lines   chan string
	dropped atomic.Uint64
}

// Subscribe returns a reader for lines of the given level and above: first those in the ring, then
// later ones. Call Close to end it.
func (r *Ring) Subscribe(level hclog.Level) *Subscription {
	r.mu.Lock()
	defer r.mu.Unlock()

	var replay []string
	old := r.lines[:r.next]
	if r.full {
		old = slices.Concat(r.lines[r.next:], old)
	}
	for _, line := range old {
		if passes(line.level, level) {
			replay = append(replay, line.text)
		}
	}

	s := &Subscription{ring: r, level: level, lines: make(chan string, len(replay)+DefaultRingSize)}
	for _, text := range replay {
		s.lines <- text // never blocks: the channel has room for all of them
	}
	r.subs[s] = struct{}{}
	return s
}

// C returns the channel of lines, without line feeds. Close closes it.
func (s *Subscription) C() <-chan string { return s.lines }

// Dropped returns the number of dropped lines.
func (s *Subscription) Dropped() uint64 { return s.dropped.Load() }

// Close ends the subscription. It may be called more than once.
func (s *Subscription) Close() {
	s.ring.mu.Lock()
	defer s.ring.mu.Unlock()
	if _, ok := s.ring.subs[s]; ok {
		delete(s.ring.subs, s)
		close(s.lines)
	}
}

// add adds a line and passes it to the subscribers.
func (r *Ring) add(level hclog.Level, text string) {
	r.mu.Lock()
	defer r.mu.Unlock()

	r.lines[r.next] = ringLine{level: level, text: text}
	r.next++
	if r.next == len(r.lines) {
		r.next = 0
		r.full = true
	}

	for s := range r.subs {
		if !passes(level, s.level) {
			continue
		}
		select {
		case s.lines <- text:
		default:
			s.dropped.Add(1)
		}
	}
}

// passes reports whether a line has at least the level least. Lines without a level always pass
// (Serf reference 3.8).
func passes(level, least hclog.Level) bool { return level == hclog.NoLevel || level >= least }
