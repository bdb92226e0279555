package entries

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/view/ready"
)

// Admission keeps the entries of two clusters from mixing. A member may use the entries of
// operators only if it names an ID of the store. Clients may use them unless the store may belong
// to another cluster. Admission only enforces these rules: package storesync changes the IDs and
// the phase, one change at a time. Safe for concurrent use.
type Admission struct {
	store  *Store
	opened time.Time

	// idLock is read-locked from the check of an ID until entries are read or merged under it, and
	// locked to change the IDs or the phase. It comes before mu.
	idLock sync.RWMutex
	// saving means that the result of an adoption or a merge is not on the disk yet. It requires idLock.
	saving bool

	mu       sync.Mutex
	phase    kv.Phase
	decided  chan struct{} // closed when the phase is no longer Starting
	startErr error         // refuses clients during the start; see Start.Doubt
	refusal  error         // refuses only writes; see RefuseWrites
	shared   bool          // another agent has had an ID of the store
	other    api.Store     // the store of the cluster, during a conflict
	conflict error         // refuses clients during a conflict
}

// Entries returns the entries without any check, to describe them and to change their IDs.
func (a *Admission) Entries() *kv.Store { return a.store.kv }

// ID returns the first ID of the store.
func (a *Admission) ID() kv.ID { return a.store.kv.IDs()[0] }

// HasID reports whether the store has an ID.
func (a *Admission) HasID(name string) bool {
	return slices.ContainsFunc(a.store.kv.IDs(), idNamed(name))
}

func idNamed(name string) func(kv.ID) bool { return func(id kv.ID) bool { return id.Name == name } }

// ChangeIDs calls change while no entries are read or merged under an ID.
func (a *Admission) ChangeIDs(change func()) {
	a.idLock.Lock()
	defer a.idLock.Unlock()
	change()
}

// withID calls f if the store has an ID that match accepts, and reports whether it did. The IDs do
// not change until f returns. While Resolve saves a new store, no ID is accepted.
func (a *Admission) withID(match func(kv.ID) bool, f func()) bool {
	a.idLock.RLock()
	defer a.idLock.RUnlock()
	if a.saving || !slices.ContainsFunc(a.store.kv.IDs(), match) {
		return false
	}

	a.Share()
	f()
	return true
}

// Shared reports whether another agent has had an ID of the store.
func (a *Admission) Shared() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.shared
}

// Share notes that another agent has an ID of the store, so that it is never given up.
func (a *Admission) Share() {
	a.mu.Lock()
	first := !a.shared
	a.shared = true
	a.mu.Unlock()

	if !first {
		return
	}

	if !a.store.kv.Blank() {
		a.store.kv.AddID()
	}
	a.SaveSoon()
}

// SaveSoon saves the store and Start.Record in the background.
func (a *Admission) SaveSoon() { a.store.life.Go(a.store.save) }

// SaveRecord saves Start.Record, also in a conflict. No Resolve may be in progress.
func (a *Admission) SaveRecord() error {
	s := a.store
	if s.file == nil {
		return nil
	}
	s.save()
	if a.Phase() == kv.InConflict {
		return s.file.SaveOrigin()
	}
	return s.file.Err()
}

// KeepRecord makes saves create the file for Start.Record, even if there is no entry.
func (a *Admission) KeepRecord() {
	if a.store.file != nil {
		a.store.file.KeepOrigin()
	}
}

// RefuseWrites sets the error for writes of the entries of operators, or ends that with nil.
func (a *Admission) RefuseWrites(refusal error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.refusal = refusal
}

// writable returns an error while the entries of operators must not be written: that of Usable, or
// that of RefuseWrites.
func (a *Admission) writable() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return cmp.Or(a.conflict, a.startErr, a.refusal)
}

// Phase returns the phase.
func (a *Admission) Phase() kv.Phase {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.phase
}

// Other returns the store that this one is in conflict with.
func (a *Admission) Other() api.Store {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.other
}

