package view

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gossip/gossip/agent/service"
)

// Store passes the newest snapshot from one writer to any number of readers. Readers do not wait
// for the writer. A slow reader may skip revisions, but always learns of the newest.
type Store struct {
	cur      atomic.Pointer[published]
	roster   atomic.Pointer[published] // see Roster
	deferred int                       // members that were replaced since roster
	mu       sync.Mutex                // serialises Publish, Register and Reassess
	assessor Assessor
	review   func([]*Member, *Confidence) // may be nil
	catalog  catalog
	filter   *filter   // see Only
	external []*Member // sorted by name; immutable
	suspects suspects

	datacenter atomic.Value // a string
}

// NewStore returns a store with an empty snapshot of revision 0.
func NewStore(local string) *Store {
	st := &Store{catalog: catalog{local: local}}
	st.cur.Store(publishedAs(&Snapshot{Local: local}))
	st.roster.Store(publishedAs(st.Load()))
	return st
}

// Datacenter returns the name of this agent's site. It can change until the view is synced.
func (st *Store) Datacenter() string {
	name, _ := st.datacenter.Load().(string)
	return name
}

// SetDatacenter sets the result of Datacenter. Readers notice that with the next snapshot.
func (st *Store) SetDatacenter(name string) { st.datacenter.Store(name) }

// SetAssessor sets the Assessor of all further snapshots. Call it before the first Publish.
func (st *Store) SetAssessor(j Assessor) { st.assessor = j }

// SetReview sets a function that can add waits to each assessment. It must not block. Call it before
// the first Publish.
func (st *Store) SetReview(review func([]*Member, *Confidence)) {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.review = review
}

// Confidence assesses the members now. That of a snapshot has older figures.
func (st *Store) Confidence() Confidence {
	st.mu.Lock()
	defer st.mu.Unlock()
	return st.assess(st.Roster().Members).Confidence
}

// Load returns the newest snapshot, never nil.
func (st *Store) Load() *Snapshot { return st.load().snapshot() }

func (st *Store) load() *published {
	if st.filter != nil {
		return st.filter.load()
	}
	return st.cur.Load()
}

// Watch returns the newest snapshot and a channel that is closed when there is a newer one.
func (st *Store) Watch() (*Snapshot, <-chan struct{}) {
	p := st.load()
	return p.snapshot(), p.superseded
}

