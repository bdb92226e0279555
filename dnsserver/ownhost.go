package dnsserver

import (
	"net/netip"

	"github.com/gossip/gossip/dnsserver/zone"
)

// ownHostView chooses the view of the zone for a client. It keeps the last zone.Zone.ForOwnHost,
// because the fast path caches answers until it gets another pointer. It is used by one goroutine.
type ownHostView struct{ source, view *zone.Zone }

// forClient returns the zone for a client; nil stays nil. Only a client on loopback is known to be in
// the availability zone of this host. Any other may be a resolver that serves all zones.
func (v *ownHostView) forClient(z *zone.Zone, client netip.Addr) *zone.Zone {
	if z == nil || !z.HasNear() || !client.IsLoopback() {
		return z
	}
	if v.source != z {
		v.source = z
		v.view = z.ForOwnHost()
	}
	return v.view
}
