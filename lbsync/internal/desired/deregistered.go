package desired

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/lbsync/internal/pool"
)

// Deregistered reports whether the instance of an earlier server does not exist any more, according
// to its live agent or to the operator of an external service. That is false for an instance that
// merely has invalid data, or that the filters of spec do not select.
//
// It is also false for a server in another site. The agent drops such an instance in the same way
// if only the link to that site has failed.
func (x *Index) Deregistered(spec Spec, srv pool.Server) bool {
	m, found := x.localMember(srv)
	if !found {
		return false
	}
	if m.Status != api.StatusAlive {
		return m.External && m.Status == api.StatusLeft // its last service was removed
	}

	all, err := published(spec, m)
	if err != nil {
		return false
	}
	selected, _ := offers(spec.WithCache(x.tags), m) // it also has the instance of a member that only its tags select

	// The name alone is no proof: a tag such as role=web gives a server of the same name, without a port.
	return !slices.ContainsFunc(slices.Concat(all, selected), func(i service.Instance) bool {
		samePort := spec.PortTag != "" || cmp.Or(i.Port, spec.Port) == srv.Port
		return serverName(m, i) == srv.Name && samePort
	})
}

// Reassigned reports whether the instance of an earlier server is deregistered, and another one
// has its address and port. A list that is merely incomplete would lack both.
func (x *Index) Reassigned(spec Spec, srv pool.Server) bool {
	m, _ := x.localMember(srv)
	hasItsPort := func(i service.Instance) bool {
		return i.Port == srv.Port && (i.Address == "" || i.Address == srv.Addr.String())
	}
	return slices.ContainsFunc(m.Registered, hasItsPort) && x.Deregistered(spec, srv)
}

// GossipAddress returns where the agent of a server in this site listens; invalid if that is unknown.
func (x *Index) GossipAddress(srv pool.Server) netip.AddrPort {
	m, found := x.localMember(srv)
	if !found || m.External || m.Port == 0 {
		return netip.AddrPort{}
	}
	return netip.AddrPortFrom(address(m), m.Port)
}

// localMember returns the member of a server in this site.
func (x *Index) localMember(srv pool.Server) (api.Member, bool) {
	at, found := slices.BinarySearchFunc(x.members, srv.Member, func(m api.Member, name string) int {
		return strings.Compare(m.Name, name)
	})
	if !found || srv.Site != "" {
		return api.Member{}, false
	}
	return x.members[at], true
}
