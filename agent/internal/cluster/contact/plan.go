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

	// shortPause is the longest pause of an agent that is not ready, and of the first shortAttempts. A seed
	// that returns without its members gives wrong answers until it is found, and most return soon.
	shortPause, shortAttempts = 5 * time.Second, 62
	// seedShare is how many members make each attempt at a lost seed. In a larger cluster they are
	// chosen at random, and one attempt in 3,000 then has no member.
	seedShare = 8
	// maxSeeds limits the seeds that are contacted again. The first ones are those of the settings.
	maxSeeds = 256

	// maxTurn is the time between two turns at lost members, in which an agent makes at most one attempt.
	// An agent without live members contacts a Batch in each, and doubles its pause up to maxAlone.
	maxTurn, maxAlone = 10 * time.Second, 30 * time.Second
	absenceShare      = 64 // the interval of a lost member is this fraction of its absence
	maxGap            = 6 * time.Hour
	refusedGap        = time.Hour // of a member that has another cluster name or key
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

// Row is one address, or for Retry all seeds.
type Row struct {
	Source   Source
	Names    []string       // the seeds as they are configured, or the name of the member
	Addr     netip.AddrPort // of a member
	Failures int            // Retry: those that count for retry_max_attempts, one in each RetryInterval

	since    time.Time // the last attempt; Lost: the last sign of life
	until    time.Time // Retry: the end of the pause; Lost: of the search
	attempts int       // Lost: the turn of the last one
	running  int
	refused  bool
	state    SeedState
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

	rows    []*Row
	counted time.Time // the last of Row.Failures
	turn    time.Time // the next one at lost members; zero if none is planned
	turns   int
	alone   int // turns in a row without other live members
}

