package dnsserver

import (
	"errors"
	"net"
	"net/netip"
	"runtime"

	"github.com/miekg/dns"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
)

// maxReaders limits the goroutines that read one UDP socket.
const maxReaders = 8

// maxQuery is larger than any valid query. Longer packets are cut, and then malformed.
const maxQuery = 4096

// maxFailures is how many reads may fail in a row before the server pauses.
const maxFailures = 16

// udpServer answers the packets that arrive at an address.
type udpServer interface {
	// start serves in goroutines of the server's wait group.
	start(s *Server, addr net.Addr)
	// overflows returns how many packets the kernel dropped; 0 if it does not count them.
	overflows() uint64
	// Close ends those goroutines.
	Close() error
}

// packetServer serves any connection by package net. Linux uses batchServer instead.
type packetServer struct{ net.PacketConn }

func (p packetServer) start(s *Server, _ net.Addr) {
	if udp, ok := p.PacketConn.(*net.UDPConn); ok {
		// Replies must come from the address that the query was sent to, or clients drop them (RFC
		// 2181 section 4.1). A socket for both IP versions needs both settings. Where they are not
		// supported, the kernel chooses the source address by route.
		_ = ipv6.NewPacketConn(udp).SetControlMessage(ipv6.FlagDst|ipv6.FlagInterface, true)
		_ = ipv4.NewPacketConn(udp).SetControlMessage(ipv4.FlagDst|ipv4.FlagInterface, true)
	}
	for range min(runtime.GOMAXPROCS(0), maxReaders) {
		s.wg.Go(func() { s.serveUDP(p.PacketConn) })
	}
}

func (packetServer) overflows() uint64 { return 0 }

// serveUDP reads and answers one packet at a time, until the connection is closed.
func (s *Server) serveUDP(conn net.PacketConn) {
	stats := s.counters.add()
	r := s.responder(stats)
	packet := make([]byte, maxQuery)

	failures := 0 // reads that have failed in a row
	for {
		n, from, reply, err := receive(conn, packet)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			// On some systems a packet that is too long, or a client that is gone, is an error. One
			// such packet must not delay the next.
			stats.errors.Add(1)
			failures++
			if failures > maxFailures && !s.pause() {
				return
			}
			continue
		}
		failures = 0
		stats.udp.Add(1)

		var client netip.Addr
		if udp, ok := from.(*net.UDPAddr); ok {
			client = udp.AddrPort().Addr().Unmap()
		}
		out := r.respond(packet[:n], queryContext{client: client, udpLimit: s.cfg.udpLimit(client)})
		if pending := r.takePending(); pending != nil {
			s.sendLater(pending, stats, reply)
		}
		if out == nil {
			continue
		}
		if err := reply(out); err != nil {
			stats.errors.Add(1) // the client will retry
		}
	}
}

// receive reads a packet, and returns the function that replies to it.
func receive(conn net.PacketConn, b []byte) (n int, from net.Addr, reply func([]byte) error, err error) {
	if udp, ok := conn.(*net.UDPConn); ok {
		n, session, err := dns.ReadFromSessionUDP(udp, b)
		if err != nil {
			return 0, nil, nil, err
		}
		return n, session.RemoteAddr(), func(out []byte) error {
			_, err := dns.WriteToSessionUDP(udp, out, session)
			return err
		}, nil
	}
	n, from, err = conn.ReadFrom(b)
	return n, from, func(out []byte) error {
		_, err := conn.WriteTo(out, from)
		return err
	}, err
}

// maxUDP is the maximum UDP payload over IPv4.
const maxUDP = 65535 - 20 - 8

// udpLimit returns the maximum length of UDP replies to a client. Private networks pass fragments
// and cannot be used to flood victims on the internet. So private clients get the size that they
// ask for, unless the operator set a limit.
func (cfg *Config) udpLimit(client netip.Addr) int {
	switch {
	case client.IsLoopback():
		return maxUDP
	case cfg.UDPSize > 0:
		return cfg.UDPSize
	case client.IsPrivate(), client.IsLinkLocalUnicast(), sharedNetwork.Contains(client):
		return maxUDP
	default:
		return DefaultUDPSize
	}
}

// sharedNetwork is used privately by providers and clouds (RFC 6598).
var sharedNetwork = netip.PrefixFrom(netip.AddrFrom4([4]byte{100, 64}), 10)
