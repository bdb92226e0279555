package entries

import (
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/system/life"
)

// Waking a process for a packet costs more than handling dozens of entries. So while many entries of
// members change, as in a bad deploy, they are merged and forwarded in rounds, and only the newest
// version of each. All that follows the store then works at that pace, too.
//
// In a small cluster, the writer sends its entries to all members, so that each handles them once.
// These are more packets, so it sends them less often, and at the same time as the other writers.
const (
	// busyRate is the number of changes, at once or in a second, above which they are collected. Below
	// calmRate that ends; the gap outlasts the pauses between the packets of writers.
	busyRate, calmRate = 50, 25
	// Above largeCluster members, each agent forwards each change in three packets. A change then counts
	// largeWeight times, or the drains of one wave would overload hosts before the first round.
	largeCluster, largeWeight = 129, 4
	// roundPause is the time between two rounds. A change is late by half of it for each hop.
	roundPause = 200 * time.Millisecond
	// A writer that sends to all members pauses for one round for each peersPerRound of them, up to
	// maxOwnPause, while other members write, too.
	peersPerRound = 6
	maxOwnPause   = time.Second
	// repairTime is how long after the rounds comparisons still find what those have lost.
	repairTime = 14 * time.Second
	// userTime is how long an entry of a user keeps comparisons frequent during rounds.
	userTime = 8 * time.Second
	// roundSize limits the burst of packets. Further entries wait for the next round.
	roundSize = 1024
	// maxCollected limits the entries that wait, in each direction. Comparisons bring the others.
	maxCollected = 16384
)

// collector has the entries that wait for the next round. Safe for concurrent use.
type collector struct {
	mu                    sync.Mutex
	load                  float64 // recent changes; it decays by a factor of e each second
	measured              time.Time
	userChange            time.Time // when an entry of a user last changed
	ended                 time.Time // of the last rounds
	busy                  bool      // rounds are running
	othersChange          time.Time // when an entry of another member last changed
	received, unsent, own batch     // unsent has the entries of other members
	// direct has received entries that need no forwarding. Each arrives once, and in their order of
	// arrival, those of one writer are neighbours in the store.
	direct []*kv.Entry
}

// batch has the newest version of entries, by key.
type batch map[string]*kv.Entry

func (b batch) add(e *kv.Entry) {
	if old, known := b[e.Key]; known && old.Version < e.Version || !known && len(b) < maxCollected {
		b[e.Key] = e
	}
}

// take removes and returns up to n entries.
func (b batch) take(n int) []*kv.Entry {
	taken := make([]*kv.Entry, 0, min(n, len(b)))
	for e := range maps.Values(b) {
		if len(taken) == n {
			break
		}
		taken = append(taken, e)
		delete(b, e.Key)
	}
	return taken
}

// count adds changes to the load, and returns that. The limit lets rounds end soon
// after a storm. The caller holds mu.
func (c *collector) count(changes int) float64 {
	now := time.Now()
	c.load = min(c.load*math.Exp(-now.Sub(c.measured).Seconds())+float64(changes), 2*busyRate)
	c.measured = now
	return c.load
}

// send reports whether new entries wait for a round, and whether the caller must start the rounds.
func (c *collector) send(self string, entries []*kv.Entry, weight int) (kept, start bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	start = c.count(weight*len(entries)) > busyRate && !c.busy
	if start {
		c.busy = true
		c.received = batch{}
		c.unsent = batch{}
		c.own = batch{}
	}
	if c.busy {
		for _, e := range entries {
			if e.Writer == self {
				c.own.add(e)
			} else {
				c.unsent.add(e)
				c.othersChange = c.measured
			}
		}
	}
	return c.busy, start
}

// share adds entries of other members to the next round, if rounds are running. They add no load.
func (c *collector) share(entries []*kv.Entry) (kept bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.busy {
		for _, e := range entries {
			c.unsent.add(e)
		}
	}
	return c.busy
}

// receive reports whether the entry of another agent waits for a round.
func (c *collector) receive(e *kv.Entry) (kept bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.busy {
		c.received.add(e)
	}
	return c.busy
}

// receiveDirect is receive for an entry that its writer has sent to all members.
func (c *collector) receiveDirect(e *kv.Entry) (kept bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	kept = c.busy && len(c.direct) < maxCollected
	if kept {
		c.direct = append(c.direct, e)
	}
	return kept
}

func (c *collector) takeDirect() (taken []*kv.Entry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	taken = c.direct
	c.direct = nil
	return taken
}

// countDirect adds new entries of takeDirect to the load.
func (c *collector) countDirect(changes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.count(changes)
	if changes > 0 {
		c.othersChange = c.measured
	}
}

func (c *collector) take(from *batch, n int) []*kv.Entry {
	c.mu.Lock()
	defer c.mu.Unlock()
	return from.take(n)
}

// end reports whether the rounds are over, because the load is low and nothing waits.
func (c *collector) end() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.count(0) <= calmRate && len(c.received)+len(c.direct)+len(c.unsent)+len(c.own) == 0 {
		c.busy = false
		c.received = nil
		c.unsent = nil
		c.own = nil
		c.ended = time.Now()
	}
	return !c.busy
}

