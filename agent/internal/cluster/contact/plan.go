// Package contact decides whom an agent contacts to find its cluster, and when. It is pure: the
// agent asks a Plan for the rows that are due, and reports the results.
//
//	source  whom                           when
//	Retry   retry_join, all together       at once, then after 1, 2, 4 and each 5 s, until one answers
//	Saved   members of the last run        at once, eight at a time, until one answers
//	Seed    a seed that is no member       after 1, 2, 4 and each 5 s; after 5 minutes, each retry_interval
//	        a seed that is a name or list  each heal_interval, because it may get other addresses
//	Lost    a member that is not listed    each 1/64 of its absence, from 10 s to 6 h, for 30 days
//
// All members miss the same seeds and members, so each makes only its share of these attempts. An
// agent that is alone, or not ready, makes all of them.
//
// Besides, an agent joins start_join once, and answers agents that probe it. As in Serf, the state
// machine contacts the members that are listed as failed (state/reaper.go).
//
// One goroutine runs the table. Its four sources keep their own pace and way of contact: a first
// join that examined each seed as a lost one would double the load of a mass start.
package contact

import (
	"cmp"
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/view"
)

const (
	// Batch is how many addresses of one source are contacted at a time. More than one, because the first
	// may have just restarted too, and know no other member.
	Batch = 8

	// shortPause is the longest pause between attempts at a seed while the agent is not ready, and
	// during the first shortAttempts. A seed that returns without its members gives wrong answers
	// until it is found, and most return soon.
	shortPause    = 5 * time.Second
	shortAttempts = 62
	// seedShare is how many members make each attempt at a lost seed. In a larger cluster they are
	// chosen at random, and one attempt in 3,000 then has no member.
	seedShare = 8
	// maxSeeds limits the seeds that are contacted again. The first ones are those of the settings.
	maxSeeds = 256

	// Lost members are contacted in turns. maxTurn is the time between two turns, in each of which
	// an agent makes at most one attempt.
	maxTurn = 10 * time.Second
	// An agent without live members contacts a Batch in each turn, and doubles its pause up to
	// maxAlone.
	maxAlone = 30 * time.Second

	absenceShare = 64            // the interval of a lost member is this fraction of its absence
	maxGap       = 6 * time.Hour // the longest interval of a lost member
	refusedGap   = time.Hour     // the shortest interval of a member that has another cluster name or key
	// MaxAge is how long a member that has not left is searched.
	MaxAge = 30 * 24 * time.Hour
	// If there are more lost members than maxLost, the one lost first is dropped.
	maxLost = 1024
)

// Source is why an address is contacted.
type Source uint8

// The sources; see the package comment.
const (
	Retry Source = iota
	Saved
	Seed
	Lost
)

// Row is a target of contacts: one seed or member, or for Retry all seeds together.
type Row struct {
	Source   Source
	Names    []string       // the seeds as they are configured, or the name of the member
	Addr     netip.AddrPort // of a member
	Failures int            // Retry: those that count for retry_max_attempts, one in each RetryInterval

	since    time.Time // the start of the last attempt; for Lost, the last sign of life
	until    time.Time // for Retry, the end of the pause; for Lost, the end of the search
	attempts int       // the number of attempts; for Lost, Plan.turns at the last attempt
	running  int       // the number of contacts in progress
	refused  bool      // at the last contact, the peer had another cluster name or key
	state    SeedState // only for Seed
}

// SeedState is what an agent knows of the addresses of a seed.
type SeedState uint8

// The states of a seed.
const (
	SeedPresent SeedState = iota // it is the address of a live member
	SeedListed                   // its last addresses are those of live members, but it may get others
	SeedLost                     // an address has no live member
	SeedAwaited                  // it is lost, and may wait for this agent, as a rebuilt founder does
)

// Facts are what the agent knows now.
type Facts struct {
	Members   *view.Snapshot
	Seed      func(text string) SeedState
	MassStart bool
}

// Plan is the table of addresses. Set the exported fields first. It is not safe for concurrent use.
type Plan struct {
	RetryInterval time.Duration
	HealInterval  time.Duration // with 0, there is no row of Seed or Lost
	Rand          *rand.Rand

	rows       []*Row
	counted    time.Time // when Row.Failures was last increased
	nextTurn   time.Time // when the next turn at lost members is due; zero if none is planned
	turns      int       // the number of turns so far
	turnsAlone int       // turns in a row without other live members
}

