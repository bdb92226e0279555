package static

import (
	"cmp"
	"slices"
	"time"
)

// Edge is the host with the clients and the proxies.
const Edge = "edge"

// Effect is a set of things that a fault does.
type Effect int

// The effects.
const (
	Delay Effect = 1 << iota
	PacketLoss
	PortClosed  // only the gossip port
	Unreachable // by a partition or a power loss
	Slow        // servers answer late
	Down        // servers never answer
	NewPrimary
	NoAgent
	NoSync // gossip-lbsync does not run
	FullDisk
	ClockJump
	NoProof   // nothing shows that only one agent has stopped
	Forgotten // reconnect_timeout is Forget
	Shutdown  // the host has drained and stopped its agent before the fault
	TakenOut  // by a drain or a maintenance
	Stall     // not injected: the machine gave the drill no processor time
)

// Episode is a fault in a drill.
type Episode struct {
	Effect Effect
	Hosts  []string
	// The fault took effect between Began and Applied, and was undone between Ending and Ended.
	Began, Applied, Ending, Ended time.Duration
	// Restarts has the time at which each host's agent was started, if the hosts took turns.
	Restarts map[string]time.Duration
}

// is reports whether the fault has any of the effects.
func (e Episode) is(effects Effect) bool { return e.Effect&effects != 0 }

func (e Episode) hits(host string) bool { return slices.Contains(e.Hosts, host) }

// restartedBefore reports whether the fault had stopped the agent of a host, and that agent was
// started again before the end of a request.
func (e Episode) restartedBefore(q Request, host string) bool {
	return e.is(NoAgent) && e.hits(host) && q.End >= cmp.Or(e.Restarts[host], e.Ending)
}

// recovery returns the bound in which all agents notice the end of the fault.
func (e Episode) recovery() time.Duration {
	if e.is(Unreachable | PortClosed | Delay) {
		return Rejoin
	}
	return Change
}

// during reports whether a request was open at any time from afterBeginning after the beginning of
// the fault until afterEnd after its end.
func (e Episode) during(q Request, afterBeginning, afterEnd time.Duration) bool {
	return q.End >= e.Began+afterBeginning && q.Start <= e.Ended+afterEnd
}
