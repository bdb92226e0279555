package gossip

import (
	"net/netip"
	"slices"
	"time"

	"github.com/hashicorp/go-metrics"
	"github.com/hashicorp/memberlist"

	"github.com/gossip/gossip/agent/internal/cluster/gossip/mlprivate"
	"github.com/gossip/gossip/agent/internal/wire"
)

// pushRoom returns the size of the largest message that is sent by itself in a packet of normal size.
func (g *Gossip) pushRoom() int { return g.framing.SingleRoom(g.ml.UDPBufferSize) }

// gossipRoom returns the size of the largest message that can be gossiped.
func (g *Gossip) gossipRoom() int {
	return g.framing.RoundRoom(g.ml.UDPBufferSize) - mlprivate.CompoundOverhead
}

// pushTo sends a message or a batch to a member.
func (g *Gossip) pushTo(to peer, msg []byte) {
	if !g.listening.Load() {
		return
	}
	if err := g.sendPacket(to.addr, msg); err != nil {
		g.cfg.Log.Debug("cannot push a message", "node", to.name, "addr", to.addr, "err", err)
	}
}

// sendPacket sends a message by UDP. Compression is only worth its cost above the normal
// size, where it may avoid fragments.
func (g *Gossip) sendPacket(addr string, msg []byte) error {
	packet := mlprivate.UserMessage(msg)
	if g.cfg.Compression && len(msg) > g.pushRoom() {
		if short := mlprivate.Compress(packet); len(short) < len(packet) {
			packet = short
		}
	}
	_, err := g.filter.WriteTo(g.framing.Seal(packet), addr)
	return err
}

// fastPath returns a function that the transport calls first for each packet, and that reports
// whether it has handled the packet. It handles user messages that arrive in a packet of their own,
// as gossip agents send them. memberlist would pass them through three goroutines and a stack that
// reverses their order, which makes an event cost an eighth more. memberlist gets all other
// packets, and reports the invalid ones.
func (g *Gossip) fastPath() func(from netip.AddrPort, packet []byte) bool {
	var buf []byte // reused for decryption; all calls come from one goroutine
	return func(from netip.AddrPort, packet []byte) bool {
		msg, ok := g.framing.OpenUserMessage(&buf, packet)
		if !ok || !g.packetFilter.PassesFrom(from) {
			return false
		}
		g.sources.Saw(from, time.Now())
		(*delegate)(g).NotifyMsg(msg)
		return true
	}
}

// Send sends one message to a member by UDP. It does not wait for the network, and the message may
// be lost.
func (g *Gossip) Send(to netip.AddrPort, _ string, msg []byte) error {
	metrics.AddSample([]string{"serf", "msgs", "sent"}, float32(len(msg)))
	return g.sendPacket(to.String(), msg)
}

// SendEntries sends messages of PushEntry to an agent, which need not be a member yet. They may get lost.
func (g *Gossip) SendEntries(to netip.AddrPort, node string, msgs [][]byte) {
	for _, msg := range msgs {
		_ = g.Send(to, node, entryMessage(msg))
	}
}

// SendEntriesReliably is SendEntries by TCP.
func (g *Gossip) SendEntriesReliably(to netip.AddrPort, msgs [][]byte) error {
	for _, msg := range msgs {
		if err := g.SendReliable(to, "", entryMessage(msg)); err != nil {
			return err
		}
	}
	return nil
}

// SendReliable sends one message to a member by TCP. It returns when the message is written, or with
// an error. Stop ends it.
func (g *Gossip) SendReliable(to netip.AddrPort, node string, msg []byte) error {
	return g.list.SendReliable(&memberlist.Node{Name: node, Addr: to.Addr().AsSlice(), Port: to.Port()}, msg)
}

// PushEntry sends the message of one entry, of at most EntryRoom bytes, to a few random gossip agents, or
// that of an own entry to all of DirectPeers. It may get lost.
func (g *Gossip) PushEntry(msg []byte, own bool) {
	msg = entryMessage(msg)
	by := g.seen.forward(msg)
	if by == routeOwn && !own { // the entry was fetched, or arrived in another form
		by = routeRelayed
	}
	g.eagerPush.push(msg, by)
}

func entryMessage(msg []byte) []byte { return slices.Concat([]byte{byte(wire.TypeEntry)}, msg) }

// PushEntries is PushEntry for many entries. They go to the same members, so that each wakes once.
// own messages go to all of DirectPeers, unless they are too many. No member forwards these under
// load.
func (g *Gossip) PushEntries(msgs [][]byte, own bool) {
	var typed [][]byte
	for _, msg := range msgs {
		msg = entryMessage(msg)
		by := g.seen.forward(msg)
		if own || by != routeDirect { // the writer of a direct message has sent it to all members
			typed = append(typed, msg)
		}
	}
	g.eagerPush.pushAll(typed, own)
}

// DirectPeers returns the number of members to which this agent sends its own messages directly:
// all others in a small cluster of gossip agents, and otherwise none.
func (g *Gossip) DirectPeers() int { return g.eagerPush.directPeers() }

// EntryRoom is the maximum size of a message for PushEntry, in bytes.
func (g *Gossip) EntryRoom() int { return g.pushRoom() - 1 }

// PacketOverhead returns by how many bytes a UDP packet is longer than its message.
func (g *Gossip) PacketOverhead() int { return len(g.framing.Seal(mlprivate.UserMessage(nil))) }
