package simnet

import (
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

const (
	packetDepth = 1024                   // unread packets of an agent
	streamDepth = 128                    // connections that an agent has not accepted yet
	heldDepth   = 256                    // packets that wait for a frozen agent, in each direction
	rto         = 200 * time.Millisecond // until TCP first repeats a lost segment
)

// Options has the properties of a network.
type Options struct {
	Seed uint64
	// The latency of a packet is Delay plus a random time below Jitter.
	Delay, Jitter time.Duration
}

// Counters has statistics of a network.
type Counters struct {
	Packets, PacketBytes uint64 // sent, without headers
	Dials, StreamBytes   uint64
	Lost, Duplicated     uint64 // at random
	Cut                  uint64 // to another partition, or without a receiver
	Overflowed           uint64 // dropped because a queue was full
}

// Network connects endpoints. Safe for concurrent use.
type Network struct {
	opts Options

	mu        sync.Mutex
	rand      *rand.Rand
	endpoints map[netip.AddrPort]*Endpoint
	group     func(netip.AddrPort) int
	rejects   func(network string, from, to netip.AddrPort) bool
	drops     func(from, to netip.AddrPort) bool
	delayAt   map[netip.AddrPort]time.Duration
	lag       map[netip.AddrPort]time.Duration
	loss      float64
	lossAt    map[netip.AddrPort]float64
	duplicate float64
	frozen    map[netip.AddrPort]*freeze
	counters  Counters
}

// freeze holds the packets of a frozen address.
type freeze struct {
	end  time.Time
	held []func()
}

// New returns a network without endpoints.
func New(opts Options) *Network {
	return &Network{
		opts:      opts,
		rand:      rand.New(rand.NewPCG(opts.Seed, 0x73696d6e6574)), //nolint:gosec // for tests
		endpoints: map[netip.AddrPort]*Endpoint{},
		group:     func(netip.AddrPort) int { return 0 },
		rejects:   func(string, netip.AddrPort, netip.AddrPort) bool { return false },
		drops:     func(_, _ netip.AddrPort) bool { return false },
		delayAt:   map[netip.AddrPort]time.Duration{},
		lag:       map[netip.AddrPort]time.Duration{},
		lossAt:    map[netip.AddrPort]float64{},
		frozen:    map[netip.AddrPort]*freeze{},
	}
}

// Counters returns the statistics.
func (n *Network) Counters() Counters {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.counters
}

// Partition puts addresses into groups that cannot exchange packets.
func (n *Network) Partition(group func(netip.AddrPort) int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.group = group
}

// Reject sets a firewall that refuses new connections (network "tcp") and drops packets ("udp").
func (n *Network) Reject(rejects func(network string, from, to netip.AddrPort) bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.rejects = rejects
}

// Drop sets a firewall that discards packets and data of connections, also in one direction only.
func (n *Network) Drop(drops func(from, to netip.AddrPort) bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.drops = drops
}

// DelayAt adds latency to one address, in both directions. A connection carries 64 KiB in this time.
func (n *Network) DelayAt(addr netip.AddrPort, d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.delayAt[addr] = d
}

// Lag makes the agent at an address read packets and connections late, as on a busy host. The host
// still accepts connections at once.
func (n *Network) Lag(addr netip.AddrPort, d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.lag[addr] = d
}

// Loss sets the share of packets that are lost everywhere. Data of connections arrives later
// instead.
func (n *Network) Loss(share float64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.loss = share
}

// LossAt sets the share of packets that one address loses, in both directions.
func (n *Network) LossAt(addr netip.AddrPort, share float64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.lossAt[addr] = share
}

// Duplicate sets the share of packets that arrive twice.
func (n *Network) Duplicate(share float64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.duplicate = share
}

// Freeze delays all packets to and from an address for d.
func (n *Network) Freeze(addr netip.AddrPort, d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.frozen[addr] != nil {
		return
	}
	fr := &freeze{end: time.Now().Add(d)}
	n.frozen[addr] = fr
	time.AfterFunc(d, func() {
		n.mu.Lock()
		delete(n.frozen, addr)
		n.mu.Unlock()
		for _, f := range fr.held {
			f()
		}
	})
}

// afterFreeze runs f at once, or at the end of the address's freeze. If too many wait, f is
// dropped.
func (n *Network) afterFreeze(addr netip.AddrPort, f func()) {
	n.mu.Lock()
	fr := n.frozen[addr]
	switch {
	case fr == nil:
		n.mu.Unlock()
		f()
		return
	case len(fr.held) >= heldDepth:
		n.counters.Overflowed++
	default:
		fr.held = append(fr.held, f)
	}
	n.mu.Unlock()
}

// connected reports whether packets from a reach b. The caller holds the lock.
func (n *Network) connected(a, b netip.AddrPort) bool {
	return n.group(a) == n.group(b) && !n.drops(a, b)
}

// survivesLoss draws whether a packet escapes the random loss. The caller holds the lock.
func (n *Network) survivesLoss(a, b netip.AddrPort) bool {
	loss := max(n.loss, n.lossAt[a], n.lossAt[b])
	return loss == 0 || n.rand.Float64() >= loss
}

// delay returns the latency of a packet. The caller holds the lock.
func (n *Network) delay(a, b netip.AddrPort) time.Duration {
	d := n.opts.Delay + max(n.delayAt[a], n.delayAt[b])
	if n.opts.Jitter <= 0 {
		return d
	}
	return d + time.Duration(n.rand.Int64N(int64(n.opts.Jitter)))
}

// segmentDelay returns the latency of a part of a connection's data, including retransmissions and
// freezes, and whether it arrives at all.
func (n *Network) segmentDelay(a, b netip.AddrPort) (time.Duration, bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.connected(a, b) {
		return 0, false
	}
	d := n.delay(a, b)
	for again := rto; !n.survivesLoss(a, b) && again < time.Minute; again *= 2 {
		d += again
	}
	for _, addr := range []netip.AddrPort{a, b} {
		if fr := n.frozen[addr]; fr != nil {
			d = max(d, time.Until(fr.end))
		}
	}
	return d, true
}

// send schedules the arrival of a copy of a packet. It can be dropped by a partition, a firewall or
// random loss, and can arrive twice. A freeze of the sender or the receiver delays it.
func (n *Network) send(from, to netip.AddrPort, packet []byte) {
	packet = slices.Clone(packet)
	n.afterFreeze(from, func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.counters.Packets++
		n.counters.PacketBytes += uint64(len(packet))

		switch {
		case !n.connected(from, to), n.rejects("udp", from, to):
			n.counters.Cut++
			return
		case !n.survivesLoss(from, to):
			n.counters.Lost++
			return
		}

		arrive := func() { n.afterFreeze(to, func() { n.deliver(from, to, packet) }) }
		if n.duplicate > 0 && n.rand.Float64() < n.duplicate {
			n.counters.Duplicated++
			time.AfterFunc(n.delay(from, to)+n.lag[to], arrive)
		}
		time.AfterFunc(n.delay(from, to)+n.lag[to], arrive)
	})
}

func (n *Network) deliver(from, to netip.AddrPort, packet []byte) {
	n.mu.Lock()
	defer n.mu.Unlock()
	e := n.endpoints[to]
	if e == nil || !n.connected(from, to) {
		n.counters.Cut++
		return
	}

	now := time.Now()
	e.heard.Store(&now)
	select {
	case e.packets <- &memberlist.Packet{Buf: slices.Clone(packet), From: net.UDPAddrFromAddrPort(from), Timestamp: now}:
	default:
		n.counters.Overflowed++
	}
}
