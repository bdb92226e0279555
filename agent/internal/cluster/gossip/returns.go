package gossip

import (
	"net/netip"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/state"
	"github.com/gossip/gossip/agent/internal/system/life"
)

// A host that changes sides during a partition reports the members of its old side as alive, and
// memberlist believes that. They would get traffic until they have failed again, and count as flapping.
// Therefore a member that has failed returns only when it answers.

const (
	// returnProbes is the number of probe intervals after which a member returns without an answer. If
	// memberlist has not marked it as failed by then, it answers through other members.
	returnProbes = 24
	maxDeparted  = 1 << 14
)

// returnFilter holds back the return of members that have failed. Safe for concurrent use.
type returnFilter struct {
	next func(...state.Input)

	mu       sync.Mutex
	departed map[string]netip.AddrPort // the last addresses of members that failed or left
	waiting  map[string]*state.Node    // members that are reported as back, but have not answered yet
	// verify must not block. It calls accept when the member has answered, and gives up when waits
	// returns false. nil accepts all returns.
	verify func(n state.Node, waits func() bool, accept func())
}

func newReturnFilter(next func(...state.Input)) *returnFilter {
	return &returnFilter{next: next, departed: map[string]netip.AddrPort{}, waiting: map[string]*state.Node{}}
}

func (f *returnFilter) verifyBy(verify func(n state.Node, waits func() bool, accept func())) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.verify = verify
}

// post passes changes of nodes on, apart from those of members that must still answer.
func (f *returnFilter) post(inputs ...state.Input) {
	f.mu.Lock()
	defer f.mu.Unlock()
	var passed []state.Input
	for _, in := range inputs {
		if f.passes(in) {
			passed = append(passed, in)
		}
	}
	if len(passed) > 0 {
		f.next(passed...)
	}
}

// passes records a change of a node, and reports whether the core gets it now. If a departed member
// is reported alive again, it stays in f.waiting until its return is verified. The core gets nothing
// about such a member, because it still lists that member as gone. The caller holds mu.
func (f *returnFilter) passes(in state.Input) bool {
	switch in := in.(type) {
	case state.NodeLeave:
		if f.waiting[in.Node.Name] != nil { // the report of its return was wrong
			delete(f.waiting, in.Node.Name)
			return false
		}
		if len(f.departed) >= maxDeparted {
			clear(f.departed)
		}
		f.departed[in.Node.Name] = nodeAddr(in.Node)
	case state.NodeUpdate:
		if n := f.waiting[in.Node.Name]; n != nil { // the join will have the new data
			*n = in.Node
			return false
		}
	case state.NodeJoin:
		n := in.Node
		// A return at the old address may be an outdated report. One at a new address cannot be.
		oldAddr, departed := f.departed[n.Name]
		if departed && oldAddr == nodeAddr(n) && f.verify != nil {
			f.waiting[n.Name] = &n
			f.verify(n, func() bool { return f.waits(&n) }, func() { f.accept(&n) })
			return false
		}
		delete(f.departed, n.Name)
	}
	return true
}

func (f *returnFilter) waits(n *state.Node) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.waiting[n.Name] == n
}

func (f *returnFilter) accept(n *state.Node) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.waiting[n.Name] == n {
		delete(f.waiting, n.Name)
		delete(f.departed, n.Name)
		f.next(state.NodeJoin{Node: *n})
	}
}

// verifyReturn calls accept when a member answers, or after returnProbes intervals. It gives up
// when waits returns false. It tries TCP as well, because a member may receive no UDP. It does not
// block.
func (g *Gossip) verifyReturn(n state.Node, waits func() bool, accept func()) {
	answers := func() bool {
		return g.Ping(n.Name, nodeAddr(n)) || g.Connect(nodeAddr(n), g.ml.ProbeTimeout) == nil
	}
	g.spawn(func() {
		end := time.Now().Add(returnProbes * g.ml.ProbeInterval)
		for !answers() && time.Now().Before(end) {
			if life.Sleep(g.running, g.ml.ProbeInterval) != nil || !waits() {
				return
			}
		}
		accept()
	})
}
