package gossip

import (
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/memberlist"

	"github.com/gossip/gossip/agent/internal/state"
)

// pauseExchanges limits the exchanges of state after a pause. One that succeeds brings the
// refutations of all members.
const pauseExchanges = 3

// pauseFilter drops failures that only result from a pause of this agent. When a process continues,
// memberlist's suspicion timers expire before it reads the refutations that arrived in the meantime.
// Other members ignore these failures, because they know a newer incarnation.
//
// So failures in the first probe interval after a pause are held back, for at most a probe interval
// and a probe timeout. Safe for concurrent use.
type pauseFilter struct {
	ml   *memberlist.Config // for the timing and the name of this agent
	post func(...state.Input)
	log  hclog.Logger
	wake chan struct{} // capacity 1: held is no longer empty

	mu      sync.Mutex
	last    time.Time // of the last call of tick
	resumed time.Time // end of the last pause
	held    map[string]state.Node
}

func newPauseFilter(ml *memberlist.Config, post func(...state.Input), log hclog.Logger) *pauseFilter {
	return &pauseFilter{ml: ml, post: post, log: log, wake: make(chan struct{}, 1), held: map[string]state.Node{}}
}

// tick notes that the process runs. While there are other members, it must be called in each gossip
// interval. A timer of its own would wake an idle agent more often.
func (f *pauseFilter) tick() {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	if now.Sub(f.last) > f.ml.GossipInterval+f.ml.ProbeTimeout {
		f.resumed = now
	}
	f.last = now
}

// leave reports a node that failed or left, or holds it back.
func (f *pauseFilter) leave(n state.Node) {
	f.tick()
	f.mu.Lock()
	defer f.mu.Unlock()
	if n.Name == f.ml.Name || f.last.Sub(f.resumed) >= f.ml.ProbeInterval {
		f.post(state.NodeLeave{Node: n})
		return
	}
	f.held[n.Name] = n
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

// join reports a live node, unless its failure was held back. alone means that this agent had no
// other member, and therefore no ticks.
func (f *pauseFilter) join(n state.Node, alone bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if alone {
		f.last = time.Now()
	}
	old, held := f.held[n.Name]
	delete(f.held, n.Name)
	switch {
	case !held:
		f.post(state.NodeJoin{Node: n})
	case n.Addr != old.Addr || n.Port != old.Port:
		f.post(state.NodeLeave{Node: old}, state.NodeJoin{Node: n})
	default:
		f.log.Info("not marking a member as failed: it is alive, and this agent was paused", "member", n.Name)
		if !reflect.DeepEqual(n, old) {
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
		f.mu.Lock()
		nodes := slices.Collect(maps.Values(f.held))
		f.mu.Unlock()
		for _, n := range nodes[:min(len(nodes), pauseExchanges)] {
			exchange(n.Name, netip.AddrPortFrom(n.Addr.Unmap(), n.Port).String())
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
		f.post(state.NodeLeave{Node: n})
	}
	clear(f.held)
	select {
	case <-f.wake: // it was for these nodes
	default:
	}
}
