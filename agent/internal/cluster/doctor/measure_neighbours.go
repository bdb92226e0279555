package doctor

import (
	"io/fs"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/gossip/gossip/agent/internal/view"
)

// MeasureNeighbours describes the neighbour (ARP) table for the address family of this agent. Only
// Linux shows its size, and not in a container with its own network. The result is zero if the size
// is unknown, or if the table has ample room for all members.
func MeasureNeighbours(self netip.Addr, members []*view.Member) Neighbours {
	return measureNeighbours(os.DirFS("/proc/sys/net"), localSubnets, self, members)
}

// measureNeighbours is MeasureNeighbours with replaceable sources for /proc/sys/net and the subnets.
func measureNeighbours(sysctl fs.FS, subnets func() []netip.Prefix, self netip.Addr, members []*view.Member) Neighbours {
	n := Neighbours{Family: "ipv6", Members: len(members)}
	is4 := self.Unmap().Is4()
	if is4 {
		n.Family = "ipv4"
	}
	if text, err := fs.ReadFile(sysctl, n.Family+"/neigh/default/gc_thresh3"); err == nil {
		n.Size, _ = strconv.Atoi(strings.TrimSpace(string(text)))
	}

	// If even all members fit, do not list the interfaces: a host with containers has hundreds.
	if !n.nearlyFull() {
		return Neighbours{}
	}

	ownFamily := slices.DeleteFunc(subnets(), func(p netip.Prefix) bool { return p.Addr().Is4() != is4 })
	n.Members = countNeighbours(members, ownFamily)
	return n
}

// localSubnets returns the subnets of the interfaces that are up. It leaves out loopback and
// tunnels such as WireGuard, which resolve no addresses.
func localSubnets() (subnets []netip.Prefix) {
	interfaces, _ := net.Interfaces() // none if they cannot be read
	for _, i := range interfaces {
		if i.Flags&net.FlagUp == 0 || i.Flags&net.FlagBroadcast == 0 {
			continue
		}
		addrs, _ := i.Addrs()
		for _, addr := range addrs {
			if subnet, err := netip.ParsePrefix(addr.String()); err == nil {
				subnets = append(subnets, subnet)
			}
		}
	}
	return subnets
}