// setPhase enters a phase after the start, and returns the previous phase.
func (a *Admission) setPhase(phase kv.Phase, other api.Store, conflict error) (was kv.Phase) {
	a.mu.Lock()
	defer a.mu.Unlock()

	was = a.phase
	a.phase = phase
	a.other = other
	a.conflict = conflict
	a.startErr = nil
	if was == kv.Starting {
		close(a.decided)
	}
	return was
}

// Settle ends the start or a conflict.
func (a *Admission) Settle() {
	was := a.setPhase(kv.Settled, api.Store{}, nil)
	if was == kv.InConflict && a.store.file != nil {
		a.store.file.Release()
	}
	a.SaveSoon()
}

// Suspend keeps the entries as they are, in memory and in the file, because a member has another store.
func (a *Admission) Suspend(other api.Store) (was kv.Phase) {
	s := a.store
	if s.file != nil {
		s.file.Hold()
	}

	a.idLock.Lock()
	defer a.idLock.Unlock()
	conflict := fmt.Errorf("%w: this agent has the store %v, but %s has %v; %s",
		api.ErrStoreConflict, s.Own(), other.Member, other, ready.StoreRemedy)

	was = a.setPhase(kv.InConflict, other, conflict)
	if was == kv.Starting {
		s.kv.ForgetOthers()
	}
	return was
}

// SetAside exports the entries of operators from a suspended store. It returns the path of the file.
func (a *Admission) SetAside() (path string, err error) {
	own := slices.DeleteFunc(a.store.kv.Private(), func(e *kv.Entry) bool { return e.Deleted || kv.Reserved(e.Key) })
	return a.store.setAside(otherCluster, own)
}

// Resolve changes a suspended store, and saves it in one step. No member gets an entry before that, so
// a kill leaves the old store beside the other one, or the new store. An error means that the
// change is only in memory. Call Settle afterwards.
func (a *Admission) Resolve(change func()) (saveErr error) {
	s := a.store
	a.ChangeIDs(func() {
		a.saving = true
		change()
	})
	a.Share()

	if s.file != nil {
		s.file.Release()
		s.save()
		saveErr = s.file.Err()
	}

	a.ChangeIDs(func() { a.saving = false })
	s.followers.catchUp()
	return saveErr
}

// Conflict returns an error while the cluster has another store.
func (a *Admission) Conflict() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.conflict
}

// Usable returns an error while the entries of operators may be those of another cluster.
func (a *Admission) Usable() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return cmp.Or(a.conflict, a.startErr)
}

// readable returns the error of Usable, unless the key or prefix is that of public entries.
func (a *Admission) readable(key string) error {
	if kv.Public(key) {
		return nil
	}
	return a.Usable()
}

// decisionWait is how long a write waits for the first comparison with the cluster.
const decisionWait = 2 * time.Second

// awaitUsable returns an error if clients may not write. Boot scripts write right after the start,
// so it first gives the agent up to decisionWait to meet its cluster, in two cases:
//   - The store is blank: it has no ID of a cluster yet. Without the wait, several hosts would each
//     create a store.
//   - The store has just been opened. It must learn of a freeze or a protection that was set while
//     the agent was down.
func (a *Admission) awaitUsable(ctx context.Context) error {
	s := a.store
	needsCluster := func() bool { return s.kv.Blank() || time.Since(a.opened) < decisionWait }
	if a.Phase() == kv.Settled && !needsCluster() {
		return a.writable()
	}

	ctx, cancel := context.WithTimeout(ctx, decisionWait)
	defer cancel()

	// A store may refuse clients during the phase Starting. a.decided is closed when that phase ends.
	if a.Usable() != nil {
		select {
		case <-a.decided:
		case <-ctx.Done():
		}
	}

	// Wait until the store has the entries of the cluster.
	for needsCluster() && ctx.Err() == nil {
		snap, changed := s.cfg.View.Watch()
		if snap.Confidence.Synced {
			break
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	return a.writable()
}

// change calls a function that writes entries of operators, unless they are not usable.
func (a *Admission) change(write func() ([]*kv.Entry, error)) ([]*kv.Entry, error) {
	a.idLock.RLock()
	defer a.idLock.RUnlock()
	if err := a.writable(); err != nil {
		return nil, err
	}
	return write()
}
