package reconcile

import (
	"fmt"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/decide"
	"github.com/gossip/gossip/lbsync/internal/desired"
	"github.com/gossip/gossip/lbsync/internal/instance"
)

// This file refuses the drains that a ring of twemproxy does not follow.

// staysOnRing returns the verdict on an operator's drain if it never takes the server off a ring.
func staysOnRing(s config.Service, q api.BalancerQuestion, member api.Member) (v verdict, never bool) {
	if q.Serving || q.Temporary || s.TimeOnRing() != config.Forever {
		return verdict{}, false
	}
	servers := desired.ServerNames(s.Spec, member, q.Instances)
	if len(servers) == 0 {
		return verdict{}, false
	}
	return verdict{waits: ignoresDrain(servers[0]), remains: config.Forever}, true
}

// checkRingDrain refuses an order to drain a cache that works. Its keys would move back when the order
// expires, and lose their writes. The caller holds mu.
func (l *Loop) checkRingDrain(o decide.Override) error {
	ignored := func(s config.Service) bool { return s.Name == o.Service && s.Spec.IgnoreDrains }
	if o.Kind != decide.Drain || !slices.ContainsFunc(l.cfg.Services, ignored) {
		return nil
	}

	for _, i := range l.decider.Kept(o.Service).Instances {
		selected := i.Server.Name == o.Member || i.Server.Member == o.Member
		if selected && i.Ask == instance.Wants {
			return fmt.Errorf("%s; to retire it, remove the service from its host", ignoresDrain(i.Server.Name))
		}
	}
	return nil
}

func ignoresDrain(server string) string {
	return "twemproxy keeps sending requests to " + server + " during a drain, so that its keys do not move"
}
