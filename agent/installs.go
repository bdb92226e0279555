package agent

import (
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/install/follow"
	"github.com/gossip/gossip/agent/internal/event/handler"
)

// startInstalls connects to the installers of this host.
func (a *Agent) startInstalls() {
	a.installs = follow.New(a.life, a.host.DialInstaller)
	// Retry when the installer gets keys. A handler that has failed for lack of a key would
	// otherwise pause for up to 5 minutes.
	a.installs.OnKeys = func(service string) { a.kv.RetryHandlers(api.DeployKey(service)) }

	specs, _, _ := handler.SplitEntries(a.cfg.EventHandlers) // they are validated
	a.followInstalls(specs)
}

// followInstalls observes the services whose handler is 'gossip service install NAME'.
func (a *Agent) followInstalls(specs []handler.EntrySpec) {
	var names []string
	for _, s := range specs {
		if name := s.Installs(); name != "" {
			names = append(names, name)
		}
	}
	a.installs.Follow(names)
}
