package sites

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// screen removes the instances of another site whose addresses would lead to the wrong host from
// here, for example because both sites use the same private network. All readers get its result, so
// none needs a rule of its own. Each agent does this itself, because a member can join while no
// gateway writes the copy.
type screen struct {
	on     bool
	local  []*view.Member // the nodes of this site
	owners map[netip.Addr][]owner

	in, out  []*view.Member     // the nodes of the other site, before and after the screening
	verdicts map[string]verdict // by node; only for those that out has changed or lacks
	refused  []api.RefusedInstances
}

// owner is a use of an address in this site.
type owner struct {
	addr    netip.Addr
	node    string
	service string // in lower case; "" for the address of a member
	shared  bool   // a third party runs the instance, so other sites may use it too
}

// carrierGrade is private, too. Many container networks use it.
var carrierGrade = netip.MustParsePrefix("100.64.0.0/10")

// ownersOf returns the addresses that a node and its instances use. A failed member still counts,
// because it can return.
//
// Instances count only with private addresses: a public one leads to the same host from both sites.
// If an instance is external or has a host name, its site does not run it, and can share it with others.
func ownersOf(m *view.Member) (owners []owner) {
	if m == nil || m.Status == view.StatusLeft {
		return nil
	}

	if m.External == nil && m.Addr.IsValid() {
		owners = append(owners, owner{addr: m.Addr.Unmap(), node: m.Name})
	}

	for n := range m.Registered {
		i := &m.Registered[n]
		ips := view.IPs(i)
		if i.Address == "" && m.External != nil { // it has the address of its node
			ips = []netip.Addr{m.Addr.Unmap()}
		}
		for _, ip := range ips {
			if ip.IsPrivate() || carrierGrade.Contains(ip) {
				owners = append(owners, owner{
					addr:    ip,
					node:    m.Name,
					service: strings.ToLower(i.Name),
					shared:  m.External != nil || len(i.Resolved) > 0,
				})
			}
		}
	}
	return owners
}

// verdict is what remains of a node.
type verdict struct {
	node    *view.Member // nil if no instance remains
	refused []api.RefusedInstances
}

// apply returns the nodes of the other site without the instances that must not be used because of
// their address. If on is false, it returns nodes unchanged. While nothing changes, each call
// returns the same slice.
func (s *screen) apply(nodes []*view.Member, local *view.Snapshot, on bool) []*view.Member {
	if !on {
		*s = screen{}
		return nodes
	}
	s.on = true

	// If the local addresses have changed, forget the last input, so that each node counts as new.
	localChanged := s.updateOwners(local.Nodes())
	if localChanged {
		s.in = nil
		s.verdicts = map[string]verdict{}
	}

	// Check each new or changed node. Keep a verdict only if it alters or removes the node.
	remoteChanged := false
	for was, is := range view.Changes(s.in, nodes) {
		remoteChanged = true
		delete(s.verdicts, cmp.Or(is, was).Name)
		if is == nil {
			continue
		}
		if v := s.checkNode(is); v.node != is {
			s.verdicts[is.Name] = v
		}
	}
	s.in = nodes

	if localChanged || remoteChanged {
		s.collect()
	}
	return s.out
}

// updateOwners updates s.owners to the nodes of this site, and reports whether their addresses have
// changed.
func (s *screen) updateOwners(nodes []*view.Member) bool {
	changed := s.owners == nil
	for was, is := range view.Changes(s.local, nodes) {
		changed = changed || !slices.Equal(ownersOf(was), ownersOf(is))
	}
	s.local = nodes
	if !changed {
		return false
	}

	s.owners = make(map[netip.Addr][]owner, len(nodes))
	for _, m := range nodes {
		for _, o := range ownersOf(m) {
			s.owners[o.addr] = append(s.owners[o.addr], o)
		}
	}
	return true
}

// shares reports whether both sites register the same service of a third party at an address.
func (s *screen) shares(node *view.Member, ip netip.Addr) bool {
	return slices.ContainsFunc(ownersOf(node), func(remote owner) bool {
		sameService := func(local owner) bool { return local.shared && local.service == remote.service }
		return remote.addr == ip && remote.shared && slices.ContainsFunc(s.owners[ip], sameService)
	})
}

