package dnsbridge

import (
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

// refusalTime is how long a refusal is reported, so that the warning about a single test ends.
const refusalTime = 10 * time.Minute

// refusals records the networks of local clients, such as containers, that were refused the
// recursors. Refusals of other hosts are intended, and are not recorded.
type refusals struct {
	log   hclog.Logger
	local func() []netip.Prefix

	mu       sync.Mutex
	networks []netip.Prefix             // the last result of local
	read     time.Time                  // when local was last called
	last     map[netip.Prefix]time.Time // the last refusal in each network
}

// add records that a client was refused the use of the recursors. Only clients in the networks of
// this host count, and each network gets one warning while its refusals continue. If another call
// is running, add does nothing: queries must not queue here.
func (r *refusals) add(client netip.Addr, now time.Time) {
	if !r.mu.TryLock() {
		return
	}
	defer r.mu.Unlock()

	// Refresh the networks and drop old refusals, but not for each query of a flood.
	if now.Sub(r.read) >= listenInterval {
		r.networks = r.local()
		r.read = now
		maps.DeleteFunc(r.last, func(_ netip.Prefix, at time.Time) bool { return now.Sub(at) >= refusalTime })
	}

	i := slices.IndexFunc(r.networks, func(p netip.Prefix) bool { return p.Contains(client) })
	if i < 0 {
		return
	}
	if _, known := r.last[r.networks[i]]; !known {
		r.log.Warn("refused an outside name to a local client; add its network to dns_recursor_clients",
			"client", client, "network", r.networks[i])
	}
	r.last[r.networks[i]] = now
}

func (r *refusals) list(now time.Time) (networks []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for network, at := range r.last {
		if now.Sub(at) < refusalTime {
			networks = append(networks, network.String())
		}
	}
	slices.Sort(networks)
	return networks
}

// RefusedNetworks returns the networks of local clients that were refused the recursors a short
// time ago.
func (b *Bridge) RefusedNetworks() []string { return b.refusals.list(time.Now()) }
