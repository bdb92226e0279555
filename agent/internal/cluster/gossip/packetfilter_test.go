package gossip

import (
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/gossip/gossip/agent/internal/cluster/state"
)

// A sender behind NAT accepts no connection, and neither does one that has just been killed.
func TestSenderThatCannotBeVerified(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &packetFilter{
			slowdown: func() int { return 1 }, pace: func() int { return 1 }, ml: memberlist.DefaultLANConfig(),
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

// A starved agent reads one state, not one for each unknown sender that it lists.
func TestChecksOfSendersAreMerged(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var nodes []state.Node
		for i := range uint16(10) {
			nodes = append(nodes, state.Node{Addr: netip.MustParseAddr("10.0.0.1"), Port: 1 + i})
		}
		var checks, delivered atomic.Int32
		lan, _ := profile("lan")
		f := &packetFilter{
			ml: lan.ml, slowdown: func() int { return 4 }, pace: func() int { return 1 }, turn: make(chan struct{}, 1),
			spawn:   func(f func()) bool { go f(); return true },
			deliver: func(*memberlist.Packet) { delivered.Add(1) },
			addrs:   map[netip.AddrPort]*address{}, held: map[netip.AddrPort]*held{}, heard: time.Now(),
		}
		f.verify = func(_ string, addr netip.AddrPort, _ time.Duration) error {
			checks.Add(1)
			time.Sleep(time.Second)
			f.accept(addr, nodes)
			return nil
		}
		for _, n := range nodes {
			f.receive(&memberlist.Packet{From: net.UDPAddrFromAddrPort(nodeAddr(n))})
		}
		time.Sleep(time.Minute)
		if checks.Load() != 1 || delivered.Load() != 10 {
			t.Errorf("%d checks, %d packets", checks.Load(), delivered.Load())
		}
	})
}
