package agent

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/state"
	"github.com/gossip/gossip/agent/internal/view"
)

const (
	// rejoinLimit is how long an agent that had peers waits for one of them before it answers without them.
	rejoinLimit = 5 * time.Minute
	// rejoinBatch is how many peers are contacted at the same time after a restart. More than one, because
	// the first may have just restarted too and know no other member.
	rejoinBatch = 8
	// rejoinGrace is how long the others of a batch have once one peer has answered.
	rejoinGrace = 500 * time.Millisecond
)

// rejoinState is what an agent knows from its last run, and how far it is in finding its cluster again.
type rejoinState struct {
	last      savedMembers
	rejoined  chan struct{} // closed when the peers of the last run have been contacted
	exchanged chan struct{} // capacity 1; receives after an exchange of state
	probed    chan struct{} // capacity 1; receives when another agent probes this one
	waitUntil time.Time     // how long DNS waits for peers of the last run; zero if there are none
	joins     atomic.Int32  // in progress
	seeded    atomic.Bool   // the joins of the configuration are done, even if they reached this agent only
	met       atomic.Bool   // another member was reached in this run
	synced    atomic.Bool   // the view is complete enough to answer from
}

func newRejoinState() rejoinState {
	return rejoinState{rejoined: make(chan struct{}), exchanged: make(chan struct{}, 1), probed: make(chan struct{}, 1)}
}

// signal sends to a channel of capacity 1, unless the last signal has not been received yet.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// rejoin contacts the peers of the last run until one answers. It sends no join intent: the other members did not
// see this agent leave. Package heal continues to search those that do not answer.
func (a *Agent) rejoin() {
	defer close(a.rejoined)
	for batch := range slices.Chunk(a.last.contacts(), rejoinBatch) {
		if a.rejoinAny(batch) || a.life.Err() != nil {
			return
		}
	}
	if !a.waitUntil.IsZero() {
		a.log.Warn("Failed to re-join any previously known node")
	}
}

// rejoinAny contacts peers at the same time and reports whether one of them answered.
func (a *Agent) rejoinAny(peers savedMembers) bool {
	results := make(chan error, len(peers))
	for _, p := range peers {
		a.spawn(func() {
			a.log.Info("Attempting re-join to previously known node", "member", p.name, "addr", p.addr)
			err := a.gossip.Rejoin(a.life, p.name, p.addr.String())
			if err == nil {
				a.log.Info("Re-joined to previously known node", "member", p.name, "addr", p.addr)
			} else if a.life.Err() == nil {
				a.log.Debug("re-join failed", "member", p.name, "err", err)
			}
			results <- err
		})
	}
	reached := false
	var grace <-chan time.Time
	for range peers {
		select {
		case err := <-results:
			if err == nil && !reached {
				reached, grace = true, time.After(rejoinGrace)
			}
		case <-grace:
			return true
		case <-a.life.Done():
			return reached
		}
	}
	return reached
}

// awaitPeers makes the agent synced as soon as checkSynced allows it.
func (a *Agent) awaitPeers() {
	started := time.Now()
	limit := time.After(a.waitUntil.Sub(started))
	rejoined := a.rejoined
	var grace <-chan time.Time
	for !a.synced.Load() {
		select {
		case <-a.exchanged:
			if a.core.Sync(a.life) == nil && a.seesOthers() && !a.met.Swap(true) {
				grace = time.After(rejoinGrace)
			}
		case <-rejoined:
			rejoined = nil
		case <-grace:
			a.setSynced()
		case <-limit:
		case <-a.life.Done():
			return
		}
		a.checkSynced()
	}
	if !a.met.Load() && !a.waitUntil.IsZero() {
		a.log.Warn("none of the members from before the restart answers; DNS answers without them from now on",
			"members", len(a.last))
	}
	a.recordUnseen(started)
}

// checkSynced makes the agent synced if all peers of the last run have been contacted and one of these is true:
// the agent has exchanged state with another member, whichever of the two began; or no peer is left to wait for.
func (a *Agent) checkSynced() {
	select {
	case <-a.rejoined:
	default:
		return
	}
	alone := !time.Now().Before(a.waitUntil) && (a.seeded.Load() || len(a.cfg.StartJoin)+len(a.cfg.RetryJoin) == 0)
	if a.met.Load() || alone {
		a.setSynced()
	}
}

// contactProbers contacts agents that probe this one before it has exchanged state with a member. They still have it as a member:
// it was restarted and has no memory of them, such as a container without a volume. Otherwise members would be missing until the
// next regular exchange, which takes up to a minute. It is not enough to know one other member: gossip may have named that one alone.
func (a *Agent) contactProbers() {
	for {
		select {
		case <-a.probed:
		case <-a.life.Done():
			return
		}
		if a.met.Load() {
			return
		}
		if !a.synced.Load() {
			continue // it is joining already
		}
		select {
		case <-a.exchanged: // awaitPeers does not need it any more
			if a.seesOthers() {
				return
			}
		default:
		}
		for addr := range a.gossip.PacketSources(time.Now().Add(-time.Second)) {
			if n, _ := a.Join(a.life, []string{addr.String()}, a.cfg.ReplayOnJoin); n > 0 {
				break
			}
		}
	}
}

// setSynced publishes that the view can be answered from.
func (a *Agent) setSynced() {
	if a.synced.CompareAndSwap(false, true) {
		a.view.Reassess()
	}
}

// seesOthers reports whether any other member is alive.
func (a *Agent) seesOthers() bool {
	return slices.ContainsFunc(a.view.Load().Members, func(m *view.Member) bool {
		return m.Status == view.StatusAlive && m.Name != a.cfg.NodeName
	})
}

// recordUnseen writes down as failed, rejoinLimit after the start, the members of the last run that have not been seen in
// this one. Otherwise each restart would wait again for hosts that no longer exist.
func (a *Agent) recordUnseen(started time.Time) {
	if !slices.ContainsFunc(a.last, func(m savedMember) bool { return m.status == view.StatusAlive }) {
		return
	}
	select {
	case <-time.After(time.Until(started.Add(rejoinLimit))):
	case <-a.life.Done():
		return
	}
	snap := a.view.Load()
	failed := &event.Member{Kind: event.TypeMemberFailed}
	for _, m := range a.last {
		if _, seen := snap.Member(m.name); !seen && m.status == view.StatusAlive {
			a.core.Post(state.RestoreFailed{Name: m.name, Addr: m.addr, Since: m.lost})
			failed.Members = append(failed.Members, &view.Member{
				Name: m.name, Addr: m.addr.Addr(), Port: m.addr.Port(), Status: view.StatusFailed,
			})
		}
	}
	if len(failed.Members) > 0 {
		a.snapshot.Record(failed)
	}
}
