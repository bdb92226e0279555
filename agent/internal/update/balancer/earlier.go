package balancer

import (
	"slices"

	"github.com/gossip/gossip/agent/api"
)

const cannotCount = "gossip-lbsync is of an earlier release, which counts no responses"

// knowsCounts reports whether a member has announced that it counts the responses of a service. An
// agent of release 478d30e4 would take the question for that of a drain.
func (b *Balancers) knowsCounts(member, service string) bool {
	return slices.ContainsFunc(b.keys(key(member, ""), api.BalancerQuestion{Service: service}), func(key string) bool {
		return announcementOf(b.cfg.Store.Get(key)).Counts
	})
}
