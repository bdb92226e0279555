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
	addr    netip.Addr
	before  Addresses
	seeds   iter.Seq[netip.AddrPort]
	source  func(to netip.AddrPort) netip.Addr
	fresh   Addresses
	seen    uint // observations of fresh in a row
	settled bool
}

// NewLate returns a Late for an address. before are the addresses of the host before that choice.
func NewLate(addr netip.Addr, before []net.Addr, seeds iter.Seq[netip.AddrPort]) *Late {
	l := &Late{addr: addr.Unmap(), before: Addresses{}, seeds: seeds, source: source, settled: len(before) == 0}
	l.before.add("", before)
	return l
}

// Observe returns the address that the agent would have chosen if it had started later. joined means
// that the agent had a live peer before now was read. choose is as for Watch.
func (l *Late) Observe(now Addresses, joined bool, choose func() netip.Addr) (next netip.Addr, found bool) {
	own, has := now[l.addr]
	if l.settled || !has {
		return netip.Addr{}, false
	}
	fresh := Addresses{}
	for addr, name := range now {
		_, old := l.before[addr]
		virtual := name == own && addr.Is4() == l.addr.Is4()
		if !old && !virtual && addr.IsGlobalUnicast() && !bridge.MatchString(name) {
			fresh[addr] = name
		}
	}
	if !maps.Equal(fresh, l.fresh) {
		l.fresh = fresh
		l.seen = 0
	}
	l.seen++
	if len(fresh) == 0 || l.seen > lastTry {
		l.settled = joined // the address works, so a network that comes later must not stop the agent
	} else if bits.OnesCount(l.seen) == 1 { // ever more rarely, because a choice can run commands
		next = choose()
		if fresh[next] != "" && l.leadsToCluster(next) {
			return next, true
		}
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
