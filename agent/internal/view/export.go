package view

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/gossip/gossip/agent/service"
)

// wanTags name the tagged addresses for clients in other sites. The first one that is set counts.
var wanTags = []string{"wan", "wan_ipv4", "wan_ipv6"}

// TaggedAddresses returns those that the node has declared.
func (m *Member) TaggedAddresses() map[string]string {
	if m.External != nil {
		return m.External.TaggedAddresses
	}
	if m.Own == nil || m.Own.Detail == nil || len(m.Own.Detail.TaggedAddresses) == 0 {
		return nil
	}
	tagged := map[string]string{}
	for name, a := range m.Own.Detail.TaggedAddresses {
		tagged[name] = a.Address
	}
	return tagged
}

// WANAddress returns the address of the node for other sites, or "" if it has declared none.
func (m *Member) WANAddress() (address string) {
	tagged := m.TaggedAddresses()
	for _, name := range wanTags {
		address = cmp.Or(address, tagged[name])
	}
	return address
}

// Exported returns the node as other sites get it, with its WAN address and those of its instances. It
// is nil if the node has left or offers no service. m may be nil.
func (m *Member) Exported() *Member {
	if m == nil || m.Status == StatusLeft || m.Status == StatusNone {
		return nil
	}
	if len(m.Registered) == 0 {
		if fromTags, _ := service.FromTags(m.Tags); len(fromTags) == 0 { // the DNS server logs tags that cannot be read
			return nil
		}
	}

	out := *m
	wan := m.WANAddress()
	if ip, err := netip.ParseAddr(wan); err == nil {
		out.Addr = ip.WithZone("")
	}
	out.Own = exportedChecks(m.Own)
	out.Registered = slices.Clone(m.Registered)

	for n := range out.Registered {
		i := &out.Registered[n]
		// This agent marks an instance on another host as critical if it has a loopback address.
		// Export the original instead. It may have a WAN address; if not, the other site refuses it.
		if published, ok := m.hostOnly[i.ID]; ok {
			*i = published
		}

		// The instance's own WAN address has priority over that of its node.
		if own := wanAddressOf(i); own.Address != "" {
			i.Address = own.Address
			i.Resolved = nil
			i.Port = cmp.Or(own.Port, i.Port)
		} else if wan != "" && m.needsWANAddress(i) {
			i.Address = wan
			i.Resolved = nil
		}
	}
	return &out
}

func wanAddressOf(i *service.Instance) (wan service.TaggedAddress) {
	if i.Detail == nil {
		return wan
	}
	for _, name := range wanTags {
		wan = i.Detail.TaggedAddresses[name]
		if wan.Address != "" {
			break
		}
	}
	return wan
}

// needsWANAddress reports whether an instance is at the address of its node, and would not follow Addr.
func (m *Member) needsWANAddress(i *service.Instance) bool {
	if x := m.External; x != nil {
		return i.Address == "" || i.Address == x.Address
	}
	return slices.Contains(IPs(i), m.Addr.Unmap())
}

// exportedChecks returns Member.Own without tagged addresses, or nil if it has nothing else.
func exportedChecks(own *service.Instance) *service.Instance {
	if own == nil {
		return nil
	}
	hasChecks := own.Detail != nil && len(own.Detail.Checks) > 0
	if own.Available() && !hasChecks {
		return nil
	}

	out := *own
	out.Name = "node" // an external node has none
	if own.Detail != nil {
		out.Detail = &service.Detail{Checks: own.Detail.Checks}
	}
	return &out
}

// SameChecks reports whether Own is equal, which Equal ignores.
func (m *Member) SameChecks(o *Member) bool {
	if m.Own == o.Own {
		return true
	}
	return m.Own != nil && o.Own != nil && m.Own.Equal(*o.Own)
}
