// Package floodfilter plans packet filters against floods. Rate limiting alone does not protect the
// socket queues: if packets arrive faster than the server reads them, the kernel drops packets of
// all clients. So the kernel drops most packets of flooding networks before they are queued. If
// queues overflow because of clients without a rate limit, such as private networks, these get
// equal shares of the capacity.
//
// The package does no I/O: Planner selects the networks, and Program compiles the filters to
// classic BPF.
package floodfilter

import (
	"cmp"
	"encoding/binary"
	"net/netip"
	"slices"
	"sort"
	"time"

	"golang.org/x/net/bpf"
)

// Values of Filter.Pass.
const (
	PassAll = 256
	// PassFlood is for a network over its rate limit: enough to detect the end of the flood, and
	// for real clients to get through with retries.
	PassFlood = 32
)

const (
	// minFloodRate is the packets per second from which a client or network can overload the
	// queues.
	minFloodRate = 1000
	// filterTime is how long a filter stays after the last sign of a flood.
	filterTime = 2 * time.Second
	// maxNetworks limits the filters, as each costs time for every packet.
	maxNetworks = 32
	// maxLoad is the share of the capacity that all packets together may use, so that queues do not
	// fill.
	maxLoad = 0.8
)

// Filter drops packets of a network at random. On average, Pass of every PassAll packets pass.
type Filter struct {
	Network netip.Prefix
	Pass    int
}

// Sample has the measurements of one interval.
type Sample struct {
	Interval  time.Duration
	OverLimit map[netip.Prefix]int // packets above the rate limit, by network
	Unlimited map[netip.Prefix]int // packets of clients without a rate limit
	Read      int                  // packets that the server read
	Lost      int                  // packets that the kernel dropped
}

// Planner decides which networks to filter. It is used by one goroutine.
type Planner struct {
	filters map[netip.Prefix]*filter
}

type filter struct {
	pass    int
	allowed float64 // packets per second for a client without a rate limit; 0 for other networks
	until   time.Time
}

// Step returns the filters to use after this sample, in order, and whether they changed.
func (p *Planner) Step(now time.Time, sample Sample) (filters []Filter, changed bool) {
	if p.filters == nil {
		p.filters = map[netip.Prefix]*filter{}
	}
	changed = p.expireFilters(now, sample)

	// New filters are needed only while the kernel drops packets.
	if sample.Lost > 0 {
		for network, n := range sample.OverLimit {
			if p.filters[network] == nil && sample.rate(n) >= minFloodRate && len(p.filters) < maxNetworks {
				p.filters[network] = &filter{pass: PassFlood, until: now.Add(filterTime)}
				changed = true
			}
		}
		if p.shareCapacity(now, sample) {
			changed = true
		}
	}

	for network, f := range p.filters {
		filters = append(filters, Filter{network, f.pass})
	}
	sort.Slice(filters, func(i, j int) bool { return filters[i].Network.Addr().Less(filters[j].Network.Addr()) })
	return filters, changed
}

// rate converts a number of packets in the sample to packets per second.
func (s Sample) rate(packets int) float64 { return float64(packets) / s.Interval.Seconds() }

// expireFilters extends the filters whose flood goes on, and removes those whose time is over. It
// reports whether it has removed any.
func (p *Planner) expireFilters(now time.Time, sample Sample) (removed bool) {
	for network, f := range p.filters {
		passing := sample.rate(sample.OverLimit[network])
		limit := float64(minFloodRate)
		if f.allowed > 0 { // the filter holds a client without a rate limit to its fair share
			passing = sample.rate(sample.Unlimited[network])
			limit = f.allowed
		}

		// The sample counts only what the filter lets through, which is f.pass of PassAll packets.
		arriving := passing * PassAll / float64(f.pass)
		switch {
		case arriving >= limit:
			f.until = now.Add(filterTime)
		case now.After(f.until):
			delete(p.filters, network)
			removed = true
		}
	}
	return removed
}

