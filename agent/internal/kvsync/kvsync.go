// Package kvsync replicates the key-value store to all gossip agents. An agent sends each new entry
// to a few random members, which forward it if they did not have it (eager push). Lost messages are
// repaired by anti-entropy: each agent compares its store with that of a random member, more often
// after a change.
package kvsync

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/go-metrics"

	"github.com/gossip/gossip/agent/internal/kv"
)

const (
	// idleInterval is the mean time between two comparisons without changes. They only keep
	// kv.Presence current: package antientropy finds differences sooner, and calls Differs.
	idleInterval = time.Minute
	// busyInterval is the mean time between two comparisons after a change.
	busyInterval = 700 * time.Millisecond
	// firstDelay is the time from the first contact with another member until the first comparison.
	firstDelay = 20 * time.Millisecond
	// equalRounds is the number of consecutive comparisons of equal stores after which the interval is
	// idleInterval again. futileRounds is the same for comparisons that find a difference but do not
	// change this store: the other agent lacks entries, and will ask.
	equalRounds  = 5
	futileRounds = 20
	// expireInterval is the time between two removals of old tombstones, and updates of metrics.
	expireInterval = 10 * time.Second
	// presenceInterval is the maximum time between two calls of Forgotten.
	presenceInterval = time.Hour
	// maxFetches limits the concurrent fetches of large values. Comparisons find the other values.
	maxFetches = 16
)

// Network sends messages to other gossip agents.
type Network interface {
	// Push sends a message to a few random members. It does not wait, and messages may get lost.
	Push(msg []byte)
	// Room is the maximum size of a message in bytes.
	Room() int
	// RandomPeer returns the name of a live member, or false if there is none.
	RandomPeer() (name string, ok bool)
	// Ask sends a question to a member and returns the answer.
	Ask(ctx context.Context, member string, question []byte) ([]byte, error)
}

// Config sets up a Syncer.
type Config struct {
	// ClockOffset is how far the wall clock of a simulated host is ahead.
	ClockOffset time.Duration

	Self    string
	Store   *kv.Store
	Network Network
	// Forgotten receives the entries that the store has dropped, to remove them from the disk. It is
	// also called about every hour without entries, to save kv.Presence. It may be nil.
	Forgotten func([]*kv.Entry)
	Log       hclog.Logger
}

// Syncer sends and receives the changes of a store. Safe for concurrent use.
type Syncer struct {
	cfg     Config
	changed chan struct{} // capacity 1; shortens the time to the next comparison
	hints   chan string   // capacity 1; a member with entries that the store lacks

	mu       sync.Mutex
	stopped  bool
	fetching map[string]kv.Version
	fetches  sync.WaitGroup
	life     context.Context
}

// New returns a Syncer. Run starts it.
func New(ctx context.Context, cfg Config) *Syncer {
	return &Syncer{
		cfg: cfg, changed: make(chan struct{}, 1), hints: make(chan string, 1),
		fetching: map[string]kv.Version{}, life: ctx,
	}
}

// Spread sends new entries to a few random members.
func (s *Syncer) Spread(entries ...*kv.Entry) {
	for _, e := range entries {
		s.cfg.Network.Push(e.AppendMessage(nil, s.cfg.Self, s.cfg.Network.Room()))
	}
	if len(entries) > 0 {
		s.Wake()
	}
}

// Wake shortens the time between comparisons. Call it after changes, and when members have joined.
func (s *Syncer) Wake() {
	select {
	case s.changed <- struct{}{}:
	default:
	}
}

// Receive processes a message that another agent sent with Spread. It does not retain raw.
func (s *Syncer) Receive(raw []byte) {
	e, from, err := kv.DecodeMessage(raw)
	if err != nil {
		count("damaged", 1)
		return
	}
	if from != "" {
		s.fetch(e, from)
		return
	}
	s.Spread(s.merged("a member", s.cfg.Store.Merge(s.now(), e))...)
}

// merged logs and counts the result of a merge, and returns the new entries.
func (s *Syncer) merged(from string, m kv.Merged) []*kv.Entry {
	if len(m.Lost) > 0 {
		e := m.Lost[0]
		s.cfg.Log.Warn("two agents changed an entry at the same time; the newer value wins, see 'gossip kv history'",
			"key", e.Key, "overwritten version", uint64(e.Version), "written by", e.Writer, "other entries", len(m.Lost)-1)
	}
	if m.Rejected > 0 {
		s.cfg.Log.Error("entries of other members do not fit into the store; set the same kv_limit on all agents",
			"from", from, "entries", m.Rejected)
	}
	if len(m.Future) > 0 {
		e := m.Future[0]
		s.cfg.Log.Error("rejected an entry from the future; set the clocks of this host and of the writer, then delete kv.db below the writer's data_dir",
			"key", e.Key, "writer", e.Writer, "time", e.Version.Time(), "other entries", len(m.Future)-1)
	}
	count("merged", len(m.New))
	count("conflicts", len(m.Lost))
	count("no_space", m.Rejected)
	count("future", len(m.Future))
	return m.New
}

