package decide

import (
	"slices"

	"github.com/gossip/gossip/dnsserver/zone"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/desired"
	"github.com/gossip/gossip/lbsync/internal/instance"
	"github.com/gossip/gossip/lbsync/internal/pool"
)

// migrate completes a state that release 28bc16d saved, so that it gives the same twemproxy ring.
// Its servers have no Member. Later releases can have some of these, too: servers that have been
// failed since the upgrade.
func (k Kept) migrate(cfg config.Service) Kept {
	some := func(f func(instance.Instance) bool) bool { return slices.ContainsFunc(k.Instances, f) }
	if some(func(i instance.Instance) bool { return i.Server.Member != "" }) {
		return k
	}
	ready := some(func(i instance.Instance) bool { return i.Traffic() })
	k.Instances = slices.Clone(k.Instances)
	for n := range k.Instances {
		i := &k.Instances[n]
		i.Server.Member = i.Server.Name
		i.Server.DNSLabel, _ = zone.NodeLabel(i.Server.Name, nil)
		if i.Server.Backup {
			i.Server.Level = 1
		}
		if cfg.Spec.Ring && i.Server.Weight == pool.MaxWeight {
			k.HighWeights = desired.WeightsCap
		}
		if cfg.Spec.Ring && ready && i.State == pool.Draining {
			i.State = pool.Removing // that release has already taken it off the ring
		}
	}
	return k
}
