package gossip

import (
	"encoding/binary"
	"hash/crc32"
	"net/netip"

	"github.com/hashicorp/go-metrics"

	"github.com/gossip/gossip/agent/internal/wire/msgpack"
)

// Half of the packets of an idle agent are probes without gossip. memberlist would decrypt each again,
// and wake a second thread for it. So the reader of the socket answers them, unless the answer should
// carry gossip.

// probe is memberlist's message (Serf reference 1.2).
type probe struct {
	number uint32
	target string
	from   netip.AddrPort
}

// decodeProbe reports false for all packets but a valid probe that names its sender.
func decodeProbe(packet []byte) (p probe, ok bool) {
	if len(packet) > crcOverhead && packet[0] == crcMessage && packet[crcOverhead] == pingMessage &&
		binary.BigEndian.Uint32(packet[1:]) == crc32.ChecksumIEEE(packet[crcOverhead:]) {
		packet = packet[crcOverhead:]
	}
	if len(packet) == 0 || packet[0] != pingMessage {
		return p, false
	}
	var ip []byte
	var port uint16
	c := msgpack.Decoder(packet[1:])
	c.Object(func(c *msgpack.Codec) {
		msgpack.Field(c, "Node", &p.target, msgpack.Text)
		msgpack.Field(c, "SeqNo", &p.number, msgpack.Number)
		msgpack.Field(c, "SourceAddr", &ip, msgpack.Blob)
		msgpack.Field(c, "SourcePort", &port, msgpack.Number)
	})
	addr, ok := netip.AddrFromSlice(ip)
	p.from = netip.AddrPortFrom(addr.Unmap(), port)
	return p, ok && port != 0 && c.Err() == nil
}

// answersItself reports whether memberlist would send nothing but the acknowledgement.
func (g *Gossip) answersItself(p probe) bool {
	return p.target == g.cfg.Name && g.listening.Load() && !g.rounds.queued() && g.lazy.empty()
}

// acknowledge reports whether it has sent the answer to a probe.
func (g *Gossip) acknowledge(p probe) bool {
	g.starvation.tick()
	var payload []byte
	if g.cfg.Ping != nil {
		payload = (*delegate)(g).AckPayload()
	}
	c := msgpack.OldEncoder([]byte{ackMessage})
	c.Object(func(c *msgpack.Codec) {
		msgpack.Field(c, "Payload", &payload, msgpack.Blob)
		msgpack.Field(c, "SeqNo", &p.number, msgpack.Number)
	})
	packet := g.seal(c.Bytes())
	metrics.IncrCounter([]string{"memberlist", "udp", "sent"}, float32(len(packet)-len(g.labelHead)))
	_, err := g.filter.WriteTo(packet, p.from.String())
	return err == nil
}
