package zone

import (
	"fmt"
	"net/netip"
	"slices"
	"sort"
	"strconv"
	"strings"
)

// maxReverse limits the number of reverse zones. One network makes at most 128.
const maxReverse = 1024

// reverseZones returns the empty reverse zones for networks, sorted by key. Networks inside others
// are ignored.
func reverseZones(cfg *settings, networks []netip.Prefix, serial uint32) ([]*Zone, error) {
	var clean []netip.Prefix
	for _, p := range networks {
		if !p.IsValid() {
			return nil, fmt.Errorf("reverse network %v is not valid", p)
		}
		clean = append(clean, netip.PrefixFrom(p.Addr().WithZone(""), p.Bits()).Masked())
	}

	// Larger networks first, so that networks inside them are found.
	sort.Slice(clean, func(i, j int) bool { return clean[i].Bits() < clean[j].Bits() })
	var zones []*Zone
	var kept []netip.Prefix
	for _, p := range clean {
		if slices.ContainsFunc(kept, func(k netip.Prefix) bool { return k.Overlaps(p) }) {
			continue
		}
		kept = append(kept, p)

		for _, name := range reverseOrigins(p) {
			o, err := newOrigin(name)
			if err != nil {
				return nil, err
			}
			if strings.HasPrefix(o.key, cfg.origin.key) || strings.HasPrefix(cfg.origin.key, o.key) {
				return nil, fmt.Errorf("reverse network %v: its zone %s and the zone itself overlap", p, name)
			}
			zones = append(zones, &Zone{cfg: cfg, origin: o, serial: serial})
		}
		if len(zones) > maxReverse {
			return nil, fmt.Errorf("the reverse networks make more than %d zones; "+
				"list wider ones that end at whole octets (IPv4) or nibbles (IPv6)", maxReverse)
		}
	}

	slices.SortFunc(zones, func(a, b *Zone) int { return strings.Compare(a.origin.key, b.origin.key) })
	return zones, nil
}

// reverseOrigins returns the names of the reverse zones that cover exactly this network. A network
// that does not end at a whole octet (IPv4) or nibble (IPv6) needs up to 128 zones. For example,
// 10.0.0.0/15 needs 0.10.in-addr.arpa and 1.10.in-addr.arpa.
func reverseOrigins(p netip.Prefix) []string {
	// Each label of a reverse name is one digit: an octet for IPv4, a nibble for IPv6.
	digitBits := 8
	if p.Addr().Is6() {
		digitBits = 4
	}
	digits := (p.Bits() + digitBits - 1) / digitBits
	spare := digits*digitBits - p.Bits() // bits of the last digit that the network leaves open

	// There is one zone for each value of the spare bits. Put the value into the address, and take
	// the reverse name of that address without the digits of the host.
	octets := p.Addr().AsSlice()
	var names []string
	for i := range 1 << spare {
		at := slices.Clone(octets)
		if digits > 0 {
			last := digits*digitBits - 1 // position of the last digit's lowest bit
			at[last/8] |= byte(i << (7 - last%8))
		}
		addr, _ := netip.AddrFromSlice(at)
		labels := strings.Split(ReverseName(addr), ".")
		hostDigits := len(octets)*8/digitBits - digits // they come first in the name
		names = append(names, strings.Join(labels[hostDigits:], "."))
	}
	return names
}

// ReverseName returns the name of an address's PTR record (RFC 1035 section 3.5, RFC 3596 section
// 2.5) with the last dot.
func ReverseName(addr netip.Addr) string {
	addr = addr.Unmap()
	octets := addr.AsSlice()
	var b strings.Builder
	for i := len(octets) - 1; i >= 0; i-- {
		if addr.Is4() {
			b.WriteString(strconv.Itoa(int(octets[i])) + ".")
		} else {
			b.Write([]byte{hexDigits[octets[i]&15], '.', hexDigits[octets[i]>>4], '.'})
		}
	}
	if addr.Is4() {
		return b.String() + "in-addr.arpa."
	}
	return b.String() + "ip6.arpa."
}

// pointer locates the PTR record of an address.
type pointer struct {
	zone int    // index in Zone.reverse
	key  string // relative to the zone's origin
}

// pointers returns the locations of the PTR records for a host.
func (z *Zone) pointers(h *Host) []pointer {
	if len(z.reverse) == 0 || h.Name == "" {
		return nil
	}

	var out []pointer
	for _, addrs := range [][]netip.Addr{h.A.Addrs, h.AAAA.Addrs} {
		for _, a := range addrs {
			wire, err := ParseName(ReverseName(a))
			if err != nil {
				continue
			}
			var buf [maxName]byte
			k, _ := parseKey(wire, &buf)
			in := z.zoneFor(k)
			if in == nil || in == z {
				continue // no reverse zone has the address
			}
			out = append(out, pointer{zone: slices.Index(z.reverse, in), key: string(k[len(in.origin.key):])})
		}
	}
	return out
}
