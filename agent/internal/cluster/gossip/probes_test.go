package gossip

import (
	"encoding/binary"
	"hash/crc32"
	"net"
	"net/netip"
	"testing"

	"github.com/hashicorp/memberlist"

	"github.com/gossip/gossip/agent/internal/cluster/state"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
	"github.com/gossip/gossip/agent/internal/wire"
)

func TestFastPathAnswersProbes(t *testing.T) {
	t.Parallel()
	eachSetUp(t, func(t *testing.T, label, key string) {
		g, _ := startReceiver(t, label, key, nil)
		s := startStock(t, label, key, memberlistProtocol)
		g.memberQueue.Reset()
		(*private[*memberlist.TransmitLimitedQueue](s.list, "broadcasts")).Reset()
		var packet []byte
		harness.Eventually(t, func() error {
			_, err := s.list.Ping("agent", net.UDPAddrFromAddrPort(g.Addr()))
			packet = <-s.sent
			return err
		})
		if !g.fastPath()(s.addr(), packet) {
			t.Error("the probe was left to memberlist")
		}
		if g.answersItself(probe{target: "another"}) {
			t.Error("it answers for another member")
		}
		g.Broadcast(state.QueueIntent, wire.Encode(&wire.Join{Node: "agent"}), nil)
		if g.fastPath()(s.addr(), packet) {
			t.Error("the answer lacks the queued message")
		}
	})
}

func TestDecodeProbe(t *testing.T) {
	t.Parallel()
	const valid = "\x00\x84\xa4Node\xa1a\xa5SeqNo\x07\xaaSourceAddr\xa4\x0a\x00\x00\x01\xaaSourcePort\x09"
	checked := string(binary.BigEndian.AppendUint32([]byte{crcMessage}, crc32.ChecksumIEEE([]byte(valid)))) + valid
	cases := map[string]bool{valid: true, checked: true, "\x0cabcd" + valid: false, "\x00\x81\xa4Node\xa1a": false}
	for i := range len(valid) {
		cases[valid[:i]], cases[checked[:i]] = false, false
	}
	for packet, want := range cases {
		if p, ok := decodeProbe([]byte(packet)); ok != want || ok && p != (probe{7, "a", netip.MustParseAddrPort("10.0.0.1:9")}) {
			t.Errorf("%q: got %v, %t", packet, p, ok)
		}
	}
}
