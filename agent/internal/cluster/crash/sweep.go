package crash

import (
	"context"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/x/errno"
)

// sweepTimeouts is the time for a connection in Sweep, in probe timeouts. With the profile lan, the
// kernel repeats a lost SYN once.
const sweepTimeouts = 6

// Sweep marks members as failed if their hosts are silent, both for this agent and for a few
// members that still answer. Call it only if most members do not answer. memberlist then needs
// several seconds for each member, because too few confirm its suspicions. The kernel of a busy or
// paused agent still accepts connections, so such members are left to memberlist.
func (d *Detector) Sweep(ctx context.Context) {
	if d.Grace == 0 { // crash detection is disabled
		return
	}

	// Try to reach a sample of the live members.
	type result struct {
		member      *view.Member
		incarnation uint32
		answers     bool // its agent answers a ping
		reached     bool // it answers, or its host accepts or refuses a connection
	}
	members := d.View.Roster().RandomPeers(maxChecks, func(*view.Member) bool { return true })
	limit := time.Duration(sweepTimeouts*d.Network.Slowdown()) * d.Network.ProbeTimeout()
	limit = max(limit, errno.RefusalWait) // or a host whose agent restarts would seem silent
	results := make([]result, len(members))
	peer.AskAll(ctx, members, peer.Survey{AtOnce: maxChecks}, func(_ context.Context, i int, m *view.Member) bool {
		r := result{member: m}
		r.incarnation, _ = d.Network.Incarnation(m.Name) // MarkFailed ignores an unknown member
		r.answers = d.Network.Ping(m.Name, m.AddrPort())
		r.reached = r.answers || outcomeOf(d.Network.Connect(m.AddrPort(), limit)) != unknown
		results[i] = r
		return true
	})

	// Choose a few of the agents that answer. A member that was not reached is marked as failed only
	// if it is silent for these agents too.
	var confirmers []string
	for _, r := range results {
		if r.answers && r.member.RunsGossip() && len(confirmers) < Confirmations {
			confirmers = append(confirmers, r.member.Name)
		}
	}
	peer.AskAll(ctx, results, peer.Survey{AtOnce: maxChecks}, func(ctx context.Context, _ int, r result) bool {
		if !r.reached && d.silentFor(ctx, confirmers, r.member.Name) {
			d.Network.MarkFailed(r.member.Name, r.incarnation,
				"most members do not answer, and its host accepts no connection")
		}
		return true
	})
}

// silentFor asks each of others to connect to the named member. It reports whether all have tried,
// and none has succeeded.
func (d *Detector) silentFor(ctx context.Context, others []string, name string) bool {
	for _, other := range others {
		r, err := d.Peers.Ask(ctx, other, d.Kind, []byte(name), peer.Options{Tries: 1, Wait: time.Second})
		if err != nil || len(r.Body) == 0 || outcome(r.Body[0]) == accepted {
			return false
		}
	}
	return ctx.Err() == nil
}
