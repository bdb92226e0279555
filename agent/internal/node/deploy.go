package node

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/backend"
	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/deploy"
	"github.com/gossip/gossip/agent/internal/deploy/rollout"
	"github.com/gossip/gossip/agent/internal/entries"
	"github.com/gossip/gossip/agent/internal/event/handler"
	"github.com/gossip/gossip/agent/internal/frontend"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/service"
)

// This file connects the add-on in internal/deploy to the agent. No other file of this package imports it.

// deploys has the parts of the add-on.
type deploys struct {
	installs   deploy.Installs
	operations deploy.Operations

	// rollouts is the Manager of operations. The entry handlers read this copy, because they start
	// before the rollouts do.
	rollouts atomic.Pointer[rollout.Manager]
}

// The store holds the records of rollouts, and needs these functions to read them before rollouts start.
var (
	rolloutDirection   = rollout.Direction
	rolloutCandidates  = rollout.Candidates
	unfinishedRollouts = rollout.Unfinished
)

// startInstalls connects to the installers of this host.
func (a *Agent) startInstalls() {
	a.deploys.installs = deploy.NewInstalls(a.life, a.kv, a.View(), a.host.DialInstaller)
	specs, _, _ := handler.SplitEntries(a.cfg.EventHandlers) // they are validated
	a.followInstalls(specs)
}

func (a *Agent) followInstalls(specs []handler.EntrySpec) { a.deploys.installs.FollowHandlers(specs) }

func (a *Agent) checkWorker(ctx context.Context, name string, last service.Status) (service.Status, string) {
	return a.deploys.installs.CheckWorker(ctx, name, last)
}

// holdUninstalled keeps new services out of traffic until their release is installed.
func (a *Agent) holdUninstalled(cfg config.Config, before []service.Instance) (await func()) {
	return a.deploys.installs.Holds(a.services).HoldUninstalled(cfg, before)
}

// trafficHolds keeps services out of traffic while entry handlers catch up.
func (a *Agent) trafficHolds() entries.Traffic { return a.deploys.installs.Holds(a.services) }

// startRollouts lets this agent drive rollouts and take part in them.
func (a *Agent) startRollouts() {
	rollouts := rollout.Start(a.life, rollout.Config{
		Self:             a.cfg.NodeName,
		Entries:          a.kv,
		View:             a.View(),
		Updater:          a.updates,
		Installs:         a.deploys.installs.Installers,
		Address:          a.cluster.Address().String(),
		DialService:      a.host.DialService,
		Balanced:         a.balancers.Uses,
		Templates:        a.balancers.AwaitTemplates,
		HasTemplate:      a.balancers.HasTemplate,
		Responses:        a.balancers.Responses,
		BalancerHosts:    a.balancers.Hosts,
		Requests:         a.balancers.Requests,
		Uncounted:        a.balancers.Uncounted,
		FailoverWarnings: a.balancers.FailoverWarnings,
		Failovers:        func() []api.Failover { return a.sites.Load().Failovers() },
		Call:             a.cluster.Call,
		Now:              a.host.Now,
		Log:              a.logs.Logger("rollout"),
	})
	a.deploys.operations = deploy.Operations{Manager: rollouts, Store: a.kv, Registry: a.services}
	a.deploys.rollouts.Store(rollouts)
	a.life.OnStop("rollouts", rollouts.Stop)

	a.cluster.Handle(peer.KindRollout, rollouts.Answer)
}

// drainForRetry drains the host if the entry handler with these variables repeats the failed install
// of an undo or a repair. Call finish after the handler.
func (a *Agent) drainForRetry(ctx context.Context, env []string) (finish func()) {
	rollouts := a.deploys.rollouts.Load()
	if rollouts == nil {
		return func() {}
	}
	return rollouts.DrainForRetry(ctx, env)
}

// buildsEnv returns further variables for an entry handler that installs a release. It waits for the
// start of the rollouts, which follows that of the handlers at once.
func (a *Agent) buildsEnv(ctx context.Context, env []string) ([]string, error) {
	if !rollout.InstallsRelease(env) {
		return nil, nil
	}
	for a.deploys.rollouts.Load() == nil {
		if err := life.Sleep(a.life, 10*time.Millisecond); err != nil {
			return nil, err
		}
	}
	return a.deploys.rollouts.Load().BuildsEnv(ctx, env)
}

func (a *Agent) backendDeploys() backend.Deploys { return a.deploys.operations }

// openSession returns all operations for a client.
func (a *Agent) openSession(caller access.Caller) frontend.Session {
	return a.deploys.operations.For(a.backend.As(caller))
}
