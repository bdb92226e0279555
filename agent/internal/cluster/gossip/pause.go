package gossip

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"reflect"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/gossip/gossip/agent/internal/cluster/history"
	"github.com/gossip/gossip/agent/internal/cluster/state"
)

// pauseExchanges is the number of peers that are asked for refutations. One of them may be paused too.
const pauseExchanges = 2

// pauseFilter drops failures that only result from a pause of this agent. When a process continues,
// memberlist's suspicion timers expire before it reads the refutations that arrived in the meantime.
// Other members ignore these failures, because they know a newer incarnation.
//
// So failures that this agent declares in the first probe interval after a pause are held back, for at
// most a probe interval and a probe timeout. For failures that others report, see verify.go. Safe for
// concurrent use.
type pauseFilter struct {
	ml     *memberlist.Config // for the timing
	peers  *peerList
	post   func(...state.Input)
	report func(member, text string) // "" means this agent
	wake   chan struct{}             // capacity 1: held is no longer empty

	mu      sync.Mutex
	last    time.Time       // of the last call of tick
	resumed time.Time       // end of the last pause
	own     map[string]bool // failures that this agent has just declared
	held    map[string]*state.Node
	verify  func(n state.Node, done func()) // for failures that others report; nil: accept them
}

func newPauseFilter(ml *memberlist.Config, peers *peerList, post func(...state.Input), report func(member, text string)) *pauseFilter {
	return &pauseFilter{
		ml: ml, peers: peers, post: post, report: report,
		wake: make(chan struct{}, 1), own: map[string]bool{}, held: map[string]*state.Node{},
	}
}

// reportPause adds a pause, or its effect on a member, to the log and the history.
func (g *Gossip) reportPause(member, text string) {
	g.cfg.Log.Info(text, "member", cmp.Or(member, g.cfg.Name))
	g.observe(Evidence{Member: member, Kind: history.Paused, Text: text})
}

// tick notes that the process runs. It must be called before a peer is added, and in each gossip
// interval while there are peers. A timer of its own would wake an idle agent more often.
func (f *pauseFilter) tick() {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	pause := now.Sub(f.last)
	f.last = now
	if others, _ := f.peers.size(); others == 0 || pause <= f.ml.GossipInterval+f.ml.ProbeTimeout {
		return
	}
	f.resumed = now
	clear(f.own)
	if pause > 2*f.ml.ProbeInterval {
		f.report("", fmt.Sprintf("the agent did not run for about %v; check whether its host was paused or overloaded", pause.Round(time.Second)))
	}
}

// declared notes that this agent is about to mark a member as failed. memberlist reports that in the
// same way as a leave, or as a failure that another member has found.
func (f *pauseFilter) declared(name string) {
	f.tick()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.own[name] = true
}

// leave reports a node that failed or left, or holds it back.
func (f *pauseFilter) leave(n state.Node) {
	f.mu.Lock()
	defer f.mu.Unlock()
	own := f.own[n.Name]
	delete(f.own, n.Name)
	if !own && f.verify != nil && n.Name != f.ml.Name {
		f.held[n.Name] = &n
		f.verify(n, func() { f.confirm(&n) })
		return
	}
	if !own || f.last.Sub(f.resumed) >= f.ml.ProbeInterval {
		f.post(state.NodeLeave{Node: n})
		return
	}
	f.held[n.Name] = &n
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

// verifyBy holds back the failures that other members report, until verify calls done.
func (f *pauseFilter) verifyBy(verify func(n state.Node, done func())) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.verify = verify
}

// confirm reports a held failure, unless it has been refuted.
func (f *pauseFilter) confirm(n *state.Node) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.held[n.Name] == n {
		delete(f.held, n.Name)
		f.post(state.NodeLeave{Node: *n})
	}
}

// join reports a live node, unless its failure was held back.
func (f *pauseFilter) join(n state.Node) {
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
		f.report(n.Name, "not marked as failed: the member is alive, and its observer was paused or could not reach it")
		if !reflect.DeepEqual(n, *old) {
			f.post(state.NodeUpdate{Node: n})
		}
	}
}

// run reports the held failures that are not refuted, until stop is closed. exchange starts an
// exchange of state and must not block.
func (f *pauseFilter) run(exchange func(name, addr string), stop <-chan struct{}) {
	for {
		select {
		case <-f.wake:
		case <-stop:
			return
		}
		if !sleep(f.ml.ProbeTimeout, stop) {
			return
		}
		// The packets that waited have been read by now. But a paused virtual machine loses packets.
		// The failed members are not asked: their addresses may belong to another cluster by now.
		f.mu.Lock()
		unrefuted := len(f.held) > 0
		f.mu.Unlock()
		if unrefuted {
			for _, p := range f.peers.choose(pauseExchanges, rand.IntN) {
				exchange(p.name, p.addr)
			}
		}
		if !sleep(f.ml.ProbeInterval, stop) {
			return
		}
		f.release()
	}
}

func (f *pauseFilter) release() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, n := range f.held {
		f.post(state.NodeLeave{Node: *n})
	}
	clear(f.held)
	select {
	case <-f.wake: // it was for these nodes
	default:
	}
}
