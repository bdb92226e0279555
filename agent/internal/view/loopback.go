package view

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/service"
)

// IPs returns the addresses that an instance has of its own, as far as they are known.
func IPs(i *service.Instance) (ips []netip.Addr) {
	if i.Address == "" {
		return nil
	}
	if name := strings.ToLower(strings.TrimSuffix(i.Address, ".")); name == "localhost" || strings.HasSuffix(name, ".localhost") {
		return []netip.Addr{netip.AddrFrom4([4]byte{127, 0, 0, 1})}
	}
	for _, text := range append([]string{i.Address}, i.Resolved...) {
		if ip, err := netip.ParseAddr(text); err == nil {
			ips = append(ips, ip.Unmap())
		}
	}
	return ips
}

// HostOnly reports whether an instance has only loopback addresses, although the agent at host is in a
// network. A cluster whose members advertise loopback addresses is on one host.
func HostOnly(host netip.Addr, i *service.Instance) bool {
	if host.IsLoopback() {
		return false
	}
	ips := IPs(i)
	return len(ips) > 0 && !slices.ContainsFunc(ips, func(ip netip.Addr) bool { return !ip.IsLoopback() })
}

// withoutHostOnly takes the HostOnly instances of a member on another host than self out of traffic:
// there, their address leads to whatever listens on that host. It changes their status, so that every
// reader follows, also over RPC.
func (m *Member) withoutHostOnly(self netip.Addr) {
	if !self.IsValid() || self.IsLoopback() || self == m.Addr.Unmap() {
		return
	}
	for n := range m.Registered {
		published := &m.Registered[n]
		if !HostOnly(m.Addr, published) || published.Status == service.Maintenance {
			continue
		}
		if m.hostOnly == nil {
			m.hostOnly, m.Registered = map[string]service.Instance{}, slices.Clone(m.Registered)
		}
		m.hostOnly[published.ID] = *published
		results := &service.Results{}
		for _, result := range published.EachCheck {
			results.Checks = append(results.Checks, result)
		}
		i := &m.Registered[n]
		i.Status = service.Critical
		i.Results = results
		i.KeepCritical = false
		i.Updating = false
		i.TimedOut = false
		i.Output = fmt.Sprintf("%s is a loopback address, which only clients on its own host can use", i.Address)
	}
}
