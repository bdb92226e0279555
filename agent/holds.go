package agent

import (
	"path"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/entries"
	"github.com/gossip/gossip/agent/internal/event/handler"
	"github.com/gossip/gossip/agent/internal/install/follow"
	"github.com/gossip/gossip/agent/internal/registry"
	"github.com/gossip/gossip/agent/service"
)

// uninstalled is the output of an instance that awaits its release. After a downgrade, 0.5.0 continues
// the hold only with exactly this text.
const uninstalled = entries.HoldReason + ": the release is not installed yet; 'gossip deploy' with the name of the service shows why"

// holdUninstalled keeps each new instance of a deployed service out of traffic until its release is
// installed: the image of a new host may run an older one. await_entry_handlers does not cover a
// reload, and would take the other services of the host out, too. before are the instances so far.
// Call the result when the handlers of cfg run.
func (a *Agent) holdUninstalled(cfg Config, before []service.Instance) (await func()) {
	specs, _, _ := handler.SplitEntries(cfg.EventHandlers) // they are validated
	var names []string
	for _, s := range cfg.Services {
		deployed := slices.ContainsFunc(specs, func(h handler.EntrySpec) bool {
			return slices.Contains(h.Prefixes, api.DeployKey(s.Name))
		})
		if deployed && !slices.ContainsFunc(before, func(i service.Instance) bool { return i.Name == s.Name }) {
			names = append(names, s.Name)
		}
	}
	for _, i := range before {
		if i.WhyMaintenance() == service.AwaitsRelease {
			names = append(names, i.Name)
		}
	}
	var held []string
	for _, name := range names {
		if a.services.HoldService(name, uninstalled) {
			held = append(held, name)
		}
	}
	return func() {
		for _, name := range held {
			a.endHoldAfterInstall(name)
		}
	}
}

func (a *Agent) endHoldAfterInstall(name string) {
	a.life.Go(func() {
		if a.kv.AwaitCaughtUp(a.life, api.DeployKey(name)) {
			a.services.EndHoldService(name)
		}
	})
}

// holds is entries.Traffic.
type holds struct {
	*registry.Registry
	installs        *follow.Installers
	endAfterInstall func(name string)
}

// HoldAlone applies to the handlers of 'gossip service init'. Those of the user may change any service.
func (h holds) HoldAlone(key string, missed bool) bool {
	name := path.Base(path.Dir(key))
	if _, followed, _ := h.installs.Report(name); !followed || key != api.DeployKey(name) {
		return false
	}
	if missed && h.HoldService(name, uninstalled) {
		h.endAfterInstall(name)
	}
	return missed || h.HoldsService(name)
}
