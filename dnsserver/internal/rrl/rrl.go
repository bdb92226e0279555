// Package rrl is response rate limiting: it limits the UDP replies per second to each client
// network. Without it, attackers could flood victims with replies by spoofing their addresses, and
// one busy client could use the whole capacity. As in BIND, replies are counted by client network
// and kind of reply. A share of the replies over the limit is sent empty and truncated ("slip"), so
// that real clients in such a network retry over TCP.
//
// Its memory is limited. Decide locks only for sampled replies, and does no I/O.
package rrl

import (
	"math/bits"
	"math/rand/v2"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"
)

// Kind is a kind of reply. Each has its own limit, so that a flood of one does not block the
// others.
type Kind uint8

// The kinds.
const (
	Answer   Kind = iota // records
	NoData               // no records of that type
	NXDomain             // the name does not exist
	Error                // everything else
)

// Action is what to do with a reply.
type Action uint8

// The actions.
const (
	Send Action = iota
	Slip        // send it empty and truncated
	Drop
)

// Config describes a Limiter.
type Config struct {
	// Rate is the maximum number of replies of one kind to a network per second, also in one burst.
	// At least 1.
	Rate int
	// Slip: on average, one in Slip replies over the rate is sent empty and truncated; 0 means none.
	Slip int
	// Exempt lists networks without a limit.
	Exempt []netip.Prefix
}

// Prefix lengths of client networks. Providers usually give a customer one such network.
const (
	bits4 = 24
	bits6 = 56
)

// mark6 is the bit that distinguishes IPv6 networks from IPv4 networks in their uint64 form.
const mark6 = 1 << bits6

// rowSize is the number of counters in each row, a power of two; both rows take 1 MiB. Networks can
// share a counter by chance, but rarely both counters: 1000 networks over their limit affect one in
// 4000 of the others.
const rowSize = 1 << 16

// Limiter counts replies. It is safe for concurrent use. A nil Limiter has no limits.
type Limiter struct {
	interval int64 // ns between replies at the rate
	burst    int64 // ns that a counter may be ahead of the present time
	slip     uint32
	exempt4  []prefix4
	exempt6  []netip.Prefix
	seed     [2]uint64 // random, so that clients cannot predict shared counters
	// A counter is the "theoretical arrival time" in ns of the generic cell rate algorithm: when
	// all replies so far would have been sent at the rate.
	// The rows are allocated on first use: most agents have only exempt clients, and the garbage
	// collector lets the heap grow in proportion even to memory that is never touched.
	rows     *[2][rowSize]atomic.Int64
	allocate sync.Once

	// OverLimit has the networks over their limit, with the replies above it. Unlimited has the
	// clients without a limit (a /64 for IPv6).
	OverLimit, Unlimited Samples
}

// One in sampleRate replies is sampled, for at most maxSampled networks.
const (
	sampleRate = 64
	maxSampled = 256
)

// Samples estimates the number of replies to each network.
type Samples struct {
	mu     sync.Mutex
	counts map[netip.Prefix]int
}

func (s *Samples) add(network netip.Prefix) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.counts == nil {
		s.counts = map[netip.Prefix]int{}
	}
	if _, known := s.counts[network]; known || len(s.counts) < maxSampled {
		s.counts[network] += sampleRate
	}
}

// Take returns the estimates since the last call.
func (s *Samples) Take() map[netip.Prefix]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	counts := s.counts
	s.counts = nil
	return counts
}

// prefix4 is an IPv4 network in the form that is fastest to compare.
type prefix4 struct{ addr, mask uint32 }

// New returns a Limiter.
func New(cfg Config) *Limiter {
	l := &Limiter{
		interval: int64(time.Second) / int64(max(cfg.Rate, 1)),
		slip:     uint32(max(cfg.Slip, 0)),
		seed:     [2]uint64{rand.Uint64(), rand.Uint64()},
	}
	l.burst = int64(time.Second) - l.interval
	for _, p := range cfg.Exempt {
		if p.Addr().Is4() {
			mask := uint32(0xffffffff << (32 - p.Bits()) & 0xffffffff)
			l.exempt4 = append(l.exempt4, prefix4{ipv4Number(p.Addr()) & mask, mask})
		} else {
			l.exempt6 = append(l.exempt6, p.Masked())
		}
	}
	return l
}