// ownPause returns how long this agent's entries wait after some were sent to so many peers. Agents
// with equal clocks end their pauses together, so that one wake-up reads the packets of many.
func (c *collector) ownPause(peers, slowdown int) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	period := min(time.Duration(1+peers/peersPerRound)*roundPause, maxOwnPause)
	if period == roundPause || now.Sub(c.othersChange) > 2*period*time.Duration(slowdown) {
		return 0
	}
	return now.Truncate(period).Add(period * time.Duration(slowdown)).Sub(now)
}

// userChanged notes a new entry of a user.
func (c *collector) userChanged() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.userChange = time.Now()
}

// onlyMembers reports whether no entry of a user has changed recently.
func (c *collector) onlyMembers() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Since(c.userChange) > userTime
}

// recent reports whether rounds are running, or have ended so recently that losses are still repaired.
func (c *collector) recent() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.busy || time.Since(c.ended) < repairTime
}

func (c *collector) isBusy() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.busy
}

// inRounds reports whether an entry may wait for a round, as that of an instance may. Entries of users are
// sent at once, and do not count towards busyRate.
func inRounds(e *kv.Entry) bool { return kv.KindOf(e.Key).Pace == kv.InRounds }

// collect keeps new entries for the next round if the load is high. It returns those to send at once.
func (rep *Replicator) collect(entries []*kv.Entry) []*kv.Entry {
	if len(entries) == 0 {
		return nil
	}
	if slices.ContainsFunc(entries, func(e *kv.Entry) bool { return !inRounds(e) }) {
		rep.noteUsers(entries)
		return entries
	}
	weight := 1
	if rep.inLargeCluster() {
		weight = largeWeight
	}
	kept, start := rep.collector.send(rep.cfg.Self, entries, weight)
	if start {
		rep.life.Go(rep.rounds)
	}
	if kept {
		return nil
	}
	return entries
}

func (rep *Replicator) inLargeCluster() bool {
	return len(rep.cfg.View.Roster().Members) > largeCluster && rep.cfg.Network.DirectPeers() == 0
}

// SpreadTime returns about how long the rounds of a large cluster delay so many changes of instances.
func (rep *Replicator) SpreadTime(changes int) time.Duration {
	if changes*largeWeight <= calmRate || !rep.inLargeCluster() {
		return 0
	}
	return relayHops * roundPause
}

// noteUsers keeps comparisons frequent if a user has changed one of the entries.
func (rep *Replicator) noteUsers(entries []*kv.Entry) {
	if slices.ContainsFunc(entries, func(e *kv.Entry) bool { return kv.KindOf(e.Key).Pace == kv.Urgent }) {
		rep.collector.userChanged()
	}
}

// compared sends on the new entries of a comparison, during rounds and shortly after. Either they have
// overtaken their messages, which this agent will no longer forward, or a whole round was lost.
func (rep *Replicator) compared(gained []*kv.Entry) {
	if rep.Load().Rounds {
		rep.noteUsers(rep.relayBatched(gained))
	}
	if !rep.collector.recent() {
		return
	}
	members := slices.DeleteFunc(slices.Clone(gained), func(e *kv.Entry) bool { return !inRounds(e) })
	rep.noteUsers(gained)
	// This agent has lagged, or is new, so the others probably have these entries.
	if len(members) > roundSize || rep.strained() || rep.Partial() && rep.inLargeCluster() {
		return
	}
	if rep.cfg.Network.DirectPeers() > 0 { // their writers are about to send the newest ones to all
		now := rep.cfg.Now()
		members = slices.DeleteFunc(members, func(e *kv.Entry) bool {
			return now.Sub(e.Version.Time()).Abs() < maxOwnPause+roundPause
		})
	}
	rep.pushTogether(members, false)
}

func (rep *Replicator) pushTogether(entries []*kv.Entry, own bool) {
	if len(entries) == 0 {
		return
	}
	msgs := make([][]byte, 0, len(entries))
	for _, e := range entries {
		msgs = append(msgs, rep.pushed(e)...)
	}
	rep.cfg.Network.PushEntries(msgs, own)
}

// rounds merges and sends collected entries until the load is low.
func (rep *Replicator) rounds() {
	c := &rep.collector
	rep.cfg.Repairs.Wake()
	defer rep.cfg.Repairs.Wake()
	// All agents begin their rounds together. Without an offset, each hop would take a whole pause.
	if rep.inLargeCluster() && life.Sleep(rep.life, rand.N(roundPause)) != nil {
		return
	}
	period := roundPause
	pause := time.NewTicker(period)
	defer pause.Stop()
	var ownDue <-chan time.Time // nil: in each round
	for due := time.Now(); ; {
		c.countDirect(len(rep.merge(c.takeDirect()...)))
		rep.Spread(rep.merge(c.take(&c.received, maxCollected)...)...)
		rep.pushTogether(c.take(&c.unsent, roundSize), false)
		if ownDue == nil {
			own := c.take(&c.own, roundSize)
			rep.pushTogether(own, true)
			if wait := c.ownPause(rep.cfg.Network.DirectPeers(), rep.strain.Slowdown(time.Now())); wait > 0 && len(own) > 0 && len(own) < roundSize {
				ownDue = time.After(wait)
			}
		}
		count("rounds", 1)
		rep.noteLateness(due)
		if next := rep.stretched(roundPause); next != period {
			period = next
			pause.Reset(period)
		}
		if c.end() {
			return
		}
		select {
		case due = <-pause.C:
		case due = <-ownDue:
			ownDue = nil
		case <-rep.life.Done():
			return
		}
	}
}
