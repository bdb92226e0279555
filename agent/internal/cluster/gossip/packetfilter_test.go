package gossip

import (
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"
)

// A sender behind NAT accepts no connection, and neither does one that has just been killed.
func TestSenderThatCannotBeVerified(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &packetFilter{
			ml:      memberlist.DefaultLANConfig(),
			spawn:   func(f func()) bool { go f(); return true },
			verify:  func(string, netip.AddrPort, time.Duration) error { return net.ErrClosed },
			deliver: func(*memberlist.Packet) { t.Error("a packet from before the check was delivered") },
			addrs:   map[netip.AddrPort]*address{}, held: map[netip.AddrPort]*held{},
		}
		packet := &memberlist.Packet{From: net.UDPAddrFromAddrPort(netip.MustParseAddrPort("10.0.0.1:40000"))}
		if g.receive(packet) {
			t.Error("the first packet passes")
		}
		time.Sleep(2 * introduceWait)
		if !g.receive(packet) {
			t.Error("later packets do not pass")
		}
	})
}
