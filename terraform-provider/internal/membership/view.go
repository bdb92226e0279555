// Package membership selects members from the member list of an agent, checks whether the list can
// be trusted, and waits until it meets a condition. It does no I/O: package session reads the
// member lists.
package membership

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
)

// Statuses of a member, as agents report them.
const (
	Alive   = "alive"
	Leaving = "leaving"
	Left    = "left"
	Failed  = "failed"
)

// Statuses returns all statuses.
func Statuses() []string { return []string{Alive, Leaving, Left, Failed} }

// Member is a member as seen by one agent.
type Member struct {
	Name     string
	Site     string         // the other site that has the node; "" for the site of the agent
	Endpoint netip.AddrPort // gossip address; IPv4 addresses are not mapped to IPv6
	Status   string
	Tags     map[string]string  // never nil; read-only
	Protocol int64              // Serf protocol version
	Node     service.Node       // for the decision about traffic
	Services []service.Instance // sorted by name and ID; invalid tags publish none
	Instance *service.Instance  // one of Services, if a [Filter] selected it
	Traffic  service.Traffic    // of Instance
}

// View is the member list of one agent at one time.
type View struct {
	Observer string   // node name of the agent
	Members  []Member // of all statuses, sorted by name
	External []Member // the hosts of external services, sorted by name
	// Distrust is the reason why the agent does not trust its member list. It is empty if there is
	// none, and for Serf agents.
	Distrust string
	// Lone means that the agent has no sign of a cluster: no other member, seed or invitation.
	Lone bool
	// SinceContact is the time since the agent heard from another member, or 0 if unknown.
	SinceContact time.Duration
	// Datacenter is the site of the agent. It is empty for Serf agents.
	Datacenter string
	// Scope describes the services that the token may read. It is empty if the token may read all.
	Scope string
	// SiteProblem is the reason why the instances of another site may be old or missing, or "".
	SiteProblem string
	// Partial means that Members was not read, because the agent sees another live member. A [Guard]
	// that accepts the view would also accept the whole one.
	Partial bool

	nodes []Member // see WithNodes; nil without it
}

// NewView converts the member list of the agent named observer. It separates the hosts of external
// services from the members, and sorts both.
func NewView(observer string, members []api.Member) View {
	v := View{Observer: observer, Members: make([]Member, 0, len(members))}
	for _, m := range members {
		addr, _ := netip.AddrFromSlice(m.Addr) // an invalid address becomes the zero address
		tags := m.Tags
		if tags == nil {
			tags = map[string]string{}
		}
		services, _ := m.Instances() // like DNS, ignore invalid tags

		list := &v.Members
		if m.External {
			list = &v.External
		}
		*list = append(*list, Member{
			Name:     strings.TrimSuffix(m.Name, siteSuffix(m.Site)),
			Site:     m.Site,
			Endpoint: netip.AddrPortFrom(addr.Unmap(), m.Port),
			Status:   m.Status,
			Tags:     tags,
			Protocol: int64(m.DelegateCur),
			Node:     m.Node(),
			Services: services,
		})
	}

	slices.SortFunc(v.Members, byName)
	slices.SortFunc(v.External, byName)
	return v
}

// siteSuffix is what agents add to the name of a node in a list with several sites.
func siteSuffix(site string) string {
	if site == "" {
		return ""
	}
	return "@" + site
}

func byName(a, b Member) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Site, b.Site)) }

// WithNodes returns a view in which filters select from these nodes. site is the site of all of
// them, or "" if each node names its own. Members does not change, because a [Guard] checks the
// agent's own cluster.
func (v View) WithNodes(site string, nodes []api.Member) View {
	// The list must not be nil, or Nodes would return the members.
	v.nodes = append([]Member{}, NewView(v.Observer, nodes).Nodes()...)
	for i := range v.nodes {
		v.nodes[i].Site = cmp.Or(site, v.nodes[i].Site)
	}
	return v
}

// Nodes returns the nodes that can have instances, sorted by name and site. By default, these are
// the members and the hosts of external services.
func (v View) Nodes() []Member {
	if v.nodes != nil {
		return v.nodes
	}
	nodes := slices.Concat(v.Members, v.External)
	slices.SortFunc(nodes, byName)
	return nodes
}

// Member returns the member with this name.
func (v View) Member(name string) (Member, bool) {
	i, ok := slices.BinarySearchFunc(v.Members, name, func(m Member, name string) int {
		return cmp.Compare(m.Name, name)
	})
	if !ok {
		return Member{}, false
	}
	return v.Members[i], true
}

// ExternalInstance returns the first external node that has an instance with this ID, as its Instance.
func (v View) ExternalInstance(id string) (Member, bool) {
	for _, node := range v.External {
		if at := slices.IndexFunc(node.Services, func(i service.Instance) bool { return i.ID == id }); at >= 0 {
			node.Instance = &node.Services[at]
			return node, true
		}
	}
	return Member{}, false
}

// Counts returns the number of members for every status.
func (v View) Counts() map[string]int64 {
	counts := make(map[string]int64, len(Statuses()))
	for _, s := range Statuses() {
		counts[s] = 0
	}
	for _, m := range v.Members {
		if _, known := counts[m.Status]; known {
			counts[m.Status]++
		}
	}
	return counts
}

// Alone reports whether the observer sees no other member that is alive or leaving.
func (v View) Alone() bool {
	return !slices.ContainsFunc(v.Members, func(m Member) bool {
		return m.Name != v.Observer && (m.Status == Alive || m.Status == Leaving)
	})
}

// Joined reports whether the observer is in a cluster. After its own leave, it still lists the others.
func (v View) Joined() bool {
	return !v.Alone() && !slices.ContainsFunc(v.Members, func(m Member) bool {
		return m.Name == v.Observer && m.Status == Left
	})
}

// Isolated reports whether the observer sees other members only as failed. It is then more likely
// that the observer is isolated than that all other members failed.
func (v View) Isolated() bool {
	return v.Alone() && slices.ContainsFunc(v.Members, func(m Member) bool {
		return m.Name != v.Observer && m.Status == Failed
	})
}

// summaryLimit is the maximum number of members in a summary.
const summaryLimit = 20

// Summary lists members with their status: "a (alive), b (failed)".
func Summary(members []Member) string {
	if len(members) == 0 {
		return "none"
	}
	shown := members[:min(len(members), summaryLimit)]
	parts := make([]string, 0, len(shown)+1)
	for _, m := range shown {
		parts = append(parts, fmt.Sprintf("%s%s (%s)", m.Name, siteSuffix(m.Site), m.Status))
	}
	if more := len(members) - len(shown); more > 0 {
		parts = append(parts, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(parts, ", ")
}