func (p *Plan) rowsOf(source Source) (rows []*Row) {
	for _, r := range p.rows {
		if r.Source == source {
			rows = append(rows, r)
		}
	}
	return rows
}

func (p *Plan) drop(source Source, match func(*Row) bool) {
	p.rows = slices.DeleteFunc(p.rows, func(r *Row) bool { return r.Source == source && match(r) })
}

func busy(r *Row) bool { return r.running > 0 }

// earliest returns the earlier of two times. It ignores a time that is zero.
func earliest(a, b time.Time) time.Time {
	if a.IsZero() || (!b.IsZero() && b.Before(a)) {
		return b
	}
	return a
}

// Retry adds seeds that have not answered yet.
func (p *Plan) Retry(seeds []string) { p.rows = append(p.rows, &Row{Source: Retry, Names: seeds}) }

// Keep adds seeds that should be members, so that they are contacted again whenever they are not.
func (p *Plan) Keep(seeds []string) {
	if p.HealInterval <= 0 {
		return
	}
	for _, text := range seeds {
		kept := p.rowsOf(Seed)
		isSame := func(r *Row) bool { return r.Names[0] == text }
		if len(kept) < maxSeeds && !slices.ContainsFunc(kept, isSame) {
			p.rows = append(p.rows, &Row{Source: Seed, Names: []string{text}})
		}
	}
}

// Rejoin adds a member of the last run. They are contacted in the order of the calls.
func (p *Plan) Rejoin(name string, addr netip.AddrPort) {
	p.rows = append(p.rows, &Row{Source: Saved, Names: []string{name}, Addr: addr})
}

// Rejoining reports whether members of the last run are still contacted.
func (p *Plan) Rejoining() bool {
	return slices.ContainsFunc(p.rows, func(r *Row) bool { return r.Source == Saved })
}

// Search adds a lost member that was last alive at seen. It is contacted until limit has passed
// since then.
func (p *Plan) Search(name string, addr netip.AddrPort, seen time.Time, limit time.Duration) {
	p.Forget(name)
	if p.HealInterval == 0 {
		return
	}
	p.rows = append(p.rows, &Row{Source: Lost, Names: []string{name}, Addr: addr, since: seen, until: seen.Add(limit)})
	if lost := p.rowsOf(Lost); len(lost) > maxLost {
		oldest := slices.MinFunc(lost, func(a, b *Row) int { return a.since.Compare(b.since) })
		p.Forget(oldest.Names[0])
	}
}

// Forget ends the search for a member: it is back, or was removed on purpose.
func (p *Plan) Forget(name string) { p.drop(Lost, func(r *Row) bool { return r.Names[0] == name }) }

// Move ends the contacts with all members, because the host is now in another cluster.
func (p *Plan) Move() {
	p.rows = slices.DeleteFunc(p.rows, func(r *Row) bool { return r.Source == Saved || r.Source == Lost })
}

// Observe follows the members. A failed member that is reaped may be behind a partition since it was last
// seen, so it is searched. A member that has left is not.
func (p *Plan) Observe(e *event.Member, seen time.Time) {
	for _, m := range e.Members {
		if e.Kind == event.TypeMemberReap && m.Status == view.StatusFailed {
			p.Search(m.Name, m.AddrPort(), seen, MaxAge)
		} else if e.Kind == event.TypeMemberReap || e.Kind == event.TypeMemberJoin {
			p.Forget(m.Name)
		}
	}
}

// Due returns the rows to contact now; call Done for each. Call Due again after any change of the rows
// or the facts, and at next unless that is zero.
func (p *Plan) Due(now time.Time, f Facts) (due []*Row, next time.Time) {
	alive := f.Members.Count(view.StatusAlive) + f.Members.Count(view.StatusLeaving)

	// Each row of seeds has its own timer.
	for _, r := range p.rows {
		switch {
		case r.Source == Seed:
			contact, at := p.seedTurn(now, r, f, alive)
			next = earliest(next, at)
			if contact {
				due = append(due, r)
			}
		case r.Source == Retry && !busy(r):
			if now.Before(r.until) {
				next = earliest(next, r.until)
			} else {
				due = append(due, r)
				r.since = now
			}
		}
	}

	// Saved members, which are those of the last run, are contacted in batches. The next batch begins
	// when the previous batch has ended.
	saved := p.rowsOf(Saved)
	if !slices.ContainsFunc(saved, busy) {
		due = append(due, saved[:min(len(saved), Batch)]...)
	}

	// The search for lost members also covers the saved members. So it waits until the agent has
	// found another member, or has tried all saved members.
	if alive > 1 || len(saved) == 0 {
		due = append(due, p.lostTurn(now, f.Members, alive)...)
		next = earliest(next, p.nextTurn)
	}

	for _, r := range due {
		r.running++
	}
	return due, next
}

