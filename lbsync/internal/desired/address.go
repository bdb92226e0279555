package desired

import (
	"net/netip"

	"github.com/gossip/gossip/agent/api"
)

// AddressOf returns the address of a server of a member in any state, or the zero value.
func AddressOf(spec Spec, m api.Member, server string) netip.AddrPort {
	offered, _ := offers(spec, m)
	for _, i := range offered {
		if s, err := endpoint(spec, m, i); err == nil && s.Name == server {
			return netip.AddrPortFrom(s.Addr, s.Port)
		}
	}
	return netip.AddrPort{}
}
