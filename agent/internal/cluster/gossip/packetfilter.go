package gossip

import (
	"bytes"
	"errors"
	"maps"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/gossip/gossip/agent/internal/cluster/state"
)

// Every packet, even a probe, can carry members, and memberlist adds any member that it hears of. So
// one packet between two clusters merges them. The packet filter holds packets until the other side
// is verified (contact.go):
//
//   - packets from an address that no member has;
//   - packets to a member that failed or left, because its address may have been reused;
//   - packets to all members after a pause or isolation, because this agent may have missed a leave.

const (
	// staleProbes is the number of probe intervals after which an address may have a new owner.
	staleProbes = 3
	// introduceWait is the time in which gossip usually names a new member that has sent a packet.
	introduceWait = 50 * time.Millisecond
	// strangerPeriod is how long the packets of another cluster are dropped without a new check.
	strangerPeriod = 5 * time.Second
	maxChecks      = 16        // at the same time
	maxHeldBytes   = 256 << 10 // for each check
	maxFormer      = 4096      // addresses without a live member
)

// address is what the packet filter knows of an address.
type address struct {
	member     string    // the live member that has it, if any
	former     string    // the last member that had it
	staleAt    time.Time // from then on it must be verified before sending; zero means never
	rejectedAt time.Time // when an agent of another cluster last answered; zero if it is not one
	checkedAt  time.Time // when the last check for sending began
}

// held are the packets that wait for the check of an address.
type held struct {
	in    []*memberlist.Packet
	out   [][]byte
	bytes int
}

// packetFilter decides which packets pass. A nil one passes all. Safe for concurrent use.
type packetFilter struct {
	ml       *memberlist.Config // for the timing
	spawn    func(func()) bool
	verify   func(name string, addr netip.AddrPort, dialTimeout time.Duration) error
	deliver  func(*memberlist.Packet)
	write    func(packet []byte, to netip.AddrPort)
	slowdown func() int
	pace     func() int    // the factor for the probe interval
	turn     chan struct{} // capacity 1; see check

	mu      sync.Mutex
	addrs   map[netip.AddrPort]*address
	held    map[netip.AddrPort]*held
	members int       // addresses of live members
	heard   time.Time // when the last packet of the cluster arrived
	silent  bool      // the members were marked as stale since then
}

func (g *Gossip) newPacketFilter() *packetFilter {
	if g.cfg.Recognize == nil {
		return nil
	}
	return &packetFilter{
		ml:       g.ml,
		spawn:    g.spawn,
		verify:   g.verify,
		slowdown: g.Slowdown,
		pace:     g.starvation.pace,
		turn:     make(chan struct{}, 1),
		deliver:  func(p *memberlist.Packet) { g.filter.deliver(p) },
		write:    func(p []byte, to netip.AddrPort) { _, _ = g.filter.Transport.WriteTo(p, to.String()) },
		addrs:    map[netip.AddrPort]*address{},
		held:     map[netip.AddrPort]*held{},
	}
}

func unmapped(a netip.AddrPort) netip.AddrPort {
	return netip.AddrPortFrom(a.Addr().Unmap().WithZone(""), a.Port())
}

func nodeAddr(n state.Node) netip.AddrPort { return unmapped(netip.AddrPortFrom(n.Addr, n.Port)) }

func (t *packetFilter) staleAfter() time.Duration { return staleProbes * t.ml.ProbeInterval }

// entry returns the record of an address, and creates it if needed. The caller holds mu.
func (t *packetFilter) entry(addr netip.AddrPort) *address {
	a := t.addrs[addr]
	if a == nil {
		if len(t.addrs)-t.members >= maxFormer {
			maps.DeleteFunc(t.addrs, func(_ netip.AddrPort, a *address) bool { return a.member == "" })
		}
		a = &address{}
		t.addrs[addr] = a
	}
	return a
}

// checkSilence marks all members as stale if no packet has arrived for a while. The caller holds mu.
func (t *packetFilter) checkSilence(now time.Time) {
	if t.silent || now.Sub(t.heard) < time.Duration(t.pace())*t.staleAfter() {
		return
	}
	t.silent = true
	for _, a := range t.addrs {
		if a.staleAt.IsZero() || a.staleAt.After(now) {
			a.staleAt = now
		}
	}
}

