package balancer

import (
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
)

// Agents forget a failed member after a day, and a new agent has never listed it. Its load balancer can
// still send requests, so only its entry says whether updates must wait for it.

// mayStillServe reports whether a member has a load balancer of a service that was neither shut down
// with its host nor left behind by a leave. "" is any service.
func (b *Balancers) mayStillServe(member, service string) bool {
	return slices.ContainsFunc(b.keys(key(member, ""), api.BalancerQuestion{Service: service}), func(key string) bool {
		a := announcementOf(b.cfg.Store.Get(key))
		return a.InCluster && !a.ShutDown && len(a.Services) > 0
	})
}

// Removed reports that a member was deleted from the list after it had left. If another agent has
// declared that leave, as after a change of its name, its entries do not show it.
func (b *Balancers) Removed(member string) {
	if _, returned := b.cfg.View.Load().Member(member); !returned && b.mayStillServe(member, "") {
		b.cfg.Store.Bury(key(member, ""))
	}
}

// buryOrphans deletes the entries of forgotten members whose load balancers are gone, too. New load
// balancers usually replace them.
func (b *Balancers) buryOrphans() {
	snap := b.cfg.View.Load()
	if snap.Confidence.Distrust() != "" {
		return
	}
	for _, entry := range b.keys(prefix, api.BalancerQuestion{}) {
		node, _ := splitKey(entry)
		if _, listed := snap.Member(node); listed || b.mayStillServe(node, "") || b.outlived(node, "") {
			continue
		}
		if e := b.cfg.Store.Get(entry); e != nil && time.Since(e.Version.Time()) > forgetTime {
			b.cfg.Store.Bury(key(node, ""))
		}
	}
}
