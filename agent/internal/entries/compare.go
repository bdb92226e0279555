package entries

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/entries/origin"
	"github.com/gossip/gossip/agent/internal/view"
)

// Mean times between two comparisons.
const (
	// idleInterval only keeps kv.Presence current: digests find differences sooner, see Differs.
	idleInterval = time.Minute
	busyInterval = 700 * time.Millisecond // after a change
	// stormInterval applies while only collected entries change. Stores then always differ by those that
	// are on their way, so more comparisons would only add to the load.
	stormInterval = 4 * time.Second
	// startingInterval applies while this agent, or a member that it needs, waits for its seeds.
	startingInterval = 100 * time.Millisecond
	conflictInterval = 2 * time.Second
	firstDelay       = 20 * time.Millisecond // lets a member learn of this agent
)

// equalRounds is the number of consecutive comparisons of equal stores after which the store is idle
// again. futileRounds is the same for comparisons that find a difference but do not change this
// store: the other agent lacks entries, and will ask.
const (
	equalRounds  = 5
	futileRounds = 20
)

// comparisons is the store as antientropy.Data.
type comparisons struct {
	store         *Store
	equal, futile int
	waiting       bool // the last round or repair ended with errStarting
}

func (c *comparisons) Pace(changed bool) time.Duration {
	if changed {
		c.equal, c.futile = 0, 0
	}
	_, untried, urgent := c.store.wanted()
	switch {
	case untried && !c.waiting:
		return firstDelay
	case c.waiting:
		return startingInterval
	case c.store.phase() == origin.InConflict:
		return conflictInterval
	case !urgent && c.store.collector.onlyMembers():
		return c.store.stretched(stormInterval)
	case urgent || c.equal < equalRounds && c.futile < futileRounds:
		return c.store.stretched(busyInterval)
	}
	return idleInterval
}

// begin asks the seeds if that is due. It reports whether comparisons may follow. The caller holds
// identity.changing.
func (c *comparisons) begin() bool {
	s := c.store
	c.waiting = false
	if s.phase() != origin.Settled {
		if source := s.askSeeds(); source != "" {
			c.compare(source)
		}
	}
	starting := s.phase() == origin.Starting
	c.waiting = c.waiting || starting && len(s.peers()) > 0
	return !starting
}

func (c *comparisons) Round() {
	c.store.identity.changing.Lock()
	defer c.store.identity.changing.Unlock()
	if !c.begin() {
		return
	}
	member, _, _ := c.store.wanted()
	if member == "" {
		picked := c.store.pickPeer()
		if len(picked) == 0 {
			c.equal = equalRounds
			return
		}
		member = picked[0].Name
	}
	for untried := true; untried && c.store.life.Err() == nil; member, untried, _ = c.store.wanted() {
		c.compare(member)
	}
}

func (c *comparisons) Repair(member string) {
	s := c.store
	s.identity.changing.Lock()
	defer s.identity.changing.Unlock()
	if c.begin() && (!s.collector.isBusy() && !s.strained() || s.partial()) {
		c.compare(member)
	}
}

func (c *comparisons) compare(member string) {
	id := c.store.id()
	result, noUDP, err := c.store.compare(member)
	switch {
	case errors.Is(err, errStarting):
		c.waiting = c.store.partial()
	case result.Rejected > 0:
		c.futile = futileRounds // there is no space for the difference
	case result.Gained() || noUDP || id != c.store.id(): // without UDP, only comparisons bring changes
		c.equal, c.futile = 0, 0
	case result.Equal:
		c.equal++
	default:
		c.futile++
	}
}

// longComparison is the number of questions that only a large difference needs.
const longComparison = 4

// compare copies the entries of a member that are missing or older in this store. If the member has
// another store, these are only the public ones. The caller holds identity.changing.
func (s *Store) compare(member string) (c kv.Compared, noUDP bool, err error) {
	blank := s.kv.Blank()
	if err = errOtherStore; s.phase() == origin.Settled {
		c, err = s.compareAll(member, s.id().Name, &noUDP)
	}
	if errors.Is(err, errOtherStore) {
		s.merged(member, c.Merged)
		c, err = s.compareOther(member, &noUDP)
	}
	gained := s.merged(member, c.Merged)
	if s.compared(gained); blank && !s.kv.Blank() && s.Synced() == nil { // the first write of a cluster, whose push was not taken
		s.spread(slices.DeleteFunc(gained, func(e *kv.Entry) bool { return kv.Public(e.Key) || kv.IsID(e.Key) })...)
	}
	if err == nil && s.completes(member, c) { // that member may have known no others when this agent met it
		err = s.cfg.Network.FetchMembers(s.life, member)
	}
	if s.life.Err() == nil {
		s.record(member, c, err)
	}
	return c, noUDP, err
}

// compareAll compares all entries under an ID of both stores.
func (s *Store) compareAll(member, id string, noUDP *bool) (kv.Compared, error) {
	ask := s.askIn(member, id, noUDP)
	return s.compareScope(kv.AllEntries, func(question []byte) ([]byte, error) {
		answer, err := ask(question)
		if err == nil {
			s.hasPeer()
		}
		return answer, err
	})
}

