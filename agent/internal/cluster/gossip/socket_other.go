//go:build !linux || !(amd64 || arm64)

package gossip

import (
	"net"
	"net/netip"
)

func readPacket(conn *net.UDPConn, buf []byte) (int, netip.AddrPort, error) {
	return conn.ReadFromUDPAddrPort(buf)
}

func writeAtOnce(*net.UDPConn, []byte, netip.AddrPort) (sent bool) { return false }
