package instance

import (
	"math"
	"time"
)

// Flap is the deprecated damping of gossip-lbsync. Each return after a failure is one point.
type Flap struct {
	HalfLife time.Duration // of the points; 0 disables the damping
	Suppress float64       // with so many points, a server is suppressed
	Reuse    float64       // until it has only so many,
	Max      time.Duration // but at most for this time
}

// flaps is the saved state of the damping.
type flaps struct {
	Points     float64   `json:"points,omitempty"` // at PointsAt
	PointsAt   time.Time `json:"points_at,omitzero"`
	Suppressed time.Time `json:"suppressed,omitzero"` // since when; zero if it is not
	// Distrusted means that no trusted view had the present failure, so a return does not count.
	Distrusted bool `json:"doubtful,omitempty"`
}

// CountFlap lets the points decay, adds one if the server returns after a failure, and starts or
// ends the suppression. ask is the new value, and i.Ask the old one, so call it before SetAsk.
// trusted says whether ask comes from a trusted list of members.
func (i *Instance) CountFlap(at time.Time, ask Ask, trusted bool, f Flap) {
	if f.HalfLife == 0 {
		i.flaps = flaps{}
		return
	}

	elapsed := max(at.Sub(i.PointsAt), 0)
	i.Points *= math.Exp2(-float64(elapsed) / float64(f.HalfLife))
	i.PointsAt = at

	// A return counts only if a trusted list of members has shown the failure. Distrusted marks a
	// failure that only untrusted lists have shown so far.
	failureConfirmed := i.Ask.Dead() && !i.Distrusted
	if failureConfirmed && ask == Wants {
		i.Points++
	}
	i.Distrusted = ask.Dead() && !trusted && !failureConfirmed

	switch {
	case i.Suppressed.IsZero():
		if i.Points >= f.Suppress {
			i.Suppressed = at
		}
	case i.Points < f.Reuse:
		i.Suppressed = time.Time{}
	case !at.Before(i.Suppressed.Add(f.Max)): // suppressed for the maximum time
		i.Points = 0
		i.Suppressed = time.Time{}
	}
}

func (i *Instance) suppressed() bool { return i.Ask == Wants && !i.Suppressed.IsZero() }

// SuppressedUntil returns when the suppression ends; zero if there is none.
func (i *Instance) SuppressedUntil(f Flap) time.Time {
	if i.Suppressed.IsZero() || f.HalfLife == 0 {
		return time.Time{}
	}
	decay := time.Duration(math.Log2(i.Points/f.Reuse)*float64(f.HalfLife)) + time.Millisecond
	return i.PointsAt.Add(min(decay, f.Max-i.PointsAt.Sub(i.Suppressed)))
}

// HasFlapHistory reports whether the instance has points, or gets one if it returns now.
func (i *Instance) HasFlapHistory(at time.Time, f Flap) bool {
	failedRecently := i.Ask.Dead() && at.Before(i.AskSince.Add(f.Max))
	return f.HalfLife > 0 && (i.Points >= 0.1 || failedRecently)
}