// compareOther is compare for a member that lacks the first ID of this store, or in a conflict.
func (s *Store) compareOther(member string, noUDP *bool) (kv.Compared, error) {
	e, verdict, err := s.meet(member)
	switch {
	case err != nil:
		return kv.Compared{}, err
	case verdict == origin.Wait:
		return kv.Compared{}, errStarting
	case verdict <= origin.Merge && s.phase() == origin.Settled:
		return s.compareAll(member, cmp.Or(origin.Common(s.claim(), e.theirs), s.id().Name), noUDP)
	}
	s.earlier.note(e, verdict == origin.Same || verdict == origin.Give && s.phase() == origin.Settled)
	c, err := s.compareScope(kv.PublicEntries, s.askPublic(member, noUDP))
	// The other store may be complete, and still lack the services of this one's members.
	c.Partial = c.Partial || verdict != origin.Same && !(e.theirs.Blank && s.kv.Blank())
	return c, err
}

func (s *Store) compareScope(scope kv.Scope, ask kv.Ask) (kv.Compared, error) {
	defer s.loading.Store(false)
	questions := 0
	return s.kv.Compare(s.cfg.Now(), scope, func(question []byte) ([]byte, error) {
		if questions++; questions == longComparison && s.Synced() != nil {
			s.loading.Store(true)
		}
		return ask(question)
	})
}

// askWait is the time for the first attempt of a question.
const askWait = 100 * time.Millisecond

// ask returns the connection to a member. It sets noUDP if the member answers by TCP only.
func (s *Store) ask(member string, kind uint8, noUDP *bool) kv.Ask {
	return func(question []byte) ([]byte, error) {
		reply, err := s.cfg.Network.Call(s.life, member, kind, question, peer.Options{Wait: askWait})
		*noUDP = *noUDP || reply.NoUDP
		return reply.Body, err
	}
}

// record updates the readiness with the result of a comparison.
func (s *Store) record(member string, c kv.Compared, err error) {
	if err != nil {
		s.log.Debug("cannot compare entries with a member", "member", member, "err", err)
	}
	s.catchUp()
	stats := s.Stats()
	s.mu.Lock()
	r := &s.readiness
	complete, was := r.complete, r.stalled
	r.compared(time.Now(), s.cfg.View.Roster().Members, member, c, stats.Size > stats.Limit, err)
	stalled := r.stalled
	s.mu.Unlock()
	switch {
	case stalled && !was:
		s.log.Error(stalledEvidence+"; run 'gossip doctor'", "member", member, "err", err)
	case was && !stalled:
		s.log.Info("entries and services are compared with other members again")
	case complete:
		return
	}
	s.cfg.View.Reassess()
}

// wanted returns a member whose entries the store waits for, or "". urgent means that the store
// is incomplete or cannot be compared.
func (s *Store) wanted() (member string, untried, urgent bool) {
	refused := s.cfg.Cluster.Refused()
	s.mu.Lock()
	defer s.mu.Unlock()
	member, untried = s.readiness.next(s.cfg.View.Roster())
	return member, untried, member != "" || len(s.readiness.failed) > 0 || refused && !s.readiness.complete
}

// pickPeer returns at most one random gossip agent. It prefers those with which no comparison has
// failed, so that a stall is detected in a bounded time.
func (s *Store) pickPeer() []*view.Member {
	s.mu.Lock()
	defer s.mu.Unlock()
	snap := s.cfg.View.Roster()
	if picked := snap.RandomPeers(1, func(m *view.Member) bool { return m.RunsGossip() && !s.readiness.failed[m.Name] }); len(picked) > 0 {
		return picked
	}
	return snap.RandomPeers(1, (*view.Member).RunsGossip)
}

// awaitsOthers reports whether the store is incomplete, and members besides one were not asked yet.
func (s *Store) awaitsOthers(besides string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := &s.readiness
	return !r.complete && slices.ContainsFunc(s.cfg.View.Load().Members, func(m *view.Member) bool {
		_, tried := r.fetched[m.Name]
		return r.isPeer(m) && m.Name != besides && !tried
	})
}

// completes reports whether a successful comparison can make the store complete.
func (s *Store) completes(member string, c kv.Compared) bool {
	s.mu.Lock()
	complete := s.readiness.complete
	s.mu.Unlock()
	return !complete && (!c.Partial || !s.awaitsOthers(member))
}

func (s *Store) partial() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.readiness.complete || s.readiness.full
}

// Review lowers the confidence in a list of members while the store is not ready, or cannot be
// compared. joining means that a join by this agent is in progress.
func (s *Store) Review(members []*view.Member, joining bool, c *view.Confidence) {
	refused, phase := s.cfg.Cluster.Refused(), s.phase()
	s.mu.Lock()
	s.readiness.conflict = phase == origin.InConflict
	s.readiness.review(time.Now(), members, joining, refused, c)
	s.mu.Unlock()
	if c.Synced && s.phase() == origin.Starting { // there is no member to ask
		s.settle()
	}
}

// Ready returns an error until the store has the entries of its cluster.
func (s *Store) Ready() error { return cmp.Or(s.Conflict(), s.Synced()) }

// Synced is Ready for the entries that agents write for themselves, which a conflict does not affect.
func (s *Store) Synced() error {
	if c := s.cfg.View.Load().Confidence; !c.Synced {
		return errors.New(c.Distrust())
	}
	return nil
}

// reachable is Synced, and also returns an error while the agent is isolated.
func (s *Store) reachable() error {
	if why := s.cfg.View.Load().Confidence.Distrust(); why != "" {
		return errors.New(why)
	}
	return nil
}

var errNoSpace = errors.New("entries of other members do not fit into the store of this agent; raise its kv_limit")

// Space returns an error while entries of other members do not fit into the store.
func (s *Store) Space() error {
	if s.lacksSpace() {
		return errNoSpace
	}
	return nil
}

func (s *Store) lacksSpace() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.readiness.full
}
