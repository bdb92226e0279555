package gateway

import (
	"context"
	"net"
	"net/netip"
	"slices"
)

// location is where a source runs. If several sites share one host, as in a trial, they also share their
// addresses.
type location struct {
	hostAddrs []netip.Addr // of this host, when the connection was made
	peer      netip.Addr   // of the connection
	sameHost  bool
}

// locate decides whether the source runs on this host. advertised is its gossip address, and self
// is that of this agent.
func (at *location) locate(advertised string, self netip.AddrPort) {
	here := func(ip netip.Addr) bool { return ip.IsLoopback() || slices.Contains(at.hostAddrs, ip) }
	addr, err := netip.ParseAddrPort(advertised)
	switch {
	case err != nil, !here(at.peer):
		at.sameHost = false
	default:
		// The connection leads to this host, but it may be a tunnel. The agent behind a tunnel
		// advertises another host's address, or exactly the address and port of this agent.
		advertisesThisHost := here(addr.Addr()) || addr.Addr() == self.Addr()
		at.sameHost = advertisesThisHost && addr != self
	}
}

// locatingDialer returns a dialer that also records the addresses that locate needs.
func (l *link) locatingDialer(s *source) dialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := l.dialHost(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		peer, _ := netip.ParseAddrPort(conn.RemoteAddr().String()) // without one, it is on another host
		own := hostAddrs()
		l.update(func() {
			s.peer = peer.Addr().Unmap()
			s.hostAddrs = own
		})
		return conn, nil
	}
}

func hostAddrs() (ips []netip.Addr) {
	addrs, _ := net.InterfaceAddrs() // loopback and the agent's own address are known without them
	for _, addr := range addrs {
		if prefix, err := netip.ParsePrefix(addr.String()); err == nil {
			ips = append(ips, prefix.Addr().Unmap())
		}
	}
	return ips
}

func (l *link) gossipAddr() netip.AddrPort {
	if m, ok := l.cfg.Directory.Load().Local.Member(l.cfg.Self); ok {
		return m.AddrPort()
	}
	return netip.AddrPort{}
}
