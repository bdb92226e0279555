package entries

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/entries/origin"
	"github.com/gossip/gossip/agent/internal/view"
)

// Identity describes the cluster that an agent is in.
type Identity interface {
	// Credentials returns the cluster name and the gossip keys.
	Credentials() (name string, keys [][]byte)
	// Remembered returns the members that had the same name and address in the last run. It reports
	// whether that run has saved any.
	Remembered(members []*view.Member) (names []string, saved bool)
	// Joined reports whether this agent has tried to join others.
	Joined() bool
	// Seeds returns the configured seeds, sorted. Equal addresses are spelt alike.
	Seeds() []string
	// Unmet returns those of some seeds that are not the address of one of the members.
	Unmet(seeds []string, members []*view.Member) []string
	// Follow returns the fields of origin.Leads for some seeds. It may look up host names.
	Follow(ctx context.Context, seeds []string) (members []string, down, unknown bool)
	// Moved is called before the store is set aside, because the host is in another cluster.
	Moved()
}

// probation applies package origin to the store.
type probation struct {
	mu        sync.Mutex // may be held while the kv.Store is used, but not Store.mu
	guard     origin.Guard
	firstPeer time.Time
	opened    kv.Version // see origin.Guard.Open
	unmet     []string   // for origin.Record

	yielding sync.Mutex // keeps fetches from merging entries of the old cluster
	yields   atomic.Int32
}

var (
	errProbation = errors.New("this agent does not know yet whether its entries belong to this cluster")
	errStranger  = errors.New("the member has the entries of another cluster")
)

func (s *Store) settings() origin.Record {
	return origin.Settings(s.cfg.Identity.Credentials()).WithSeeds(s.cfg.Identity.Seeds())
}

// startProbation reads what the file has saved about its cluster.
func (s *Store) startProbation(saved []byte) {
	var record origin.Record
	s.probation.unmet = s.cfg.Identity.Seeds()
	if json.Unmarshal(saved, &record) != nil || s.clusterID() == "" {
		return
	}
	if record.Seeds == s.settings().Seeds {
		s.probation.unmet = record.Unmet
	}
	_, hasMembers := s.cfg.Identity.Remembered(nil)
	s.probation.guard = origin.Start(record, s.settings(), hasMembers)
	s.probation.guard.Away(slices.MaxFunc([]time.Time{s.kv.Presence().Synced, s.Stats().Newest.Time()}, time.Time.Compare))
	s.probation.opened = kv.Version(s.probation.guard.Open(s.settings(), uint64(s.Stats().Newest)))
}

// originRecord returns what the file saves about its cluster.
func (s *Store) originRecord() []byte {
	p := &s.probation
	p.mu.Lock()
	defer p.mu.Unlock()
	settings := s.settings()
	settings.Unmet = p.unmet
	data, _ := json.Marshal(p.guard.Record(settings)) //nolint:errchkjson // texts only
	return data
}

func (s *Store) clusterID() string {
	if ids := s.kv.ClusterIDs(1); len(ids) > 0 {
		return ids[0]
	}
	return ""
}

// identify gives a store with entries a cluster ID.
func (s *Store) identify() {
	if stats := s.Stats(); stats.Entries+stats.Tombstones+stats.CopiesSize > 0 && s.clusterID() == "" {
		id := origin.NewID(s.cfg.Now(), rand.Uint64())
		if err := s.WriteReserved(kv.Write{Key: kv.ClusterKey(id)}); err != nil {
			s.log.Warn("cannot give the store a cluster ID", "err", err)
		}
	}
}

// onProbation reports whether a key must be kept from members that were not checked.
func (s *Store) onProbation(key string) bool {
	s.probation.mu.Lock()
	defer s.probation.mu.Unlock()
	return s.probation.guard.Doubt() != origin.None && !strings.HasPrefix(key, s.cfg.MemberPrefix)
}

// Unproven reports whether the store is on probation, and whether the seeds have changed since it was
// last in its cluster.
func (s *Store) Unproven() (unproven, reseeded bool) {
	p, settings := &s.probation, s.settings()
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.guard.Doubt() != origin.None, p.guard.Record(settings).Seeds != settings.Seeds
}

// Company is origin.Guard.Company.
func (s *Store) Company() (shared, contested bool) {
	s.probation.mu.Lock()
	defer s.probation.mu.Unlock()
	return s.probation.guard.Company()
}

