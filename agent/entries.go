package agent

import (
	"context"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/catalog"
	"github.com/gossip/gossip/agent/internal/entries"
	"github.com/gossip/gossip/agent/internal/handler"
	"github.com/gossip/gossip/agent/internal/kvhandler"
	"github.com/gossip/gossip/agent/internal/peer"
	"github.com/gossip/gossip/agent/internal/view"
)

// openKV loads the key-value store.
func (a *Agent) openKV() error {
	specs, _, err := kvhandler.Split(a.cfg.EventHandlers)
	if err != nil {
		return err
	}
	a.kv, err = entries.Open(a.life, entries.Config{
		Self: a.cfg.NodeName, Dir: a.dataDir, Limit: a.cfg.KVLimit << 20, WriteRate: a.cfg.KVWriteRate,
		TombstoneTTL: a.cfg.KVTombstoneTTL, Handlers: specs, HandlerGrace: handlerGrace,
		Run: func(command string, env []string, input []byte) (string, error) {
			script := handler.Script{
				Command: command, Event: "entry", Self: a.handlerSelf(), Env: env, Input: input, Timeout: a.cfg.HandlerTimeout,
			}
			return script.Run(a.life)
		},
		View: a.view, Network: kvNetwork{a}, Now: a.host.Now, Log: a.logs.Logger("kv"),
	})
	if err != nil {
		return err
	}
	a.onStop("entries", a.kv.Stop)
	a.catalog = catalog.New(catalog.Config{
		Self: a.cfg.NodeName, Store: a.kv, View: a.view, OrphanTimeout: a.cfg.ReconnectTimeout, Log: a.logs.Logger("services"),
	})
	a.life.Every(catalog.SweepInterval, a.catalog.Sweep)
	a.trustTracker.setReview(func(members []*view.Member, c *view.Confidence) { a.kv.Review(members, a.joins.Load() > 0, c) })
	return nil
}

// kvNetwork sends entries to other gossip agents.
type kvNetwork struct{ a *Agent }

func (n kvNetwork) PushEntry(msg []byte) { n.a.gossip.PushEntry(msg) }
func (n kvNetwork) EntryRoom() int       { return n.a.gossip.EntryRoom() }

func (n kvNetwork) Call(ctx context.Context, member string, kind uint8, body []byte, o peer.Options) (peer.Reply, error) {
	return n.a.peers.Call(ctx, member, kind, body, o)
}

// KVWrite changes entries and sends the changes to the other members. It waits until they are saved
// on this host.
func (a *Agent) KVWrite(ctx context.Context, req api.KVWriteRequest) (api.KVWriteResponse, error) {
	return a.kv.Write(ctx, req)
}

// KVList reads entries.
func (a *Agent) KVList(ctx context.Context, req api.KVListRequest) (api.KVListResponse, error) {
	return a.kv.List(ctx, req)
}

// KVWatch waits for changes.
func (a *Agent) KVWatch(ctx context.Context, req api.KVWatchRequest) (api.KVWatchResponse, error) {
	return a.kv.Await(ctx, req)
}

// KVHistory returns the latest versions of an entry.
func (a *Agent) KVHistory(ctx context.Context, req api.KVHistoryRequest) (api.KVHistoryResponse, error) {
	return a.kv.History(ctx, req)
}

// KVFreeze stops the writes of users on all agents, or allows them again.
func (a *Agent) KVFreeze(ctx context.Context, req api.KVFreezeRequest) (api.Done, error) {
	return a.kv.Freeze(ctx, req)
}
