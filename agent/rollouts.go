package agent

import (
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/deploy/rollout"
)

// startRollouts lets this agent drive rollouts and take part in them.
func (a *Agent) startRollouts() {
	a.rollouts = rollout.Start(a.life, rollout.Config{
		Self:             a.cfg.NodeName,
		Entries:          a.kv,
		View:             a.View(),
		Updater:          a.updates,
		Installs:         a.installs,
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
	a.startedRollouts.Store(a.rollouts)
	a.life.OnStop("rollouts", a.rollouts.Stop)

	a.cluster.Handle(peer.KindRollout, a.rollouts.Answer)
}
