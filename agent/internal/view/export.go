package view

import (
	"slices"

	"github.com/gossip/gossip/agent/service"
)

// wanTag names the tagged address for clients in other sites.
const wanTag = "wan"

// Exported returns the node as other sites get it, with the WAN addresses of its instances. It is nil
// if the node has left or offers no service. m may be nil.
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
	out.Registered = slices.Clone(m.Registered)
	for n := range out.Registered {
		i := &out.Registered[n]
		if wan := m.wanAddress(i); wan.Address != "" {
			if i.Address, i.Resolved = wan.Address, nil; wan.Port != 0 {
				i.Port = wan.Port
			}
		}
	}
	return &out
}

func (m *Member) wanAddress(i *service.Instance) (wan service.TaggedAddress) {
	if i.Detail != nil {
		wan = i.Detail.TaggedAddresses[wanTag]
	}
	if x := m.External; wan.Address == "" && x != nil && (i.Address == "" || i.Address == x.Address) {
		wan.Address = x.TaggedAddresses[wanTag]
	}
	return wan
}
