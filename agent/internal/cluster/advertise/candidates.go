package advertise

import (
	"net/netip"
	"slices"
)

// resolverLink is the address of the link that forwards a zone of systemd-resolved to the agent.
var resolverLink = netip.AddrFrom4([4]byte{192, 0, 2, 1})

// Candidates returns the addresses at which other hosts may reach this one. Those of bridges for
// containers do not count.
func Candidates() ([]netip.Addr, error) {
	h, err := thisHost()
	return slices.DeleteFunc(h.others, func(a netip.Addr) bool { return a == resolverLink }), err
}

// Source returns the address from which this host sends to another one. It is invalid without a route.
func Source(to netip.AddrPort) netip.Addr { return source(to) }
