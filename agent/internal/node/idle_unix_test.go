//go:build unix

package node_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/netip"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/memberlist"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/host"
	"github.com/gossip/gossip/agent/internal/node"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
	"github.com/gossip/gossip/agent/internal/simulation/simnet"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/wire"
)

// Message types of memberlist (Serf reference 1.2).
const pingType, ackType, pushPullType, compoundType, userType, compressType, crcType = 0, 2, 6, 7, 8, 9, 12

// echo is the network of member 0 in a cluster at rest. It returns each probe and request as one of
// the member that it was sent to. So the agent does the work of both sides, as in a real cluster, and
// all its comparisons find equal states.
type echo struct {
	members  atomic.Int64
	packets  chan *memberlist.Packet
	gossiped atomic.Int64 // packets with broadcasts
	requests atomic.Int64
}

func echoName(i int) string { return fmt.Sprintf("node-%05d", i) }

func (*echo) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return inmemory.Addr(0).Addr().AsSlice(), int(inmemory.Addr(0).Port()), nil
}
func (e *echo) PacketCh() <-chan *memberlist.Packet { return e.packets }
func (*echo) StreamCh() <-chan net.Conn             { return nil }
func (*echo) LastPacket() time.Time                 { return time.Now() }
func (*echo) Shutdown() error                       { return nil }

func (e *echo) WriteTo(packet []byte, addr string) (time.Time, error) {
	if packet[0] == crcType {
		packet = packet[5:]
	}
	if packet[0] == compoundType { // only its first part can be a probe
		e.gossiped.Add(1)
		packet = packet[2+2*int(packet[1]):][:binary.BigEndian.Uint16(packet[2:])]
	}
	to := netip.MustParseAddrPort(addr)
	self, other := []byte(echoName(0)), []byte(echoName(int(binary.BigEndian.Uint16(to.Addr().AsSlice()[2:]))))
	switch {
	case packet[0] == ackType: // it is sent to the origin of the probe, which is the agent
		e.deliver(inmemory.Addr(1), bytes.Clone(packet))
	case packet[0] == pingType:
		e.deliver(to, bytes.Replace(packet, other, self, 1))
	case packet[0] == userType && wire.IsPeerMessage(packet[1:]):
		e.requests.Add(1)
		e.deliver(to, bytes.Replace(packet, self, other, 1))
	}
	return time.Now(), nil
}

func (e *echo) deliver(from netip.AddrPort, packet []byte) {
	select {
	case e.packets <- &memberlist.Packet{Buf: packet, From: net.UDPAddrFromAddrPort(from), Timestamp: time.Now()}:
	default:
	}
}

// DialTimeout answers an exchange of state with all members.
func (e *echo) DialTimeout(string, time.Duration) (net.Conn, error) {
	here, there := net.Pipe()
	go func() {
		first := make([]byte, 1)
		if _, err := there.Read(first); err != nil {
			return
		}
		// A pipe has no buffer, so an unread request would block its sender, and Stop with it.
		go func() { _, _ = io.Copy(io.Discard, there) }()
		if first[0] != compressType {
			return // a watch connection stays open
		}
		members := int(e.members.Load())
		state := wire.Encode(&wire.PushPull{})
		values := []any{map[string]any{"Nodes": members - 1, "UserStateLen": len(state)}}
		for i := 1; i < members; i++ {
			values = append(values, map[string]any{
				"Name": echoName(i), "Addr": inmemory.Addr(i).Addr().AsSlice(), "Port": inmemory.Addr(i).Port(),
				"Incarnation": 1, "Vsn": []byte{1, 5, 2, 2, view.GossipVersion, 5},
			})
		}
		_, _ = there.Write(append(memberlistMessage(pushPullType, values...), state...))
	}()
	return here, nil
}

func memberlistMessage(kind byte, values ...any) []byte {
	out := bytes.NewBuffer([]byte{kind})
	encoder := codec.NewEncoder(out, new(codec.MsgpackHandle))
	for _, v := range values {
		encoder.MustEncode(v)
	}
	return out.Bytes()
}

// startIdle returns when an agent has joined members with one service each, and has nothing left to
// gossip.
func startIdle(tb testing.TB, members int) (*node.Agent, *echo) {
	cfg := agent.DefaultConfig()
	cfg.NodeName, cfg.Bind = echoName(0), inmemory.Addr(0).String()
	a, err := node.New(cfg, node.Options{})
	if err != nil {
		tb.Fatal(err)
	}
	network := &echo{packets: make(chan *memberlist.Packet, 1<<14)}
	if err := a.Start(host.With(tb.Context(), host.Host{Transport: network, Sockets: new(simnet.Loopback)})); err != nil {
		tb.Fatal(err)
	}
	for _, known := range []int{2, members} { // a new store asks all members until one is complete
		network.members.Store(int64(known))
		if _, err := a.Join(tb.Context(), []string{inmemory.Addr(1).String()}, false); err != nil {
			tb.Fatal(err)
		}
		time.Sleep(2 * time.Second)
	}
	for i := 1; i < members; i++ {
		store := kv.New(kv.Config{Writer: echoName(i)})
		written, err := store.WriteReserved(time.Now(), kv.Write{
			Key: "_service/" + echoName(i) + "/web", Value: []byte(`{"name":"web","port":80,"weight":100,"status":"passing"}`),
		})
		if err != nil {
			tb.Fatal(err)
		}
		a.Parts().KV.Receive(written[0].AppendMessage(nil, echoName(i), 1000))
	}
	// Answers to probes carry broadcasts, so many probes empty the queue.
	ping := memberlistMessage(pingType, map[string]any{"SeqNo": uint32(1 << 31), "Node": echoName(0)})
	for before := int64(-1); before != network.gossiped.Load()+network.requests.Load()/20; {
		before = network.gossiped.Load() + network.requests.Load()/20
		for range 400 {
			network.deliver(inmemory.Addr(1), ping)
		}
		time.Sleep(500 * time.Millisecond)
	}
	time.Sleep(15 * time.Second) // comparisons slow down
	return a, network
}

// This measures the processor time of a real agent at rest, without that of sockets. An operation is
// one second. Use -benchtime=130x to include the garbage collection that Go forces every two minutes.
func BenchmarkIdle(b *testing.B) {
	for _, members := range []int{100, 10_000} {
		b.Run(fmt.Sprint(members), func(b *testing.B) {
			a, network := startIdle(b, members)
			defer func() { _ = a.Stop(b.Context()) }()
			runtime.GC()
			start, requests := processorTime(b), network.requests.Load()
			for b.Loop() {
				time.Sleep(time.Second)
			}
			b.ReportMetric(float64((processorTime(b)-start).Microseconds())/float64(b.N), "cpu-µs/s")
			b.ReportMetric(float64(network.requests.Load()-requests)/float64(b.N), "messages/s")
			snap := a.View().Load()
			if alive := snap.Count(view.StatusAlive); alive != members || snap.Confidence.Distrust() != "" || len(snap.Members[1].Registered) != 1 {
				b.Fatalf("%d members are alive, %+v, %+v", alive, snap.Confidence, snap.Members[1])
			}
		})
	}
}
