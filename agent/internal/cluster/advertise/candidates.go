package advertise

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"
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
			prefix, _ := netip.ParsePrefix(addr.String())
			if !prefix.Addr().IsGlobalUnicast() || ifi.Flags&net.FlagLoopback != 0 {
				continue
			}
			if bridge.MatchString(ifi.Name) {
				networks = append(networks, prefix.Masked())
			} else {
				networks = append(networks, netip.PrefixFrom(prefix.Addr(), prefix.Addr().BitLen()))
			}
		}
	}
	return networks
}

// Source returns the address from which this host sends to another one. It is invalid without a route.
func Source(to netip.AddrPort) netip.Addr { return source(to) }

// Templates maps the main IPv4 address of each interface to a template for the setting advertise.
// The template still selects that address when it changes.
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

// template returns the main IPv4 address of an interface, and a template that selects it. That is
// the first address, because further ones may be floating addresses, which move between hosts. A
// /32 may be a floating address too, and comes first if it was added before the lease of DHCP. So
// it is chosen only if the interface has no other address.
//
// The address is invalid for a tunnel of macOS, which numbers these anew at each boot.
func template(name string, addrs []net.Addr) (own netip.Addr, text string) {
	if strings.HasPrefix(name, "utun") {
		return netip.Addr{}, ""
	}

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

	const format = "{{ GetAllInterfaces | include `name` `^%s$` | include `type` `IPv4`" +
		" | include `flags` `global unicast`%s | attr `address` }}"
	return own, fmt.Sprintf(format, regexp.QuoteMeta(name), filter)
}
