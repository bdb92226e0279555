package decide

import (
	"slices"

	"github.com/gossip/gossip/dnsserver/zone"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/desired"
	"github.com/gossip/gossip/lbsync/internal/instance"
	"github.com/gossip/gossip/lbsync/internal/pool"
)

// This file reads the forms of Kept that other versions have saved.

// savedSuppressed is the state that versions up to 0.10.0 saved for a flapping server. Such a server
// wants traffic, and no load balancer has it. Its counter "points" is ignored.
const savedSuppressed pool.State = "suppressed"

// migrate returns a saved state in the present form. It does not change k.
func (k Kept) migrate(cfg config.Service) Kept {
	k.Instances = slices.Clone(k.Instances)
	for n := range k.Instances {
		if k.Instances[n].State == savedSuppressed {
			k.Instances[n].State = pool.Pending
		}
	}
	k.addMembers(cfg)
	return k
}

// addMembers completes a state that version 0.1.0 saved, so that it gives the same twemproxy ring. In
// such a state, no server has a Member. A state of a later version stays as it is, although it can
// have some servers without a Member, too: those that have been failed since the upgrade.
func (k *Kept) addMembers(cfg config.Service) {
	hasMember := func(i instance.Instance) bool { return i.Server.Member != "" }
	if slices.ContainsFunc(k.Instances, hasMember) {
		return
	}

	anyHasTraffic := slices.ContainsFunc(k.Instances, func(i instance.Instance) bool { return i.Traffic() })
	for n := range k.Instances {
		i := &k.Instances[n]
		i.Server.Member = i.Server.Name
		i.Server.DNSLabel, _ = zone.NodeLabel(i.Server.Name, nil)
		if i.Server.Backup {
			i.Server.Level = 1
		}

		if cfg.Spec.Ring && i.Server.Weight == pool.MaxWeight {
			k.HighWeights = desired.WeightsCap // version 0.1.0 capped high weights
		}
		if cfg.Spec.Ring && anyHasTraffic && i.State == pool.Draining {
			i.State = pool.Removing // version 0.1.0 has already taken it off the ring
		}
	}
}
