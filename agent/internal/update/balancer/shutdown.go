package balancer

import (
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/view"
)

// A load balancer whose host is off sends no requests, so updates need not wait for it. Otherwise
// each repair of that host blocks all deploys (TestConfirm). A failed member alone proves nothing:
// its load balancer serves without the agent. So three things must be true: its host began to shut
// down, gossip-lbsync stopped before the agent, and the member has failed.

// PreStop records that the host shuts down. It applies to each gossip-lbsync that stops before this
// agent does. Any other may run on another host.
func (b *Balancers) PreStop() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.stopping = true
	b.publishShutdown()
}

// publishShutdown marks the entries of processes that have stopped with the host. It does not leave
// that to publishProblems, because the agent stops next. If a write is lost, updates wait as after
// a crash. The caller holds mu.
func (b *Balancers) publishShutdown() {
	for _, key := range b.localKeys(api.BalancerQuestion{}) {
		a := announcementOf(b.cfg.Store.Get(key))
		if b.shutsDown(key) {
			a.ShutDown = true
			_ = b.write(key, a)
		}
	}
}

// shutsDown reports whether a process is gone while the host shuts down. The caller holds mu.
func (b *Balancers) shutsDown(key string) bool {
	_, gone := b.absence(key)
	return b.stopping && gone
}

// off reports whether a member was shut down together with all its load balancers of a service.
func (b *Balancers) off(member, service string) bool {
	if m, listed := b.cfg.View.Load().Member(member); !listed || m.Status != view.StatusFailed {
		return false
	}
	return !slices.ContainsFunc(b.keys(key(member, ""), api.BalancerQuestion{Service: service}), func(key string) bool {
		return !announcementOf(b.cfg.Store.Get(key)).ShutDown
	})
}
