package node

import (
	"context"
	"path/filepath"
	"slices"

	"github.com/hashicorp/go-metrics"

	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/dns/dnsbridge"
	"github.com/gossip/gossip/agent/internal/entries"
	"github.com/gossip/gossip/agent/internal/event/handler"
	"github.com/gossip/gossip/agent/internal/registry"
	"github.com/gossip/gossip/agent/internal/registry/check"
	"github.com/gossip/gossip/agent/internal/update"
	"github.com/gossip/gossip/agent/internal/update/balancer"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// servicesFile returns the path of the file of the registry, or "" without a data directory.
func (a *Agent) servicesFile() string {
	if a.dataDir == "" {
		return ""
	}
	return filepath.Join(a.dataDir, "services.json")
}

// startServices starts the checks of this agent's services and publishes them.
func (a *Agent) startServices() {
	a.roleGuard = a.newRoleGuard()
	registryCfg := registry.Config{
		Path:            a.servicesFile(),
		Admit:           a.catalog.Admit,
		Publish:         a.roleGuard.Publish,
		Before:          slices.DeleteFunc(a.catalog.Own(), service.Instance.StandsForRole),
		Log:             a.logs.Logger("services"),
		FlapHalfLife:    a.cfg.FlapHalfLife,
		ForbidScripts:   !a.cfg.EnableScriptChecks,
		Resolve:         dnsbridge.Resolver(a.cfg, a.View()),
		TaggedAddresses: a.addrs.Tagged,
		Boot:            a.host.BootID(),
		Unusable:        a.dataDirErr,
		Address:         a.cluster.Address().String(),
	}
	a.services = registry.New(registryCfg)

	checks := check.New(check.Config{
		Log: registryCfg.Log,
		Changed: func(id string, result check.Result) {
			metrics.IncrCounter([]string{"gossip", "checks", "changed"}, 1)
			a.services.Changed(id, result)
		},
		Alias:    func(id string) service.Status { return a.services.Status(id) },
		Worker:   a.checkWorker,
		NodeName: a.cfg.NodeName,
		Life:     a.life,
		Simulate: a.host.Check,
	})
	a.life.OnStop("checks", checks.Stop)

	_ = a.services.Configure(a.cfg.Services, a.cfg.Checks) // refuses nothing before Start
	a.checkRuns = checks.Runs

	// A hold keeps a service out of traffic, here until its release is installed. Begin all holds
	// before the registry publishes anything. The goroutines that end them are deferred until the
	// registry runs.
	awaitInstalls := a.holdUninstalled(a.cfg, registryCfg.Before)
	defer awaitInstalls()

	// A host that is new or was away holds all services until it has caught up: its entry handlers
	// must first apply the changes that it has missed.
	a.awaitsHandlers = a.awaitsEntryHandlers(a.cfg)
	if a.awaitsHandlers {
		a.catchUp = a.newCatchUp(registryCfg.Before)
		defer a.life.Go(func() { a.catchUp.Run(a.life) })
	}

	a.services.Start(checks)
	a.life.OnStop("services", func(context.Context) error {
		a.services.Stop()
		return nil
	})
	a.life.Go(func() { a.services.Run(a.life) })
	a.life.Go(func() { a.roleGuard.Run(a.life) })
	a.startUpdates()
}

// awaitsEntryHandlers reports whether the services wait for entry handlers after a start. By default,
// that needs a data folder: without one, each restart would look like a new host.
func (a *Agent) awaitsEntryHandlers(cfg config.Config) bool {
	if cfg.AwaitEntryHandlers || cfg.AwaitEntryHandlersSet {
		return cfg.AwaitEntryHandlers
	}
	specs, _, _ := handler.SplitEntries(cfg.EventHandlers) // they are validated
	return len(specs) > 0 && a.dataDir != ""
}

// newCatchUp takes the services out of traffic, unless the agent has merely restarted. before has the
// instances that the last run of this agent has left in the store.
func (a *Agent) newCatchUp(before []service.Instance) *entries.CatchUp {
	if !a.cfg.AwaitEntryHandlers {
		return a.kv.NewBoundedCatchUp(a.trafficHolds(), a.newStore)
	}

	// If the agent has services, but the store has none of its instances, they count as withdrawn. The
	// host must then catch up, however briefly it was away.
	published := len(before) > 0
	withdrawn := !published && a.services.HasServices()
	return a.kv.NewCatchUp(a.trafficHolds(), published, withdrawn)
}

// publisher returns the function by which the registry publishes the instances of this agent. That
// function also logs one warning for each instance with a loopback address. The log is the only
// way to warn a user who registers by a configuration file or by Consul's API.
func (a *Agent) publisher() func([]service.Instance, []string) {
	log := a.logs.Logger("services")
	warned := map[string]bool{} // by ID, until the instance is gone or corrected
	return func(changed []service.Instance, removed []string) {
		a.catalog.Publish(changed, removed)

		for _, id := range removed {
			delete(warned, id)
		}
		for n := range changed {
			instance := &changed[n]
			switch {
			case !view.HostOnly(a.cluster.Address(), instance):
				delete(warned, instance.ID)
			case !warned[instance.ID]:
				warned[instance.ID] = true
				log.Warn("a service has a loopback address, so clients on other hosts cannot use it",
					"id", instance.ID, "address", instance.Address)
			}
		}
	}
}

// earlyEntries returns messages with the newest entries of this agent's instances, which members should
// get before they learn of this start. Without them, the old instances would get traffic. It returns
// nil unless the old results of checks are outdated, the agent has started with a hold, or its role is
// critical.
func (a *Agent) earlyEntries() [][]byte {
	needed := a.services.Outdated() || a.roleGuard.Critical() || (a.catchUp != nil && a.catchUp.HeldAtStart())
	if !needed {
		return nil
	}
	return a.kv.Replicator().Messages(a.catalog.Newest())
}

// startUpdates lets clients and rollouts update the services of this agent.
func (a *Agent) startUpdates() {
	a.balancers = balancer.New(balancer.Config{
		Self:     a.cfg.NodeName,
		Store:    a.kv,
		View:     a.View(),
		Instance: a.catalog.Entry,
		Call:     a.cluster.Call,
	})
	a.cluster.Handle(peer.KindBalancer, a.balancers.Answer)
	a.balancers.Watch(a.life)

	a.updates = update.New(update.Config{
		Confirm:  a.balancers.Confirm,
		Parts:    a.balancers.Parts,
		Uses:     a.balancers.Uses,
		Self:     a.cfg.NodeName,
		Registry: a.services,
		View:     a.View(),
		Call:     a.cluster.Call,
		Log:      a.logs.Logger("services"),
	})
	a.cluster.Handle(peer.KindServing, a.updates.Answer)
}

// forgetBalancers forgets the load balancers of the reaped members that had left. It does not block.
func (a *Agent) forgetBalancers(reaped []*view.Member) {
	for _, m := range reaped {
		if m.Status != view.StatusFailed {
			a.life.Go(func() { a.balancers.Removed(m.Name) })
		}
	}
}
