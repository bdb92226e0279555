// Package rate is a token bucket. It is pure: time is an argument.
package rate

import "time"

// Bucket allows PerSecond tokens a second on average, and up to Burst at once. It starts full. It
// is not safe for concurrent use.
type Bucket struct {
	PerSecond float64 // above zero; may be changed at any time
	Burst     float64 // at least the largest n of Take

	missing float64   // tokens missing to a full bucket; with reservations more than Burst
	last    time.Time // time of the last change of missing
}

// refill adds the tokens for the time since the last refill.
func (b *Bucket) refill(now time.Time) {
	if elapsed := now.Sub(b.last); elapsed > 0 {
		b.missing = max(0, b.missing-elapsed.Seconds()*b.PerSecond)
		b.last = now
	}
}

// Take takes n tokens and returns true, or returns false if there are fewer.
func (b *Bucket) Take(now time.Time, n float64) bool {
	b.refill(now)
	if b.missing+n > b.Burst {
		return false
	}
	b.missing += n
	return true
}

// Drain takes n tokens, or all if there are fewer.
func (b *Bucket) Drain(now time.Time, n float64) {
	b.refill(now)
	b.missing = max(b.missing, min(b.missing+n, b.Burst))
}

// Reserve takes n tokens, and returns how long to wait until they are available. If that is longer
// than most, it takes none and returns false. Reservations are served in their order.
func (b *Bucket) Reserve(now time.Time, n float64, most time.Duration) (wait time.Duration, ok bool) {
	wait = b.Wait(now, n)
	if wait > most {
		return wait, false
	}
	b.missing += n
	return wait, true
}

// Wait returns the time until n tokens are available, or 0 if they are.
func (b *Bucket) Wait(now time.Time, n float64) time.Duration {
	b.refill(now)
	short := b.missing + n - b.Burst
	if short <= 0 {
		return 0
	}
	return time.Duration(short / b.PerSecond * float64(time.Second))
}
