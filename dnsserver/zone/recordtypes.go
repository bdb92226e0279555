package zone

import (
	"net/netip"
	"slices"
)

// An answer can be empty while other instances of the name work: for example AAAA, if the only
// instance with an IPv6 address has failed. Clients must not cache that answer. So a group counts
// the types of records that its instances would have if they got traffic. Unused backups count too:
// a client that has cached their empty answer would miss the failover.

// instanceTypes are the types of the records of an instance.
var instanceTypes = [...]Type{TypeA, TypeAAAA, TypeSRV}

// typeSet has a bit for each of instanceTypes.
type typeSet uint8

const (
	hasA typeSet = 1 << iota
	hasAAAA
	hasSRV
)

// addrTypes returns the types of the records for addresses.
func addrTypes(addrs ...netip.Addr) (types typeSet) {
	for _, addr := range addrs {
		switch {
		case addr.Unmap().Is4():
			types |= hasA
		case addr.Is6():
			types |= hasAAAA
		}
	}
	return types
}

// serviceTypes returns the types of the records that one of the member's instances has while it gets
// traffic.
func (n *node) serviceTypes(s *Service) (types typeSet) {
	if s.Port != 0 {
		types = hasSRV
	}
	if s.Address == "" {
		return types | addrTypes(n.addrs...)
	}
	if addr, err := netip.ParseAddr(s.Address); err == nil {
		return types | addrTypes(addr)
	}
	return types | addrTypes(s.Resolved...)
}

// typeCounts has the number of instances for each of instanceTypes.
type typeCounts [len(instanceTypes)]int32

// add adds n to the counts for each instance of a member. The entry may be nil.
func (c *typeCounts) add(p *entry, n int32) {
	if p == nil {
		return
	}
	for _, inst := range p.instances {
		for bit := range c {
			if inst.types&(1<<bit) != 0 {
				c[bit] += n
			}
		}
	}
}

// hasInstanceFor reports whether the name would have records of a type if all its instances got
// traffic.
func (n Name) hasInstanceFor(t Type) bool {
	g, isGroup := n.source.(*group)
	bit := slices.Index(instanceTypes[:], t)
	return isGroup && bit >= 0 && g.types[bit] > 0 && slices.Contains(shapeTypes[n.shape], t)
}
