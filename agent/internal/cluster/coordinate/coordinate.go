// Package coordinate implements Serf's network coordinates (Serf reference 2.12). Each node has a
// point in a space of eight dimensions and moves it after each measured round trip. The distance
// between two points estimates the round-trip time between two nodes, even if they never exchanged
// a packet.
//
// The algorithm is Vivaldi (Dabek et al., "Vivaldi: A Decentralized Network Coordinate System",
// SIGCOMM 2004). The adjustment term and the pull to the origin are from Ledlie, Gardner and
// Seltzer, "Network Coordinates in the Wild", NSDI 2007.
//
// Coordinate and Client are pure. Cache adds a lock and the encoding for acknowledgements.
package coordinate

import (
	"math"
	"math/rand/v2"
	"time"
)

// Dimensions of the space, without the height (Serf reference 2.12). All lengths are in seconds.
const Dimensions = 8

// Constants of Serf reference 2.12. Dimensions must be the same in the whole cluster. The others
// only affect how quickly and smoothly a node's coordinate settles.
const (
	errorMax         = 1.5   // the initial and maximum error
	tuneError        = 0.25  // CE of the Vivaldi paper: weight of a sample in the error estimate
	tuneMove         = 0.25  // CC of the Vivaldi paper: how far one sample moves the coordinate
	adjustmentWindow = 20    // number of samples in the adjustment
	heightMin        = 10e-6 // seconds; minimum delay of an access link
	filterSamples    = 3     // number of round trips to one peer in the median
	gravityRho       = 150.0 // seconds; distance from the origin at which gravity has an effect
	zeroThreshold    = 1e-6  // seconds; smaller distances count as zero
	maxRTT           = 10 * time.Second
)

// Coordinate is a point in the space. Coordinates can be compared with ==.
type Coordinate struct {
	Vec        [Dimensions]float64 // seconds
	Error      float64             // estimated relative error, from 0 (certain) to 1.5
	Adjustment float64             // seconds; added to distances to correct systematic errors
	Height     float64             // seconds; delay of the node's access link
}

// New returns the initial coordinate of a node: the origin, with the maximum error.
func New() Coordinate { return Coordinate{Error: errorMax, Height: heightMin} }

// Valid reports whether all numbers are finite.
func (c Coordinate) Valid() bool {
	for _, x := range c.Vec {
		if !finite(x) {
			return false
		}
	}
	return finite(c.Error) && finite(c.Adjustment) && finite(c.Height)
}

func finite(x float64) bool { return !math.IsNaN(x) && !math.IsInf(x, 0) }

// DistanceTo estimates the round-trip time between two nodes. It is never negative, even if a peer
// sends a negative height.
func (c Coordinate) DistanceTo(o Coordinate) time.Duration {
	d := c.rawDistanceTo(o)
	if adjusted := d + c.Adjustment + o.Adjustment; adjusted > 0 {
		d = adjusted
	}

	d *= float64(time.Second)
	if d >= math.MaxInt64 {
		// Larger values cannot be converted.
		return math.MaxInt64
	}
	return time.Duration(max(d, 0))
}

// rawDistanceTo returns the distance without adjustments, in seconds.
func (c Coordinate) rawDistanceTo(o Coordinate) float64 {
	diff := minus(c.Vec, o.Vec)
	return magnitude(diff) + c.Height + o.Height
}

// applyForce moves c away from o by force seconds, or towards o if force is negative.
func (c Coordinate) applyForce(force float64, o Coordinate, rng *rand.Rand) Coordinate {
	unit, mag := direction(c.Vec, o.Vec, rng)
	for i := range c.Vec {
		c.Vec[i] += unit[i] * force
	}
	if mag > zeroThreshold {
		c.Height = max((c.Height+o.Height)*force/mag+c.Height, heightMin)
	}
	return c
}

// direction returns the unit vector from b to a, and their distance. For two points in the same
// place the direction is random and the distance is 0, so that they can separate.
func direction(a, b [Dimensions]float64, rng *rand.Rand) ([Dimensions]float64, float64) {
	diff := minus(a, b)
	if mag := magnitude(diff); mag > zeroThreshold {
		return scale(diff, 1/mag), mag
	}

	for i := range diff {
		diff[i] = rng.Float64() - 0.5
	}
	if mag := magnitude(diff); mag > zeroThreshold {
		return scale(diff, 1/mag), 0
	}
	return [Dimensions]float64{1}, 0
}

func minus(a, b [Dimensions]float64) [Dimensions]float64 {
	for i := range a {
		a[i] -= b[i]
	}
	return a
}

func scale(a [Dimensions]float64, by float64) [Dimensions]float64 {
	for i := range a {
		a[i] *= by
	}
	return a
}

func magnitude(a [Dimensions]float64) float64 {
	sum := 0.0
	for _, x := range a {
		sum += x * x
	}
	return math.Sqrt(sum)
}
