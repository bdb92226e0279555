package storesync

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/entries"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/storesync/origin"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/view/ready"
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
	startingInterval  = 100 * time.Millisecond
	conflictInterval  = 2 * time.Second
	massStartInterval = 1500 * time.Millisecond // see leavesToOthers
	firstDelay        = 20 * time.Millisecond   // lets a member learn of this agent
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
	sync          *Sync
	equal, futile int
	tries         int     // rounds and comparisons
	lot           float64 // random, from 0 to 1
	waiting       bool    // the last round or repair ended with entries.ErrStarting
	silent        bool    // the last comparison got no answer
}

const (
	// collectors is the mean number of agents that compare at full speed in a mass start.
	collectors = 4
	// quickTries are enough for an agent that joins a running cluster.
	quickTries = 8
)

// leavesToOthers reports whether this agent waits for a complete store. In a mass start all stores are
// partial, and each agent would compare with all others. A few are enough: the others ask them in the end.
// In a new cluster of invited agents, only the store of the founder can become complete in that way.
func (c *comparisons) leavesToOthers() bool {
	return c.tries > quickTries && c.sync.cfg.Cluster.InMassStart() && !c.sync.declared.Load() &&
		(c.sync.unfounded() || c.lot*float64(len(c.sync.cfg.View.Roster().Members)) > collectors)
}

// founderWidth is the number of comparisons that a founder makes at once in a mass start.
const founderWidth = 8

// collect lets a founder compare with all untried members but the given one, whose comparison can then
// complete the store. One at a time, members would join faster than it asks them, and none would become
// ready. The caller holds identity.changing.
func (s *Sync) collect(except string) {
	if !s.declared.Load() || !s.cfg.Cluster.InMassStart() || s.admission.Phase() != kv.Settled {
		return
	}
	snap := s.cfg.View.Roster()
	s.mu.Lock()
	asked := s.readiness.missing(snap, len(snap.Members), untried)
	s.mu.Unlock()
	asked = slices.DeleteFunc(asked, func(m *view.Member) bool { return m.Name == except })
	var unusual atomic.Bool // all other results are left to compare
	peer.AskAll(s.life, asked, peer.Survey{AtOnce: founderWidth}, func(ctx context.Context, _ int, m *view.Member) bool {
		if unusual.Load() {
			return false
		}
		c, err := s.replicator.CompareAll(ctx, m.Name, s.admission.ID().Name)
		if err != nil || !c.Partial || s.checkSource(m.Name) != nil {
			unusual.Store(true)
			return false
		}
		s.record(m.Name, c.Compared, nil)
		return true
	})
}

func (c *comparisons) Pace(changed bool) time.Duration {
	if changed {
		c.equal = 0
		c.futile = 0
	}
	_, first, urgent := c.sync.wanted()
	load := c.sync.replicator.Load()
	switch {
	case c.sync.clock().behind: // each comparison transfers the rejected entries again
		return stormInterval
	case (urgent || c.waiting) && c.leavesToOthers():
		return massStartInterval
	case first && !c.waiting:
		return firstDelay
	case c.waiting:
		return startingInterval
	case c.sync.admission.Phase() == kv.InConflict:
		return conflictInterval
	case !urgent && load.OnlyMembers:
		return stormInterval * time.Duration(load.Slowdown)
	case urgent || c.equal < equalRounds && c.futile < futileRounds:
		return busyInterval * time.Duration(load.Slowdown)
	}
	return idleInterval
}

// begin asks the seeds if that is due. It reports whether comparisons may follow. The caller holds
// identity.changing.
func (c *comparisons) begin() bool {
	s := c.sync
	c.waiting = false
	c.tries++
	if s.admission.Phase() != kv.Settled {
		if source := s.identity.askSeeds(); source != "" {
			c.compare(source)
		}
	}
	starting := s.admission.Phase() == kv.Starting
	c.waiting = c.waiting || starting && len(s.identity.peers()) > 0
	return !starting
}

