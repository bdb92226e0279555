package view

import (
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/gossip/gossip/agent/service"
)

// Snapshot is the view of an agent at one revision. It is immutable.
type Snapshot struct {
	// Rev is the revision. It starts at 1 and grows with each published change. Revisions of
	// different agents are not related.
	Rev uint64
	// Local is the name of this agent's member.
	Local string
	// Members of every status, sorted by name.
	Members []*Member
	// Confidence is how reliable the view was at publication. A new snapshot is published whenever
	// Synced, Isolated, Evidence, Stale or Lapsed changes, but not for the other fields.
	Confidence Confidence
	// Marks have further information about members.
	Marks Marks

	nodes []*Member // see Nodes; nil without external ones
}

// Suppressed reports whether a member is alive but flapping.
func (s *Snapshot) Suppressed(name string) bool { return s.Marks.Of(name).Suppressed }

// Member returns a member by its exact name.
func (s *Snapshot) Member(name string) (*Member, bool) {
	i, ok := search(s.Members, name)
	if !ok {
		return nil, false
	}
	return s.Members[i], true
}

func search(members []*Member, name string) (int, bool) {
	return slices.BinarySearchFunc(members, name, func(m *Member, name string) int { return strings.Compare(m.Name, name) })
}

// maxDrawn is the number of peers above which RandomPeers always reads all members.
const maxDrawn = 32

// RandomPeers returns up to n random members that are alive and that ok accepts, but not this agent.
func (s *Snapshot) RandomPeers(n int, ok func(*Member) bool) []*Member {
	eligible := func(m *Member) bool { return m.Status == StatusAlive && m.Name != s.Local && ok(m) }
	picked, seen := make([]*Member, 0, n), 0
	if draws := 16 * n; n <= maxDrawn && draws < len(s.Members) { // usually most members are eligible
		for ; draws > 0 && len(picked) < n; draws-- {
			if m := s.Members[rand.IntN(len(s.Members))]; eligible(m) && !slices.Contains(picked, m) {
				picked = append(picked, m)
			}
		}
		if len(picked) == n {
			return picked
		}
		picked = picked[:0]
	}
	for _, m := range s.Members {
		if !eligible(m) {
			continue
		}
		if seen++; seen <= n {
			picked = append(picked, m)
		} else if at := rand.IntN(seen); at < n { // reservoir sampling
			picked[at] = m
		}
	}
	return picked
}

// Count returns the number of members with the status.
func (s *Snapshot) Count(status Status) int {
	n := 0
	for _, m := range s.Members {
		if m.Status == status {
			n++
		}
	}
	return n
}

// Store passes the newest snapshot from one writer to any number of readers. Readers take no lock
// and never delay the writer. A slow reader may skip revisions, but always learns of the newest.
type Store struct {
	cur      atomic.Pointer[published]
	mu       sync.Mutex // serialises Publish, Register and Reassess
	assessor Assessor
	catalog  catalog
	filter   *filter   // see Only
	external []*Member // sorted by name; not shared with snapshots
}

type published struct {
	snap       *Snapshot
	superseded chan struct{}
}

// NewStore returns a store with an empty snapshot of revision 0.
func NewStore(local string) *Store {
	st := &Store{}
	st.cur.Store(&published{snap: &Snapshot{Local: local}, superseded: make(chan struct{})})
	return st
}

// SetAssessor sets the Assessor of all further snapshots. Call it before the first Publish.
func (st *Store) SetAssessor(j Assessor) { st.assessor = j }

// Load returns the newest snapshot, never nil.
func (st *Store) Load() *Snapshot { return st.load().snap }

func (st *Store) load() *published {
	if st.filter != nil {
		return st.filter.load()
	}
	return st.cur.Load()
}

// Watch returns the newest snapshot and a channel that is closed when there is a newer one.
func (st *Store) Watch() (*Snapshot, <-chan struct{}) {
	p := st.load()
	return p.snap, p.superseded
}

// Publish publishes members, which must be sorted by name and not be modified later. It adds the services that are registered
// for them.
func (st *Store) Publish(members []*Member) *Snapshot {
	st.mu.Lock()
	defer st.mu.Unlock()
	members = st.catalog.join(members)
	return st.publish(members, st.assess(members))
}

// Register sets the services that members have registered, sorted by ID, by the name of the member. nil deletes those of a member.
// The names need not be those of members yet. An instance without an ID becomes Member.Own.
func (st *Store) Register(services map[string][]service.Instance) {
	st.mu.Lock()
	defer st.mu.Unlock()
	if snap := st.cur.Load().snap; st.catalog.register(services) && len(snap.Members) > 0 {
		st.publish(st.catalog.rejoin(), Assessment{snap.Confidence, snap.Marks})
	}
}

// Reassess publishes the same members again if their assessment has changed. It returns whether it
// has.
func (st *Store) Reassess() bool {
	st.mu.Lock()
	defer st.mu.Unlock()
	snap := st.cur.Load().snap
	v := st.assess(snap.Members)
	if v.Confidence.Synced == snap.Confidence.Synced && v.Confidence.Isolated == snap.Confidence.Isolated &&
		v.Confidence.Evidence == snap.Confidence.Evidence && v.Confidence.Stale == snap.Confidence.Stale &&
		v.Confidence.Lapsed == snap.Confidence.Lapsed && v.Marks.Equal(snap.Marks) {
		return false
	}
	st.publish(snap.Members, v)
	return true
}

func (st *Store) assess(members []*Member) Assessment {
	if st.assessor == nil {
		return Assessment{}
	}
	return st.assessor.Assess(members)
}

func (st *Store) publish(members []*Member, v Assessment) *Snapshot {
	old := st.cur.Load()
	snap := &Snapshot{
		Rev: old.snap.Rev + 1, Local: old.snap.Local, Members: members, Confidence: v.Confidence, Marks: v.Marks,
		nodes: merge(members, st.external),
	}
	st.cur.Store(&published{snap: snap, superseded: make(chan struct{})})
	close(old.superseded)
	return snap
}
