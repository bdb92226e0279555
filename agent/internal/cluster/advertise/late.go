package advertise

import (
	"iter"
	"maps"
	"math/bits"
	"net"
	"net/netip"
)

// elsewhere is reserved for documentation, so only a default route leads there.
var elsewhere = netip.MustParseAddrPort("198.51.100.1:9")

// lastTry is the last observation after a new address at which the choice is repeated. Routes and
// resolvers follow their address within seconds.
const lastTry = 16

// Late notices that an agent has started before its network, as with slow DHCP, and has taken the
// address of a bridge or a tunnel.
type Late struct {
	addr    netip.Addr // the address in use
	before  Addresses  // what the host had when the agent chose addr
	seeds   iter.Seq[netip.AddrPort]
	source  func(to netip.AddrPort) netip.Addr
	fresh   Addresses // the usable addresses that the host has got since
	seen    uint      // observations of fresh in a row
	settled bool      // the agent keeps addr, whatever the host gets
}

// NewLate returns a Late for an address. before are the addresses of the host before that choice.
func NewLate(addr netip.Addr, before []net.Addr, seeds iter.Seq[netip.AddrPort]) *Late {
	l := &Late{addr: addr.Unmap(), before: Addresses{}, seeds: seeds, source: source, settled: len(before) == 0}
	l.before.add("", before)
	return l
}

// Observe is for an agent that may have started before its host had all addresses. It is called
// regularly with the host's current addresses, which map to the names of their interfaces. It
// reports whether a restart would use a new address that leads to the cluster.
//
// joined means that the agent had a live peer before the addresses were read. choose returns the
// address that a restart would use, or the zero value.
func (l *Late) Observe(current Addresses, joined bool, choose func() netip.Addr) (next netip.Addr, found bool) {
	ownInterface, has := current[l.addr]
	if l.settled || !has {
		return netip.Addr{}, false
	}

	// Collect the new addresses. Bridges do not count, nor does a virtual address: a second one of
	// the same family on the interface in use.
	fresh := Addresses{}
	for addr, name := range current {
		_, old := l.before[addr]
		virtual := name == ownInterface && addr.Is4() == l.addr.Is4()
		if !old && !virtual && addr.IsGlobalUnicast() && !bridge.MatchString(name) {
			fresh[addr] = name
		}
	}
	// l.seen counts the observations in a row with the same new addresses.
	if !maps.Equal(fresh, l.fresh) {
		l.fresh = fresh
		l.seen = 0
	}
	l.seen++

	if len(fresh) == 0 || l.seen > lastTry {
		// There is nothing more to try. If the agent has a peer, its address works, so the watch ends
		// for good: a network that comes later must not stop the agent.
		l.settled = joined
		return netip.Addr{}, false
	}

	// Choose only at observations 1, 2, 4, 8 and 16, because a choice can run commands.
	isPowerOfTwo := bits.OnesCount(l.seen) == 1
	if !isPowerOfTwo {
		return netip.Addr{}, false
	}
	next = choose()
	if fresh[next] != "" && l.leadsToCluster(next) {
		return next, true
	}
	return netip.Addr{}, false
}

// leadsToCluster reports whether the routes to the seeds start at next, and none at the address in use.
// Without such routes, the default route decides.
func (l *Late) leadsToCluster(next netip.Addr) bool {
	leads := l.source(elsewhere) == next
	for seed := range l.seeds {
		switch l.source(seed) {
		case l.addr:
			return false
		case next:
			leads = true
		}
	}
	return leads
}
