// Package lamport is Serf's logical clock. It grows with every local action and jumps past larger
// times received from others, so later actions have larger times in the whole cluster (Serf
// reference 2.1; Lamport, "Time, Clocks, and the Ordering of Events in a Distributed System",
// 1978).
package lamport

// Time is a logical time. It is unrelated to wall time.
type Time uint64

// last is the largest time. The clock stops there instead of wrapping to 0.
const last = ^Time(0)

// Clock is a Lamport clock. The zero value starts at 0. It is not safe for concurrent use.
type Clock struct{ now Time }

// Time returns the current time.
func (c *Clock) Time() Time { return c.now }

// Increment moves the clock forward by one and returns the new time.
func (c *Clock) Increment() Time {
	if c.now < last {
		c.now++
	}
	return c.now
}

// Witness moves the clock past t if it is not past it yet. A hostile peer can move the clock to its
// largest time, but never back.
func (c *Clock) Witness(t Time) {
	if t < c.now {
		return
	}
	c.now = t
	c.Increment()
}
