package node

import (
	"context"
	"fmt"
	"time"

	"github.com/gossip/gossip/agent/internal/catalog"
	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/entries"
	"github.com/gossip/gossip/agent/internal/event/handler"
	"github.com/gossip/gossip/agent/internal/nodedir"
	"github.com/gossip/gossip/agent/internal/storesync"
)

// openKV loads the key-value store, and starts its synchronisation with other members. Then it
// starts the catalog, which keeps the services of the cluster in that store.
func (a *Agent) openKV() error {
	specs, _, err := handler.SplitEntries(a.cfg.EventHandlers)
	if err != nil {
		return err
	}

	log := a.logs.Logger("kv")
	var saved []byte // the state that storesync saved with the store in the last run, or nil
	a.kv, saved, err = entries.Open(a.life, entries.Config{
		Self:           a.cfg.NodeName,
		Dir:            a.dataDir,
		Unusable:       a.dataDirErr,
		Limit:          a.cfg.KVLimit << 20,
		WriteRate:      a.cfg.KVWriteRate,
		TombstoneTTL:   a.cfg.KVTombstoneTTL,
		Handlers:       specs,
		HandlerGrace:   handlerGrace,
		HandlerTimeout: a.cfg.HandlerTimeout,
		Direction:      rolloutDirection,
		Candidates:     rolloutCandidates,
		Run:            a.runEntryHandler,
		View:           a.View(),
		Network:        a.cluster.Gossip(),
		Call:           a.cluster.Call,
		Repairs:        a.cluster.EntryRepairs(),
		Now:            a.host.Now,
		Log:            log,
	})
	if err != nil {
		return err
	}
	a.life.OnStop("entries", a.kv.Stop)
	a.newStore = saved == nil

	var invitedStore string // the ID of the store that the invitation names
	if a.invitation != nil {
		invitedStore = a.invitation.Store
	}
	a.storeSync = storesync.Start(a.life, storesync.Config{
		Self:     a.cfg.NodeName,
		Store:    a.kv,
		Saved:    saved,
		Repairs:  a.cluster.EntryRepairs(),
		View:     a.View(),
		Cluster:  a.cluster,
		Invited:  invitedStore,
		Adopt:    a.cfg.KVConflict == config.ConflictAdopt,
		Rollouts: unfinishedRollouts,
		Now:      a.host.Now,
		Log:      log,
	})
	a.life.OnStop("comparisons", a.storeSync.Stop)
	a.identity = a.storeSync.Identity()

	// The setup of an invited host can leave marker files in data_dir: the host has moved here from
	// another cluster, or it founds this one. Each marker is acted on once, and then removed.
	if invitedStore != "" && a.dataDir != "" {
		if err := nodedir.Consume(a.cfg.DataDir, nodedir.MoveFile, invitedStore, a.identity.MoveIn); err != nil {
			return fmt.Errorf("cannot put the entries of the former cluster aside: %w", err)
		}
		if err := nodedir.Consume(a.cfg.DataDir, nodedir.FounderFile, invitedStore, a.storeSync.Declare); err != nil {
			return fmt.Errorf("cannot bootstrap the cluster: %w", err)
		}
	}

	// Answer the messages and requests of other members about the store.
	replicator := a.kv.Replicator()
	a.cluster.HandleEntries(replicator.Receive, replicator.ReceiveAgain, replicator.CollectDirect)
	a.cluster.Handle(peer.KindCompareIn, replicator.AnswerIn)
	a.cluster.Handle(peer.KindComparePublic, replicator.AnswerPublic)
	a.cluster.Handle(peer.KindClaim, a.identity.AnswerClaim)

	a.startCatalog()
	return nil
}

// runEntryHandler runs the command of an entry handler. If the handler repeats the failed install
// of an undo or a repair, the host is drained meanwhile.
func (a *Agent) runEntryHandler(ctx context.Context, command string, env []string, input []byte) (string, error) {
	builds, err := a.buildsEnv(ctx, env)
	if err != nil {
		return "", err
	}

	script := handler.Script{
		Command: command,
		Event:   "entry",
		Self:    a.handlerSelf(),
		Env:     append(env, builds...),
		Input:   input,
		Timeout: a.cfg.HandlerTimeout,
		Shell:   a.host.Shell,
	}

	finish := a.drainForRetry(ctx, env)
	defer finish()

	a.runningScripts.Add(1)
	defer a.runningScripts.Add(-1)
	return script.Run(ctx, a.life)
}

// startCatalog follows the services of members and the external services in the store.
func (a *Agent) startCatalog() {
	a.catalog = catalog.New(catalog.Config{
		Self:          a.cfg.NodeName,
		Store:         a.kv,
		View:          a.View(),
		OrphanTimeout: a.cfg.ReconnectTimeout,
		Log:           a.logs.Logger("services"),
	})
	a.externals = catalog.FollowExternals(catalog.Config{Store: a.kv, View: a.View(), Log: a.logs.Logger("services")})

	a.life.Every(catalog.SweepInterval, func(now time.Time) {
		a.catalog.Sweep(now)
		a.externals.Sweep(now)
	})
	a.life.Go(func() { a.catalog.Announce(a.life) })
}
