package storesync

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/cluster"
	"github.com/gossip/gossip/agent/internal/cluster/antientropy"
	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/entries"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/view/ready"
)

// Cluster is the membership; see package cluster. Its methods do not block, except the last three.
type Cluster interface {
	// Settings returns the cluster name, the gossip keys, the sorted seeds, and the agent's own address.
	Settings() (name string, keys [][]byte, seeds []string, self string)
	Contacts() cluster.Contacts
	Search() ready.Search
	InMassStart() bool
	// Found ends the wait for seeds and saved members.
	Found()
	// Moved is called before the store is set aside, because the host is in another cluster.
	Moved()
	Call(ctx context.Context, member string, kind uint8, body []byte, o peer.Options) (peer.Reply, error)
	FetchMembers(ctx context.Context, member string, saved bool) error
}

// Config sets up a Sync.
type Config struct {
	Self string
	// Store and Saved are the results of entries.Open.
	Store *entries.Store
	Saved []byte
	// Repairs is entries.Config.Repairs.
	Repairs *antientropy.Repairer[string]
	View    *view.Store
	Cluster Cluster
	// Invited is the store ID of the invitation, or "" without one.
	Invited string
	// Adopt ends a conflict without the operator, by taking the store of the seeds.
	Adopt bool
	// Rollouts returns the keys whose rollouts in a store have not ended. It may be nil.
	Rollouts func(kv.Reader) []string
	Now      func() time.Time // the wall clock
	Log      hclog.Logger
}

// Sync compares a store with those of other members. Safe for concurrent use.
type Sync struct {
	cfg        Config
	log        hclog.Logger
	life       *life.Group
	identity   *Identity
	admission  *entries.Admission
	replicator *entries.Replicator
	// startedBlank means that all entries of operators are from other members.
	startedBlank bool
	// restoring means that the store accepts a backup before the founding. It requires identity.changing.
	restoring bool
	// declared means that this agent has founded the cluster in this run.
	declared atomic.Bool

	mu        sync.Mutex
	readiness readiness
}

// confirmInterval is the time between two attempts to confirm a new name or key.
const confirmInterval = 10 * time.Second

// Start starts the store, and makes the view wait for it before the agent is ready. Comparisons run
// from the first member in the view until ctx ends. Call Stop before that of the store.
func Start(ctx context.Context, cfg Config) *Sync {
	s := &Sync{
		cfg:        cfg,
		log:        cfg.Log,
		life:       life.New(ctx),
		readiness:  newReadiness(cfg.Self),
		admission:  cfg.Store.Admission(),
		replicator: cfg.Store.Replicator(),
	}
	s.identity = &Identity{
		cfg:        &s.cfg,
		log:        s.log,
		life:       s.life,
		changing:   make(channelLock, 1),
		store:      cfg.Store,
		kv:         s.admission.Entries(),
		admission:  s.admission,
		replicator: s.replicator,
	}

	// Restore what the last run knew about the store. It stays full only while it is above its
	// limit.
	start := s.identity.open(cfg.Saved)
	stats := cfg.Store.Stats()
	s.readiness.full = s.identity.record.Full && stats.Size > stats.Limit
	s.readiness.partialSource = s.identity.record.PartialSource
	s.startedBlank = s.identity.kv.Blank()
	if s.Unfounded() {
		s.admission.RefuseWrites(errUnfounded)
	}
	const complete = false // each run must compare first
	s.replicator.SetProgress(complete, s.readiness.lack())

	cfg.Store.Start(start)
	cfg.View.SetReview(s.review)
	s.life.Go(func() { cfg.Repairs.Run(s.life, &comparisons{lot: rand.Float64(), sync: s}) })
	s.life.Every(confirmInterval, func(time.Time) { s.identity.confirmCluster() })
	return s
}

// Stop ends the comparisons.
func (s *Sync) Stop(ctx context.Context) error { return s.life.Stop(ctx) }

// Identity returns the identity of the store.
func (s *Sync) Identity() *Identity { return s.identity }

// review adds all that the agent waits for to the confidence in a list of members.
func (s *Sync) review(members []*view.Member, c *view.Confidence) {
	search := s.cfg.Cluster.Search()
	conflict := s.admission.Conflict()
	now := time.Now()

	s.mu.Lock()
	store := s.readiness.observe(now, members, conflict)
	store.Unfounded = s.Unfounded()
	store.Behind = s.replicator.Behind()
	stage := ready.Waits(now, members, search, store, c)
	s.readiness.enter(stage)
	s.publishProgress()
	s.mu.Unlock()

	if c.Synced && s.admission.Phase() == kv.Starting { // there is no member to ask
		s.identity.settle()
	}
}

// publishProgress passes the readiness to the store and its record. The caller holds mu.
func (s *Sync) publishProgress() {
	s.replicator.SetProgress(s.readiness.complete(), s.readiness.lack())
	if s.readiness.stage != ready.Loading || !s.identity.neverComplete.Load() {
		s.identity.noteComplete()
	}
}
