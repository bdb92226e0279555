package gossip

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
	"golang.org/x/time/rate"

	"github.com/gossip/gossip/agent/internal/cluster/gossip/mlprivate"
	"github.com/gossip/gossip/agent/internal/cluster/state"
	"github.com/gossip/gossip/agent/internal/system/life"
)

// An agent that returns from a short partition still gossips the failures that it has declared.
// memberlist accepts them without a suspicion, so healthy members would mark each other as failed
// until the refutation arrives. Therefore a failure that another member reports is verified by a ping.
//
// A starved agent (starvation.go) doubts all failures, also its own. It asks the member's kernel, which
// accepts connections for an agent that is only slow.

// acceptedFor is how long a starved agent relies on a connection that the host of a member has
// accepted. Then it connects again. Each connection costs the slow member processor time.
const acceptedFor = 30 * time.Second

// maxLateAttempts limits the attempts to connect that end late. On a host where every timer is late,
// a dead member must still fail.
const maxLateAttempts = 4

// suspicionVerifiers is how many members verify a suspicion on average, besides those that have raised
// it. All members of a large cluster would flood a host that returns from a pause.
const suspicionVerifiers = 8

// askedPeers is the number of peers that are asked for refutations. One of them may be paused too.
const askedPeers = 2

// The ping that verifies a failure may take the probe timeout divided by verifyDivisor. The limit
// is short, because it delays real failures.
const verifyDivisor = 5

// An exchange of state brings all refutations, so many failures need no more of them than a few. On
// overloaded hosts, further ones would take the time that probes need, and cause the next failures.
const (
	askBurst = 4 * askedPeers
	askPause = 4 // probe intervals for each further exchange
)

// limitAsks returns a function that calls exchange, but drops the calls above askBurst and
// askPause.
func limitAsks(probeInterval time.Duration, exchange func(name, addr string)) func(name, addr string) {
	var mu sync.Mutex
	budget := rate.NewLimiter(rate.Every(askPause*probeInterval), askBurst)
	return func(name, addr string) {
		mu.Lock()
		defer mu.Unlock()
		if budget.Allow() {
			exchange(name, addr)
		}
	}
}

// verifyFailure gives a member that is reported as failed a chance to refute that. It returns false
// if the failure needs no such check. Otherwise it checks in the background, and then calls confirm,
// which applies the failure unless the member has refuted it.
//
// unrefuted reports whether the failure still stands. declaredHere means that this agent has
// declared the failure, and not another member.
func (g *Gossip) verifyFailure(n state.Node, declaredHere bool, unrefuted func() bool, confirm func()) bool {
	// An agent is starved if it lacks processor time. Only then does it doubt its own verdict.
	starved := g.Slowdown() > 1
	var needsCheck bool
	if declaredHere {
		needsCheck = starved
	} else {
		needsCheck = g.piggyback.fanout > 0 // profiles with Serf's timing accept all reports
	}
	if !needsCheck || n.Name == g.cfg.Name {
		return false
	}

	return g.spawn(func() {
		defer confirm()
		if g.hasLeft(n.Name) {
			return
		}

		// A starved agent waits longer, because the member may only be slow. It skips that wait if
		// another member has reported the failure and the member's host is silent too.
		if starved && (declaredHere || !g.hostIsSilent(n)) {
			g.outwaitStarvation(n, unrefuted)
		}
		if unrefuted() && g.answers(n) {
			g.awaitRefutation(unrefuted)
		}
	})
}

// verifySuspicion pings a member that this agent has suspected, for as long as that lasts. If the member
// answers, it is asked for its refutation. It does not block.
//
// An agent that is cut off for a second suspects a healthy member, and uses up its messages about that
// meanwhile. The member would never learn of the suspicion, and fail at its own next short pause.
func (g *Gossip) verifySuspicion(member string) {
	if g.piggyback.fanout == 0 { // profiles with Serf's timing
		return
	}
	if _, runs := g.verifying.LoadOrStore(member, true); runs {
		return
	}

	unrefuted := func() bool { return slices.Contains(g.list.Suspects(), member) }
	g.spawn(func() {
		defer g.verifying.Delete(member)
		// Within the pause, gossip usually brings the refutation.
		for life.Sleep(g.running, g.ml.ProbeTimeout) == nil && unrefuted() && g.Slowdown() == 1 {
			p, known := g.peerList.find(member)
			addr, err := netip.ParseAddrPort(p.addr)
			if known && err == nil && g.Ping(member, addr) && unrefuted() {
				g.askForRefutations(member, p.addr)
			}
		}
	})
}

