package storesync

import (
	"errors"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/entries"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/view"
)

const (
	// lostWait is how long the store waits for a member that failed before it had sent its entries.
	lostWait = time.Minute
	// seedWait is how long the store waits for seeds if all members so far have partial stores.
	seedWait = 2 * time.Second
	// The store is stalled if no comparison succeeds for stallTime, with stallMembers live members or
	// with all. So one broken member does not affect the others.
	stallTime    = 30 * time.Second
	stallMembers = 3

	loadingEvidence = "it is still fetching entries and services"
	stalledEvidence = "it cannot compare entries and services with members that are alive"
	slowEvidence    = "it is still fetching entries and services, which arrive slowly"
)

// readiness decides whether the store has the entries of its cluster. It is pure.
//
// The store is complete after a comparison with a complete store, or with those of all live gossip
// agents. One comparison with any store is not enough: two new agents have equal, empty stores.
type readiness struct {
	self     string
	complete bool
	invited  bool
	// unproven means that the store has never been complete, also in earlier runs of the agent.
	unproven bool
	// founder means that the agent was the only gossip agent of its cluster. It stays ready when
	// others join it, but not when it joins others.
	founder   bool
	fetched   map[string]bool      // until complete; false if the comparison has failed
	storeless map[string]bool      // until complete: the member's release has no entries
	seen      map[string]time.Time // until complete: when a member was last alive
	onlySeeds time.Time            // since when only a join is missing
	conflict  bool                 // only services are fetched, and those of failed members get no traffic
	behind    bool                 // see entries.Replicator.Behind
	full      bool                 // entries of other members did not fit
	// partialSource means that the entries are from a member that lacks some for want of space.
	partialSource bool
	clock         clock

	failed  map[string]bool // the members that were tried since the last success
	since   time.Time       // of the first of these failures
	stalled bool
	slow    bool // the last comparison has ended with entries.ErrSlow
	// outdated means that such a comparison has brought services of third members, so the fault is not
	// that of its source. It lasts until a comparison succeeds.
	outdated bool
}

func newReadiness(self string) readiness {
	return readiness{
		self: self, fetched: map[string]bool{}, storeless: map[string]bool{},
		seen: map[string]time.Time{}, failed: map[string]bool{},
	}
}

func (r *readiness) isPeer(m *view.Member) bool {
	return m.Name != r.self && m.Status == view.StatusAlive && m.RunsGossip()
}

func (r *readiness) finish() {
	r.complete, r.unproven, r.fetched, r.storeless, r.seen = true, false, nil, nil, nil
}

// unfounded reports whether only a complete store, or the operator, can make this one complete.
func (r *readiness) unfounded() bool { return r.invited && r.unproven }

var errPartialSource = errors.New("this agent has its entries from a member whose kv_limit is too small for all of them; " +
	"start a member that has all; if there is none, raise that limit, or import 'gossip kv export -stale' into a new cluster")

// lack returns why entries are missing although the store is complete, or nil.
func (r *readiness) lack() error {
	switch {
	case r.clock.behind:
		return errClock
	case r.full:
		return entries.ErrNoSpace
	case r.partialSource:
		return errPartialSource
	}
	return nil
}

// compared records the result of a comparison. crowded means that the store is above its limit.
func (r *readiness) compared(now time.Time, members []*view.Member, member string, c kv.Compared, crowded bool, err error) {
	storeless := peer.Unsupported(err)
	if !r.complete {
		r.fetched[member] = r.fetched[member] || err == nil || storeless
		r.storeless[member] = storeless
	}
	switch {
	case storeless, errors.Is(err, entries.ErrStarting):
		delete(r.failed, member)
	case err == nil:
		clear(r.failed)
		r.outdated = false
		r.full = c.Rejected > 0 || r.full && c.Partial && crowded
		r.judgeClock(members, member, c)
		if !c.Partial && len(c.Future) == 0 {
			r.partialSource = false
			r.finish()
		}
	default:
		if len(r.failed) == 0 {
			r.since = now
		}
		r.failed[member] = true
	}
	if r.slow = errors.Is(err, entries.ErrSlow); r.slow && r.complete && !r.outdated {
		r.outdated = slices.ContainsFunc(c.New, func(e *kv.Entry) bool { return kv.Public(e.Key) && e.Writer != member })
	}
	r.stalled = r.manyFail(members) && (r.outdated || now.Sub(r.since) >= stallTime)
}

