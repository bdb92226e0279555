package agent

import (
	"context"
	"path/filepath"

	"github.com/hashicorp/go-metrics"

	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/dns/dnsbridge"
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
	cfg := registry.Config{
		Path:            a.servicesFile(),
		Admit:           a.catalog.Admit,
		Publish:         a.publisher(),
		Before:          a.catalog.Own(),
		Log:             a.logs.Logger("services"),
		FlapHalfLife:    a.cfg.FlapHalfLife,
		Resolve:         dnsbridge.Resolver(a.cfg, a.View()),
		TaggedAddresses: a.addrs.Tagged,
		Boot:            a.host.BootID(),
		Unusable:        a.unusable,
		Address:         a.cluster.Address().String(),
	}
	a.services = registry.New(cfg)
	checks := check.New(check.Config{
		Log: cfg.Log,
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
	defer a.holdUninstalled(a.cfg, cfg.Before)()
	a.awaits = a.cfg.AwaitEntryHandlers
	if a.awaits {
		published := len(cfg.Before) > 0
		a.catchUp = a.kv.NewCatchUp(holds{a.services, a.installs, a.endHoldAfterInstall}, published, !published && a.services.HasServices())
		defer a.life.Go(func() { a.catchUp.Run(a.life) })
	}
	a.services.Start(checks)
	a.life.OnStop("services", func(context.Context) error {
		a.services.Stop()
		return nil
	})
	a.life.Go(func() { a.services.Run(a.life) })
	a.startUpdates()
}

// checkWorker is check.Config.Worker. It reads the latest report, which costs nothing. The gate needs a
// fresh look, and so does a new status: the report may be older than the last look.
func (a *Agent) checkWorker(ctx context.Context, name string, last service.Status) (service.Status, string) {
	report, _, _ := a.installs.Report(name)
	if status, output := report.Check(); status == last {
		return status, output
	}
	return a.installs.Look(ctx, name).Check()
}

// publisher returns registry.Config.Publish. It logs each new instance that only this host can use,
// because files and Consul's API have no other way to warn.
func (a *Agent) publisher() func([]service.Instance) {
	log := a.logs.Logger("services")
	warned := map[string]bool{}
	return func(instances []service.Instance) {
		a.catalog.Publish(instances)
		self, listed := a.View().Roster().Member(a.cfg.NodeName)
		before := warned
		warned = map[string]bool{}
		for n := 0; listed && n < len(instances); n++ {
			i := &instances[n]
			if !view.HostOnly(self.Addr, i) {
				continue
			}
			warned[i.ID] = true
			if !before[i.ID] {
				log.Warn("a service has a loopback address, so clients on other hosts cannot use it", "id", i.ID, "address", i.Address)
			}
		}
	}
}

// prelude is cluster.SavedStore.Prelude. Without it, the old instances of this agent would get traffic.
func (a *Agent) prelude() [][]byte {
	if !a.services.Outdated() && (a.catchUp == nil || !a.catchUp.HeldAtStart()) {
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
		Self:     a.cfg.NodeName,
		Registry: a.services,
		View:     a.View(),
		Call:     a.cluster.Call,
		Log:      a.logs.Logger("services"),
	})
	a.cluster.Handle(peer.KindServing, a.updates.Answer)
}