// join records the address of a live member, and releases the packets that wait for it. The exception
// is a stale address, which must be verified before packets go there. It stays stale, because the
// report of the join may be outdated.
func (t *packetFilter) join(n state.Node) {
	if t == nil || n.Name == t.ml.Name {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()

	// An agent without members expects no packets. So it measures silence from its first member on.
	now := time.Now()
	if t.members == 0 {
		t.restartSilence(now)
	}

	a := t.entry(nodeAddr(n))
	if a.member == "" {
		t.members++
	}
	a.member = n.Name
	a.former = n.Name
	a.rejectedAt = time.Time{}
	a.checkedAt = time.Time{}
	if a.staleAt.IsZero() {
		t.release(nodeAddr(n))
	}
}

// restartSilence resets the time without packets to zero. If that time was already too long, the
// addresses that are known so far still become stale. The caller holds mu.
func (t *packetFilter) restartSilence(now time.Time) {
	t.checkSilence(now)
	t.heard = now
	t.silent = false
}

// leave notes a member that failed or left. For a moment it can still be reached, to refute that.
func (t *packetFilter) leave(n state.Node) {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if a := t.addrs[nodeAddr(n)]; a != nil && a.member == n.Name {
		t.members--
		a.member = ""
		if a.staleAt.IsZero() {
			a.staleAt = time.Now().Add(t.staleAfter())
		}
	}
}

// Admit lets packets pass to a member whose join the agent has accepted.
func (g *Gossip) Admit(addr netip.AddrPort) { g.packetFilter.accept(addr, nil) }

// accept opens the packet filter for an address, and for the members that its agent lists as alive.
func (t *packetFilter) accept(addr netip.AddrPort, alive []state.Node) {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()

	a := t.entry(unmapped(addr))
	a.staleAt = time.Time{}
	a.rejectedAt = time.Time{}
	t.release(unmapped(addr))

	// The verified agent vouches for its members. This agent accepts each of their addresses if it is
	// new, or if it belongs to the same member here and was not rejected.
	for _, n := range alive {
		known := t.addrs[nodeAddr(n)]
		if known == nil || (known.member == n.Name && known.rejectedAt.IsZero()) {
			t.entry(nodeAddr(n)).staleAt = time.Time{}
			t.release(nodeAddr(n))
		}
	}
}

// release passes on the packets that wait for an address. The caller holds mu.
func (t *packetFilter) release(addr netip.AddrPort) {
	h := t.held[addr]
	if h == nil || h.bytes == 0 {
		return
	}
	in := h.in
	out := h.out
	*h = held{}
	t.spawn(func() {
		for _, p := range out {
			t.write(p, addr)
		}
		for _, p := range in {
			t.deliver(p)
		}
	})
}

// reject drops the packets of an address. It returns the live member that had it, if any, and
// whether the address was not rejected before.
func (t *packetFilter) reject(addr netip.AddrPort) (member string, first bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.entry(unmapped(addr))
	first = a.rejectedAt.IsZero()
	a.rejectedAt = time.Now()
	a.staleAt = a.rejectedAt
	return a.member, first
}

// isRecent reports whether an address belongs to a live member, and is not stale.
func (t *packetFilter) isRecent(addr netip.AddrPort) bool {
	if t == nil {
		return true
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.checkSilence(time.Now())
	a := t.addrs[unmapped(addr)]
	return a != nil && a.member != "" && a.staleAt.IsZero()
}

// isAccepted reports whether an address needs no check.
func (t *packetFilter) isAccepted(addr netip.AddrPort) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.checkSilence(time.Now())
	a := t.addrs[addr]
	return a != nil && a.staleAt.IsZero()
}

// passesFrom reports whether packets from an address pass without a check.
func (t *packetFilter) passesFrom(from netip.AddrPort) bool {
	if t == nil {
		return true
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.open(unmapped(from), time.Now())
}

// open reports whether a received packet passes, because its sender is known and not rejected. It
// then also records the packet as a sign of life. The caller holds mu.
func (t *packetFilter) open(from netip.AddrPort, now time.Time) bool {
	a := t.addrs[from]
	if a == nil || !a.rejectedAt.IsZero() {
		return false
	}

	t.checkSilence(now)
	t.heard = now
	t.silent = false

	// Only agents of this cluster send without being asked, so a packet verifies a stale address.
	// The first packets after a pause do not count, because they may be old.
	if !a.staleAt.IsZero() && now.Sub(a.staleAt) > t.ml.ProbeTimeout {
		a.staleAt = time.Time{}
		t.release(from)
	}
	return true
}

// receive reports whether a received packet passes now. Otherwise it is held while its sender is
// verified, or dropped.
func (t *packetFilter) receive(p *memberlist.Packet) bool {
	udp, ok := p.From.(*net.UDPAddr)
	if t == nil || !ok {
		return true
	}
	from := unmapped(udp.AddrPort())
	now := time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()

	if t.open(from, now) {
		return true
	}

	a := t.addrs[from]
	if a != nil && now.Sub(a.rejectedAt) < strangerPeriod { // recently found to be of another cluster
		return false
	}
	h := t.hold(from, func() { t.checkSender(from) })
	if h == nil {
		// Too many checks are running, as when many members join at once. An unknown sender then
		// passes, but a rejected one does not.
		return a == nil
	}
	if h.bytes < maxHeldBytes {
		h.in = append(h.in, p)
		h.bytes += len(p.Buf) + 1 // an empty packet counts too
	}
	return false
}

// checkSender verifies an unknown sender. If that is not possible, as behind NAT, its later packets
// pass. Those so far do not: they may be the last ones of an agent of another cluster.
func (t *packetFilter) checkSender(from netip.AddrPort) {
	time.Sleep(introduceWait)
	if err := t.check("", from, t.ml.ProbeTimeout); err == nil || errors.Is(err, errUndecided) {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.entry(from) // a known address passes, unless the check has rejected it
}

var errUndecided = errors.New("the address cannot be verified yet")

// check verifies an address, unless it has been accepted meanwhile. Each check reads a whole state,
// and often the first one, or gossip, makes the others unnecessary. So a starved agent runs one at
// a time, and returns errUndecided for a check that would wait too long.
func (t *packetFilter) check(name string, addr netip.AddrPort, dialTimeout time.Duration) error {
	if slowdown := t.slowdown(); slowdown > 1 {
		select {
		case t.turn <- struct{}{}:
			defer func() { <-t.turn }()
		case <-time.After(time.Duration(slowdown) * t.ml.ProbeInterval):
			return errUndecided
		}
		dialTimeout *= time.Duration(slowdown)
	}

	if t.isAccepted(addr) {
		t.accept(addr, nil)
		return nil
	}
	return t.verify(name, addr, dialTimeout)
}

// send reports whether a packet may be sent now. A packet to a stale address is held while the
// address is verified, or dropped.
func (t *packetFilter) send(packet []byte, addr string) bool {
	to, err := netip.ParseAddrPort(addr)
	if t == nil || err != nil {
		return true
	}

	to = unmapped(to)
	now := time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.checkSilence(now)
	a := t.addrs[to]
	if a == nil || a.staleAt.IsZero() || now.Before(a.staleAt) {
		return true
	}

	// Start a check, unless one is running, has just been tried, or has recently found another
	// cluster.
	h := t.held[to]
	name := a.former
	mayCheck := now.Sub(a.checkedAt) >= t.ml.ProbeInterval && now.Sub(a.rejectedAt) >= strangerPeriod
	if h == nil && mayCheck {
		h = t.hold(to, func() { _ = t.check(name, to, t.ml.ProbeInterval) })
		if h != nil {
			a.checkedAt = now
		}
	}

	if h != nil && h.bytes < maxHeldBytes {
		h.out = append(h.out, bytes.Clone(packet))
		h.bytes += len(packet)
	}
	return false
}

// hold returns the queue of an address, and starts check if there is none. Packets that are still
// there after the check are dropped. It returns nil if too many checks run. The caller holds mu.
func (t *packetFilter) hold(addr netip.AddrPort, check func()) *held {
	if h := t.held[addr]; h != nil || len(t.held) >= maxChecks {
		return h
	}
	t.held[addr] = &held{}
	t.spawn(func() {
		check()
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.held, addr)
	})
	return t.held[addr]
}