// shareCapacity gives clients without a rate limit equal shares of the capacity (max-min fairness).
// Clients that use less than their share lose nothing. It reports whether there are new filters.
func (p *Planner) shareCapacity(now time.Time, sample Sample) (changed bool) {
	type client struct {
		network netip.Prefix
		rate    float64 // packets per second that arrive
	}

	// The kernel drops packets of all clients in proportion to what arrives. So one factor converts
	// the packets that were read from a client to the packets per second that it sends.
	countToRate := float64(sample.Read+sample.Lost) / float64(max(sample.Read, 1)) / sample.Interval.Seconds()
	free := maxLoad * float64(sample.Read) / sample.Interval.Seconds() // packets per second to share out
	var clients []client
	for network, n := range sample.Unlimited {
		if p.filters[network] != nil {
			return false // the filters already balance the load
		}
		clients = append(clients, client{network, float64(n) * countToRate})
	}

	// Start with the slowest client, so that the others divide what it leaves of its share.
	slices.SortFunc(clients, func(a, b client) int {
		return cmp.Or(cmp.Compare(a.rate, b.rate), a.network.Addr().Compare(b.network.Addr()))
	})
	for i, c := range clients {
		allowed := free / float64(len(clients)-i)
		if c.rate <= allowed || c.rate < minFloodRate {
			free = max(0, free-c.rate)
			continue
		}
		if len(p.filters) < maxNetworks {
			p.filters[c.network] = &filter{
				pass:    max(1, int(PassAll*allowed/c.rate)),
				allowed: max(1, allowed),
				until:   now.Add(filterTime),
			}
			changed = true
		}
		free -= allowed
	}
	return changed
}

// Offsets in the IP header. In a filter of a UDP socket the header starts at netOffset.
const (
	netOffset = 0xfff00000 // SKF_NET_OFF
	source4   = 12
	source6   = 8
	allBits   = 0xffffffff
)

// Program compiles the filters to classic BPF for the kernel. Each filter becomes a comparison of
// the source address with its network, followed by instructions that drop or pass the packet.
// Packets that match no filter pass.
func Program(filters []Filter) ([]bpf.RawInstruction, error) {
	var v4, v6 []bpf.Instruction
	for _, f := range filters {
		n := f.Network
		drop := dropInstructions(f.Pass)
		if n.Addr().Is4() {
			a := n.Addr().As4()
			v4 = append(v4,
				bpf.LoadAbsolute{Off: netOffset + source4, Size: 4},
				bpf.ALUOpConstant{Op: bpf.ALUOpAnd, Val: mask(n.Bits())},
				bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: binary.BigEndian.Uint32(a[:]), SkipTrue: uint8(len(drop))})
			v4 = append(v4, drop...)
			continue
		}

		// IPv6 networks have 32 to 64 bits, which take two comparisons.
		a := n.Addr().As16()
		v6 = append(v6,
			bpf.LoadAbsolute{Off: netOffset + source6, Size: 4},
			bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: binary.BigEndian.Uint32(a[:]), SkipTrue: uint8(3 + len(drop))},
			bpf.LoadAbsolute{Off: netOffset + source6 + 4, Size: 4},
			bpf.ALUOpConstant{Op: bpf.ALUOpAnd, Val: mask(n.Bits() - 32)},
			bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: binary.BigEndian.Uint32(a[4:]), SkipTrue: uint8(len(drop))})
		v6 = append(v6, drop...)
	}

	// Read the IP version from the first four bits, and jump to the filters for that version.
	pass := bpf.RetConstant{Val: allBits}
	program := []bpf.Instruction{
		bpf.LoadAbsolute{Off: netOffset, Size: 1},
		bpf.ALUOpConstant{Op: bpf.ALUOpShiftRight, Val: 4},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: 4, SkipTrue: 1},
		bpf.Jump{Skip: uint32(len(v4) + 1)},
	}
	program = append(program, v4...)
	program = append(program, pass)
	program = append(program, v6...)
	program = append(program, pass)
	return bpf.Assemble(program)
}

// dropInstructions returns instructions that accept a packet with the probability pass/PassAll.
func dropInstructions(pass int) []bpf.Instruction {
	return []bpf.Instruction{
		bpf.LoadExtension{Num: bpf.ExtRand},
		bpf.ALUOpConstant{Op: bpf.ALUOpMod, Val: PassAll},
		bpf.JumpIf{Cond: bpf.JumpLessThan, Val: uint32(pass), SkipTrue: 1},
		bpf.RetConstant{Val: 0},
		bpf.RetConstant{Val: allBits},
	}
}

// mask returns a word with the first bits set.
func mask(bits int) uint32 { return uint32(uint64(allBits) << (32 - bits)) }