// seedTurn reports whether to contact a seed now, and when to ask again. alive is the number of
// live members, which share the attempts.
func (p *Plan) seedTurn(now time.Time, r *Row, f Facts, alive int) (contact bool, next time.Time) {
	ready := f.Members.Confidence.Synced
	if state := f.Seed(r.Names[0]); state != r.state {
		r.state = state
		r.attempts = 0
		r.since = now
	}
	if r.state == SeedPresent { // the seed is the address of a live member
		return false, time.Time{}
	}

	if now.Sub(r.since) >= p.seedInterval(r, ready) {
		r.attempts++
		r.since = now
		switch {
		case r.state == SeedListed:
			// The seed's last addresses are those of live members, but it may get further ones. On
			// average, one member looks for these.
			contact = p.Rand.IntN(max(alive, 1)) == 0
		case ready: // on average, seedShare members contact a lost seed
			contact = p.Rand.IntN(max(alive, 1)) < seedShare
		default: // an agent that is not ready makes every attempt
			contact = true
		}
	}

	// A seed command can take longer than a pause. At most two contacts run at a time.
	return contact && r.running < 2, r.since.Add(p.seedInterval(r, ready))
}

// seedInterval returns the time between two attempts at a row of Seed.
func (p *Plan) seedInterval(r *Row, ready bool) time.Duration {
	if r.state == SeedListed {
		return p.HealInterval
	}
	maySlowDown := ready && r.state != SeedAwaited
	return seedPause(r.attempts, min(p.RetryInterval, p.HealInterval), maySlowDown)
}

// seedPause returns the time from the start of one attempt at a seed to the next. It doubles from
// one second up to shortPause. With maySlowDown, it becomes limit after shortAttempts.
func seedPause(attempts int, limit time.Duration, maySlowDown bool) time.Duration {
	if !maySlowDown || attempts < shortAttempts {
		limit = min(limit, shortPause)
	}
	if attempts > 10 {
		return limit
	}
	return min(time.Second<<attempts, limit)
}

// lostTurn drives the search for lost members, which runs in turns. If a turn is due, it returns the
// members to contact. The next turn is planned only when all these contacts have ended. alive counts
// the live members, including this agent.
func (p *Plan) lostTurn(now time.Time, members *view.Snapshot, alive int) []*Row {
	p.drop(Lost, func(r *Row) bool { return now.After(r.until) })
	lost := p.rowsOf(Lost)
	if alive > 1 {
		p.turnsAlone = 0
	}
	if len(lost) == 0 || slices.ContainsFunc(lost, busy) {
		p.nextTurn = time.Time{}
		return nil
	}

	turnIsDue := !p.nextTurn.IsZero() && !now.Before(p.nextTurn)
	if turnIsDue {
		p.nextTurn = time.Time{}
		if due := p.takeTurn(now, lost, members, alive); len(due) > 0 {
			return due
		}
	}
	if p.nextTurn.IsZero() {
		interval := p.turnInterval(alive)
		jitter := time.Duration(p.Rand.Int64N(int64(interval)))
		p.nextTurn = now.Add(interval/2 + jitter)
	}
	return nil
}

// turnInterval returns the average time between two turns. An agent that is alone pauses for one
// second at first, and twice as long after each turn.
func (p *Plan) turnInterval(alive int) time.Duration {
	if alive <= 1 {
		return min(time.Second<<min(p.turnsAlone, 10), maxAlone)
	}
	return min(maxTurn, p.HealInterval)
}

