package antientropy

import (
	"context"
	"math/rand/v2"
	"time"
)

// Data is replicated data with its own way to find a difference. H describes a known difference.
// A Repairer calls one method at a time.
type Data[H any] interface {
	// Pace returns the mean time until the next Round, or 0 if none is needed. changed means that
	// Wake was called.
	Pace(changed bool) time.Duration
	// Round compares the data with that of a random member.
	Round()
	// Repair removes a known difference.
	Repair(H)
}

// Repairer schedules the comparisons of one kind of data. Each kind has its own, so that a long
// transfer of entries delays no event. Safe for concurrent use.
type Repairer[H any] struct {
	changed chan struct{}
	hints   chan H
}

// NewRepairer returns a Repairer. Call Run.
func NewRepairer[H any]() *Repairer[H] {
	return &Repairer[H]{changed: make(chan struct{}, 1), hints: make(chan H, 1)}
}

// Wake reports a change that other members may have missed. It never blocks.
func (r *Repairer[H]) Wake() {
	select {
	case r.changed <- struct{}{}:
	default:
	}
}

// Differs reports a difference. It never blocks.
func (r *Repairer[H]) Differs(hint H) {
	select {
	case r.hints <- hint:
	default: // the next comparison finds it
	}
}

// fastPace is so short that no change shortens it further. At this pace, a burst of changes need
// not wake the goroutine.
const fastPace = 500 * time.Millisecond

// Run calls data.Round at the pace that data asks for, and data.Repair for each reported
// difference, until ctx ends.
func (r *Repairer[H]) Run(ctx context.Context, data Data[H]) {
	var (
		due     <-chan time.Time // fires for the next round; nil if none is planned
		pace    time.Duration    // the pace with which that round was planned
		changed bool             // Wake was called since the last call of Pace
	)
	for ctx.Err() == nil {
		// A planned round is replaced only for a faster pace, so that a stream of changes cannot
		// postpone it. The jitter keeps apart the members, which all receive a change at the same
		// time.
		next := data.Pace(changed)
		if next > 0 && (due == nil || next < pace) {
			pace = next
			due = time.After(next/2 + rand.N(next))
		}
		changed = false

		wake := r.changed
		if due != nil && pace <= fastPace {
			wake = nil // ignore changes until the round, which is due soon
		}
		select {
		case <-wake:
			changed = true
		case hint := <-r.hints:
			data.Repair(hint)
		case <-due:
			due = nil
			data.Round()
		case <-ctx.Done():
		}
	}
}
