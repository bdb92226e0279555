// Package entries owns the key-value store of an agent: its file, its handlers and its replication.
// Each method that changes an entry also sends it to the other members. It knows peers and
// messages, but not which cluster they are: package storesync decides that, and whether the store
// is complete.
//
// An agent sends a new entry to a few random members, which forward it if they did not have it
// (eager push). Lost messages are repaired by comparing stores, more often after a change. Under
// load, the entries of members are sent in rounds; see collect.go and relay.go.
package entries

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/go-metrics"
	"golang.org/x/time/rate"

	"github.com/gossip/gossip/agent/internal/cluster/antientropy"
	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/entries/kvfile"
	"github.com/gossip/gossip/agent/internal/entries/kvhandler"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/view"
)

// Network reaches the other gossip agents.
type Network interface {
	// PushEntry sends the message of one entry to a few random members, or that of an own entry to all
	// of DirectPeers. It does not wait, and messages may get lost.
	PushEntry(msg []byte, own bool)
	// PushEntries is PushEntry for many entries, which all go to the same members.
	PushEntries(msgs [][]byte, own bool)
	// DirectPeers is the number of other members in a small cluster, and 0 in a large one.
	DirectPeers() int
	// Overloaded reports that this agent lacks processor time, so that failure detection waits longer.
	Overloaded()
	// EntryRoom is the maximum size of such a message in bytes.
	EntryRoom() int
}

// Config sets up a Store.
type Config struct {
	Self         string
	Dir          string // of the file; "" keeps the entries in memory
	Unusable     error  // why there is no Dir although one is configured; each change then reports it
	Limit        int    // of users' entries, in bytes
	WriteRate    int    // of users, per second
	TombstoneTTL time.Duration
	Handlers     []kvhandler.Spec
	// Run runs the command of a handler. Stop waits for it up to HandlerGrace.
	Run          func(ctx context.Context, command string, env []string, input []byte) (output string, err error)
	HandlerGrace time.Duration
	// HandlerTimeout limits the scripts that an earlier run of the agent has left running.
	HandlerTimeout time.Duration
	// Direction tells handlers what a rollout does with an entry. It may be nil.
	Direction func(self string, stable kv.Reader, e *kv.Entry) (env []string)
	// Candidates returns what SetCandidate had set before a restart. It may be nil.
	Candidates func(self string, stable kv.Reader) []*kv.Entry
	View       *view.Store
	Network    Network
	// Call is peer.Peer.Call.
	Call func(ctx context.Context, member string, kind uint8, body []byte, o peer.Options) (peer.Reply, error)
	// Repairs receives the requests for comparisons, with the member if that is known.
	Repairs *antientropy.Repairer[string]
	Now     func() time.Time // the wall clock
	Log     hclog.Logger
}

// Store is the replicated store, as clients and the other parts of the agent use it. Safe for
// concurrent use.
type Store struct {
	kv.Reader
	cfg        Config
	log        hclog.Logger
	life       *life.Group
	kv         *kv.Store
	file       *kvfile.File  // nil without a directory
	record     func() []byte // see Start.Record
	handlers   *kvhandler.Runner
	admission  *Admission
	replicator *Replicator
	followers  followers
	keys       indexes
	prefixes   indexes
	run        uint64    // identifies this run of the agent for clients that watch
	volatile   sync.Once // for the warning that entries are only in memory

	mu       sync.Mutex
	writes   *rate.Limiter
	delayed  uint64    // writes above the rate
	rejected uint64    // writes that have failed, except for their condition
	warned   time.Time // when the log last warned about writes above the rate

	uncopied uncopiedWrites
}

// writeBurst is how many times kv_write_rate may be written at once.
const writeBurst = 5

// Open creates the store, and loads its file if Config.Dir is set. saved is what Start.Record
// returned in the last run, or nil. Call Start next, and Stop at the end.
func Open(ctx context.Context, cfg Config) (_ *Store, saved []byte, err error) {
	burst := min(cfg.WriteRate, math.MaxInt32/writeBurst) * writeBurst // the setting has no maximum
	s := &Store{
		cfg:    cfg,
		log:    cfg.Log,
		life:   life.New(ctx),
		run:    rand.Uint64(),
		writes: rate.NewLimiter(rate.Limit(cfg.WriteRate), burst),
	}
	s.admission = &Admission{store: s, opened: time.Now(), decided: make(chan struct{})}
	s.replicator = &Replicator{
		cfg:       &s.cfg,
		log:       s.log,
		life:      s.life,
		admission: s.admission,
		followers: &s.followers,
		inbox:     inbox{wake: make(chan struct{}, 1)},
		copies:    copies{waits: map[*copyWaiter]struct{}{}, asked: map[string]time.Time{}},
		fetching:  map[string]kv.Version{},
	}

	s.kv = kv.New(kv.Config{
		Writer:       cfg.Self,
		Limit:        cfg.Limit,
		TombstoneTTL: cfg.TombstoneTTL,
		Partial:      s.replicator.Partial,
		Preserve: func(dropped []*kv.Entry) error {
			_, err := s.setAside(longAbsence, dropped)
			return err
		},
	})
	s.Reader = s.kv.Local()
	s.replicator.kv = s.kv
	s.kv.SetPresence(kv.Presence{Since: cfg.Now()})
	if cfg.Dir == "" {
		return s, nil, nil
	}

	s.file, err = kvfile.Open(kvfile.Config{
		Path:    filepath.Join(cfg.Dir, "kv.db"),
		Store:   s.kv,
		Origin:  func() []byte { return s.record() },
		Log:     s.log,
		Loading: s.followers.loading.Load,
	})
	if err != nil {
		return nil, nil, errors.Join(err, s.Stop(ctx))
	}
	s.kv.DiscardOutdated(cfg.Now())
	return s, s.file.Origin(), nil
}

