package gossip

import (
	"net"
	"time"

	"github.com/hashicorp/go-metrics"
	"github.com/hashicorp/memberlist"

	"github.com/gossip/gossip/agent/internal/cluster/history"
	"github.com/gossip/gossip/agent/internal/wire/msgpack"
)

// memberlist has no function that marks a member as failed. So this file passes it the packet that
// it would receive from a member whose suspicion has ended. memberlist gossips the message, Serf
// agents understand it, and a live member refutes it.

// The types of memberlist's messages for a suspicion and for a failure (Serf reference 1.2).
const (
	suspectMessage = 3
	deadMessage    = 5
)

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
	return g.accusation(deadMessage, name, incarnation)
}

// accusation returns a packet with a suspicion or a failure, which have the same fields.
func (g *Gossip) accusation(kind byte, name string, incarnation uint32) []byte {
	c := msgpack.OldEncoder([]byte{kind})
	c.Object(func(c *msgpack.Codec) {
		msgpack.Field(c, "Incarnation", &incarnation, msgpack.Number)
		msgpack.Field(c, "Node", &name, msgpack.Text)
		msgpack.Field(c, "From", &g.cfg.Name, msgpack.Text)
	})
	return g.encrypt(nil, c.Bytes())
}

// deliverOwn passes a packet to this agent's memberlist.
func (g *Gossip) deliverOwn(packet []byte) {
	select {
	case g.filter.packets <- &memberlist.Packet{Buf: packet, From: &net.UDPAddr{}, Timestamp: time.Now()}:
	case <-g.stop:
	}
}
