package decide

import (
	"cmp"
	"fmt"
	"maps"
	"time"

	"github.com/gossip/gossip/agent/api"
)

// This file finds a candidate that hangs. Its requests are open or abandoned, so they are no errors. Long
// polls look the same, but then the stable members do not answer either.

const (
	// hangTime is how long a member may answer under a tenth of its requests.
	hangTime = time.Minute
	// maxHangWait limits the wait for enough requests. A few clients that are all stuck send no more
	// until they give up, or until the load balancer does, which is after 50 s in Debian's HAProxy.
	maxHangWait = 2*hangTime + burstTime
	// burstTime is how long a member has for the requests that complete the evidence against it.
	burstTime = 10 * time.Second

	codeUnanswered = "unanswered-requests"
)

// Flow has a load balancer's counts for one member: the requests sent, the responses, the errors
// among these, and the requests that still wait for a response.
type Flow struct{ Sent, Total, Errors, Waiting uint64 }

// tally has the requests between two reads.
type tally struct {
	counters        uint64 // the number of counters that were added up
	carried, sent   uint64 // those that waited at the first read, and those that came later
	ended, answered uint64 // with any response, and with one that is no error
	waiting         uint64 // at the second read
	everAnswered    bool
}

// between adds up the counters that both reads have, and that have not begun again.
func between(first, second map[Counter]Flow, ids []Counter) (t tally) {
	for _, id := range ids {
		was, known := first[id]
		is := second[id]
		if !known || is.Sent < was.Sent || is.Total < was.Total || is.Errors < was.Errors {
			continue
		}

		ended := is.Total - was.Total
		t.counters++
		t.carried += was.Waiting
		t.sent += is.Sent - was.Sent
		t.waiting += is.Waiting
		t.ended += ended
		t.answered += ended - min(ended, is.Errors-was.Errors)
		t.everAnswered = t.everAnswered || is.Total > is.Errors
	}
	return t
}

func (t tally) requests() uint64 { return t.carried + t.sent }

func (t tally) unanswered() uint64 { return t.requests() - min(t.requests(), t.answered) }

// stalls reports whether some requests have no response, and under a tenth have a good one.
func (t tally) stalls() bool { return t.ended < t.requests() && 10*t.answered < t.requests() }

// stall has the requests since an updated member was last idle, or answered a tenth of them.
type stall struct {
	first       map[Counter]Flow
	since, read time.Time // of the first and the last read
	sufficed    time.Time // when there first were enough requests for a verdict
	own, stable tally     // of this member, and of the members with the stable value
	answered    bool      // it has answered a request since its update
	suspect     bool      // the stable members have done better
}

// suffices reports whether there are enough requests for a verdict. A few are enough if they have ended
// without an answer, and the stable members have answered nine tenths.
func (st stall) suffices() bool {
	severalAbandoned := st.own.unanswered() >= st.own.waiting+minErrors
	stableAnswer := 10*st.stable.unanswered() <= st.stable.sent
	return st.own.requests() >= minRequests || (severalAbandoned && stableAnswer)
}

// standsOut reports whether the stable members have answered over half of their new requests. The answers
// to earlier long polls do not count, because an updated member has none. If all clients are stuck at that
// member, there are no new requests, and it is enough that the others leave none waiting.
//
// With leastconn, a member that is full of long polls gets no requests. So it must also have left twice as
// many unanswered as each of the others.
func (st stall) standsOut() bool {
	open := st.stable.unanswered()
	mostAnswered := 2*open < st.stable.sent
	noneWaiting := open == 0 && st.stable.everAnswered
	twiceAsMany := st.own.unanswered()*st.stable.counters >= 2*open*st.own.counters
	return (mostAnswered || noneWaiting) && twiceAsMany
}