func count(what string, n int) {
	if n > 0 {
		metrics.IncrCounter([]string{"gossip", "kv", what}, float32(n))
	}
}

// fetch gets the value of an entry in the background. Messages contain only small values.
func (s *Syncer) fetch(e *kv.Entry, from string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.stopped || s.fetching[e.Key] >= e.Version:
		return
	case len(s.fetching) >= maxFetches:
		s.Wake()
		return
	}
	s.fetching[e.Key] = e.Version
	s.fetches.Go(func() {
		err := s.cfg.Store.Fetch([]*kv.Entry{e}, s.ask(from), func(full []*kv.Entry) bool {
			s.Spread(s.merged(from, s.cfg.Store.Merge(s.now(), full...))...)
			return true
		})
		s.mu.Lock()
		if s.fetching[e.Key] == e.Version {
			delete(s.fetching, e.Key)
		}
		s.mu.Unlock()
		if err != nil {
			s.cfg.Log.Debug("cannot fetch an entry", "key", e.Key, "from", from, "err", err)
			s.Wake()
		}
	})
}

func (s *Syncer) ask(member string) kv.Ask {
	return func(question []byte) ([]byte, error) { return s.cfg.Network.Ask(s.life, member, question) }
}

// Answer answers a question of another agent. See kv.Store.Answer for limit.
func (s *Syncer) Answer(from string, question []byte, limit int) ([]byte, error) {
	answer, behind, err := s.cfg.Store.Answer(s.now(), question, limit)
	if behind && from != s.cfg.Self {
		s.Differs(from)
	}
	return answer, err
}

// Differs starts a comparison with a member that has other entries. It never blocks.
func (s *Syncer) Differs(member string) {
	select {
	case s.hints <- member:
	default: // the next comparison finds the difference
	}
}

// Run compares the store with those of random members until the context of New ends.
func (s *Syncer) Run() {
	defer func() {
		s.mu.Lock()
		s.stopped = true
		s.mu.Unlock()
		s.fetches.Wait()
	}()
	expire := time.NewTicker(expireInterval)
	defer expire.Stop()
	var saved time.Time   // when Forgotten was last called
	equal, futile := 0, 0 // consecutive comparisons
	idle := func() bool { return equal >= equalRounds || futile >= futileRounds }
	synced := false // a comparison has succeeded
	soon := false   // the first comparison is due after firstDelay
	timer := time.NewTimer(busyInterval)
	defer timer.Stop()
	for {
		member := ""
		select {
		case <-s.life.Done():
			return
		case <-s.changed:
			switch {
			case !synced && !soon:
				soon = true
				timer.Reset(firstDelay)
			case synced && idle():
				timer.Reset(around(busyInterval))
			}
			equal, futile = 0, 0
			continue
		case <-expire.C:
			gone := s.cfg.Store.Expire(s.now())
			if now := time.Now(); len(gone) > 0 || now.Sub(saved) > presenceInterval {
				s.forget(gone)
				saved = now
			}
			stats := s.cfg.Store.Stats()
			metrics.SetGauge([]string{"gossip", "kv", "entries"}, float32(stats.Entries))
			metrics.SetGauge([]string{"gossip", "kv", "size"}, float32(stats.Size))
			continue
		case member = <-s.hints:
		case <-timer.C:
			if name, ok := s.cfg.Network.RandomPeer(); ok {
				member = name
			}
		}
		soon = false
		if member == "" {
			equal = equalRounds // there is no other agent
		} else {
			c, err := s.compare(member)
			synced = synced || err == nil
			switch {
			case c.Rejected > 0:
				futile = futileRounds // there is no space for the difference
			case c.Gained():
				equal, futile = 0, 0
			case c.Equal:
				equal++
			default:
				futile++
			}
		}
		if idle() {
			timer.Reset(around(idleInterval))
		} else {
			timer.Reset(around(busyInterval))
		}
	}
}

// around returns a random time with this mean, so that agents do not compare at the same time.
func around(mean time.Duration) time.Duration {
	return mean/2 + rand.N(mean) //nolint:gosec // spreads load
}

func (s *Syncer) forget(gone []*kv.Entry) {
	if s.cfg.Forgotten != nil {
		s.cfg.Forgotten(gone)
	}
}

// compare copies the entries of a member that are missing or older in this store.
func (s *Syncer) compare(member string) (c kv.Compared, err error) {
	c, err = s.cfg.Store.Compare(s.now(), s.ask(member))
	s.merged(member, c.Merged)
	if len(c.Dropped) > 0 {
		s.cfg.Log.Info("deleted entries that other members had deleted while this agent was away", "entries", len(c.Dropped))
	}
	if len(c.Expired) > 0 {
		s.forget(c.Expired)
	}
	if err != nil && s.life.Err() == nil {
		s.cfg.Log.Debug("cannot compare entries with a member", "member", member, "err", err)
	}
	return c, err
}

// now returns the wall clock for the store.
func (s *Syncer) now() time.Time { return time.Now().Add(s.cfg.ClockOffset) }
