package dnsbridge

import (
	"time"

	"github.com/gossip/gossip/dnsserver/zone"
)

// distanceInterval is how often distances are updated. Coordinates change slowly, and after each
// update, all sets that are ordered by distance are sorted again.
const distanceInterval = 5 * time.Second

// byDistance reports whether distances are known, and any answer is ordered by them.
func (b *Bridge) byDistance() bool {
	if b.cfg.RTT == nil {
		return false
	}
	for _, p := range b.cfg.Zone.Services {
		if p.Order == zone.OrderNearest {
			return true
		}
	}
	return b.cfg.Zone.Order == zone.OrderNearest
}

// keepDistances updates the distances until the bridge is closed.
func (b *Bridge) keepDistances() {
	tick := time.NewTicker(distanceInterval)
	defer tick.Stop()
	for {
		select {
		case <-b.ctx.Done():
			return
		case <-tick.C:
			b.distances.Store(&zone.Distances{RTT: b.cfg.RTT(), Band: b.cfg.Band})
		}
	}
}
