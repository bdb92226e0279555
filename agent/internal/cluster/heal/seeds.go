package heal

import (
	"math/rand/v2"
	"time"
)

const (
	// firstSeedPause is the time until the first attempt at a seed. It doubles with each.
	firstSeedPause = time.Second
	// shortPause is the longest pause of an agent that is not ready, and of the first shortAttempts. A seed
	// that returns without its members gives wrong answers until it is found, and most return soon.
	shortPause, shortAttempts = 5 * time.Second, 62
	// seedShare is how many members make each attempt at a lost seed. In a larger cluster they are
	// chosen at random, and one attempt in 3,000 then has no member.
	seedShare = 8
)

// SeedPause returns the time from the start of one attempt at a seed to the next. attempts is the
// number so far.
func SeedPause(attempts int, limit time.Duration, ready bool) time.Duration {
	if !ready || attempts < shortAttempts {
		limit = min(limit, shortPause)
	}
	if attempts > 10 {
		return limit
	}
	return min(firstSeedPause<<attempts, limit)
}

// SeedState is what an agent knows of the addresses of a seed.
type SeedState uint8

// The states of a seed.
const (
	SeedPresent SeedState = iota // it is the address of a live member
	SeedListed                   // its last addresses are those of live members, but it may get others
	SeedLost                     // an address has no live member
)

// Seed plans the attempts at one seed. Set the fields before the first Turn.
type Seed struct {
	Retry   time.Duration // the longest pause while it is lost
	Refresh time.Duration // the mean time between two lookups in the whole cluster, while it is listed
	// Eager keeps the pauses short for good, because the seed may wait for this agent.
	Eager bool
	Rand  *rand.Rand

	state    SeedState
	attempts int
	last     time.Time // of the last attempt, or change of the state
}

// Turn reports whether to contact the seed now, and when to call Turn again unless the members change
// before. That time is zero if only such a change matters. alive includes this agent.
func (s *Seed) Turn(now time.Time, state SeedState, alive int, ready bool) (contact bool, next time.Time) {
	if state != s.state {
		s.state, s.attempts, s.last = state, 0, now
	}
	pause, share := func() time.Duration { return s.Refresh }, 1
	switch state {
	case SeedPresent:
		return false, time.Time{}
	case SeedLost:
		pause, share = func() time.Duration { return SeedPause(s.attempts, s.Retry, ready && !s.Eager) }, seedShare
	case SeedListed:
	}
	if now.Sub(s.last) >= pause() {
		s.attempts, s.last = s.attempts+1, now
		contact = state == SeedLost && !ready || s.Rand.IntN(max(alive, 1)) < share
	}
	return contact, s.last.Add(pause())
}
