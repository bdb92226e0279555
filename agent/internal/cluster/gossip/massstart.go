package gossip

import (
	"math"
	"math/rand/v2"
	"net/netip"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/gossip/mlprivate"
	"github.com/gossip/gossip/agent/internal/cluster/history"
	"github.com/gossip/gossip/agent/internal/system/strain"
)

// Each member of a large cluster repeats each join 15 times, so the work of a mass start grows with the
// square of the members. On shared processors, it starves the seeds, which are then suspected. The other
// agents are hardly late meanwhile, because schedulers prefer processes that mostly sleep. So an agent
// that is late at all during a burst of joins
//
//   - has the highest slowdown (starvation.go), and gossips less often;
//   - probes the hosts of members instead of their agents, because each suspicion is gossiped to all;
//   - sends each join once. Exchanges of state (package antientropy) bring them in bulk.
//
// Members that have not started yet look like a lost majority. So the agent also makes no sweeps,
// and fewer polls (cluster/holds.go).

const (
	// burstJoins is the number of recent joins above which they are a burst. A join counts less by a
	// factor of e after burstMemory.
	burstJoins  = 16
	burstMemory = 10 * time.Second
	// burstLateness is the lateness of a timer that makes a burst a mass start, for massStartTime.
	burstLateness = strain.Step / 6
	massStartTime = 8 * time.Second
	// The load slows the joins down. So a burst lasts until they or the load have paused for burstGap, but
	// at most for burstLimit: some clusters always have joins.
	burstGap   = 15 * time.Second
	burstLimit = 5 * time.Minute
	// massStartPace multiplies the intervals of probes and gossip.
	massStartPace = 3
	// seedLag is how long an agent may need to get the answer of a busy seed, with a few attempts.
	seedLag = time.Minute
	// repeatTime is how long messages are repeated as usual after a change that is no join.
	repeatTime = 3 * time.Second
)

// massStart decides whether this agent is in a mass start. Safe for concurrent use.
type massStart struct {
	mu      sync.Mutex
	joins   float64   // the number of recent joins, which decays with burstMemory
	counted time.Time // the last join
	burst   time.Time // when there were last more than burstJoins; zero after a gap
	late    time.Time // the last late timer
	changed time.Time // the last change of a member that is no join
}

// noteJoins counts n joins, and begins or ends a burst.
func (m *massStart) noteJoins(now time.Time, n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	gap := now.Sub(m.counted)
	m.joins = m.joins*math.Exp(-float64(gap)/float64(burstMemory)) + float64(n)
	m.counted = now
	if m.joins > burstJoins {
		m.burst = now
	} else if max(gap, now.Sub(m.late)) > burstGap {
		m.burst = time.Time{}
	}
}

func (m *massStart) noteChange(now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.changed = now
}

func (m *massStart) noteLateness(now time.Time, late time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if late >= burstLateness {
		m.late = now
	}
}

func (m *massStart) active(now time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.inBurst(now) && now.Sub(m.late) < massStartTime
}

// inBurst reports whether a burst of joins is going on. The caller holds mu.
func (m *massStart) inBurst(now time.Time) bool {
	return now.Sub(m.counted) <= burstGap && now.Sub(m.burst) < burstLimit
}

// seedsMayLag reports whether there was a mass start within seedLag. A busy seed lists a joining agent
// long before that agent has the answer, so the agent does not know its cluster yet, but is no stranger.
func (m *massStart) seedsMayLag(now time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return now.Sub(m.burst) < seedLag && m.burst.Sub(m.late) < seedLag
}

// sendsOnce reports whether gossip may send queued joins only once. memberlist has one limit for all
// messages of a queue, so this is false after a failure or a change of tags, which must be repeated.
func (m *massStart) sendsOnce(now time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.inBurst(now) && now.Sub(m.late) < massStartTime/2 && now.Sub(m.changed) > repeatTime
}

// ExpectJoins counts the members of the last run as joins, because they may be starting, too. It reports
// whether they are enough for a mass start.
func (g *Gossip) ExpectJoins(n int) (many bool) {
	many = n > burstJoins
	if many {
		g.starvation.massStart.noteJoins(time.Now(), n)
		g.starvation.watch()
	}
	return many
}

// InMassStart reports whether many members are joining while this agent lacks processor time.
func (g *Gossip) InMassStart() bool { return g.starvation.massStart.active(time.Now()) }

// paceMassStart is called when a mass start begins, and with the factor 1 when it ends.
func (g *Gossip) paceMassStart(factor int) {
	g.paceTickers(factor)
	if factor > 1 {
		g.cfg.Log.Info("mass start: many members join while this agent is late; silent members are detected later")
	} else {
		g.cfg.Log.Info("the mass start has ended")
	}
}

// probeHost suspects a random member if its host accepts no connection. It does not block.
func (g *Gossip) probeHost() {
	p, ok := g.peerList.random(rand.IntN)
	if !ok {
		return
	}

	g.spawn(func() {
		addr, err := netip.ParseAddrPort(p.addr)
		incarnation, alive := g.Incarnation(p.name)
		if err != nil || !alive {
			return
		}
		if g.ConnectAndReport(addr, strain.MaxSlowdown*g.ml.ProbeInterval) == nil {
			return
		}
		if g.Ping(p.name, addr) { // only TCP fails
			return
		}

		g.observe(Evidence{
			Member: p.name,
			Kind:   history.Suspect,
			Text:   "its host accepts no connection; marked as suspect",
		})
		g.starvation.massStart.noteChange(time.Now())
		g.deliverOwn(g.framing.Encrypt(mlprivate.SuspectMessage(p.name, incarnation, g.cfg.Name)))
	})
}

// retransmitSize wraps the function from which a queue of joins gets the cluster size, and so its
// number of retransmissions. In a mass start it returns 0, so that each message is sent once.
func (g *Gossip) retransmitSize(members func() int) func() int {
	return func() int {
		// Serf agents depend on gossip: they exchange state only every few minutes.
		others, gossipAgents := g.peerList.size()
		if others == gossipAgents && g.starvation.massStart.sendsOnce(time.Now()) {
			return 0
		}
		return members()
	}
}

// wrapMemberQueue applies Gossip.retransmitSize to memberlist's queue, and looks for suspicions while
// that has messages. Call it before this agent has peers: until then, memberlist sends nothing from
// the queue.
func (g *Gossip) wrapMemberQueue() {
	queue := g.list.Queue()
	size := g.retransmitSize(queue.NumNodes)
	queue.NumNodes = func() int {
		g.suspectsMayHaveChanged()
		return size()
	}
}

// paceTickers makes memberlist gossip factor times less often. A factor above 1 means a mass start:
// the probes then stop, and probeHost replaces them.
func (g *Gossip) paceTickers(factor int) {
	if !g.listening.Load() {
		return
	}

	probeInterval := g.ml.ProbeInterval
	if factor > 1 {
		probeInterval = 0
	}
	g.list.SetIntervals(probeInterval, time.Duration(factor)*g.ml.GossipInterval)
}
