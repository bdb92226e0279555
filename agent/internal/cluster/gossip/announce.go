package gossip

import (
	"math/rand/v2"
	"reflect"

	"github.com/gossip/gossip/agent/internal/wire/msgpack"
)

// memberlist sends a change of tags a few times, to random members. If some of them have just failed,
// it can miss a live one, which then needs two comparisons to find the change. So in a small cluster,
// the agent also sends memberlist's message to each member.

// aliveMessage is the type of that message (Serf reference 1.2).
const aliveMessage = 4

// announce sends the present meta of this agent to all members of a small cluster.
func (g *Gossip) announce() {
	others, _ := g.peerList.size()
	if g.piggyback.fanout == 0 || others == 0 || others > directMembers {
		return
	}
	if packet := g.alivePacket(); packet != nil {
		g.sendToAll(packet)
	}
}

func (g *Gossip) sendToAll(packet []byte) {
	others, _ := g.peerList.size()
	for _, to := range g.peerList.choose(others, rand.IntN) { //nolint:gosec // picks all peers
		_, _ = g.filter.WriteTo(packet, to.addr) // gossip and comparisons repair a loss
	}
}

// alivePacket returns nil if this agent has left.
func (g *Gossip) alivePacket() (packet []byte) {
	self, versions := g.list.LocalNode(), g.ml.BuildVsnArray()
	g.withNodes(func(nodes reflect.Value) { // the meta must be that of the incarnation
		liveNodes(nodes, func(name string, number reflect.Value) {
			if name != g.cfg.Name {
				return
			}
			incarnation := uint32(number.Uint()) //nolint:gosec // its type
			c := msgpack.OldEncoder([]byte{aliveMessage})
			c.Object(func(c *msgpack.Codec) {
				msgpack.Field(c, "Incarnation", &incarnation, msgpack.Number)
				msgpack.Field(c, "Node", &self.Name, msgpack.Text)
				msgpack.Field(c, "Addr", &self.Addr, msgpack.Blob)
				msgpack.Field(c, "Port", &self.Port, msgpack.Number)
				msgpack.Field(c, "Meta", &self.Meta, msgpack.Blob)
				msgpack.Field(c, "Vsn", &versions, msgpack.Blob)
			})
			packet = g.seal(c.Bytes())
		})
	})
	return packet
}
