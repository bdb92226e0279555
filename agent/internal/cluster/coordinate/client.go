package coordinate

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"
)

// Reasons to reject a sample. The texts are Serf's.
var (
	ErrDimensions = errors.New("dimensions aren't compatible")
	ErrInvalid    = errors.New("coordinate is invalid")
)

// RTTError means that a round-trip time is out of range.
type RTTError struct{ RTT time.Duration }

func (e *RTTError) Error() string {
	return fmt.Sprintf("round trip time not in valid range, duration %v is not a positive value less than %v ",
		e.RTT, maxRTT)
}

// Client computes the coordinate of this node. It is pure: the random numbers are an argument. It
// is not safe for concurrent use.
type Client struct {
	coord       Coordinate
	rng         *rand.Rand
	adjustments [adjustmentWindow]float64 // in seconds; a ring
	next        int                       // next index in adjustments
	latest      map[string][]float64      // the latest round trips to each peer, in seconds
	resets      int
}

// NewClient returns a client at the origin.
func NewClient(rng *rand.Rand) *Client {
	return &Client{coord: New(), rng: rng, latest: make(map[string][]float64)}
}

// Coordinate returns this node's current coordinate.
func (c *Client) Coordinate() Coordinate { return c.coord }

// Resets returns how often the coordinate became invalid and was reset.
func (c *Client) Resets() int { return c.resets }

// Forget removes the round trips to a peer.
func (c *Client) Forget(peer string) { delete(c.latest, peer) }

// Update moves the coordinate after a round trip of rtt to peer, whose coordinate is other. rtt
// must be from 0 to 10 s. After an error nothing has changed.
func (c *Client) Update(peer string, other Coordinate, rtt time.Duration) error {
	if !other.Valid() {
		return ErrInvalid
	}
	if rtt < 0 || rtt > maxRTT {
		return &RTTError{RTT: rtt}
	}

	seconds := c.median(peer, rtt.Seconds())
	c.updateVivaldi(other, seconds)
	c.updateAdjustment(other, seconds)
	c.applyGravity()

	if !c.coord.Valid() {
		c.resets++
		c.coord = New()
	}
	return nil
}

// median records a round trip to peer, in seconds, and returns the median of the latest ones. The
// median hides single slow answers.
func (c *Client) median(peer string, rtt float64) float64 {
	samples := append(c.latest[peer], rtt)
	if len(samples) > filterSamples {
		samples = samples[1:]
	}
	c.latest[peer] = samples

	sorted := slices.Sorted(slices.Values(samples))
	return sorted[len(sorted)/2]
}

// updateVivaldi is the main step of Vivaldi: the larger a node's share of the error, the more it moves.
func (c *Client) updateVivaldi(other Coordinate, rtt float64) {
	dist := c.coord.DistanceTo(other).Seconds()
	rtt = max(rtt, zeroThreshold)
	sampleError := math.Abs(dist-rtt) / rtt
	weight := c.coord.Error / max(c.coord.Error+other.Error, zeroThreshold)

	c.coord.Error = min(tuneError*weight*sampleError+c.coord.Error*(1-tuneError*weight), errorMax)
	c.coord = c.coord.applyForce(tuneMove*weight*(rtt-dist), other, c.rng)
}

// updateAdjustment averages the errors of the estimates for this node.
func (c *Client) updateAdjustment(other Coordinate, rtt float64) {
	c.adjustments[c.next] = rtt - c.coord.rawDistanceTo(other)
	c.next = (c.next + 1) % adjustmentWindow

	sum := 0.0
	for _, a := range c.adjustments {
		sum += a
	}
	c.coord.Adjustment = sum / (2 * adjustmentWindow)
}

// applyGravity keeps the coordinates of the cluster near the origin.
func (c *Client) applyGravity() {
	origin := New()
	dist := origin.DistanceTo(c.coord).Seconds()
	c.coord = c.coord.applyForce(-math.Pow(dist/gravityRho, 2), origin, c.rng)
}
