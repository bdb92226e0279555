package gossip

import (
	"reflect"
	"sync"

	"github.com/gossip/gossip/agent/internal/cluster/history"
	"github.com/gossip/gossip/agent/internal/cluster/state"
)

// failureFilter holds back failures while they are verified (verify.go), and drops those that are
// refuted meanwhile. memberlist's suspicions cannot be extended, so only their results can wait. Safe
// for concurrent use.
type failureFilter struct {
	post    func(...state.Input)
	refuted func(member string)

	mu   sync.Mutex
	own  map[string]bool        // failures that this agent has just declared
	held map[string]*state.Node // failures that are being verified, by name
	// verify must not block. It returns false to accept a failure at once. Otherwise it calls confirm
	// later, or gives up when waits returns false. nil accepts all failures.
	verify func(n state.Node, own bool, waits func() bool, confirm func()) bool
}

func newFailureFilter(post func(...state.Input), refuted func(member string)) *failureFilter {
	return &failureFilter{post: post, refuted: refuted, own: map[string]bool{}, held: map[string]*state.Node{}}
}

// reportRefuted adds a dropped failure to the log and the history.
func (g *Gossip) reportRefuted(member string) {
	const text = "not marked as failed: the member is alive, and its observer was paused or could not reach it"
	g.cfg.Log.Info(text, "member", member)
	g.observe(Evidence{Member: member, Kind: history.Paused, Text: text})
}

// declared notes that this agent is about to mark a member as failed. memberlist reports that in the
// same way as a leave, or as a failure that another member has found.
func (f *failureFilter) declared(name string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.own[name] = true
}

// leave reports a node that failed or left, or holds it back.
func (f *failureFilter) leave(n state.Node) {
	f.mu.Lock()
	defer f.mu.Unlock()
	own := f.own[n.Name]
	delete(f.own, n.Name)

	if f.verify != nil {
		waits := func() bool { return f.waits(&n) }
		confirm := func() { f.confirm(&n) }
		if verifying := f.verify(n, own, waits, confirm); verifying {
			f.held[n.Name] = &n
			return
		}
	}
	f.post(state.NodeLeave{Node: n})
}

func (f *failureFilter) verifyBy(verify func(n state.Node, own bool, waits func() bool, confirm func()) bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.verify = verify
}

// waits reports whether this very failure is still held back.
func (f *failureFilter) waits(n *state.Node) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.held[n.Name] == n
}

// confirm reports a held failure, unless it has been refuted.
func (f *failureFilter) confirm(n *state.Node) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.held[n.Name] == n {
		delete(f.held, n.Name)
		f.post(state.NodeLeave{Node: *n})
	}
}

// join reports a live node. If its failure is still held back, the core has never seen the node fail, so
// only a new address or new tags are reported.
func (f *failureFilter) join(n state.Node) {
	f.mu.Lock()
	defer f.mu.Unlock()
	old, held := f.held[n.Name]
	delete(f.held, n.Name)
	switch {
	case !held:
		f.post(state.NodeJoin{Node: n})
	case n.Addr != old.Addr || n.Port != old.Port:
		f.post(state.NodeLeave{Node: *old}, state.NodeJoin{Node: n})
	default:
		f.refuted(n.Name)
		if !reflect.DeepEqual(n, *old) {
			f.post(state.NodeUpdate{Node: n})
		}
	}
}
