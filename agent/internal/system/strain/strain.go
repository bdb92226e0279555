// Package strain measures a lack of processor time by the lateness of timers.
package strain

import (
	"math"
	"sync"
	"time"
)

const (
	// Step is the lateness that adds one to the slowdown.
	Step = 60 * time.Millisecond
	// MaxSlowdown is the highest slowdown.
	MaxSlowdown = 8
	// memory is the time in which a lateness counts less by a factor of e.
	memory = 5 * time.Second
)

// Meter is the recent lateness. The zero value has none. Safe for concurrent use.
type Meter struct {
	mu       sync.Mutex
	lag      time.Duration
	measured time.Time
}

func (m *Meter) at(now time.Time) time.Duration {
	return time.Duration(float64(m.lag) * math.Exp(-float64(now.Sub(m.measured))/float64(memory)))
}

// Note records how late a timer was. A single one, as after a pause of the process, counts only in part.
func (m *Meter) Note(now time.Time, late time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	lag := m.at(now)
	m.lag = max(lag, (lag+min(late, MaxSlowdown*Step))/2)
	m.measured = now
}

// Slowdown returns the factor for pauses and time limits, from 1 to MaxSlowdown.
func (m *Meter) Slowdown(now time.Time) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return min(1+int(m.at(now)/Step), MaxSlowdown)
}
