package gossip

import (
	"math/rand/v2"
	"net/netip"
	"reflect"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/gossip/gossip/agent/internal/cluster/state"
	"github.com/gossip/gossip/agent/rate"
)

// An agent that returns from a short partition still gossips the failures that it has declared.
// memberlist accepts them without a suspicion, so healthy members would mark each other as failed
// until the refutation arrives. Therefore a failure that another member reports is verified by a ping.

// verifyDivisor divides the probe timeout into the time limit of that ping. It delays real failures.
const verifyDivisor = 5

// An exchange of state brings all refutations, so many failures need no more of them than a few. On
// overloaded hosts, further ones would take the time that probes need, and cause the next failures.
const (
	askBurst = 4 * pauseExchanges
	askPause = 4 // probe intervals for each further exchange
)

// limitAsks returns a function that drops the calls of exchange above that limit.
func limitAsks(probeInterval time.Duration, exchange func(name, addr string)) func(name, addr string) {
	var mu sync.Mutex
	budget := rate.Bucket{PerSecond: 1 / (askPause * probeInterval).Seconds(), Burst: askBurst}
	return func(name, addr string) {
		mu.Lock()
		defer mu.Unlock()
		if budget.Take(time.Now(), 1) {
			exchange(name, addr)
		}
	}
}

// verifyFailure calls done when the member does not answer, or has had time to refute its failure.
func (g *Gossip) verifyFailure(n state.Node, done func()) {
	g.spawn(func() {
		defer done()
		if g.hasLeft(n.Name) || !g.answers(n) || !sleep(g.ml.ProbeInterval, g.stop) {
			return
		}
		// Gossip can miss this agent. The member itself is not asked; see pauseFilter.run.
		if _, refuted := g.peerList.find(n.Name); !refuted {
			for _, p := range g.peerList.choose(pauseExchanges, rand.IntN) {
				g.askForRefutations(p.name, p.addr)
			}
			sleep(g.ml.ProbeTimeout, g.stop)
		}
	})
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
	g.withNodes(func(nodes reflect.Value) {
		fields := nodes.Type().Elem().Elem()
		name, _ := fields.FieldByName("Name")
		status, _ := fields.FieldByName("State")
		for i := range nodes.Len() {
			if node := nodes.Index(i).Elem(); node.FieldByIndex(name.Index).String() == member {
				left = memberlist.NodeStateType(node.FieldByIndex(status.Index).Int()) == memberlist.StateLeft
				return
			}
		}
	})
	return left
}
