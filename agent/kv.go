package agent

import (
	"context"
	"math/rand/v2"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/internal/handler"
	"github.com/gossip/gossip/agent/internal/kv"
	"github.com/gossip/gossip/agent/internal/kvfile"
	"github.com/gossip/gossip/agent/internal/kvhandler"
	"github.com/gossip/gossip/agent/internal/kvsync"
	"github.com/gossip/gossip/agent/rate"
)

// kvStore is the key-value store with all that keeps it up to date.
type kvStore struct {
	*kv.Store
	sync     *kvsync.Syncer
	file     *kvfile.File // nil without data_dir
	handlers *kvhandler.Runner
	run      uint64    // identifies this run of the agent for clients that watch
	volatile sync.Once // for the warning that entries are only in memory

	mu       sync.Mutex
	writes   rate.Bucket
	delayed  uint64    // writes above the rate
	rejected uint64    // writes
	warned   time.Time // about writes above the rate
}

// writeBurst is how many times kv_write_rate may be written at once.
const writeBurst = 5

// openKV loads the key-value store. It is exchanged with other members once gossip runs.
func (a *Agent) openKV() error {
	limit := float64(a.cfg.KVWriteRate)
	a.kv = &kvStore{
		Store:  kv.New(kv.Config{Writer: a.cfg.NodeName, Limit: a.cfg.KVLimit << 20, TombstoneTTL: a.cfg.KVTombstoneTTL}),
		run:    rand.Uint64(), //nolint:gosec // tells runs apart, protects nothing
		writes: rate.Bucket{PerSecond: limit, Burst: limit * writeBurst},
	}
	log := a.logs.Logger("kv")
	a.kv.SetPresence(kv.Presence{Since: a.host.Now()})
	if a.dataDir != "" {
		path := filepath.Join(a.dataDir, "kv.db")
		file, err := kvfile.Open(kvfile.Config{Path: path, Store: a.kv.Store, Log: log})
		if err != nil {
			return err
		}
		a.kv.file = file
		a.runUntilStop("file of entries", file.Run)
	}
	a.kv.sync = kvsync.New(a.life, kvsync.Config{
		Self: a.cfg.NodeName, Store: a.kv.Store, Network: kvNetwork{a}, Forgotten: a.forgetEntries, Log: log,
		ClockOffset: a.host.ClockOffset,
	})
	return a.startEntryHandlers()
}

// stats returns the section of Agent.Stats.
func (s *kvStore) stats() map[string]string {
	store := s.Stats()
	s.mu.Lock()
	defer s.mu.Unlock()
	stats := map[string]string{
		"entries":         strconv.Itoa(store.Entries),
		"tombstones":      strconv.Itoa(store.Tombstones),
		"size":            strconv.Itoa(store.Size),
		"limit":           strconv.Itoa(store.Limit),
		"digest":          store.Digest.String(),
		"conflicts":       strconv.FormatUint(store.Conflicts, 10),
		"writes_delayed":  strconv.FormatUint(s.delayed, 10),
		"writes_rejected": strconv.FormatUint(s.rejected, 10),
		"frozen":          strconv.FormatBool(s.Frozen() != nil),
	}
	if s.file != nil {
		stats["saved"] = "true"
		if err := s.file.Err(); err != nil {
			stats["saved"] = err.Error()
		}
	}
	return stats
}

// runUntilStop runs f until its turn in Stop.
func (a *Agent) runUntilStop(name string, f func(context.Context)) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		f(ctx)
	}()
	a.onStop(name, func(context.Context) error {
		cancel()
		<-done
		return nil
	})
}

func (a *Agent) forgetEntries(gone []*kv.Entry) {
	if a.kv.file == nil {
		return
	}
	if err := a.kv.file.Forget(gone); err != nil {
		a.log.Warn("cannot remove deleted entries from the disk; they are removed at the next start", "err", err)
	}
}

// startEntryHandlers starts the handlers of entries. They also handle what has changed while the agent was down.
func (a *Agent) startEntryHandlers() error {
	specs, _, err := kvhandler.Split(a.cfg.EventHandlers)
	if err != nil {
		return err
	}
	cfg := kvhandler.Config{
		Store: a.kv.Store,
		Run: func(command string, env []string, input []byte) (string, error) {
			script := handler.Script{
				Command: command, Event: "entry", Self: a.handlerSelf(), Env: env, Input: input, Timeout: a.cfg.HandlerTimeout,
			}
			return script.Run(a.life)
		},
		Log: a.log,
	}
	if a.kv.file != nil {
		cfg.Marks = a.kv.file
	}
	a.kv.handlers = kvhandler.Start(cfg, specs)
	a.onStop("entry handlers", func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, handlerGrace)
		defer cancel()
		if err := a.kv.handlers.Stop(ctx); err != nil {
			a.log.Warn("handlers of entries are still running; they are left alone")
		}
		return nil
	})
	return nil
}

// kvNetwork sends entries to other gossip agents.
type kvNetwork struct{ a *Agent }

func (n kvNetwork) Push(msg []byte)            { n.a.gossip.PushEntry(msg) }
func (n kvNetwork) Room() int                  { return n.a.gossip.EntryRoom() }
func (n kvNetwork) RandomPeer() (string, bool) { return n.a.randomPeer() }

func (n kvNetwork) Ask(ctx context.Context, member string, question []byte) ([]byte, error) {
	return n.a.peers.AskAny(ctx, member, kindCompare, question)
}
