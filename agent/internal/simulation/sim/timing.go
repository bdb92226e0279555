package sim

import "time"

// Timing has the timing of agents: memberlist's settings of the same names, and those of eager
// push.
type Timing struct {
	GossipInterval time.Duration
	GossipNodes    int
	// GossipToTheDead is how long dead members are kept and still get gossip.
	GossipToTheDead time.Duration
	RetransmitMult  int

	ProbeInterval, ProbeTimeout time.Duration
	IndirectChecks              int
	SuspicionMult               int
	SuspicionMaxMult            int
	AwarenessMax                int

	PushPullInterval time.Duration
	TCPTimeout       time.Duration

	// Fanout is the number of members that get a new Serf message at once. 0 disables eager push.
	Fanout int
	// LazyMult replaces RetransmitMult for events and queries, which use eager push.
	LazyMult int
	// PayloadPause is the minimum time between two acknowledgements with a coordinate. 0 sends it
	// with each.
	PayloadPause time.Duration

	// Compare replaces periodic push/pulls by the schedule of package antientropy.
	Compare bool
	// RestartGrace is the grace period of package crash. 0 turns it off.
	RestartGrace time.Duration

	// Quarantine is the setting of package state. 0 means Serf's behaviour.
	Quarantine time.Duration

	// Broadcast is the maximum time that a leaving agent waits until each of its two messages is
	// sent. Propagate is how long it then continues to run.
	Broadcast, Propagate time.Duration
}

// SerfLAN returns the timing of a stock Serf agent with -profile=lan.
func SerfLAN() Timing {
	return Timing{
		GossipInterval:   200 * time.Millisecond,
		GossipNodes:      3,
		GossipToTheDead:  30 * time.Second,
		RetransmitMult:   4,
		ProbeInterval:    time.Second,
		ProbeTimeout:     500 * time.Millisecond,
		IndirectChecks:   3,
		SuspicionMult:    4,
		SuspicionMaxMult: 6,
		AwarenessMax:     8,
		PushPullInterval: 30 * time.Second,
		TCPTimeout:       10 * time.Second,
		Broadcast:        5 * time.Second,
		Propagate:        time.Second,
	}
}

// GossipLAN returns the timing of a gossip agent with -profile=lan.
func GossipLAN() Timing {
	t := SerfLAN()
	t.ProbeInterval = 630 * time.Millisecond
	t.ProbeTimeout = 250 * time.Millisecond
	t.SuspicionMult = 3
	t.RetransmitMult = 5
	t.Fanout = 3
	t.LazyMult = 2
	t.PayloadPause = time.Second
	t.Compare = true
	t.RestartGrace = 1250 * time.Millisecond
	t.Quarantine = time.Minute
	return t
}