// awaitRefutation is for a member that is reported as failed, but answers. It gives the member's
// refutation time to arrive, and fetches it if it does not.
func (g *Gossip) awaitRefutation(unrefuted func() bool) {
	if life.Sleep(g.running, g.ml.ProbeInterval) != nil || !unrefuted() {
		return
	}
	g.fetchRefutations()
	_ = life.Sleep(g.running, g.ml.ProbeTimeout)
}

// hostIsSilent reports whether two short attempts to connect have failed while this agent ran on time.
// Then an agent that was starved a moment ago accepts the failure that another member reports. Otherwise
// it would send traffic to a dead host until its slowdown ends (TestMassStartFollowsReportsOfSilentHosts).
func (g *Gossip) hostIsSilent(n state.Node) bool {
	for range 2 {
		due := time.Now().Add(g.ml.ProbeTimeout)
		if g.Connect(nodeAddr(n), g.ml.ProbeTimeout) == nil || time.Since(due) >= burstLateness {
			return false
		}
	}
	return true
}

// outwaitStarvation delays the failure of a member that may only be slow, because its host accepts
// connections. It returns when this agent runs on time again, the member has refuted the failure, or
// its host no longer accepts. It sends little: a slow member has enough to do.
//
// The wait has no time limit. With 1 % of a core, a refutation can take minutes, and a starved agent
// cannot tell such a member from one that hangs. Agents that run on time do not wait.
func (g *Gossip) outwaitStarvation(n state.Node, unrefuted func() bool) {
	var nextConnect time.Time
	for slowdown := g.Slowdown(); slowdown > 1; slowdown = g.Slowdown() {
		if !time.Now().Before(nextConnect) {
			if !g.hostAccepts(n) {
				return
			}
			nextConnect = time.Now().Add(acceptedFor)
		}

		// The ping informs the member of its failure, so that it refutes it. If the member answers
		// but the failure still stands, the refutation may have been lost, so ask the member for it.
		if g.Ping(n.Name, nodeAddr(n)) && unrefuted() {
			g.askForRefutations(n.Name, nodeAddr(n).String())
		}

		pause := min(time.Duration(slowdown)*g.ml.ProbeInterval, time.Until(nextConnect))
		if life.Sleep(g.running, pause) != nil || !unrefuted() {
			return
		}
	}
}

// hostAccepts reports whether the host of a member accepts a connection. The time limit grows with
// the slowdown. A failed attempt is repeated if the slowdown has grown meanwhile, or if the attempt
// has ended late: this agent may not have run while the answer was there.
func (g *Gossip) hostAccepts(n state.Node) bool {
	for attempt := 1; ; attempt++ {
		slowdown := g.Slowdown()
		limit := time.Duration(slowdown) * g.ml.ProbeInterval
		due := time.Now().Add(limit)
		if g.Connect(nodeAddr(n), limit) == nil {
			return true
		}

		endedLate := time.Since(due) >= g.ml.ProbeTimeout
		repeat := g.Slowdown() > slowdown || (endedLate && attempt < maxLateAttempts)
		if !repeat {
			return false
		}
	}
}

// fetchRefutations exchanges state with a few members, after a failed member has answered a ping. Its
// refutation may have been gossiped while this agent was paused, and is not sent again.
func (g *Gossip) fetchRefutations() {
	for _, p := range g.peerList.choose(askedPeers, rand.IntN) {
		g.askForRefutations(p.name, p.addr)
	}
}

// answers pings a member. The ping also carries the failure, so that the member refutes it.
func (g *Gossip) answers(n state.Node) bool {
	answered := make(chan bool, 1)
	g.spawn(func() { answered <- g.Ping(n.Name, netip.AddrPortFrom(n.Addr, n.Port)) })
	select {
	case ok := <-answered:
		return ok
	case <-time.After(g.ml.ProbeTimeout / verifyDivisor):
		return false
	}
}

// hasLeft reports whether a member has announced its own end.
func (g *Gossip) hasLeft(member string) (left bool) {
	g.list.EachNode(func(n mlprivate.ListedNode) {
		if n.Name == member {
			left = n.State == memberlist.StateLeft
		}
	})
	return left
}
