package deploy

import (
	"context"
	"path"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/deploy/rollout"
	"github.com/gossip/gossip/agent/internal/entries"
	"github.com/gossip/gossip/agent/internal/event/handler"
	"github.com/gossip/gossip/agent/internal/registry"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/suggest"
)

// UninstalledReason is the output of an instance that awaits its release.
var UninstalledReason = entries.HoldReason +
	": the release is not installed yet; '" +
	suggest.Command("gossip deploy") + "' with the name of the service shows why"

// Holds keeps services out of traffic until their release is installed. As an entries.Traffic, it
// also does so while entry handlers catch up.
type Holds struct {
	*registry.Registry
	installs Installs
}

// Holds returns the holds on the services of this host.
func (in Installs) Holds(services *registry.Registry) Holds { return Holds{services, in} }

// HoldUninstalled puts a hold on each deployed service that is new on this host: the service gets no
// traffic until its release is installed. The machine image of a new host may contain an older
// release. The setting await_entry_handlers cannot do this job, because it does not cover a reload,
// and would also take the other services of the host out of traffic.
//
// before has the instances from before this start or reload. Call await when the handlers of cfg
// are running: await starts goroutines that end each hold after the install.
func (h Holds) HoldUninstalled(cfg config.Config, before []service.Instance) (await func()) {
	var held []string
	for _, name := range uninstalledServices(cfg, before) {
		newlyHeld := h.HoldService(name, UninstalledReason)
		if newlyHeld {
			held = append(held, name)
		}
	}

	return func() {
		for _, name := range held {
			h.endHoldAfterInstall(name)
		}
	}
}

// uninstalledServices returns the names of the services that must wait for the install of their
// release. before has the instances from before this start or reload. A name may appear twice.
func uninstalledServices(cfg config.Config, before []service.Instance) []string {
	specs, _, _ := handler.SplitEntries(cfg.EventHandlers) // they are validated

	// Find the services that are new on this host, and have a handler for their release.
	var names []string
	for _, s := range cfg.Services {
		deployed := slices.ContainsFunc(specs, func(h handler.EntrySpec) bool {
			return slices.Contains(h.Prefixes, api.DeployKey(s.Name))
		})
		existed := slices.ContainsFunc(before, func(i service.Instance) bool { return i.Name == s.Name })
		if deployed && !existed {
			names = append(names, s.Name)
		}
	}

	// Services that were waiting for their release continue to wait.
	for _, i := range before {
		if i.WhyMaintenance() == service.AwaitsRelease {
			names = append(names, i.Name)
		}
	}
	return names
}

// endHoldAfterInstall waits in the background until the handlers have installed the release of a
// service, and then returns the service to traffic.
func (h Holds) endHoldAfterInstall(name string) {
	held, cancel := context.WithCancel(h.installs.life)
	h.installs.life.Go(func() { h.retryWhenAlone(held, name) })
	h.installs.life.Go(func() {
		defer cancel()
		if h.installs.store.AwaitCaughtUp(held, api.DeployKey(name)) {
			h.EndHoldService(name)
		}
	})
}

// retryWhenAlone repeats a failed install as soon as the last other host stops serving. The installer
// then accepts a build that no deploy has tested, and the next regular try may be minutes away.
func (h Holds) retryWhenAlone(ctx context.Context, name string) {
	othersServed := false
	for ctx.Err() == nil {
		snap, changed := h.installs.view.Watch()
		othersServe := rollout.OthersServe(snap, name)
		if othersServed && !othersServe {
			h.installs.store.RetryHandlers(api.DeployKey(name))
		}
		othersServed = othersServe

		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// HoldAlone reports whether a single service waits for the handlers of key, so that the whole host
// need not. If the host has missed the entry, it begins that wait. This applies only to the handlers
// of 'gossip service init', because those of the user may change any service.
func (h Holds) HoldAlone(key string, missed bool) bool {
	name := path.Base(path.Dir(key)) // the NAME of deploy/NAME/release
	_, hasInstaller, _ := h.installs.Report(name)
	if !hasInstaller || key != api.DeployKey(name) {
		return false
	}
	if !missed {
		return h.HoldsService(name)
	}

	newlyHeld := h.HoldService(name, UninstalledReason)
	if newlyHeld {
		h.endHoldAfterInstall(name)
	}
	return true
}
