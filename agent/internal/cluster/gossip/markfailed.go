package gossip

import (
	"crypto/aes"
	"crypto/cipher"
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

// The types of a suspicion and of that message, and the first byte of an encrypted packet
// (Serf reference 1.2, 1.3).
const suspectMessage, deadMessage, encryptionVersion = 3, 5, 1

// MarkFailed marks a member as failed on all members, unless it has another incarnation by now. The
// reason is for the log and for Config.Observe.
func (g *Gossip) MarkFailed(name string, incarnation uint32, reason string) {
	if now, ok := g.Incarnation(name); !ok || now != incarnation {
		return
	}
	packet, err := g.deadPacket(name, incarnation)
	if err != nil {
		g.cfg.Log.Error("cannot mark a member as failed", "member", name, "err", err)
		return
	}
	g.cfg.Log.Info("marking a member as failed", "member", name, "reason", reason)
	g.observe(Evidence{Member: name, Kind: history.DeclaredFailed, Text: reason})
	metrics.IncrCounter([]string{"gossip", "member", "crashed"}, 1)
	g.deliverOwn(packet)
}

// deadPacket reports a member as failed. If it is this agent, the packet means a leave.
func (g *Gossip) deadPacket(name string, incarnation uint32) ([]byte, error) {
	return g.accusation(deadMessage, name, incarnation)
}

// accusation returns a packet with a suspicion or a failure, which have the same fields.
func (g *Gossip) accusation(kind byte, name string, incarnation uint32) ([]byte, error) {
	c := msgpack.OldEncoder([]byte{kind})
	c.Object(func(c *msgpack.Codec) {
		msgpack.Field(c, "Incarnation", &incarnation, msgpack.Number)
		msgpack.Field(c, "Node", &name, msgpack.Text)
		msgpack.Field(c, "From", &g.cfg.Name, msgpack.Text)
	})
	if !g.ml.GossipVerifyOutgoing {
		return c.Bytes(), nil
	}
	return g.encrypt(c.Bytes())
}

// deliverOwn passes a packet to this agent's memberlist.
func (g *Gossip) deliverOwn(packet []byte) {
	select {
	case g.filter.packets <- &memberlist.Packet{Buf: packet, From: &net.UDPAddr{}, Timestamp: time.Now()}:
	case <-g.stop:
	}
}

// encrypt encrypts a packet as memberlist does, if there is a key.
func (g *Gossip) encrypt(packet []byte) ([]byte, error) {
	if !g.ml.EncryptionEnabled() {
		return packet, nil
	}
	block, err := aes.NewCipher(g.ml.Keyring.GetPrimaryKey())
	if err != nil {
		return nil, err
	}
	gcm, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		return nil, err
	}
	return gcm.Seal([]byte{encryptionVersion}, nil, packet, []byte(g.ml.Label)), nil
}
