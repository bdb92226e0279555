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
	busyRate = 50
	calmRate = 25
	// Above largeCluster members, each agent forwards each change in three packets. A change then counts
	// largeWeight times, or the drains of one wave would overload hosts before the first round.
	largeCluster = 129
	largeWeight  = 4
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
	mu           sync.Mutex
	load         float64   // recent changes; it decays by a factor of e each second
	measured     time.Time // when load was last updated
	userChange   time.Time // when an entry of a user last changed
	ended        time.Time // of the last rounds
	busy         bool      // rounds are running
	othersChange time.Time // when an entry of another member last changed
	received     batch     // entries that wait to be merged
	unsent       batch     // entries of other members that wait to be forwarded
	own          batch     // entries of this agent that wait to be sent
	// direct has received entries that need no forwarding. Each arrives once, and in their order of
	// arrival, those of one writer are neighbours in the store.
	direct []*kv.Entry
}

// batch has the newest version of entries, by key.
type batch map[string]*kv.Entry

// add keeps an entry, unless the batch has that version or a newer one, or has no room for a new
// key.
func (b batch) add(e *kv.Entry) {
	old, known := b[e.Key]
	isNewer := known && old.Version < e.Version
	fitsAsNewKey := !known && len(b) < maxCollected
	if isNewer || fitsAsNewKey {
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

// addLoad adds changes to the load, and returns that. The limit lets rounds end soon
// after a storm. The caller holds mu.
func (c *collector) addLoad(changes int) float64 {
	now := time.Now()
	decay := math.Exp(-now.Sub(c.measured).Seconds())
	c.load = min(c.load*decay+float64(changes), 2*busyRate)
	c.measured = now
	return c.load
}

// send decides whether new entries are sent at once or wait for the next round. Each entry adds
// weight to the load, and rounds begin when the load exceeds busyRate. self is this agent's name.
//
// kept means that the entries wait; otherwise the caller must send them. start means that the rounds
// begin with this call, so the caller must start Replicator.rounds.
func (c *collector) send(self string, entries []*kv.Entry, weight int) (kept, start bool) {
	c.mu.Lock()
	defer c.mu.Unlock()

	load := c.addLoad(weight * len(entries))
	start = load > busyRate && !c.busy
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
				c.othersChange = c.measured // addLoad has just set this to the present time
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

// receive keeps the entry of another agent for the next round, if rounds are running.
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
	c.addLoad(changes)
	if changes > 0 {
		c.othersChange = c.measured
	}
}

func (c *collector) take(from *batch, n int) []*kv.Entry {
	c.mu.Lock()
	defer c.mu.Unlock()
	return from.take(n)
}

// end ends the rounds if the load is low and nothing waits. It reports whether they are over.
func (c *collector) end() bool {
	c.mu.Lock()
	defer c.mu.Unlock()

	load := c.addLoad(0)
	waiting := len(c.received) + len(c.direct) + len(c.unsent) + len(c.own)
	if load <= calmRate && waiting == 0 {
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
	onlyWriter := now.Sub(c.othersChange) > 2*period*time.Duration(slowdown)
	if period == roundPause || onlyWriter {
		return 0 // send in each round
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
// These are all entries if one of them must not wait for a round.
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

// forwardCompared forwards entries that this agent has gained by comparing its store with a member's.
// It does so only during rounds and shortly after, when other members may lack these entries, too:
//   - The packets of a whole round may have been lost.
//   - The comparison may have overtaken the packets. When those arrive, their entries are not new
//     to this agent, so it does not forward them.
func (rep *Replicator) forwardCompared(gained []*kv.Entry) {
	// The reports of rollouts have their own queue, the relay, which packs them into shared packets.
	if rep.Load().Rounds {
		notRelayed := rep.relayBatched(gained)
		rep.noteUsers(notRelayed)
	}
	if rep.collector.recent() {
		rep.noteUsers(gained)
		rep.forwardInstances(gained)
	}
}

// forwardInstances forwards those of the gained entries that travel in rounds, such as service
// instances, unless the other members probably have them already.
func (rep *Replicator) forwardInstances(gained []*kv.Entry) {
	var instances []*kv.Entry
	for _, e := range gained {
		if inRounds(e) {
			instances = append(instances, e)
		}
	}
	if len(instances) > roundSize || rep.strained() {
		return // this agent is far behind or overloaded
	}
	if rep.Partial() && rep.inLargeCluster() {
		return // this agent is new
	}

	// In a small cluster, leave out the newest entries: their writers are about to send them to
	// all.
	if rep.cfg.Network.DirectPeers() > 0 {
		now := rep.cfg.Now()
		instances = slices.DeleteFunc(instances, func(e *kv.Entry) bool {
			return now.Sub(e.Version.Time()).Abs() < maxOwnPause+roundPause
		})
	}
	rep.pushTogether(instances, writtenByOthers)
}

// Values for the parameter own of pushTogether.
const (
	writtenBySelf   = true
	writtenByOthers = false
)

// pushTogether sends entries to the same members, so that they share packets.
func (rep *Replicator) pushTogether(entries []*kv.Entry, own bool) {
	if len(entries) == 0 {
		return
	}
	msgs := make([][]byte, 0, len(entries))
	for _, e := range entries {
		msgs = append(msgs, rep.message(e))
	}
	rep.cfg.Network.PushEntries(msgs, own)
}

// rounds merges and sends the collected entries after each roundPause, until the load is low. This
// agent's own entries may have a longer pause, whose end also starts a round.
func (rep *Replicator) rounds() {
	c := &rep.collector

	// The pace of the comparisons that repair losses depends on whether rounds are running.
	rep.cfg.Repairs.Wake()
	defer rep.cfg.Repairs.Wake()

	// All agents begin their rounds at about the same time. Without a random offset, an entry would
	// always arrive just after a round, and wait a whole pause at each agent that forwards it.
	if rep.inLargeCluster() {
		if err := life.Sleep(rep.life, rand.N(roundPause)); err != nil {
			return
		}
	}

	period := roundPause
	pause := time.NewTicker(period)
	defer pause.Stop()
	var ownDue <-chan time.Time // ends the pause of this agent's own entries; nil if there is no pause
	due := time.Now()           // when the present round should have begun
	for {
		rep.mergeAndForwardCollected()
		if ownDue == nil {
			ownDue = rep.pushOwnCollected()
		}
		countMetric("rounds", 1)

		// A late round shows that the host lacks processor time. Then the pauses become longer.
		rep.noteLateness(due)
		if next := rep.stretched(roundPause); next != period {
			period = next
			pause.Reset(period)
		}

		if over := c.end(); over {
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

// mergeAndForwardCollected is the part of a round for the entries of other members.
func (rep *Replicator) mergeAndForwardCollected() {
	c := &rep.collector

	// Entries that their writers have sent to all members need no forwarding.
	newDirect := rep.merge(c.takeDirect()...)
	c.countDirect(len(newDirect))

	// During rounds, Spread adds the new entries to c.unsent.
	newReceived := rep.merge(c.take(&c.received, maxCollected)...)
	rep.Spread(newReceived...)
	rep.pushTogether(c.take(&c.unsent, roundSize), writtenByOthers)
}

// pushOwnCollected is the part of a round for the entries of this agent. It returns a timer for
// when to send the next ones, or nil if they go with the next round.
func (rep *Replicator) pushOwnCollected() <-chan time.Time {
	c := &rep.collector
	own := c.take(&c.own, roundSize)
	rep.pushTogether(own, writtenBySelf)

	wait := c.ownPause(rep.cfg.Network.DirectPeers(), rep.strain.Slowdown(time.Now()))
	moreMayWait := len(own) >= roundSize
	if wait <= 0 || len(own) == 0 || moreMayWait {
		return nil
	}
	return time.After(wait)
}
