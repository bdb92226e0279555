package antientropy

import (
	"math/bits"
	"math/rand/v2"
	"time"

	"golang.org/x/time/rate"
)

const (
	// idlePause is the mean time between two comparisons that find no difference.
	idlePause = 5 * time.Second
	// recheckTicks is the number of gossip intervals in which gossip can remove a difference.
	recheckTicks = 5
	// burst is the number of exchanges that may be ahead of Serf's pace. When a thousand agents
	// start at once, each needs up to ten.
	burst = 12
	// Even without a difference, state is exchanged once in fullPerMember times the number of
	// members, which keeps the traffic constant, but not more often than once in fullMinimum.
	fullPerMember = 5 * time.Second
	fullMinimum   = 10 * time.Minute
)

// Timing has the settings of the profile that the schedule depends on. Both are above zero.
type Timing struct {
	// Gossip is memberlist's GossipInterval, PushPull its PushPullInterval.
	Gossip, PushPull time.Duration
}

// Interval returns the time between two push/pulls of a Serf agent: PushPull up to 32 members, and
// once more for each doubling.
func (t Timing) Interval(members int) time.Duration {
	return t.PushPull * time.Duration(1+bits.Len(uint(max(members-1, 0)/32)))
}

// Result is the result of a comparison.
type Result uint8

// The results.
const (
	Equal         Result = iota
	EventsDiffer         // but members do not
	MembersDiffer        // or the peer did not answer, perhaps because it does not know this agent
	Unsupported          // the peer cannot compare digests
)

// Schedule decides when an agent compares digests, and when it exchanges state. It is pure, so that
// the simulator runs it too. It is not safe for concurrent use.
type Schedule struct {
	timing Timing
	rand   *rand.Rand
	budget *rate.Limiter // of exchanges
	due    time.Time     // when Serf would exchange state
	pause  time.Duration // below idlePause after a join
	hash   uint64        // of this agent's members at the last comparison
	differ bool          // the last comparison found a difference that needs a second one
}

// NewSchedule returns the schedule of an agent that knows the given number of live members.
func NewSchedule(now time.Time, t Timing, members int, r *rand.Rand) *Schedule {
	return &Schedule{
		timing: t,
		rand:   r,
		pause:  idlePause,
		budget: rate.NewLimiter(0, burst), // Compared sets the rate
		due:    now.Add(time.Duration(r.Int64N(int64(t.Interval(members))))),
	}
}

// Joined shortens the pauses. In a burst of joins, a new member learns from its seed only about
// earlier ones, and gossip carries only about ten joins a second.
func (s *Schedule) Joined() { s.pause = min(s.timing.Gossip/2, idlePause) }

// MassStart renews the budget, because exchanges replace the gossip of joins. The pauses limit them, and
// grow with the time that the last round took.
func (s *Schedule) MassStart(took time.Duration) {
	s.pause = min(s.timing.Gossip+took, idlePause/2)
	s.budget = rate.NewLimiter(0, burst)
}

// joining reports whether the pauses are still shortened by a join or a mass start.
func (s *Schedule) joining() bool { return s.pause < idlePause }

// Pause returns the time until the next comparison. It is random, to spread the load. Short pauses
// are slowdown times as long.
func (s *Schedule) Pause(slowdown int) time.Duration {
	mean := s.pause
	if s.differ {
		mean = min(mean, recheckTicks*s.timing.Gossip)
	}
	mean = min(mean*time.Duration(slowdown), idlePause)
	return mean/2 + time.Duration(s.rand.Int64N(int64(mean)))
}

// IncludesSerf reports whether the next peer is chosen among all live members, and not only among
// gossip agents.
func (s *Schedule) IncludesSerf(now time.Time) bool { return s.joining() || !now.Before(s.due) }

// Skipped records that there is no member to compare with.
func (s *Schedule) Skipped() {
	s.pause = min(2*s.pause, idlePause)
	s.differ = false
}

// Compared records the result of comparing digests with a peer, and reports whether to exchange the
// whole state with that peer now. members is the number of live members that this agent knows, and
// hash is their hash.
//
// A regular exchange is due in each of Serf's push/pull intervals. In between, differences can cause
// early exchanges, within a budget. The result Unsupported means that the peer has no digests.
func (s *Schedule) Compared(now time.Time, r Result, members int, hash uint64) (exchange bool) {
	interval := s.timing.Interval(members)
	s.budget.SetLimitAt(now, rate.Every(interval))
	hasBudget := s.budget.TokensAt(now) >= 1
	ownMembersChanged := hash != s.hash
	early := hasBudget && s.wantsEarlyExchange(r, ownMembersChanged)

	// The pauses stay short only while exchanges repair known differences.
	if !early || r == Unsupported {
		s.pause = min(2*s.pause, idlePause)
	}

	// When the regular exchange is due, any result but Equal causes it, whatever the budget. A digest
	// does not cover everything, so Equal also causes it at random, on average once in fullInterval.
	if now.Before(s.due) {
		exchange = early
	} else {
		fullInterval := max(fullMinimum, time.Duration(members)*fullPerMember)
		exchange = r != Equal || s.rand.Int64N(int64(fullInterval)) < int64(interval)
		s.due = now.Add(interval - now.Sub(s.due)%interval) // the next multiple of the interval
	}

	if exchange {
		s.budget.ReserveN(now, 1) // a regular exchange counts even if the budget is used up
	}
	// Remember a difference that the next comparison must confirm before it causes an exchange.
	s.hash = hash
	s.differ = r == MembersDiffer && hasBudget && !exchange
	return exchange
}

// wantsEarlyExchange reports whether a result calls for an exchange before the regular one is due.
// ownMembersChanged means that this agent's members have changed since the previous comparison.
func (s *Schedule) wantsEarlyExchange(r Result, ownMembersChanged bool) bool {
	if s.joining() {
		// After a join, each difference causes an exchange. If the peer has no digests, a change
		// of this agent's own members counts as a difference.
		return r == MembersDiffer || (r == Unsupported && ownMembersChanged)
	}
	// At other times, the members must differ twice in a row, while gossip brings no change.
	return r == MembersDiffer && s.differ && !ownMembersChanged
}