func (p *Plan) of(source Source) (rows []*Row) {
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

// earliest ignores zero times.
func earliest(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// Retry adds seeds that have not answered yet.
func (p *Plan) Retry(seeds []string) { p.rows = append(p.rows, &Row{Source: Retry, Names: seeds}) }

// Keep adds seeds that should be members.
func (p *Plan) Keep(seeds []string) {
	for _, text := range seeds {
		if kept := p.of(Seed); p.HealInterval > 0 && len(kept) < maxSeeds && !slices.ContainsFunc(kept, func(r *Row) bool { return r.Names[0] == text }) {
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

// Search adds a member that was last alive at a time. It is contacted for limit from then.
func (p *Plan) Search(name string, addr netip.AddrPort, seen time.Time, limit time.Duration) {
	p.Forget(name)
	if p.HealInterval == 0 {
		return
	}
	p.rows = append(p.rows, &Row{Source: Lost, Names: []string{name}, Addr: addr, since: seen, until: seen.Add(limit)})
	if lost := p.of(Lost); len(lost) > maxLost {
		p.Forget(slices.MinFunc(lost, func(a, b *Row) int { return a.since.Compare(b.since) }).Names[0])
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
	for _, r := range p.rows {
		switch {
		case r.Source == Seed:
			contact, at := p.seedTurn(now, r, f, alive)
			next = earliest(next, at)
			if contact {
				due = append(due, r)
			}
		case r.Source != Retry || busy(r):
		case now.Before(r.until):
			next = earliest(next, r.until)
		default:
			due = append(due, r)
			r.since = now
		}
	}
	saved := p.of(Saved)
	if !slices.ContainsFunc(saved, busy) {
		due = append(due, saved[:min(len(saved), Batch)]...)
	}
	if alive > 1 || len(saved) == 0 { // until then, the lost members are the saved ones
		due = append(due, p.lostTurn(now, f.Members, alive)...)
		next = earliest(next, p.turn)
	}
	for _, r := range due {
		r.running++
	}
	return due, next
}

// seedTurn reports whether to contact a seed now, and when to ask again.
func (p *Plan) seedTurn(now time.Time, r *Row, f Facts, alive int) (contact bool, next time.Time) {
	ready := f.Members.Confidence.Synced
	if state := f.Seed(r.Names[0]); state != r.state {
		r.state = state
		r.attempts = 0
		r.since = now
	}
	if r.state == SeedPresent {
		return false, time.Time{}
	}
	pause := func() time.Duration { return p.HealInterval }
	share := 1
	if r.state != SeedListed {
		share = seedShare
		pause = func() time.Duration {
			return seedPause(r.attempts, min(p.RetryInterval, p.HealInterval), ready && r.state != SeedAwaited)
		}
	}
	if now.Sub(r.since) >= pause() {
		r.attempts = r.attempts + 1
		r.since = now
		contact = r.state != SeedListed && !ready || p.Rand.IntN(max(alive, 1)) < share
	}
	return contact && r.running < 2, r.since.Add(pause()) // a command can take longer than a pause
}

// seedPause returns the time from the start of one attempt at a seed to the next.
func seedPause(attempts int, limit time.Duration, ready bool) time.Duration {
	if !ready || attempts < shortAttempts {
		limit = min(limit, shortPause)
	}
	if attempts > 10 {
		return limit
	}
	return min(time.Second<<attempts, limit)
}

// lostTurn returns the lost members to contact now, and plans the next turn once these contacts have ended.
func (p *Plan) lostTurn(now time.Time, members *view.Snapshot, alive int) []*Row {
	p.drop(Lost, func(r *Row) bool { return now.After(r.until) })
	lost := p.of(Lost)
	turn := min(maxTurn, p.HealInterval)
	if alive > 1 {
		p.alone = 0
	}
	if len(lost) == 0 || slices.ContainsFunc(lost, busy) {
		p.turn = time.Time{}
		return nil
	}
	var due []*Row
	if !p.turn.IsZero() && !now.Before(p.turn) {
		p.turn = time.Time{}
		p.turns = p.turns + 1
		// The state machine contacts failed members, but those of the last run may be starting, too.
		lost = slices.DeleteFunc(lost, func(r *Row) bool {
			m, listed := members.Member(r.Names[0])
			return listed && (!m.Restored() || m.Status != view.StatusFailed)
		})
		if alive <= 1 {
			due = p.batch(lost)
			p.alone = p.alone + 1
		} else {
			due = p.share(now, lost, turn, alive)
		}
	}
	for _, r := range due {
		r.attempts = p.turns
	}
	if p.turn.IsZero() && len(due) == 0 {
		if alive <= 1 {
			turn = min(time.Second<<min(p.alone, 10), maxAlone)
		}
		p.turn = now.Add(turn/2 + time.Duration(p.Rand.Int64N(int64(turn))))
	}
	return due
}

// batch returns the members whose last attempt is longest ago. Those that refuse get one in refusedGap.
func (p *Plan) batch(lost []*Row) []*Row {
	lost = slices.DeleteFunc(lost, func(r *Row) bool {
		return r.refused && p.Rand.Float64() >= float64(maxAlone)/float64(refusedGap)
	})
	p.Rand.Shuffle(len(lost), func(i, j int) { lost[i], lost[j] = lost[j], lost[i] })
	slices.SortStableFunc(lost, func(a, b *Row) int { return cmp.Compare(a.attempts, b.attempts) })
	return lost[:min(len(lost), Batch)]
}

// share returns at most one member, so that all live members together contact each once in its interval.
func (p *Plan) share(now time.Time, lost []*Row, turn time.Duration, alive int) []*Row {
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
// reports whether a failure is news: the first refusal of a lost member, or one more of Row.Failures.
func (p *Plan) Done(now time.Time, r *Row, answered, refused bool, f Facts) (news bool) {
	news = refused && !r.refused
	r.refused = refused
	r.running--
	switch {
	case r.Source == Saved:
		p.drop(Saved, func(other *Row) bool { return other == r || answered && !busy(other) })
	case r.Source == Retry && answered:
		p.drop(Retry, func(*Row) bool { return true })
		p.Keep(r.Names)
	case r.Source == Retry:
		news = r.since.Sub(p.counted) >= p.RetryInterval
		if news {
			r.Failures = r.Failures + 1
			p.counted = now
		}
		r.until = earliest(r.since.Add(seedPause(r.attempts, p.RetryInterval, f.Members.Confidence.Synced)), p.counted.Add(p.RetryInterval))
		if rest := now.Add(now.Sub(r.since)); f.MassStart && rest.After(r.until) {
			r.until = rest // a busy seed still works on the attempt that has timed out
		}
		r.attempts++
	}
	return news
}