// manyFail reports whether the failures are probably this agent's fault. It forgets those with
// members that are no longer alive.
func (r *readiness) manyFail(members []*view.Member) bool {
	if len(r.failed) == 0 {
		return false
	}
	peers, failed := 0, map[string]bool{}
	for _, m := range members {
		if !r.isPeer(m) {
			continue
		}
		if peers++; r.failed[m.Name] {
			failed[m.Name] = true
		}
	}
	r.failed = failed
	return len(failed) > 0 && (r.outdated || len(failed) >= min(peers, stallMembers))
}

// next returns a member whose entries are missing, if possible one that was not tried yet.
func (r *readiness) next(snap *view.Snapshot) (member string, untried bool) {
	for _, again := range []bool{false, true} {
		if picked := r.missing(snap, 1, again); len(picked) > 0 {
			return picked[0].Name, !again
		}
	}
	return "", false
}

// missing returns up to n random members whose entries are missing: with again, those that were tried before.
func (r *readiness) missing(snap *view.Snapshot, n int, again bool) []*view.Member {
	if r.complete {
		return nil
	}
	return snap.RandomPeers(n, func(m *view.Member) bool {
		done, tried := r.fetched[m.Name]
		return m.RunsGossip() && !done && tried == again
	})
}

// review adds the waits of the store to a confidence. While refused, only a complete store makes this one complete.
func (r *readiness) review(now time.Time, members []*view.Member, joining, refused bool, c *view.Confidence) {
	r.stalled = r.manyFail(members) && r.stalled
	if r.stalled && r.slow {
		c.Await(view.WaitComparison, slowEvidence)
	} else if r.stalled {
		c.Await(view.WaitComparison, stalledEvidence)
	}
	if r.clock.behind {
		c.Await(view.WaitClock, errClock.Error())
		return
	}
	if lack := r.lack(); lack != nil {
		c.Await(view.WaitSpace, lack.Error())
	}
	if r.complete {
		return
	}
	peers, missing := r.count(now, members)
	others := slices.ContainsFunc(members, func(m *view.Member) bool { return m.Name != r.self && m.Status == view.StatusAlive })
	if r.onlySeeds.IsZero() && missing == 0 && others {
		r.onlySeeds = now
	}
	switch {
	case r.unfounded() && !r.conflict:
		if missing > 0 && c.Synced {
			c.Await(view.WaitEntries, loadingEvidence)
		}
		c.Await(view.WaitFounding, unfoundedEvidence)
	case !c.Synced:
	case refused && !r.conflict && !r.founder && r.metStores(): // they may be new agents that are refused, too
		c.Await(view.WaitAcceptance, view.RefusedText)
	case missing == 0 && peers == 0 && others && joining && !r.founder && now.Sub(r.onlySeeds) < seedWait:
		c.Await(view.WaitSeeds, "its first members run Serf, and the seeds may bring others")
	case missing == 0 && peers == 0:
		r.founder, r.unproven = true, false
	case missing == 0 && (!joining || now.Sub(r.onlySeeds) >= seedWait):
		r.finish()
	case missing > 0 && joining || !r.founder:
		r.founder = false
		c.Await(view.WaitEntries, loadingEvidence)
	case missing > 0 && peers > 0 && r.behind:
		c.Await(view.WaitEntries, loadingEvidence)
	}
}

// metStores reports whether the agent has seen a member whose release may have entries.
func (r *readiness) metStores() bool {
	for name := range r.seen {
		if !r.storeless[name] {
			return true
		}
	}
	return false
}

// count returns the number of live gossip agents, and of members whose entries are missing.
//
// If all live agents run a release without entries, this is the first upgraded one. A failed member
// then probably has no entries either, and waiting for it would only interrupt DNS.
func (r *readiness) count(now time.Time, members []*view.Member) (peers, missing int) {
	stores := false
	for _, m := range members {
		if r.isPeer(m) {
			r.seen[m.Name] = now
			peers++
			stores = stores || !r.storeless[m.Name]
		} else if m.Status != view.StatusFailed || r.conflict || now.Sub(r.seen[m.Name]) >= lostWait {
			continue
		}
		if !r.fetched[m.Name] {
			missing++
		}
	}
	if peers > 0 && !stores {
		return peers, 0
	}
	return peers, missing
}
