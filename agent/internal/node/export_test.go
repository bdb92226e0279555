package node

import (
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/backend"
	"github.com/gossip/gossip/agent/internal/cluster"
	"github.com/gossip/gossip/agent/internal/entries"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/frontend"
	"github.com/gossip/gossip/agent/internal/registry"
	"github.com/gossip/gossip/agent/internal/storesync"
	"github.com/gossip/gossip/agent/internal/update"
)

// HoldStore calls f while the agent cannot change its store, which must have an entry.
func HoldStore(a *Agent, f func()) {
	a.kv.Each("", "", func(*kv.Entry) bool {
		f()
		return false
	})
}

// Parts are the private parts that the tests in this folder use. Those tests are in package
// node_test, because their helpers import this package.
type Parts struct {
	Backend  *backend.Backend
	CatchUp  *entries.CatchUp
	Cluster  *cluster.Cluster
	Events   *event.Log
	Identity *storesync.Identity
	KV       *entries.Store
	Services *registry.Registry
	Session  frontend.Session
	Updates  *update.Updater
}

// Parts returns the parts of a started agent.
func (a *Agent) Parts() Parts {
	return Parts{
		Backend:  a.backend,
		CatchUp:  a.catchUp,
		Cluster:  a.cluster,
		Events:   a.events,
		Identity: a.identity,
		KV:       a.kv,
		Services: a.services,
		Session:  a.openSession(access.Caller{Name: "test", Level: access.Operate}),
		Updates:  a.updates,
	}
}
