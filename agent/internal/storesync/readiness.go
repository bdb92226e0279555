package storesync

import (
	"errors"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/entries"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/view/ready"
	"github.com/gossip/gossip/agent/x/suggest"
)

const (
	// lostWait is how long the store waits for a member that failed before it had sent its entries.
	lostWait = time.Minute
	// The store is stalled if no comparison succeeds for stallTime, with stallMembers live members or
	// with all. So one broken member does not affect the others.
	stallTime    = 30 * time.Second
	stallMembers = 3
)

// source is what an incomplete store has from a member.
type source uint8

const (
	untried   source = iota
	unfetched        // the comparisons have failed
	fetched
)

// readiness collects the results of comparisons, from which package ready decides. It is pure.
type readiness struct {
	self  string
	stage ready.Stage // see enter
	// Until the stage is complete:
	sources map[string]source
	seen    map[string]time.Time // when a member was last alive
	fetched time.Time            // see ready.Store

	full bool // entries of other members did not fit
	// partialSource means that the entries are from a member that lacks some for want of space.
	partialSource bool
	clock         clock

	failed map[string]bool // the members that were tried since the last success
	since  time.Time       // of the first of these failures
	stall  string          // see ready.Store
	// outdated means that this agent has missed changes of all members, after a pause or behind a
	// slow link. A slow comparison shows that by bringing services of third members. The agent then
	// stalls at once, until a comparison succeeds. Otherwise it would serve old instances for
	// stallTime.
	outdated bool
}

func newReadiness(self string) readiness {
	return readiness{self: self, sources: map[string]source{}, seen: map[string]time.Time{}, failed: map[string]bool{}}
}

func (r *readiness) isPeer(m *view.Member) bool {
	return m.Name != r.self && m.Status == view.StatusAlive && m.RunsGossip()
}

// enter is the only writer of the stage.
func (r *readiness) enter(stage ready.Stage) {
	r.stage = stage
	if r.complete() {
		r.sources = nil
		r.seen = nil
	}
}

func (r *readiness) complete() bool { return r.stage == ready.Complete }

var errPartialSource = errors.New("this agent has its entries from a member whose kv_limit is too small for all of them; " +
	"start a member that has all; if there is none, raise that limit, or import '" +
	suggest.Command("gossip kv export -stale") + "' into a new cluster")

// lack returns why entries are missing although the store is complete, or nil.
func (r *readiness) lack() error {
	switch {
	case r.clock.behind:
		return ready.ErrClock
	case r.full:
		return entries.ErrNoSpace
	case r.partialSource:
		return errPartialSource
	}
	return nil
}

// compared records the result of a comparison with a member, and decides whether the store is
// complete or stalled. overLimit means that the store is above its limit. neverComplete means that
// it has never been complete.
func (r *readiness) compared(
	now time.Time, members []*view.Member, member string, c kv.Compared, overLimit, neverComplete bool, err error,
) {
	if !r.complete() {
		r.noteSource(member, err)
	}

	// Track the failures since the last success.
	switch {
	case peer.Unsupported(err), errors.Is(err, entries.ErrStarting):
		// The member now runs Serf, or cannot compare yet.
		delete(r.failed, member)
	case err == nil:
		clear(r.failed)
		r.outdated = false
		// The store is full if it has rejected entries for lack of space. While it is over its limit,
		// a partial store cannot end that state, because it may not have offered those entries.
		stillFull := r.full && c.Partial && overLimit
		r.full = c.Rejected > 0 || stillFull
		r.checkClock(members, member, c, neverComplete)

		// This store is complete if the member's is, and no entry was rejected for a future time.
		if !c.Partial && len(c.Future) == 0 {
			r.partialSource = false
			r.enter(ready.Complete)
		}
	default:
		if len(r.failed) == 0 {
			r.since = now
		}
		r.failed[member] = true
	}

	r.updateStall(now, members, member, c, err)
}

// noteSource records whether the store has the entries of a member, after a comparison with it has
// ended with err.
func (r *readiness) noteSource(member string, err error) {
	if err == nil {
		r.sources[member] = fetched
	} else if r.sources[member] == untried {
		r.sources[member] = unfetched
	}
}

// updateStall decides after a comparison with a member whether the store is stalled. That is so if
// comparisons with many members have been failing for stallTime. An outdated store does not get that
// time.
func (r *readiness) updateStall(now time.Time, members []*view.Member, member string, c kv.Compared, err error) {
	reason := ready.Stalled
	if errors.Is(err, entries.ErrSlow) {
		reason = ready.Slow

		// If a slow comparison brings services of third members, this agent has missed changes of the
		// whole cluster.
		ofThirdMember := func(e *kv.Entry) bool { return kv.Public(e.Key) && e.Writer != member }
		if !r.outdated && r.complete() {
			r.outdated = slices.ContainsFunc(c.New, ofThirdMember)
		}
	}

	r.stall = ""
	if r.manyFail(members) && (r.outdated || now.Sub(r.since) >= stallTime) {
		r.stall = reason
	}
}

// manyFail reports whether the failures are probably this agent's fault. It forgets those with
// members that are no longer alive.
func (r *readiness) manyFail(members []*view.Member) bool {
	if len(r.failed) == 0 {
		return false
	}

	peers := 0
	failed := map[string]bool{}
	for _, m := range members {
		if !r.isPeer(m) {
			continue
		}
		peers++
		if r.failed[m.Name] {
			failed[m.Name] = true
		}
	}
	r.failed = failed
	return len(failed) > 0 && (r.outdated || len(failed) >= min(peers, stallMembers))
}

// next returns a member whose entries are missing, if possible one that was not tried yet.
func (r *readiness) next(snap *view.Snapshot) (member string, first bool) {
	for _, have := range []source{untried, unfetched} {
		if picked := r.missing(snap, 1, have); len(picked) > 0 {
			return picked[0].Name, have == untried
		}
	}
	return "", false
}

// missing returns up to n random members that are untried, or unfetched.
func (r *readiness) missing(snap *view.Snapshot, n int, have source) []*view.Member {
	if r.complete() {
		return nil
	}
	return snap.RandomPeers(n, func(m *view.Member) bool { return m.RunsGossip() && r.sources[m.Name] == have })
}

// observe returns the facts about the store from which package ready decides. For an incomplete
// store, it counts the members whose entries are missing: live peers, and those that failed within
// lostWait.
//
// During a conflict with another store, failed members are not awaited. The agent then fetches only
// services, and the services of a failed member get no traffic anyway.
func (r *readiness) observe(now time.Time, members []*view.Member, conflict error) ready.Store {
	if !r.manyFail(members) {
		r.stall = ""
	}
	st := ready.Store{Stage: r.stage, Stall: r.stall, Lack: r.lack(), Conflict: conflict}
	if r.complete() || r.clock.behind {
		return st
	}

	othersAlive := false // another member is alive
	for _, m := range members {
		if m.Name != r.self && m.Status == view.StatusAlive {
			othersAlive = true
		}

		awaited := false
		if r.isPeer(m) {
			awaited = true
			r.seen[m.Name] = now
			st.Peers++
		} else if m.Status == view.StatusFailed && conflict == nil {
			awaited = now.Sub(r.seen[m.Name]) < lostWait
		}
		if awaited && r.sources[m.Name] < fetched { // not asked yet, or without success
			st.Missing++
		}
	}

	// Note when the store first had the entries of all members. An agent that is alone does not count.
	if r.fetched.IsZero() && st.Missing == 0 && othersAlive {
		r.fetched = now
	}

	st.MetPeers = len(r.seen) > 0
	st.Fetched = r.fetched
	return st
}
