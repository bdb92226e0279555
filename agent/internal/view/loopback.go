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
	name := strings.ToLower(strings.TrimSuffix(i.Address, "."))
	if name == "localhost" || strings.HasSuffix(name, ".localhost") {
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

// disableHostOnly marks the instances of a member on another host as critical if they have only
// loopback addresses: a client of this agent would reach its own host at such an address. A change
// of the status reaches every reader, also over RPC. self is the address of this agent. If that is
// unknown or a loopback address itself, nothing changes.
func (m *Member) disableHostOnly(self netip.Addr) {
	if !self.IsValid() || self.IsLoopback() || self == m.Addr.Unmap() {
		return
	}

	for n := range m.Registered {
		published := &m.Registered[n]
		if !HostOnly(m.Addr, published) || published.Status == service.Maintenance {
			continue
		}

		// Keep the original. The list is shared, so it is copied before the first change.
		if m.hostOnly == nil {
			m.hostOnly = map[string]service.Instance{}
			m.Registered = slices.Clone(m.Registered)
		}
		m.hostOnly[published.ID] = *published

		// The checks keep their real results, which cannot be derived from the new status.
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
		i.Unanswered = false
		i.Late = false
		i.Busy = false
		i.Output = fmt.Sprintf("%s is a loopback address, which only clients on its own host can use", i.Address)
	}
}
