// Package sockets reads from the tables of the system whether a program waits on a port. A
// connection would show that only for TCP, and some servers count it as an attack. A test by binding
// the port could take it from a server that is starting.
package sockets

import (
	"context"
	"net/netip"
	"slices"
)

// Bound reports whether this host has a TCP listener or a UDP socket on one of the ports, at the
// address host or at all addresses. If host is a name, each address counts.
func Bound(ctx context.Context, host string, ports ...uint16) (bool, error) {
	all, err := list(ctx)
	if err != nil {
		return false, err
	}

	wanted, err := netip.ParseAddr(host)
	isName := err != nil
	wanted = wanted.Unmap().WithZone("")
	return slices.ContainsFunc(all, func(socket netip.AddrPort) bool {
		addr := socket.Addr().Unmap()
		return slices.Contains(ports, socket.Port()) && (isName || addr.IsUnspecified() || addr == wanted)
	}), nil
}
