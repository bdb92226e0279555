package backend

import (
	"context"
	"fmt"
	"net/netip"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/cluster/doctor"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// SiteAccept lets another cluster replace the copy of a site.
func (s Session) SiteAccept(_ context.Context, req api.SiteAcceptRequest) (api.Done, error) {
	if err := s.allow(access.Change, access.Members, ""); err != nil {
		return api.Done{}, err
	}
	err := s.b.cfg.Gateway.Accept(req.Name)
	return api.Done{}, s.logChange("site-accept", err, req.Name)
}

// gossipAddr returns the address that this agent advertises.
func (b *Backend) gossipAddr() netip.AddrPort {
	if m, ok := b.cfg.View.Roster().Member(b.cfg.Self); ok {
		return m.AddrPort()
	}
	return netip.AddrPort{}
}

// addressWarning returns why clients on other hosts cannot use a service, or "".
func (b *Backend) addressWarning(d definition.Service) string {
	if !view.HostOnly(b.gossipAddr().Addr(), &service.Instance{Address: d.Address}) {
		return ""
	}
	return fmt.Sprintf("%s is a loopback address, so clients on other hosts cannot use this instance; "+
		"register an address that they can reach", d.Address)
}

// examineAddresses returns what the doctor needs to know about addresses: whether a live member has
// a WAN address, and which instances have a loopback address that other hosts cannot use. self is
// the address of this agent.
func examineAddresses(snap *view.Snapshot, self netip.Addr) (a doctor.Addresses) {
	for _, m := range snap.Nodes() {
		if m.Status != view.StatusAlive {
			continue
		}

		host := m.Addr
		if m.External != nil {
			host = self // an external node has no agent, and so no gossip address
		} else if m.WANAddress() != "" {
			a.WAN = true
		}

		for _, i := range m.Registered {
			if i.Address == "" && m.External != nil {
				i.Address = m.External.Address
			}
			if view.HostOnly(host, &i) {
				a.Loopback = append(a.Loopback, fmt.Sprintf("%s on %s", i.ID, m.Name))
			}
		}
	}
	return a
}
