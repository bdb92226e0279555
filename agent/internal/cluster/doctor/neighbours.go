package doctor

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/agent/internal/view"
)

// neighboursWarn is a percentage of the table. Routers, containers and other hosts need the rest.
const neighboursWarn = 80

// Neighbours describes the ARP table of this host, or its counterpart for IPv6. All interfaces share it.
// Linux drops packets to further addresses if all its entries were used in the last seconds, as when
// an agent asks all members.
type Neighbours struct {
	Family  string // "ipv4" or "ipv6"
	Size    int    // 0 if it is not known
	Members int    // addresses of members that need an entry
}

// countNeighbours returns how many addresses of members are in the subnets. Members behind a router
// share its entry. Failed members count, because a full table may be the cause.
func countNeighbours(members []*view.Member, subnets []netip.Prefix) int {
	addrs := map[netip.Addr]bool{}
	for _, m := range members {
		if m.Status == view.StatusLeft {
			continue
		}
		addr := m.Addr.Unmap().WithZone("")
		if slices.ContainsFunc(subnets, func(p netip.Prefix) bool { return p.Contains(addr) }) {
			addrs[addr] = true
		}
	}
	return len(addrs)
}

func (n Neighbours) nearlyFull() bool {
	return n.Size > 0 && 100*int64(n.Members) >= neighboursWarn*int64(n.Size)
}

// examine warns if the members nearly fill the table.
func (n Neighbours) examine() []api.Finding {
	if !n.nearlyFull() {
		return nil
	}

	// Recommend a size of which the members use at most a quarter.
	size := 8192
	for size/4 < n.Members {
		size *= 2
	}

	return []api.Finding{{
		Check: "arp",
		Level: api.LevelWarn,
		Code:  codes.ARPTable,
		Text: fmt.Sprintf("%d members are in a subnet of this host, and its neighbour (ARP) table holds %d addresses; "+
			"a full table drops packets of all programs", n.Members, n.Size),
		Remedy: fmt.Sprintf("on each host, run `sudo sysctl net.%s.neigh.default.gc_thresh2=%d "+
			"net.%[1]s.neigh.default.gc_thresh3=%[3]d`, "+
			"and save both settings in /etc/sysctl.d", n.Family, size/2, size),
	}}
}