func (c *comparisons) Round() {
	c.sync.identity.changing.Lock()
	defer c.sync.identity.changing.Unlock()
	if !c.begin() {
		return
	}
	member, _, _ := c.sync.wanted()
	if member == "" {
		picked := c.sync.pickPeer()
		if len(picked) == 0 {
			c.equal = equalRounds
			return
		}
		member = picked[0].Name
	}
	for first := true; first && c.sync.life.Err() == nil; member, first, _ = c.sync.wanted() {
		if c.silent {
			member = cmp.Or(c.sync.firstToAnswer(), member)
		}
		if c.tries > quickTries { // a rebuilt founder has met a complete store by then
			c.sync.collect(member)
		}
		c.compare(member)
		if c.leavesToOthers() || c.sync.clock().behind {
			return
		}
	}
}

func (c *comparisons) Repair(member string) {
	s := c.sync
	if s.clock().ahead[member] { // the difference stays, so both agents would ask each other without a pause
		return
	}
	if s.replicator.Partial() && c.leavesToOthers() { // all stores differ, so each comparison would cause the next
		return
	}
	s.identity.changing.Lock()
	defer s.identity.changing.Unlock()
	if !c.begin() {
		return
	}
	if load := s.replicator.Load(); !load.Rounds && load.Slowdown == 1 || s.replicator.Partial() {
		c.compare(member)
	}
}

func (c *comparisons) compare(member string) {
	c.tries++
	id := c.sync.admission.ID()
	result, err := c.sync.compare(member)
	c.silent = errors.Is(err, peer.ErrNoAnswer)
	switch {
	case errors.Is(err, entries.ErrStarting):
		c.waiting = c.sync.replicator.Partial()
	case result.Rejected > 0:
		c.futile = futileRounds // there is no space for the difference
	case result.Gained() || result.NoUDP || id != c.sync.admission.ID(): // without UDP, only comparisons bring changes
		c.equal = 0
		c.futile = 0
	case result.Equal:
		c.equal++
	default:
		c.futile++
	}
}

// compare copies the entries of a member that are missing or older in this store. If the member has
// another store, these are only the public ones. The caller holds identity.changing.
func (s *Sync) compare(member string) (c entries.Compared, err error) {
	err = entries.ErrOtherStore
	if s.admission.Phase() == kv.Settled {
		c, err = s.replicator.CompareAll(s.life, member, s.admission.ID().Name)
	}
	if errors.Is(err, entries.ErrOtherStore) {
		c, err = s.compareOther(member)
	}
	if err == nil && s.completes(member, c.Compared) { // that member may have known no others when this agent met it
		// In a conflict, the saved members may be of another cluster.
		err = s.cfg.Cluster.FetchMembers(s.life, member, s.admission.Phase() == kv.Settled)
	}
	if err == nil && c.Partial {
		err = s.checkSource(member)
	}
	if s.life.Err() == nil {
		s.record(member, c.Compared, err)
	}
	return c, err
}

// smallestLimit is the lowest kv_limit in bytes.
const smallestLimit = 1 << 20

// checkSource finds out whether a member's store is partial because entries did not fit. Otherwise it is
// only new, and the stores of all live members are complete together.
func (s *Sync) checkSource(member string) error {
	s.mu.Lock()
	complete := s.readiness.complete()
	s.mu.Unlock()
	if complete || !s.startedBlank || s.cfg.Store.Stats().Size < smallestLimit {
		return nil
	}
	theirs, err := s.identity.askClaim(s.life, member, s.identity.claim())
	s.mu.Lock()
	defer s.mu.Unlock()
	s.readiness.partialSource = s.readiness.partialSource || theirs.Lacking
	return err
}

// compareOther is compare for a member that lacks the first ID of this store, or in a conflict.
func (s *Sync) compareOther(member string) (entries.Compared, error) {
	e, verdict, err := s.identity.meet(member)
	switch {
	case err != nil:
		return entries.Compared{}, err
	case verdict == origin.Wait:
		return entries.Compared{}, entries.ErrStarting
	case verdict <= origin.Merge && s.admission.Phase() == kv.Settled:
		return s.replicator.CompareAll(s.life, member, cmp.Or(origin.Common(s.identity.claim(), e.theirs), s.admission.ID().Name))
	}
	s.identity.noteEarlier(e, verdict == origin.Same || verdict == origin.Give && s.admission.Phase() == kv.Settled)
	c, err := s.replicator.ComparePublic(s.life, member)
	// The other store may be complete, and still lack the services of this one's members.
	c.Partial = c.Partial || verdict != origin.Same && !(e.theirs.Blank && s.identity.kv.Blank())
	return c, err
}

