package state

import (
	"fmt"
	"math/rand/v2"
	"time"
)

// The versions of Serf's protocol that this package supports (Serf reference 6).
const (
	ProtocolMin     = 2
	ProtocolMax     = 5
	protocolQueries = 4 // the first version with queries
	// relayMemberlist is the first version of memberlist's protocol whose members can relay
	// answers.
	relayMemberlist = 5
)

// EventSizeMax is the maximum of EventSizeLimit in bytes. Larger events do not fit into a packet.
const EventSizeMax = 9 * 1024

// Config has the settings of a State. Start from DefaultConfig.
type Config struct {
	// Protocol is the version of Serf's protocol, ProtocolMin to ProtocolMax. Versions below 4 have
	// no queries.
	Protocol uint8
	// Tags are the configured tags of this member. Tag filters of queries match these.
	Tags map[string]string

	// EventSizeLimit is the maximum size in bytes of a user event that this agent sends. It applies
	// to the name and payload, and to the event as Serf encodes it. It is at most EventSizeMax.
	EventSizeLimit int
	// QuerySizeLimit and QueryResponseSizeLimit are the maximum sizes in bytes of encoded queries
	// and responses that this agent sends.
	QuerySizeLimit, QueryResponseSizeLimit int
	// EventBuffer and QueryBuffer are the numbers of Lamport times for which user events and
	// queries are remembered.
	EventBuffer, QueryBuffer int
	// GossipInterval and QueryTimeoutMult determine the default timeout of queries (reference 2.7).
	GossipInterval   time.Duration
	QueryTimeoutMult int

	// ReapInterval and ReconnectInterval are how often the reaper and the reconnector run.
	ReapInterval, ReconnectInterval time.Duration
	// ReconnectTimeout and TombstoneTimeout are how long failed and left members are remembered.
	ReconnectTimeout, TombstoneTimeout time.Duration
	// RecentIntentTimeout is how long intents about unknown members are remembered.
	RecentIntentTimeout time.Duration
	// FlapTimeout: if a failed member returns within this time, the metric serf.member.flap counts
	// it.
	FlapTimeout time.Duration
	// PruneDelay is how long a leaving member is kept before it is pruned: BroadcastTimeout and
	// LeavePropagateDelay of reference 2.8 together.
	PruneDelay time.Duration

	// Quarantine is how long a member that left must be seen alive before it is accepted without a
	// newer join. It must be longer than the detection of a failure. 0 accepts it immediately, as
	// Serf does.
	Quarantine time.Duration

	// ResolveConflicts makes the members vote when another node has the same name. The agent shuts
	// down if it loses.
	ResolveConflicts bool
	// ProbeConflicts checks first whether the other node is alive (see Probe). It may be this agent
	// at its previous address. Serf does not check.
	ProbeConflicts bool

	// SkipOldEvents makes the first exchange of state decide which user events are old, whichever
	// side began it. Serf skips old events only in joins of its own.
	SkipOldEvents bool
	// StampEvents adds the time and a lamport.Stamp to user events of this agent.
	StampEvents bool
	// HasSeeds means that the settings name the cluster to join.
	HasSeeds bool
	// FormerNames are earlier names of this agent, under which members may remember it.
	FormerNames []string

	// WallClock returns the time that other members compare with their own. Nil means the time of the
	// current Step.
	WallClock func() time.Time
	// Rand chooses relays, query ids and members to reconnect to. Nil means a randomly seeded
	// source.
	Rand *rand.Rand
}

// DefaultConfig returns the defaults of a Serf agent on a local network (Serf reference 6).
func DefaultConfig() Config {
	return Config{
		Protocol:               ProtocolMax,
		EventSizeLimit:         512,
		QuerySizeLimit:         1024,
		QueryResponseSizeLimit: 1024,
		EventBuffer:            512,
		QueryBuffer:            512,
		GossipInterval:         200 * time.Millisecond,
		QueryTimeoutMult:       16,
		ReapInterval:           15 * time.Second,
		ReconnectInterval:      30 * time.Second,
		ReconnectTimeout:       24 * time.Hour,
		TombstoneTimeout:       24 * time.Hour,
		RecentIntentTimeout:    5 * time.Minute,
		FlapTimeout:            60 * time.Second,
		PruneDelay:             6 * time.Second,
		ResolveConflicts:       true,
	}
}

// Validate returns an error for the first setting that is out of range. New does not call it.
func (c *Config) Validate() error {
	if c.Protocol < ProtocolMin || c.Protocol > ProtocolMax {
		return fmt.Errorf("protocol version %d is not between %d and %d", c.Protocol, ProtocolMin, ProtocolMax)
	}
	if c.EventSizeLimit > EventSizeMax {
		return fmt.Errorf("user event size limit exceeds limit of %d bytes", EventSizeMax)
	}

	mustBePositive := []struct {
		what  string
		value int64
	}{
		{"user event size limit", int64(c.EventSizeLimit)},
		{"query size limit", int64(c.QuerySizeLimit)},
		{"query response size limit", int64(c.QueryResponseSizeLimit)},
		{"event buffer", int64(c.EventBuffer)},
		{"query buffer", int64(c.QueryBuffer)},
		{"query timeout multiplier", int64(c.QueryTimeoutMult)},
		{"gossip interval", int64(c.GossipInterval)},
		{"reap interval", int64(c.ReapInterval)},
		{"reconnect interval", int64(c.ReconnectInterval)},
	}
	for _, n := range mustBePositive {
		if n.value <= 0 {
			return fmt.Errorf("%s must be positive, not %d", n.what, n.value)
		}
	}
	return nil
}
