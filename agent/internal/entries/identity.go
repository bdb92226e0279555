package entries

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/entries/origin"
)

// Cluster describes the cluster that an agent is in. Its methods do not block, except Moved.
type Cluster interface {
	// Settings returns the cluster name, the gossip keys, the sorted seeds, and the agent's own address.
	Settings() (name string, keys [][]byte, seeds []string, self string)
	// SeedMembers returns the other live gossip agents that are seeds. pending means that the first
	// attempt to join the seeds may bring more. none means that the agent has no seed but itself.
	SeedMembers() (names []string, pending, none bool)
	// Seeks reports whether the agent has other seeds than itself, or looks for members in another way.
	Seeks() bool
	// Refused reports whether the agent remembers no member, and a seed has another name or key.
	Refused() bool
	// Moved is called before the store is set aside, because the host is in another cluster.
	Moved()
}

// identity applies package origin to the store.
type identity struct {
	settings origin.Settings // at the start

	// changing lets one comparison, adoption or merge run at a time. Only these change the IDs.
	changing turn
	// idLock is read-locked from the check of an ID until entries are read or merged under it, and
	// locked to change the IDs or the phase. It comes after changing and before mu.
	idLock sync.RWMutex

	// saving means that the result of an adoption or a merge is not on the disk yet. It requires idLock.
	saving bool

	mu      sync.Mutex
	record  origin.Record
	phase   origin.Phase
	decided chan struct{} // closed when the phase is no longer Starting
	// doubtful means that the agent has started with a store that its seeds may not have.
	doubtful bool
	moved    bool      // origin.Record.Moved at the start, until the store is known to be at home
	other    api.Store // in a conflict
}

// turn is a lock that is held across requests to members. A goroutine that waits for a sync.Mutex
// would stop the virtual time of tests.
type turn chan struct{}

func (t turn) Lock()   { t <- struct{}{} }
func (t turn) Unlock() { <-t }

// settings returns the settings of the start. A store stays in its cluster, however the keys are rotated
// while its agent runs.
func (s *Store) settings() origin.Settings { return s.identity.settings }

func (s *Store) present() origin.Settings { return origin.NewSettings(s.cfg.Cluster.Settings()) }

// openIdentity reads what the file has saved besides the entries, and gives the store an ID if it has none.
func (s *Store) openIdentity(saved []byte) {
	d, settings := &s.identity, s.present()
	d.settings, d.decided, d.changing = settings, make(chan struct{}), make(turn, 1)
	if json.Unmarshal(saved, &d.record) != nil || s.kv.Blank() {
		d.record = origin.Record{Shared: !s.kv.Blank()}.Home(settings)
	}
	switch {
	case s.kv.Blank():
		s.kv.SetID(s.newID(settings.Birth()))
		d.record = d.record.Settle(settings)
		return
	case len(s.kv.IDs()) == 0:
		s.kv.SetID(s.newID(origin.InheritedBirth))
		d.record.Shared = false
	}
	d.record = d.record.Start(settings)
	d.moved = d.record.Moved(settings)
	d.doubtful = settings.HasSeeds() && (s.cfg.Adopt || d.record.Renamed(settings) || d.record.Reseeded(settings))
}

func (s *Store) newID(birth string) kv.ID {
	return kv.ID{Name: origin.NewID(s.cfg.Now(), rand.Uint64()), Birth: birth}
}

// savedRecord returns what the file saves besides the entries.
func (s *Store) savedRecord() []byte {
	d, present := &s.identity, s.present()
	d.mu.Lock()
	defer d.mu.Unlock()
	record := d.record
	if !record.Renamed(d.settings) {
		record = record.Home(present)
	}
	data, _ := json.Marshal(record) //nolint:errchkjson // texts only
	return data
}

// claim describes the store.
func (s *Store) claim() origin.Claim {
	d, settings := &s.identity, s.settings()
	c := describe(s.kv)
	var births []string
	for _, id := range s.kv.IDs() {
		births = append(births, id.Birth)
	}
	c.Origins, c.Seeks = s.present().Origins(births), s.cfg.Cluster.Seeks()
	c.Ready = cmp.Or(s.Synced(), s.Space()) == nil
	d.mu.Lock()
	defer d.mu.Unlock()
	c.Phase, c.Shared, c.Renamed = d.phase, d.record.Shared, d.record.Renamed(settings)
	if d.phase != origin.Settled && (d.record.Left != nil || s.cfg.Adopt) {
		c.Origins = nil // the operator moves the host, and equal settings can lead to another cluster
	}
	return c
}

