package update

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/internal/registry"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/suggest"
)

// checkTagged returns an error if a load balancer uses a service that this member publishes only by a
// tag. A drain of the node includes that service, but load balancers confirm only registered instances.
func (up *Updater) checkTagged() error {
	self, listed := up.cfg.View.Load().Member(up.cfg.Self)
	if up.cfg.Uses == nil || !listed {
		return nil
	}

	registered := up.cfg.Registry.Services()
	tagged, _ := service.FromTags(self.Tags) // an invalid tag publishes nothing
	for _, i := range tagged {
		defined := slices.ContainsFunc(registered, func(s registry.Service) bool { return strings.EqualFold(s.Name, i.Name) })
		drainedByTag := i.Drain || i.Weight == 0
		if !defined && !drainedByTag && up.cfg.Uses(i.Name) {
			return fmt.Errorf("a load balancer uses %s, and cannot confirm the drain of a service from a tag; "+
				"define the service with '%s', or drain without -wait",
				i.Name, suggest.Command("gossip service init"))
		}
	}
	return nil
}
