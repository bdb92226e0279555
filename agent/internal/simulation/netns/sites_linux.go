package netns

import (
	"slices"
	"sync/atomic"
	"time"
)

// wanQueue is the number of packets that can be between sites. Further ones are dropped.
const wanQueue = 1 << 14

// wan connects sites. The switch delays the packets itself, because not every kernel has netem.
type wan struct {
	size   int
	delay  time.Duration
	cut    atomic.Int64 // 1 + the site that has no connection; 0 if there is none
	queue  chan delayed
	closed chan struct{}
}

type delayed struct {
	to     int
	due    time.Time
	packet []byte
}

// Sites divides the hosts into sites of the same size, in their order. A packet to another site takes
// half of roundTrip. Call it at most once.
func (n *Net) Sites(size int, roundTrip time.Duration) {
	w := &wan{size: size, delay: roundTrip / 2, queue: make(chan delayed, wanQueue), closed: make(chan struct{})}
	n.wan.Store(w)
	n.running.Go(func() {
		for {
			select {
			case d := <-w.queue:
				time.Sleep(time.Until(d.due))
				n.deliver(d.to, d.packet)
			case <-w.closed:
				return
			}
		}
	})
}

// Cut drops all packets between a site and the others. -1 restores its connection. It requires Sites.
func (n *Net) Cut(site int) { n.wan.Load().cut.Store(int64(site) + 1) }

// Traffic returns the bytes, with IP headers, that a host has sent in its site, and that it has
// exchanged with other sites in both directions.
func (n *Net) Traffic(i int) (local, remote uint64) {
	return n.hosts[i].local.Load(), n.hosts[i].remote.Load()
}

// crossSites reports whether a packet is for another site. If so, it sends or drops it.
func (n *Net) crossSites(from, to int, packet []byte) bool {
	w := n.wan.Load()
	if w == nil || from/w.size == to/w.size {
		return false
	}
	if cut := int(w.cut.Load()) - 1; from/w.size == cut || to/w.size == cut {
		n.lost.Add(1)
		return true
	}

	n.hosts[from].remote.Add(uint64(len(packet)))
	n.hosts[to].remote.Add(uint64(len(packet)))
	select {
	case w.queue <- delayed{to, time.Now().Add(w.delay), slices.Clone(packet)}:
	default:
		// The queue is full, so the packet is dropped.
	}
	return true
}
