package gossip

import (
	"math/rand/v2"
	"time"

	"github.com/hashicorp/go-metrics"

	"github.com/gossip/gossip/agent/internal/cluster/gossip/mlprivate"
	"github.com/gossip/gossip/agent/internal/cluster/history"
)

// memberlist has no function that marks a member as failed. So this file passes it the packet that
// it would receive from a member whose suspicion has ended. memberlist gossips the message, Serf
// agents understand it, and a live member refutes it.

// MarkFailed marks a member as failed on all members, unless it has another incarnation by now. The
// reason is for the log and for Config.Observe.
func (g *Gossip) MarkFailed(name string, incarnation uint32, reason string) {
	if now, ok := g.Incarnation(name); !ok || now != incarnation {
		return
	}
	g.cfg.Log.Info("marking a member as failed", "member", name, "reason", reason)
	g.observe(Evidence{Member: name, Kind: history.DeclaredFailed, Text: reason})
	metrics.IncrCounter([]string{"gossip", "member", "crashed"}, 1)
	dead := g.deadPacket(name, incarnation)
	g.reportFailure(name, g.framing.AddLabel(dead))
	g.deliverOwn(dead)
}

// reportFailure sends the packet about a failed member to all other members of a small cluster.
//
// There, memberlist attaches the message to only five packets of each agent, and the answers to
// members that already have it can use up all five. A member that is missed needs ten seconds to reach
// the verdict by itself, because no other member confirms its suspicion.
func (g *Gossip) reportFailure(failed string, packet []byte) {
	others := g.eagerPush.directPeers()
	if !g.eagerPush.direct.AllowN(time.Now(), others) {
		return
	}
	for _, to := range g.peerList.choose(others, rand.IntN) { //nolint:gosec // picks all peers
		if to.name != failed { // an agent of another cluster may have its address
			_, _ = g.filter.WriteTo(packet, to.addr) // gossip repairs a loss
		}
	}
}

// deadPacket reports a member as failed. If it is this agent, the packet means a leave.
func (g *Gossip) deadPacket(name string, incarnation uint32) []byte {
	return g.framing.Encrypt(mlprivate.DeadMessage(name, incarnation, g.cfg.Name))
}

// deliverOwn passes a packet without a label to this agent's memberlist.
func (g *Gossip) deliverOwn(packet []byte) { g.filter.Inject(packet, g.running.Done()) }
