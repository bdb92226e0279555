package setup

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
)

// nginx gives a connection to the sites that name its exact address, if there are any. So a status
// page at 127.0.0.1:80 takes no client from a site for all addresses. But it gets the requests that
// this host sends to 127.0.0.1.

// isBeside reports whether a site at other has only a loopback address of a site at the wildcard at.
func isBeside(other, at netip.AddrPort) bool {
	sameFamily := other.Addr().Is4() == at.Addr().Is4()
	return sameFamily && other.Port() == at.Port() && other.Addr().IsLoopback() && at.Addr().IsUnspecified()
}

// checkLoopbackSites is for addresses that get their first site of init. It returns an error if the
// running nginx could not open one, and otherwise notes which connections stay with other sites.
func (n *sitePlanner) checkLoopbackSites(list []netip.AddrPort) error {
	for _, at := range list {
		for _, s := range n.others {
			own := addresses(s)
			i := slices.IndexFunc(own, func(other netip.AddrPort) bool { return isBeside(other, at) })
			if i < 0 {
				continue
			}

			// In a reload, nginx opens the new socket while the old one has the port.
			if n.runningArgv != nil && len(n.otherSitesAt(at)) == 0 {
				return fmt.Errorf("nginx listens at %s for a site in %s, and cannot open that port to all addresses in a reload; "+
					"stop nginx and run the command again, or set -listen to an address of this host", own[i], s.file)
			}
			n.note("Connections to %s still go to the site in %s.", own[i], s.file)
		}
	}
	return nil
}

// allAddresses returns the addresses of server blocks.
func allAddresses(blocks []directive) (all []netip.AddrPort) {
	for _, s := range blocks {
		all = append(all, addresses(s)...)
	}
	return all
}

// localExcept returns where this host reaches a listener, if other sites have the taken addresses.
func localExcept(at netip.AddrPort, taken []netip.AddrPort) netip.AddrPort {
	choice := local(at)
	if choice == at || !slices.Contains(taken, choice) {
		return choice
	}
	if at.Addr().Is4() {
		for slices.Contains(taken, choice) {
			choice = netip.AddrPortFrom(choice.Addr().Next(), at.Port())
		}
		return choice
	}

	// IPv6 has only one loopback address.
	own, _ := net.InterfaceAddrs() // without another address, the request shows the other site
	for _, a := range own {
		if prefix, _ := netip.ParsePrefix(a.String()); prefix.Addr().Is6() && prefix.Addr().IsGlobalUnicast() {
			return netip.AddrPortFrom(prefix.Addr(), at.Port())
		}
	}
	return choice
}