// collect applies the verdicts to s.in. It sets s.out to the remaining nodes, and s.refused to one
// item for each service: its first refused instance as an example, and how many were refused.
func (s *screen) collect() {
	s.out = s.in
	s.refused = nil
	if len(s.verdicts) == 0 {
		return
	}

	s.out = make([]*view.Member, 0, len(s.in))
	byService := map[string]api.RefusedInstances{}
	for _, node := range s.in {
		if v, hasVerdict := s.verdicts[node.Name]; hasVerdict {
			for _, r := range v.refused {
				example := cmp.Or(byService[r.Service], r)
				example.Count++
				byService[r.Service] = example
			}
			node = v.node
		}
		if node != nil {
			s.out = append(s.out, node)
		}
	}

	for _, name := range slices.Sorted(maps.Keys(byService)) {
		s.refused = append(s.refused, byService[name])
	}
}

// addressProblem returns why one of some addresses of a remote node cannot be used, as a clause, or
// "".
func (s *screen) addressProblem(node *view.Member, ips ...netip.Addr) string {
	for _, ip := range ips {
		owners := s.owners[ip]
		member := slices.IndexFunc(owners, func(o owner) bool { return o.service == "" })
		switch {
		case ip.IsLoopback():
			return fmt.Sprintf("%s is a loopback address", ip)
		case ip.IsUnspecified():
			return fmt.Sprintf("%s is not the address of a host", ip)
		case ip.IsLinkLocalUnicast():
			return fmt.Sprintf("%s is a link-local address", ip)
		case member >= 0:
			return fmt.Sprintf("%s is also the address of the local member %s", ip, owners[member].node)
		case len(owners) > 0 && !s.shares(node, ip):
			return fmt.Sprintf("%s is also the address of the local service %s on %s", ip, owners[0].service, owners[0].node)
		}
	}
	return ""
}

// checkNode decides which instances of a remote node can be used. In the result, v.node is:
//   - the node itself, if all its addresses can be used;
//   - nil, if none of its instances can be used;
//   - otherwise a copy of the node without the refused instances.
func (s *screen) checkNode(node *view.Member) (v verdict) {
	nodeProblem := s.addressProblem(node, node.Addr.Unmap())
	reason := func(i service.Instance) string {
		if i.Address == "" { // it has the address of its node
			return nodeProblem
		}
		return s.addressProblem(node, view.IPs(&i)...)
	}
	refuse := func(i service.Instance) bool { return reason(i) != "" }
	if nodeProblem == "" && !slices.ContainsFunc(node.Registered, refuse) {
		return verdict{node: node}
	}

	instances, _ := node.Instances() // the DNS server logs tags that cannot be read
	for _, i := range instances {
		if refuse(i) {
			v.refused = append(v.refused, api.RefusedInstances{Service: i.Name, Node: node.Name, Reason: reason(i)})
		}
	}
	if len(v.refused) == len(instances) {
		return v
	}

	v.node = new(*node)
	v.node.Registered = slices.DeleteFunc(slices.Clone(node.Registered), refuse)
	v.node.Tags = view.OnlyTags(node.Tags, func(name string) bool { // a tag must not replace a refused instance
		return !slices.ContainsFunc(v.refused, func(r api.RefusedInstances) bool { return r.Service == name })
	})

	// If the address of the node is refused, each remaining instance has an address of its own. The
	// node takes the address of the first instance.
	if nodeProblem != "" {
		moveTo(v.node, &v.node.Registered[0])
	}
	return v
}

// moveTo gives a node the address of one of its instances, so that its name does not lead to a local host.
func moveTo(node *view.Member, i *service.Instance) {
	node.Addr = netip.Addr{}
	if ips := view.IPs(i); len(ips) > 0 {
		node.Addr = ips[0]
	}
	if node.External != nil || !node.Addr.IsValid() { // only an external node can have a host name
		node.External = &view.External{Address: i.Address, Meta: node.Tags}
	}
}
