// Package heal decides which missing peers an agent contacts, and when: configured addresses (seeds)
// without a member (seeds.go), and lost members. Lost members were reaped during a long partition, or
// are in the snapshot file.
//
// It is pure: it reads no clock and does no I/O. The agent asks a Planner for peers to contact, and
// reports the results. A Planner is not safe for concurrent use.
//
// # How often
//
// Every member of a cluster misses the same peers, so each makes only its share of the attempts. A
// peer with the interval g is contacted once every g on average. Each of n members does so once every
// n*g. The interval of a lost member is 1/64 of
// the time since it was lost, at least ten seconds and at most six hours. Members that rejected the
// connection, because of another cluster name or key, are contacted at most hourly. No member makes
// more than one attempt in ten seconds, or in Config.Interval if that is shorter.
//
// An agent without other live members makes all attempts itself. It starts after one second and
// doubles the pause up to half a minute. Each time it contacts up to eight peers, and all of them
// in turn.
package heal

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"
)

const (
	// maxTurn is the time between two turns of an agent with other live members. Each turn makes at
	// most one attempt.
	maxTurn = 10 * time.Second
	// Pauses of an agent without other live members.
	firstAlone, maxAlone = time.Second, 30 * time.Second
	// aloneBatch is how many peers such an agent contacts at a time.
	aloneBatch = 8

	absenceShare = 64 // the interval of a lost member is this fraction of its absence
	maxGap       = 6 * time.Hour
	refusedGap   = time.Hour

	// MaxAge is how long lost members are contacted.
	MaxAge = 30 * 24 * time.Hour
	// If there are more lost members than maxLost, the one lost first is dropped.
	maxLost = 1024
)

// Config sets up a Planner.
type Config struct {
	// Interval shortens the turns, if it is below ten seconds. It must be above zero.
	Interval time.Duration
	// Rand spreads the attempts. nil means a random seed.
	Rand *rand.Rand
}

// Target is a lost member to contact.
type Target struct {
	Name string
	Addr string // ip:port
}

// Outcome is the result of contacting a target.
type Outcome uint8

// Results of contacting a target.
const (
	Failed  Outcome = iota // no answer
	Reached                // state was exchanged
	Refused                // rejected: another cluster name or key
)

type peer struct {
	Target
	seen    time.Time // when it was last alive
	until   time.Time // when to give up
	refused bool
	tried   uint64 // turn of the last attempt, or 0
}

// Planner holds the peers to contact.
type Planner struct {
	turn  time.Duration
	rand  *rand.Rand
	lost  map[string]*peer
	turns uint64
	alone int // consecutive turns without other live members
}

// New returns a Planner without peers.
func New(cfg Config) *Planner {
	if cfg.Rand == nil {
		cfg.Rand = rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64())) //nolint:gosec // spreads load, protects nothing
	}
	return &Planner{turn: min(maxTurn, cfg.Interval), rand: cfg.Rand, lost: make(map[string]*peer)}
}

// AddLost adds a member that was reaped although it never left. seen is when it was last alive. It
// is contacted until the given time, or until seen plus MaxAge if that is zero.
func (p *Planner) AddLost(name, addr string, seen, until time.Time) {
	if until.IsZero() {
		until = seen.Add(MaxAge)
	}
	p.lost[name] = &peer{Target: Target{Name: name, Addr: addr}, seen: seen, until: until}
	if len(p.lost) <= maxLost {
		return
	}
	var oldest *peer
	for _, l := range p.lost {
		if oldest == nil || cmp.Or(l.seen.Compare(oldest.seen), cmp.Compare(l.Name, oldest.Name)) < 0 {
			oldest = l
		}
	}
	delete(p.lost, oldest.Name)
}

// RemoveLost removes a lost member: it is back, or was removed on purpose.
func (p *Planner) RemoveLost(name string) { delete(p.lost, name) }

// Wait returns the time until the next Turn. alive is the number of live members, this agent
// included.
func (p *Planner) Wait(alive int) time.Duration {
	pause := p.turn
	if alive <= 1 {
		pause = min(firstAlone<<min(p.alone, 10), maxAlone)
	}
	return pause/2 + time.Duration(p.rand.Int64N(int64(pause)))
}

// Turn returns the peers to contact now. If other members are alive, that is usually none. alive is
// the number of live members, this agent included. missing reports whether to contact a target. That
// is true for a lost member that is not in the member list.
func (p *Planner) Turn(now time.Time, alive int, missing func(Target) bool) []Target {
	p.turns++
	peers := p.missing(now, missing)
	if alive <= 1 {
		p.alone++
		return p.batch(peers)
	}
	p.alone = 0
	sum := 0.0
	for _, one := range peers {
		sum += p.rate(now, one)
	}
	if p.rand.Float64()*float64(alive) >= sum {
		return nil
	}
	x := p.rand.Float64() * sum
	for _, one := range peers {
		if x -= p.rate(now, one); x < 0 {
			one.tried = p.turns
			return []Target{one.Target}
		}
	}
	return nil
}

// missing returns the peers to contact, in an order that is the same for the same names, so that
// tests can be repeated.
func (p *Planner) missing(now time.Time, missing func(Target) bool) []*peer {
	var peers []*peer
	for name, l := range p.lost {
		if now.After(l.until) {
			delete(p.lost, name)
		} else if missing(l.Target) {
			peers = append(peers, l)
		}
	}
	slices.SortFunc(peers, func(a, b *peer) int { return cmp.Compare(a.Name, b.Name) })
	return peers
}

// batch returns the peers whose last attempt is longest ago. Most that rejected the connection are
// skipped.
func (p *Planner) batch(peers []*peer) []Target {
	p.rand.Shuffle(len(peers), func(i, j int) { peers[i], peers[j] = peers[j], peers[i] })
	slices.SortStableFunc(peers, func(a, b *peer) int { return cmp.Compare(a.tried, b.tried) })
	var targets []Target
	for _, one := range peers {
		if len(targets) == aloneBatch {
			break
		}
		if one.refused && p.rand.Float64() >= float64(maxAlone)/float64(refusedGap) {
			continue
		}
		one.tried = p.turns
		targets = append(targets, one.Target)
	}
	return targets
}

// rate is the average number of attempts that the whole cluster makes in one turn.
func (p *Planner) rate(now time.Time, one *peer) float64 {
	gap := min(max(now.Sub(one.seen)/absenceShare, p.turn), maxGap)
	if one.refused {
		gap = max(gap, refusedGap)
	}
	return float64(p.turn) / float64(gap)
}

// Done records the result of contacting a target. It reports whether the peer rejected the
// connection for the first time.
func (p *Planner) Done(t Target, o Outcome) (refused bool) {
	one := p.lost[t.Name]
	if one == nil {
		return o == Refused
	}
	refused = o == Refused && !one.refused
	one.refused = o == Refused
	return refused
}