// ipv4Number returns an IPv4 address as a number.
func ipv4Number(addr netip.Addr) uint32 {
	a := addr.As4()
	return uint32(a[0])<<24 | uint32(a[1])<<16 | uint32(a[2])<<8 | uint32(a[3])
}

// Decide counts a reply to an address and returns what to do with it. now is the time since any
// fixed point and must not jump.
func (l *Limiter) Decide(addr netip.Addr, kind Kind, now time.Duration) Action {
	if l == nil {
		return Send
	}

	// Exempt clients pass. For all others, turn the client's network into a number.
	var network uint64
	addr = addr.Unmap()
	if addr.Is4() {
		a := ipv4Number(addr)
		for _, p := range l.exempt4 {
			if a&p.mask == p.addr {
				l.sampleUnlimited(addr)
				return Send
			}
		}
		network = uint64(a >> (32 - bits4))
	} else {
		for _, p := range l.exempt6 {
			if p.Contains(addr) {
				l.sampleUnlimited(addr)
				return Send
			}
		}
		a := addr.As16()
		for _, b := range a[:bits6/8] {
			network = network<<8 | uint64(b)
		}
		network |= mark6
	}

	l.allocate.Do(func() { l.rows = new([2][rowSize]atomic.Int64) })

	// Hash the network and the kind to one counter in each row.
	multiplier := (l.seed[1] ^ (uint64(kind) << 56)) | 1
	high, low := bits.Mul64(network^l.seed[0], multiplier)
	high, low = bits.Mul64(high^low, 0x9e3779b97f4a7c15) // after one round, adjacent networks collide in runs
	hash := high ^ low
	places := [2]uint64{hash % rowSize, (hash >> 32) % rowSize}

	// Each counter is a time. A reply moves it one interval into the future, and is allowed while the
	// counter is at most l.burst ahead of now. It is enough that one of the two counters allows the
	// reply, because the other may be shared with a busy network.
	pass := false
	for i, place := range places {
		counter := &l.rows[i][place]
		for { // repeats if another goroutine has changed the counter
			was := counter.Load()
			base := max(was, int64(now))
			if base-int64(now) > l.burst {
				break // too far ahead of the present: over the limit
			}
			if counter.CompareAndSwap(was, base+l.interval) {
				pass = true
				break
			}
		}
	}
	if pass {
		return Send
	}

	// The reply is over the limit. The flood filter learns of such networks from samples.
	if rand.Uint32N(sampleRate) == 0 {
		l.OverLimit.add(prefix(network))
	}
	if l.slip > 0 && rand.Uint32N(l.slip) == 0 {
		return Slip
	}
	return Drop
}

// sampleUnlimited counts one in sampleRate replies to a client without a limit.
func (l *Limiter) sampleUnlimited(addr netip.Addr) {
	if rand.Uint32N(sampleRate) != 0 {
		return
	}
	if addr == localhost4 || addr == localhost6 {
		return // all programs of this host share the address
	}
	p, _ := addr.WithZone("").Prefix(min(addr.BitLen(), 64)) // one host can use a whole /64; cannot fail
	l.Unlimited.add(p)
}

var (
	localhost4 = netip.AddrFrom4([4]byte{127, 0, 0, 1})
	localhost6 = netip.IPv6Loopback()
)

// prefix converts a network from the number that Decide uses.
func prefix(network uint64) netip.Prefix {
	if network&mark6 == 0 {
		return netip.PrefixFrom(netip.AddrFrom4([4]byte{byte(network >> 16), byte(network >> 8), byte(network)}), bits4)
	}
	var a [16]byte
	for i := range bits6 / 8 {
		a[i] = byte(network >> (bits6 - 8 - 8*i))
	}
	return netip.PrefixFrom(netip.AddrFrom16(a), bits6)
}