// describe returns the part of a claim that the entries tell.
func describe(store *kv.Store) origin.Claim {
	c := origin.Claim{Blank: store.Blank(), Frozen: store.Frozen() != nil, Entries: store.Stats().Entries, LastWrite: uint64(store.LastWrite())}
	for i, id := range store.IDs() {
		if i == 0 {
			c.Birth = id.Birth
		}
		if c.Inherited = c.Inherited || id.Birth == origin.InheritedBirth; i < origin.MaxIDs {
			c.IDs = append(c.IDs, id.Name)
		}
	}
	return c
}

func toStore(member string, c origin.Claim) api.Store {
	store := api.Store{Member: member, Entries: c.Entries}
	if len(c.IDs) > 0 {
		store.ID = c.IDs[0]
	}
	if c.LastWrite > 1 {
		store.LastWrite = kv.Version(c.LastWrite).Time()
	}
	return store
}

// id returns the first ID of the store.
func (s *Store) id() kv.ID { return s.kv.IDs()[0] }

func (s *Store) hasID(name string) bool {
	return slices.ContainsFunc(s.kv.IDs(), named(name))
}

// under calls f if the store has an ID that match accepts. The IDs do not change until f returns.
func (s *Store) under(match func(kv.ID) bool, f func()) bool {
	s.identity.idLock.RLock()
	defer s.identity.idLock.RUnlock()
	if s.identity.saving || !slices.ContainsFunc(s.kv.IDs(), match) {
		return false
	}
	s.hasPeer()
	f()
	return true
}

func named(name string) func(kv.ID) bool { return func(id kv.ID) bool { return id.Name == name } }

// hasPeer notes that another agent has an ID of the store, so that it is never given up.
func (s *Store) hasPeer() {
	d := &s.identity
	d.mu.Lock()
	first := !d.record.Shared
	d.record.Shared = true
	d.mu.Unlock()
	if !first {
		return
	}
	if !s.kv.Blank() {
		s.kv.AddID()
	}
	s.life.Go(s.save)
}

func (s *Store) phase() origin.Phase {
	s.identity.mu.Lock()
	defer s.identity.mu.Unlock()
	return s.identity.phase
}

// setPhase returns the phase until then.
func (s *Store) setPhase(phase origin.Phase, other api.Store) origin.Phase {
	d, settings := &s.identity, s.settings()
	d.mu.Lock()
	defer d.mu.Unlock()
	was := d.phase
	if d.phase, d.other = phase, other; was == origin.Starting {
		close(d.decided)
	}
	if phase == origin.Settled {
		d.record = d.record.Settle(settings)
	}
	return was
}

// settle ends the start or a conflict.
func (s *Store) settle() {
	if s.setPhase(origin.Settled, api.Store{}) == origin.InConflict && s.file != nil {
		s.file.Release()
	}
	s.life.Go(s.save)
}

// suspend keeps the entries as they are, in memory and in the file, because a member has another store.
func (s *Store) suspend(other api.Store) (was origin.Phase) {
	if s.file != nil {
		s.file.Hold()
	}
	s.identity.idLock.Lock()
	defer s.identity.idLock.Unlock()
	if was = s.setPhase(origin.InConflict, other); was == origin.Starting {
		s.kv.ForgetOthers()
	}
	return was
}

// atHome notes that the store belongs to the cluster with the present name and keys.
func (s *Store) atHome() {
	d, settings := &s.identity, s.settings()
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.record.Renamed(settings) {
		s.life.Go(s.save)
	}
	d.record, d.moved = d.record.Home(settings), false
}

// adopts is origin.Facts.Adopt.
func (s *Store) adopts() bool {
	s.identity.mu.Lock()
	defer s.identity.mu.Unlock()
	return s.cfg.Adopt || s.identity.moved
}

