package gossip

import (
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
	g.deliverOwn(g.deadPacket(name, incarnation))
}

// deadPacket reports a member as failed. If it is this agent, the packet means a leave.
func (g *Gossip) deadPacket(name string, incarnation uint32) []byte {
	return g.framing.Encrypt(mlprivate.DeadMessage(name, incarnation, g.cfg.Name))
}

// deliverOwn passes a packet without a label to this agent's memberlist.
func (g *Gossip) deliverOwn(packet []byte) { g.filter.Inject(packet, g.running.Done()) }
