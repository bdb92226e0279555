package sim

import (
	"math/rand/v2"
	"time"
)

// Network has the properties of the network.
type Network struct {
	// The latency of a packet is DelayMin plus a random time with an exponential distribution and
	// the mean DelayJitter.
	DelayMin, DelayJitter time.Duration
	// Loss and Duplication are the shares of packets that are lost or arrive twice. TCP segments
	// are not lost, but arrive later.
	Loss, Duplication float64
}

// LAN is a network within one site, with a latency of half a millisecond.
func LAN() Network {
	return Network{DelayMin: 300 * time.Microsecond, DelayJitter: 200 * time.Microsecond}
}

// rto is the minimum time until TCP repeats a segment.
const rto = 200 * time.Millisecond

func (n *Network) delay(r *rand.Rand) time.Duration {
	return n.DelayMin + time.Duration(float64(n.DelayJitter)*r.ExpFloat64())
}

// segment returns the latency of a TCP segment, including retransmissions.
func (n *Network) segment(r *rand.Rand, loss float64) time.Duration {
	d := n.delay(r)
	for again := rto; loss > 0 && r.Float64() < loss && again < time.Minute; again *= 2 {
		d += again
	}
	return d
}
