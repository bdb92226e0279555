// Package deploy is the add-on for deploys. It has their operations for clients, and their part in
// the life of an agent. Rollouts, the installer and releases with files are in the packages below.
//
// Discovery imports nothing from here: node/deploy.go connects the two.
package deploy

import (
	"cmp"
	"context"
	"sync"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/backend"
	"github.com/gossip/gossip/agent/internal/backend/monitoring"
	"github.com/gossip/gossip/agent/internal/backend/problems"
	"github.com/gossip/gossip/agent/internal/deploy/findings"
	"github.com/gossip/gossip/agent/internal/deploy/rollout"
	"github.com/gossip/gossip/agent/internal/entries"
	"github.com/gossip/gossip/agent/internal/registry"
)

// Operations implements backend.Deploys, and extends the sessions of clients.
type Operations struct {
	*rollout.Manager
	Store    *entries.Store
	Registry *registry.Registry
}

// Session is a backend.Session with the operations of deploys, which follow the same rules.
type Session struct {
	backend.Session
	permit   backend.Permit
	rollouts *rollout.Manager
	store    *entries.Store
}

// For adds the operations of deploys to a session.
func (o Operations) For(s backend.Session) Session {
	return Session{Session: s, permit: backend.PermitOf(s), rollouts: o.Manager, store: o.Store}
}

// MayEndMaintenance implements backend.Deploys.
func (o Operations) MayEndMaintenance(id string) error {
	return rollout.MayEndMaintenance(o.Store, o.Registry.Services(), id)
}

// AddRollout implements backend.Deploys.
func (o Operations) AddRollout(ctx context.Context, caller backend.Session, id string, status *api.KVStatusResponse) error {
	s := o.For(caller)
	r, err := o.Status(ctx, api.RolloutStatusRequest{ID: id}, s.rolloutViewer())
	if err != nil {
		return err
	}
	status.OK = false
	status.Rollout = new(s.visibleRollout(r))
	holders := o.Holders(id)
	for i, m := range status.Members {
		status.Members[i].Candidate = holders[m.Name]
	}
	return nil
}

// Examine implements backend.Deploys.
func (o Operations) Examine(ctx context.Context, caller backend.Session) func() (problems.Deploys, error) {
	s := o.For(caller)
	var unhandled map[string][]string
	var asking sync.WaitGroup
	asking.Go(func() { unhandled = s.askForUnhandled(ctx) })
	deployed, errDeployed := s.DeployStatus(ctx, api.DeployStatusRequest{})
	asking.Wait()

	return func() (problems.Deploys, error) {
		rollouts, err := s.visibleRollouts("")
		addUnhandled(rollouts, unhandled)
		return findings.Of(rollouts, deployed.Services), cmp.Or(err, errDeployed)
	}
}

// AddMetrics implements backend.Deploys.
func (o Operations) AddMetrics(caller backend.Session, p *monitoring.Page) {
	o.For(caller).collectRollouts(p)
}