// askEntries returns the connection for comparisons with a member. On probation, each question names
// the cluster, because the member may set its store aside at any time.
func (s *Store) askEntries(member string, noUDP *bool) kv.Ask {
	if s.atHome() {
		return s.ask(member, peer.KindCompare, noUDP)
	}
	ask, id := s.ask(member, peer.KindCompareIn, noUDP), s.clusterID()
	return func(question []byte) ([]byte, error) { return ask(append([]byte(id+"\n"), question...)) }
}

// AnswerIn is the peer.Handler for comparisons by agents on probation.
func (s *Store) AnswerIn(from string, question []byte, room int) ([]byte, error) {
	id, question, _ := bytes.Cut(question, []byte("\n"))
	if !s.hasID(string(id)) {
		return nil, errStranger
	}
	return s.answer(from, question, room)
}

func (s *Store) hasID(id string) bool { return s.kv.Get(kv.ClusterKey(id)) != nil }

// hasPeer notes that entries were exchanged with a member.
func (s *Store) hasPeer() {
	p := &s.probation
	p.mu.Lock()
	defer p.mu.Unlock()
	p.firstPeer = cmp.Or(p.firstPeer, time.Now())
	shared, unmet := p.guard.Shared(), len(p.unmet)
	s.meetSeeds()
	if p.guard.HasPeer(); p.guard.Shared() != shared || len(p.unmet) != unmet {
		s.life.Go(s.save)
	}
}

// meetSeeds notes which seeds are members. The caller holds probation.mu.
func (s *Store) meetSeeds() {
	if p := &s.probation; len(p.unmet) > 0 {
		p.unmet = s.cfg.Identity.Unmet(p.unmet, s.cfg.View.Load().Members)
	}
}

// claim describes the store. The caller holds probation.mu.
func (s *Store) claim(loading bool) origin.Claim {
	p := &s.probation
	return origin.Claim{
		IDs: s.kv.ClusterIDs(origin.MaxIDs), Doubt: p.guard.Doubt(), Shared: p.guard.Shared(), Loading: loading,
		Newcomer:    p.guard.Newcomer(),
		Former:      p.guard.Former(),
		Rooted:      p.guard.Rooted(s.settings()),
		Inherited:   p.guard.Inherited(),
		Familiar:    p.guard.Doubt() != origin.None && s.familiar(),
		Established: !p.firstPeer.IsZero() && time.Since(p.firstPeer) >= origin.EstablishedAfter,
	}
}

// question is the claim with which this agent asks others. The caller holds probation.mu.
func (s *Store) question() origin.Claim {
	mine := s.claim(false)
	mine.Seeds = s.probation.guard.Seek(s.settings(), s.cfg.Identity.Seeds())
	return mine
}

// familiar is origin.Claim.Familiar. The caller holds probation.mu.
func (s *Store) familiar() bool {
	settings := s.settings()
	others := slices.DeleteFunc(slices.Clone(s.cfg.View.Load().Members), func(m *view.Member) bool { return m.Name == s.cfg.Self })
	remembered, _ := s.cfg.Identity.Remembered(others)
	return len(remembered) == len(others) && s.probation.guard.Record(settings).Seeds == settings.Seeds
}

// admit checks the claim of a member if that is needed. If the member has the store of this cluster
// and this agent has not, the agent sets its own aside. Only the repairer calls it.
func (s *Store) admit(member string) error {
	if s.atHome() {
		return nil
	}
	p := &s.probation
	p.mu.Lock()
	mine := s.question()
	p.mu.Unlock()
	theirs, err := s.askClaim(member, mine)
	if err != nil {
		return err
	}
	if theirs.Foreign() {
		if home, err := s.findsHome(member, mine, theirs); home {
			return nil
		} else if err != nil {
			return errProbation
		}
	}
	loading := s.awaitsOthers(member)
	p.mu.Lock()
	verdict := s.meet(member, s.claim(loading), theirs, theirs.Related)
	outnumbered := p.guard.Outnumbered(s.clusterID())
	p.mu.Unlock()
	switch {
	case verdict == origin.Yield:
		return s.yield(member)
	case verdict == origin.Stranger && !outnumbered:
		return errStranger
	case verdict == origin.Stranger, verdict == origin.Later:
		return errProbation
	}
	return nil
}