// Start is what a store must know before it runs.
type Start struct {
	// Record returns what to save besides the entries.
	Record func() []byte
	// Shared is the last value of Admission.Shared.
	Shared bool
	// Doubt is the error for clients until the first phase ends, or nil if they may use the entries.
	Doubt error
}

// Start begins to save the store, which must have an ID by now. It starts the handlers, which also
// handle what has changed while the agent was down.
func (s *Store) Start(start Start) {
	cfg := s.cfg
	s.record = start.Record
	s.admission.shared = start.Shared
	s.admission.startErr = start.Doubt

	handlers := kvhandler.Config{
		Store:   s.Reader,
		Ready:   s.checkAllLoaded,
		Run:     cfg.Run,
		Dir:     cfg.Dir,
		Timeout: cfg.HandlerTimeout,
		Log:     cfg.Log,
	}
	if cfg.Direction != nil {
		handlers.Direction = func(e *kv.Entry) []string { return cfg.Direction(cfg.Self, s.kv, e) }
	}
	// No handler runs while clients are refused, or before the cluster is founded: until then, the
	// store may have only half of a backup.
	handlers.Paused = func() bool {
		return s.admission.Usable() != nil || s.Unfounded()
	}
	// A candidate is a new value that a rollout tries on this host. A handler that fails with it is
	// not retried automatically, because that would restart the service without a drain.
	handlers.OnTrial = s.hasCandidate

	if s.file != nil {
		handlers.Checkpoints = s.file
		s.save()
		saving := life.New(context.Background()) // outlives the handlers, which save their progress
		saving.Go(func() { s.file.Run(saving) })
		s.life.OnStop("file", saving.Stop)
	}

	s.restoreCandidates()
	s.handlers = kvhandler.Start(handlers, cfg.Handlers)
	s.life.OnStop("handlers", func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, cfg.HandlerGrace)
		defer cancel()
		if err := s.handlers.Stop(ctx); err != nil {
			s.log.Warn("handlers of entries are still running; the agent does not stop them")
		}
		return nil
	})

	s.life.Go(s.replicator.mergeReceived)
	s.life.Every(tickInterval, s.tick)
}

// Admission returns the part of the store that checks IDs.
func (s *Store) Admission() *Admission { return s.admission }

// Replicator returns the part of the store that talks to other members.
func (s *Store) Replicator() *Replicator { return s.replicator }

// Stop saves the store and waits for all that it runs.
func (s *Store) Stop(ctx context.Context) error { return s.life.Stop(ctx) }

// SetHandlers replaces the handlers.
func (s *Store) SetHandlers(specs []kvhandler.Spec) { s.handlers.Replace(specs) }

// Saved reports whether the store should have a file, and why that lacks the latest changes.
func (s *Store) Saved() (wanted bool, err error) {
	if s.file == nil {
		return s.cfg.Unusable != nil, s.cfg.Unusable
	}
	return true, s.file.Err()
}

// tickInterval is the time between two removals of old tombstones, and updates of metrics. A tick also
// saves the store. With the same interval, the file then needs no late save of its own.
const tickInterval = kvfile.LateDelay

func (s *Store) tick(time.Time) {
	s.kv.Expire(s.cfg.Now())
	if !s.followers.loading.Load() && !s.replicator.collector.isBusy() { // else the file has its own pace
		s.save()
	}
	stats := s.Stats()
	metrics.SetGauge([]string{"gossip", "kv", "entries"}, float32(stats.Entries))
	metrics.SetGauge([]string{"gossip", "kv", "size"}, float32(stats.Size))
}

func (s *Store) save() {
	if s.file != nil {
		s.file.Save()
	}
}

// Info returns the section of `gossip info`.
func (s *Store) Info() map[string]string {
	store := s.Stats()
	id := s.admission.ID()
	conflict := s.Conflict()

	s.mu.Lock()
	defer s.mu.Unlock()
	stats := map[string]string{
		"store_id":        id.Name,
		"entries":         strconv.Itoa(store.Entries),
		"tombstones":      strconv.Itoa(store.Tombstones),
		"size":            strconv.Itoa(store.Size),
		"services_size":   strconv.Itoa(store.ReservedSize),
		"sites_size":      strconv.Itoa(store.CopiesSize),
		"limit":           strconv.Itoa(store.Limit),
		"digest":          store.Digest.String(),
		"conflicts":       strconv.FormatUint(store.Conflicts, 10),
		"writes_delayed":  strconv.FormatUint(s.delayed, 10),
		"writes_rejected": strconv.FormatUint(s.rejected, 10),
		"frozen":          strconv.FormatBool(s.kv.Frozen() != nil),
	}

	if conflict != nil {
		stats["store_conflict"] = conflict.Error()
	}
	if wanted, err := s.Saved(); err != nil {
		stats["saved"] = err.Error()
	} else if wanted {
		stats["saved"] = "true"
	}
	return stats
}