// takeTurn chooses the lost members to contact in one turn. An agent that is alone takes a whole
// batch. Any other agent takes its share of the cluster's attempts.
func (p *Plan) takeTurn(now time.Time, lost []*Row, members *view.Snapshot, alive int) (due []*Row) {
	p.turns++

	// Skip members that are still in the member list, because the state machine contacts those
	// that have failed. The exception is a failed member that was restored from the last run,
	// which may be starting too.
	candidates := slices.DeleteFunc(lost, func(r *Row) bool {
		m, listed := members.Member(r.Names[0])
		mayBeStarting := listed && m.Restored() && m.Status == view.StatusFailed
		return listed && !mayBeStarting
	})

	if alive <= 1 {
		due = p.batch(candidates)
		p.turnsAlone++
	} else {
		due = p.share(now, candidates, p.turnInterval(alive), alive)
	}
	for _, r := range due {
		r.attempts = p.turns // for a lost member, this field is the turn of its last attempt
	}
	return due
}

// batch returns the Batch of members whose last attempt is longest ago. Members that refuse this
// agent take part about once in refusedGap.
func (p *Plan) batch(lost []*Row) []*Row {
	var candidates []*Row
	for _, r := range lost {
		if !r.refused || p.Rand.Float64() < float64(maxAlone)/float64(refusedGap) {
			candidates = append(candidates, r)
		}
	}

	p.Rand.Shuffle(len(candidates), func(i, j int) { candidates[i], candidates[j] = candidates[j], candidates[i] })
	slices.SortStableFunc(candidates, func(a, b *Row) int { return cmp.Compare(a.attempts, b.attempts) })
	return candidates[:min(len(candidates), Batch)]
}

// share returns this agent's share of the attempts of one turn: at most one random lost member. The
// chances are such that all live members together contact each lost member once in each gap. The gap
// grows with the member's absence, and is at least refusedGap if the member has refused this agent.
func (p *Plan) share(now time.Time, lost []*Row, turn time.Duration, alive int) []*Row {
	// A rate is how many attempts a member should get from the whole cluster in one turn.
	rates := make([]float64, len(lost))
	sum := 0.0
	for i, r := range lost {
		gap := min(max(now.Sub(r.since)/absenceShare, turn), maxGap)
		if r.refused {
			gap = max(gap, refusedGap)
		}
		rates[i] = float64(turn) / float64(gap)
		sum += rates[i]
	}

	// Pick each member with the probability rate/alive, or rate/sum if these would add up to over
	// 1.
	x := p.Rand.Float64() * max(sum, float64(alive))
	for i := range lost {
		x -= rates[i]
		if x < 0 {
			return lost[i : i+1]
		}
	}
	return nil
}

// Done records the end of a contact. refused means that the peer has another cluster name or key. It
// reports whether the failure is new: the first refusal of a lost member, or a failure of Retry
// that has increased Row.Failures.
func (p *Plan) Done(now time.Time, r *Row, answered, refused bool, f Facts) (newFailure bool) {
	firstRefusal := refused && !r.refused
	r.refused = refused
	r.running--

	switch {
	case r.Source == Saved:
		// A saved member is tried once. After an answer, those that still wait are not needed.
		p.drop(Saved, func(other *Row) bool { return other == r || (answered && !busy(other)) })
	case r.Source == Retry && answered:
		// The join is complete. From now on, each seed has a row of its own.
		p.drop(Retry, func(*Row) bool { return true })
		p.Keep(r.Names)
	case r.Source == Retry:
		return p.retryFailed(now, r, f)
	}
	return firstRefusal
}

// retryFailed records a failed attempt of Retry, and plans the next one. Attempts can be more frequent
// than RetryInterval, but only one failure in each interval counts. It reports whether this one does.
func (p *Plan) retryFailed(now time.Time, r *Row, f Facts) bool {
	counts := r.since.Sub(p.counted) >= p.RetryInterval
	if counts {
		r.Failures++
		p.counted = now
	}

	// The next attempt is due after the pause, and at the latest when its failure would count.
	// r.since is the start of this attempt, and r.until that of the next.
	pause := seedPause(r.attempts, p.RetryInterval, f.Members.Confidence.Synced)
	r.until = earliest(r.since.Add(pause), p.counted.Add(p.RetryInterval))

	// In a mass start, a busy seed still works on the attempt that has timed out. So wait at
	// least as long as that attempt took.
	took := now.Sub(r.since)
	if restEnd := now.Add(took); f.MassStart && restEnd.After(r.until) {
		r.until = restEnd
	}
	r.attempts++
	return counts
}