// Leaving saves that the operator takes this host out of its cluster.
func (s *Store) Leaving() {
	d, settings := &s.identity, s.present()
	d.mu.Lock()
	d.record.Left, d.record.Returned = &settings.Credentials, false
	d.mu.Unlock()
	if s.save(); s.file == nil || s.phase() != origin.InConflict {
		return
	}
	d.changing.Lock() // no adoption may be half done
	defer d.changing.Unlock()
	if err := s.file.SaveOrigin(); err != nil {
		s.log.Warn("cannot save the leave; after a move, this agent will wait for 'gossip cluster adopt'", "err", err)
	}
}

// Changed returns the first IDs of the store, or none if it is blank, and how the settings differ from
// those with which it was saved.
func (s *Store) Changed() (ids []string, renamed, reseeded bool) {
	d, settings := &s.identity, s.settings()
	ids = s.writtenIDs()
	d.mu.Lock()
	defer d.mu.Unlock()
	return ids, d.record.Renamed(settings), d.record.Reseeded(settings)
}

// Decided reports whether the agent has compared its store with those of its seeds, and whether
// they conflict.
func (s *Store) Decided() (decided, conflict bool) {
	phase := s.phase()
	return phase != origin.Starting, phase == origin.InConflict
}

// IDs returns the first IDs of the store of this agent's cluster, or none if that is blank. They match
// no others while the agent does not know its cluster.
func (s *Store) IDs() []string {
	if s.usable() != nil {
		s.identity.mu.Lock()
		defer s.identity.mu.Unlock()
		return []string{s.identity.other.ID}
	}
	return s.writtenIDs()
}

func (s *Store) writtenIDs() []string {
	if c := describe(s.kv); !c.Blank {
		return c.IDs
	}
	return nil
}

// Conflict returns an error while the seeds of this agent have another store.
func (s *Store) Conflict() error {
	d := &s.identity
	d.mu.Lock()
	phase, other := d.phase, d.other
	d.mu.Unlock()
	if phase != origin.InConflict {
		return nil
	}
	return fmt.Errorf("%w: this agent has the store %v, but %s has %v; %s",
		api.ErrStoreConflict, toStore(s.cfg.Self, describe(s.kv)), other.Member, other, api.StoreRemedy)
}

var errUndecided = errors.New("the agent has not joined its cluster yet: its name, key or seeds have changed, and it has not compared its store with theirs")

// usable returns an error while the entries of operators may be those of another cluster.
func (s *Store) usable() error {
	d := &s.identity
	d.mu.Lock()
	phase, doubtful := d.phase, d.doubtful && (d.record.Shared || d.record.Renamed(d.settings) || d.moved || s.cfg.Adopt)
	d.mu.Unlock()
	switch {
	case phase == origin.InConflict:
		return s.Conflict()
	case phase == origin.Starting && doubtful:
		return errUndecided
	}
	return nil
}

// readable is usable for a key or a prefix.
func (s *Store) readable(key string) error {
	if kv.Public(key) {
		return nil
	}
	return s.usable()
}

// decisionWait is how long a write waits for the first comparison with the seeds.
const decisionWait = 2 * time.Second

// awaitUsable is usable for writes, which boot scripts send right after the start. A blank store waits
// until it has the ID of its cluster: otherwise several hosts would each create a store.
func (s *Store) awaitUsable(ctx context.Context) error {
	if s.phase() == origin.Settled && !s.kv.Blank() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, decisionWait)
	defer cancel()
	if errors.Is(s.usable(), errUndecided) {
		select {
		case <-s.identity.decided:
		case <-ctx.Done():
		}
	}
	for s.settings().HasSeeds() && s.kv.Blank() && ctx.Err() == nil {
		snap, changed := s.cfg.View.Watch()
		if snap.Confidence.Synced {
			break
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	return s.usable()
}

// change calls a function that writes entries of operators, unless they are not usable.
func (s *Store) change(write func() ([]*kv.Entry, error)) ([]*kv.Entry, error) {
	s.identity.idLock.RLock()
	defer s.identity.idLock.RUnlock()
	if err := s.usable(); err != nil {
		return nil, err
	}
	return write()
}