// Track looks for updated members whose requests hang. flows is a new reading of the counters of
// all load balancers. For each updated member, Track records since when it has left its requests
// unanswered (a stall). It keeps flows, so the caller must not modify that map.
func (d *Driver) Track(r Rollout, flows map[Counter]Flow, now time.Time) {
	// Separate the counters of updated members from those of members that still have the stable value.
	var stable []Counter
	updated := map[string][]Counter{}
	for id := range flows {
		if phase := r.Phase(id.Member); phase == api.PhaseUpdated {
			updated[id.Member] = append(updated[id.Member], id)
		} else if phase == api.PhaseWaiting && !r.Plan.Start.failedAlone(id.Member) {
			stable = append(stable, id)
		}
	}

	// Forget the stalls of members that have left the phase updated.
	if d.errors.stalls == nil {
		d.errors.stalls = map[string]stall{}
	}
	stalls := d.errors.stalls
	maps.DeleteFunc(stalls, func(name string, _ stall) bool { return r.Report(name).Phase != api.PhaseUpdated })

	for name, ids := range updated {
		st := stalls[name]
		st.own = between(st.first, flows, ids)
		if !st.own.stalls() {
			// The member is idle or answers, so measure again from this read.
			stalls[name] = stall{first: flows, since: now, answered: st.answered || st.own.answered > 0}
			continue
		}

		// The stall goes on. Note how the stable members did in the same time, and when there first
		// were enough requests for a verdict.
		st.read = now
		st.stable = between(st.first, flows, stable)
		if st.suffices() {
			st.sufficed = cmp.Or(st.sufficed, now)
		}

		// The member is suspect if the stable members did clearly better. If it has answered before,
		// that takes several requests: among many healthy members, one always has a request in progress.
		significant := !st.answered || st.own.requests() >= minComparedRequests
		if st.standsOut() && significant {
			st.suspect = true
		}
		stalls[name] = st
	}
}

// hangs reports whether the stall is clear and long enough to fail the member. It goes by the times
// of the reads, so that a load balancer that falls silent causes no verdict.
func (st stall) hangs() bool {
	longEnough := st.read.Sub(st.since) >= hangTime && st.read.Sub(st.sufficed) >= burstTime
	return st.suffices() && st.standsOut() && longEnough
}

// stalls returns the stalls by member, or none if nine tenths of the requests may fail.
func (s *step) stalls() map[string]stall {
	if share, limited := s.errorShare(); !limited || share >= 0.9 {
		return nil
	}
	return s.timers.errors.stalls
}

// failHangs fails the rollout if an updated member hangs.
func (s *step) failHangs() bool {
	stalls := s.stalls()
	for _, m := range s.Members {
		if st := stalls[m.Name]; st.hangs() && !s.cannotWorsen(m.Name) {
			cause := fmt.Sprintf("%s failed: it hangs: it answered %d of %d requests in %v, while the others answered theirs",
				m.Name, st.own.answered, st.own.requests(), st.read.Sub(st.since).Round(time.Second))
			const allFail = false // the other updated members may answer
			s.blame(m.Name, cause, allFail)
			return true
		}
	}
	return false
}

// holdForAnswers reports whether the watch goes on, because an updated member may hang.
func (s *step) holdForAnswers() bool {
	stalls := s.stalls()
	for _, m := range s.Members {
		st := stalls[m.Name]
		if !st.suspect || s.cannotWorsen(m.Name) {
			continue
		}

		waitedEnough := s.elapsed(st.since, maxHangWait) || s.elapsed(s.timers.watching, s.Plan.Watch()+maxHangWait)
		if !waitedEnough {
			s.wait(codeUnanswered,
				fmt.Sprintf("waiting, because %s answers under a tenth of its requests, unlike the others", m.Name))
			return true
		}
	}
	return false
}

// whyStallUntested returns why it is not known whether a member without answers hangs, or "".
func (s *step) whyStallUntested() string {
	stalls := s.stalls()
	for _, m := range s.Members {
		st := stalls[m.Name]
		fewRequests := st.own.requests() < minComparedRequests
		shortBurst := st.answered && st.read.Sub(st.since) < burstTime
		switch {
		case !st.suspect && (fewRequests || shortBurst):
			// A member that works has such open requests, too.
		case st.stable.counters == 0:
			return m.Name + " answered under a tenth of its requests, and no stable member is left to compare it with"
		case !st.standsOut():
			return m.Name + " answered under a tenth of its requests, but those of the stable members also stay open"
		default:
			return m.Name + " answered under a tenth of its requests, but too few were counted"
		}
	}
	return ""
}