// meet applies the claim of a member. The caller holds probation.mu.
func (s *Store) meet(member string, mine, theirs origin.Claim, related bool) origin.Verdict {
	g := &s.probation.guard
	related = related || g.RenamedWith(theirs) && s.wasExpected(member)
	verdict := g.Meet(time.Now(), member, mine, theirs, related, s.cfg.Identity.Joined())
	if verdict != origin.Share || g.Doubt() == origin.None || len(theirs.IDs) == 0 || s.hasID(theirs.IDs[0]) {
		return verdict
	}
	if _, err := s.kv.WriteReserved(s.cfg.Now(), kv.Write{Key: kv.ClusterKey(theirs.IDs[0])}); err != nil {
		s.log.Warn("cannot add the cluster ID of a member", "member", member, "err", err)
	}
	return verdict
}

func (s *Store) askClaim(member string, mine origin.Claim) (theirs origin.Claim, err error) {
	question, err := json.Marshal(mine)
	if err != nil {
		return theirs, err
	}
	answer, err := s.ask(member, peer.KindOrigin, new(bool))(question)
	if err == nil {
		return theirs, json.Unmarshal(answer, &theirs)
	}
	if !errors.Is(err, peer.ErrUnknownKind) {
		return theirs, err
	}
	// An earlier release has the ID like any entry. It knows no probation, so a blank one counts as related.
	if answer, err = s.ask(member, peer.KindEntry, new(bool))([]byte(kv.ClusterKey(s.clusterID()))); err != nil {
		return theirs, err
	}
	var status Status
	err = json.Unmarshal(answer, &status)
	theirs = origin.Claim{IDs: []string{"unknown"}, Shared: true, Related: status.Version != 0 || status.Entries == 0}
	return theirs, err
}

// AnswerOrigin is the peer.Handler for claims.
func (s *Store) AnswerOrigin(from string, question []byte, _ int) ([]byte, error) {
	var theirs origin.Claim
	if err := json.Unmarshal(question, &theirs); err != nil || max(len(theirs.IDs), len(theirs.Seeds)) > origin.MaxIDs {
		return nil, kv.ErrDamaged
	}
	s.identify() // entries of an earlier release must not count as blank
	s.atHome()   // may end the probation
	loading, partial := s.awaitsOthers(from), s.partial() && !s.lacksSpace()
	p := &s.probation
	p.mu.Lock()
	defer p.mu.Unlock()
	mine, related := s.claim(loading), slices.ContainsFunc(theirs.IDs, s.hasID)
	if partial && p.opened == 0 && mine.Doubt == origin.None { // new hosts that are still joining are no cluster yet
		mine.Shared = false
	}
	mine.Seeking = s.settings().Seeks(theirs)
	p.guard.Inherit(s.settings(), mine, theirs)
	if s.meet(from, mine, theirs, related) == origin.Yield {
		s.Differs(from)
	}
	mine.Related = related
	return json.Marshal(mine)
}

// yield sets the entries of another cluster aside. It keeps what was written on this agent since it
// has moved, because that was meant for this cluster.
func (s *Store) yield(member string) error {
	p := &s.probation
	p.yielding.Lock()
	defer p.yielding.Unlock()
	keep := func(e *kv.Entry) bool {
		return e.Writer == s.cfg.Self && (e.Version > p.opened || strings.HasPrefix(e.Key, s.cfg.MemberPrefix))
	}
	var foreign []*kv.Entry
	s.kv.Each("", "", func(e *kv.Entry) bool {
		if !keep(e) && !e.Deleted && !kv.Reserved(e.Key) {
			foreign = append(foreign, e)
		}
		return true
	})
	s.cfg.Identity.Moved() // first, so that a kill cannot leave the new store with the old members
	s.restart()
	if err := s.setAside(otherCluster, foreign); err != nil {
		return err
	}
	s.kv.Reset(s.cfg.Now(), keep)
	s.save() // before the probation ends, so that a kill cannot leave the old entries without one
	p.mu.Lock()
	p.guard.Replaced()
	p.mu.Unlock()
	p.yields.Add(1)
	s.log.Info("taking over the entries of this cluster", "member", member)
	return nil
}

// tickProbation ends a probation that has lasted long enough.
func (s *Store) tickProbation(now time.Time) {
	_ = s.followSeeds(nil) // it asks nobody
	snap, p := s.cfg.View.Load(), &s.probation
	p.mu.Lock()
	defer p.mu.Unlock()
	s.meetSeeds()
	p.guard.Tick(now, s.clusterID(), func(name string) bool {
		m, ok := snap.Member(name)
		return ok && m.Status == view.StatusAlive
	})
}
