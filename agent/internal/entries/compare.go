package entries

import (
	"errors"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/entries/kv"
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
	firstDelay    = 20 * time.Millisecond // lets a member learn of this agent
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
}

func (c *comparisons) Pace(changed bool) time.Duration {
	if changed {
		c.equal, c.futile = 0, 0
	}
	_, untried, urgent := c.store.wanted()
	switch {
	case untried:
		return firstDelay
	case !urgent && c.store.collector.onlyMembers():
		return c.store.stretched(stormInterval)
	case urgent || c.equal < equalRounds && c.futile < futileRounds:
		return c.store.stretched(busyInterval)
	}
	return idleInterval
}

func (c *comparisons) Round() {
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
	if s := c.store; !s.collector.isBusy() && !s.strained() || s.partial() || !s.atHome() {
		c.compare(member)
	}
}

func (c *comparisons) compare(member string) {
	result, noUDP := c.store.compare(member)
	switch {
	case result.Rejected > 0:
		c.futile = futileRounds // there is no space for the difference
	case result.Gained() || noUDP: // without UDP, only comparisons bring changes
		c.equal, c.futile = 0, 0
	case result.Equal:
		c.equal++
	default:
		c.futile++
	}
}

// longComparison is the number of questions that only a large difference needs.
const longComparison = 4

// compare copies the entries of a member that are missing or older in this store.
func (s *Store) compare(member string) (c kv.Compared, noUDP bool) {
	err := s.admit(member)
	if err == nil {
		ask, questions := s.askEntries(member, &noUDP), 0
		c, err = s.kv.Compare(s.cfg.Now(), func(question []byte) ([]byte, error) {
			if questions++; questions == longComparison && s.Ready() != nil {
				s.loading.Store(true)
			}
			return ask(question)
		})
		s.loading.Store(false)
	}
	s.compared(s.merged(member, c.Merged))
	if err == nil {
		s.hasPeer()
	}
	if err == nil && s.completes(member, c) { // that member may have known no others when this agent met it
		err = s.cfg.Network.FetchMembers(s.life, member)
		s.life.Go(func() { _ = s.followSeeds(nil) })
	}
	if s.life.Err() == nil {
		s.record(member, c, err)
	}
	return c, noUDP
}

// ask returns the connection to a member. It sets noUDP if the member answers by TCP only.
func (s *Store) ask(member string, kind uint8, noUDP *bool) kv.Ask {
	return func(question []byte) ([]byte, error) {
		reply, err := s.cfg.Network.Call(s.life, member, kind, question, peer.Options{Wait: 100 * time.Millisecond})
		*noUDP = *noUDP || reply.NoUDP
		return reply.Body, err
	}
}

// record updates the readiness with the result of a comparison.
func (s *Store) record(member string, c kv.Compared, err error) {
	if err != nil {
		s.log.Debug("cannot compare entries with a member", "member", member, "err", err)
	}
	s.mu.Lock()
	followers := s.followers
	s.mu.Unlock()
	for _, catchUp := range followers {
		catchUp()
	}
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
	s.mu.Lock()
	defer s.mu.Unlock()
	member, untried = s.readiness.next(s.cfg.View.Roster())
	return member, untried, member != "" || len(s.readiness.failed) > 0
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

// restart makes the store incomplete, before its entries are replaced.
func (s *Store) restart() {
	s.mu.Lock()
	s.readiness = newReadiness(s.cfg.Self)
	s.mu.Unlock()
	s.cfg.View.Reassess()
}

func (s *Store) partial() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.readiness.complete || s.readiness.full
}

// Review lowers the confidence in a list of members while the store is not ready, or cannot be
// compared. joining means that a join by this agent is in progress.
func (s *Store) Review(members []*view.Member, joining bool, c *view.Confidence) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.readiness.review(time.Now(), members, joining, c)
}

// Ready returns an error until the store has the entries of its cluster.
func (s *Store) Ready() error {
	if c := s.cfg.View.Load().Confidence; !c.Synced {
		return errors.New(c.Distrust())
	}
	return nil
}

// reachable is Ready, and also returns an error while the agent is isolated.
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