// record updates the readiness with the result of a comparison.
func (s *Sync) record(member string, c kv.Compared, err error) {
	if err != nil {
		s.log.Debug("cannot compare entries with a member", "member", member, "err", err)
	}
	stats := s.cfg.Store.Stats()
	s.mu.Lock()
	r := &s.readiness
	complete := r.complete()
	lack := r.lack()
	was := r.stall != ""
	r.compared(time.Now(), s.cfg.View.Roster().Members, member, c, stats.Size > stats.Limit, s.identity.unproven.Load(), err)
	s.publishProgress()
	stalled, unchanged := r.stall != "", complete && errors.Is(lack, r.lack())
	s.mu.Unlock()
	switch {
	case stalled && !was && errors.Is(err, entries.ErrSlow):
		s.log.Warn(ready.Slow, "member", member)
	case stalled && !was:
		s.log.Error(ready.Stalled+"; run 'gossip doctor'", "member", member, "err", err)
	case was && !stalled:
		s.log.Info("entries and services are compared with other members again")
	case unchanged:
		return
	}
	s.cfg.View.Reassess()
}

// wanted returns a member whose entries the store waits for, or "". first means that it was not asked
// yet, and urgent that the store is incomplete or cannot be compared.
func (s *Sync) wanted() (member string, first, urgent bool) {
	needsComplete := s.cfg.Cluster.Search().Outsider() || s.unfounded()
	s.mu.Lock()
	defer s.mu.Unlock()
	member, first = s.readiness.next(s.cfg.View.Roster())
	return member, first, member != "" || len(s.readiness.failed) > 0 || s.readiness.partialSource || needsComplete && !s.readiness.complete()
}

// searchWidth is the number of members that firstToAnswer asks.
const searchWidth = 32

// firstToAnswer asks several members whose entries the store waits for, and returns one that answers, or "".
// In the small part of a partition most are silent, and a comparison with each would take seconds.
func (s *Sync) firstToAnswer() (member string) {
	s.mu.Lock()
	asked := s.readiness.missing(s.cfg.View.Roster(), searchWidth, untried)
	s.mu.Unlock()
	survey := peer.Survey{
		Timeout: 3 * entries.AskWait,
		Enough: func(i int) bool {
			member = asked[i].Name
			return true
		},
	}
	peer.AskAll(s.life, asked, survey, func(ctx context.Context, _ int, m *view.Member) bool {
		_, err := s.cfg.Cluster.Call(ctx, m.Name, peer.KindVersion, nil, peer.Options{Wait: entries.AskWait})
		return err == nil || peer.Unsupported(err)
	})
	return member
}

// pickPeer returns at most one random gossip agent. It prefers those with which no comparison has
// failed, so that a stall is detected in a bounded time.
func (s *Sync) pickPeer() []*view.Member {
	s.mu.Lock()
	defer s.mu.Unlock()
	snap := s.cfg.View.Roster()
	if picked := snap.RandomPeers(1, func(m *view.Member) bool { return m.RunsGossip() && !s.readiness.failed[m.Name] }); len(picked) > 0 {
		return picked
	}
	return snap.RandomPeers(1, (*view.Member).RunsGossip)
}

// completes reports whether a successful comparison can make the store complete: the other store is
// complete, or all other members were asked.
func (s *Sync) completes(member string, c kv.Compared) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := &s.readiness
	unasked := func(m *view.Member) bool { return r.isPeer(m) && m.Name != member && r.sources[m.Name] == untried }
	return !r.complete() && (!c.Partial || !s.unfounded() && !slices.ContainsFunc(s.cfg.View.Roster().Members, unasked))
}