// Await returns when the roster meets a condition, or ctx ends. It reports whether it does.
func (st *Store) Await(ctx context.Context, done func(*Snapshot) bool) bool {
	for {
		snap, changed := st.WatchRoster()
		if done(snap) {
			return true
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}

// Roster is Load for readers that need no instances. It differs from the newest snapshot only in Rev,
// in Own, and in the contents of Registered, but not in whether that is empty.
func (st *Store) Roster() *Snapshot {
	snap, _ := st.WatchRoster()
	return snap
}

// WatchRoster is Watch for Roster. Most results of checks do not close its channel.
func (st *Store) WatchRoster() (*Snapshot, <-chan struct{}) {
	if st.filter != nil {
		return st.Watch()
	}
	p := st.roster.Load()
	return p.snapshot(), p.superseded
}

// Publish publishes members, which must be sorted by name and not be modified later. It adds the
// services that are registered for them.
func (st *Store) Publish(members []*Member) *Snapshot {
	st.mu.Lock()
	defer st.mu.Unlock()
	members = st.catalog.join(members, st.Load().Members)
	return st.publish(members, st.assess(members))
}

// Register sets the services that members have registered, sorted by ID, by the name of the member.
// nil deletes those of a member. The names need not be those of members yet. An instance without an
// ID becomes Member.Own.
func (st *Store) Register(services map[string][]service.Instance) {
	lists := make(map[string]*Instances, len(services))
	for name, sorted := range services {
		lists[name] = NewInstances(sorted)
	}
	st.RegisterLists(lists)
}

// RegisterLists is Register for a caller that changes single instances.
func (st *Store) RegisterLists(services map[string]*Instances) {
	st.mu.Lock()
	defer st.mu.Unlock()
	if changed := st.catalog.register(services); changed {
		st.rejoin()
	}
}

// maxDeferred limits the outdated members that the roster keeps in memory.
const maxDeferred = 512

// rejoin publishes a new revision after the services of members have changed. The roster is the
// snapshot for readers that need no instances. Usually rejoin leaves it as it is, so that these
// readers do not wake, and the full snapshot is built only on demand. The caller holds mu.
func (st *Store) rejoin() {
	roster := st.Roster()
	old := st.cur.Load()
	if len(roster.Members) == 0 {
		return
	}

	replaced := st.catalog.rejoin()
	next := old.with(replaced, st.external)
	st.deferred += len(replaced)

	// Renew the roster if its readers would notice the change, or if it has too many outdated members.
	changesRoster := func(r replacement) bool {
		if r.failed { // the assessor reads its instances from the roster
			return true
		}
		hadServices := len(roster.Members[r.at].Registered) > 0
		hasServices := r.build != nil || len(r.member.Registered) > 0
		return hadServices != hasServices
	}
	if st.deferred > maxDeferred || slices.ContainsFunc(replaced, changesRoster) {
		st.install(next.snapshot())
		return
	}

	previous := st.cur.Swap(next)
	close(previous.superseded)
}

// Reassess publishes the same members again if their assessment has changed. It returns whether it
// has.
func (st *Store) Reassess() bool {
	st.mu.Lock()
	defer st.mu.Unlock()
	snap := st.Roster()
	v := st.assess(snap.Members)
	if sameConclusions(&v.Confidence, &snap.Confidence) && v.Marks.Equal(snap.Marks) {
		return false
	}

	next := *st.Load()
	next.Rev++
	next.Confidence = v.Confidence
	next.Marks = v.Marks
	st.install(&next)
	return true
}

// sameConclusions compares the fields whose change requires a new snapshot. It ignores figures such
// as the time of the last contact.
func sameConclusions(a, b *Confidence) bool {
	sameIsolation := a.Isolated == b.Isolated &&
		a.Evidence == b.Evidence &&
		a.Lapsed == b.Lapsed &&
		a.Remaining == b.Remaining
	return sameIsolation && a.Synced == b.Synced && a.Stale == b.Stale && a.waits == b.waits
}
func (st *Store) assess(members []*Member) Assessment {
	if st.assessor == nil {
		return Assessment{}
	}
	a := st.assessor.Assess(members)
	if st.review != nil {
		st.review(members, &a.Confidence)
	}
	return a
}

func (st *Store) publish(members []*Member, v Assessment) *Snapshot {
	old := st.Load()
	snap := &Snapshot{
		Rev:        old.Rev + 1,
		Local:      old.Local,
		Members:    members,
		Confidence: v.Confidence,
		Marks:      v.Marks,
		nodes:      merge(members, st.external),
	}
	st.install(snap)
	return snap
}

// install publishes a revision for all readers. Those that it wakes find it in both places.
func (st *Store) install(snap *Snapshot) {
	oldRoster := st.roster.Swap(publishedAs(snap))
	old := st.cur.Swap(publishedAs(snap))
	st.deferred = 0
	close(old.superseded)
	close(oldRoster.superseded)
}

// Stats returns the confidence for `gossip info`.
func (st *Store) Stats() map[string]string {
	confidence := st.Confidence()
	suppressed := len(st.Load().Marks.Suppressed())
	contact := "never"
	if !confidence.LastContact.IsZero() {
		contact = time.Since(confidence.LastContact).Round(time.Millisecond).String() + " ago"
	}
	return map[string]string{
		"synced":        strconv.FormatBool(confidence.Synced),
		"isolated":      strconv.FormatBool(confidence.Isolated),
		"evidence":      confidence.Evidence,
		"last_contact":  contact,
		"visible_share": strconv.FormatFloat(confidence.VisibleShare, 'f', 2, 64),
		"suppressed":    strconv.Itoa(suppressed),
	}
}
