package lamport

// MaxMillis is the largest time of a Stamp, in the year 10889. Sums of such times cannot overflow.
const MaxMillis = 1<<48 - 1

// Stamp orders user events whose Lamport times cannot: each side of a partition counts by itself, so
// the side that has sent more events would always win.
//
// It is the reading of a hybrid clock. Like a Lamport time, it is never below that of any event that
// the sender has seen. Like a wall clock, it also advances without events.
type Stamp struct {
	// Millis is the time in Unix milliseconds, unless a clock was ahead. It is 0 without a stamp: Serf
	// sends none, and removes it in exchanges of state.
	Millis uint64
	// After is the highest Lamport time of an event that the sender has seen without a stamp. That
	// event may have had one elsewhere, which Millis then does not cover.
	After Time
}

// IsSet reports whether there is a stamp.
func (s Stamp) IsSet() bool { return s.Millis != 0 }

// Merge returns the smallest stamp that covers both.
func (s Stamp) Merge(other Stamp) Stamp {
	return Stamp{Millis: max(s.Millis, other.Millis), After: max(s.After, other.After)}
}

// Within returns the stamp without the excess of a damaged one. next is the Lamport time of its event,
// or the clock of its sender.
func (s Stamp) Within(next Time) Stamp {
	return Stamp{Millis: min(s.Millis, MaxMillis), After: min(s.After, max(next, 1)-1)}
}

// repeatMillis is the time within which equal events of several senders count as one.
const repeatMillis = 1000

// Repeats reports whether an event with this stamp was sent again, if one with the same Lamport time
// and content has the stamp first. The two sides of a partition can send such a pair.
func (s Stamp) Repeats(first Stamp) bool {
	return first.IsSet() && s.Millis > first.Millis && s.Millis-first.Millis > repeatMillis
}
