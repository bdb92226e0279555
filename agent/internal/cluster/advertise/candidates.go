package advertise

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
)

// isResolverLink reports whether an address is that of the link that forwards a zone of
// systemd-resolved to the agent. Units that were written before 0.5.0 have the second one.
func isResolverLink(a netip.Addr) bool {
	return a == netip.AddrFrom4([4]byte{203, 0, 113, 1}) || a == netip.AddrFrom4([4]byte{192, 0, 2, 1})
}

// Candidates returns the addresses at which other hosts may reach this one. Those of bridges for
// containers do not count.
func Candidates() ([]netip.Addr, error) {
	h, err := thisHost()
	return slices.DeleteFunc(h.others, isResolverLink), err
}

// LocalNetworks returns the source addresses of programs on this host, apart from loopback: the
// networks of bridges for containers and virtual machines, and the addresses of other interfaces.
func LocalNetworks() (networks []netip.Prefix) {
	interfaces, _ := net.Interfaces() // none if they cannot be read
	for _, ifi := range interfaces {
		addrs, _ := ifi.Addrs() // an interface may be gone by now
		for _, addr := range addrs {
			switch prefix, _ := netip.ParsePrefix(addr.String()); {
			case !prefix.Addr().IsGlobalUnicast() || ifi.Flags&net.FlagLoopback != 0:
			case bridge.MatchString(ifi.Name):
				networks = append(networks, prefix.Masked())
			default:
				networks = append(networks, netip.PrefixFrom(prefix.Addr(), prefix.Addr().BitLen()))
			}
		}
	}
	return networks
}

// Source returns the address from which this host sends to another one. It is invalid without a route.
func Source(to netip.AddrPort) netip.Addr { return source(to) }

// Templates returns, by the own IPv4 address of each interface, a value for the setting advertise that
// follows this address.
func Templates() (map[netip.Addr]string, error) {
	interfaces, err := net.Interfaces()
	templates := map[netip.Addr]string{}
	for _, ifi := range interfaces {
		addrs, _ := ifi.Addrs() // an interface may be gone by now
		if addr, text := template(ifi.Name, addrs); addr.IsValid() {
			templates[addr] = text
		}
	}
	return templates, err
}

// template selects the first IPv4 address of an interface. Further ones may be floating addresses, which
// move between hosts. So may a /32, unless the interface has no other: it comes first if it was added
// before the lease of DHCP.
func template(name string, addrs []net.Addr) (own netip.Addr, text string) {
	filter := ""
	for _, addr := range addrs {
		prefix, _ := netip.ParsePrefix(addr.String())
		if !prefix.Addr().Is4() || !prefix.Addr().IsGlobalUnicast() {
			continue
		}
		if !prefix.IsSingleIP() {
			own = prefix.Addr()
			filter = " | exclude `size` `32`"
			break
		}
		own = cmp.Or(own, prefix.Addr())
	}
	return own, fmt.Sprintf("{{ GetAllInterfaces | include `name` `^%s$` | include `type` `IPv4` | include `flags` `global unicast`%s | attr `address` }}",
		regexp.QuoteMeta(name), filter)
}
