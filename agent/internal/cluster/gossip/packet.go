package gossip

import (
	"net/netip"
	"slices"

	"github.com/hashicorp/go-metrics"
	"github.com/hashicorp/memberlist"

	"github.com/gossip/gossip/agent/internal/wire"
)

// Bytes that memberlist adds to a user message in a packet (Serf reference 1.3).
const (
	userMessage      = 8     // type byte
	crcOverhead      = 5     // before messages to members that understand it
	cryptOverhead    = 29    // version, nonce and tag of AES-GCM
	compoundHead     = 2     // before gossiped messages
	compoundOverhead = 2 + 1 // each of them
)

// throughMemberlist reports whether memberlist must read the packets, because they are encrypted
// or have a label.
func (g *Gossip) throughMemberlist() bool { return g.cfg.Keyring != nil || g.ml.Label != "" }

// room returns how many bytes of a packet memberlist leaves for messages.
func (g *Gossip) room() int {
	n := g.ml.UDPBufferSize
	if label := g.ml.Label; label != "" {
		n -= 2 + len(label)
	}
	if g.cfg.Keyring != nil {
		n -= cryptOverhead
	}
	return n
}

// pushRoom returns the size of the largest message that is sent by itself in a packet of normal size.
func (g *Gossip) pushRoom() int { return g.room() - crcOverhead - 1 }

// gossipRoom returns the size of the largest message that can be gossiped.
func (g *Gossip) gossipRoom() int { return g.room() - compoundHead - compoundOverhead }

// pushTo sends a message or a batch to a member.
func (g *Gossip) pushTo(to peer, msg []byte) {
	if !g.listening.Load() {
		return
	}
	if err := g.sendPacket(to.addr, to.name, msg); err != nil {
		g.cfg.Log.Debug("cannot push a message", "node", to.name, "addr", to.addr, "err", err)
	}
}

// sendPacket sends a message by UDP. memberlist would try to compress it (compression.go), which is only
// worth its cost for a message above the normal size.
func (g *Gossip) sendPacket(addr, node string, msg []byte) error {
	if g.throughMemberlist() && len(msg) > g.pushRoom() {
		return g.list.SendToAddress(memberlist.Address{Addr: addr, Name: node}, msg)
	}
	packet := append(make([]byte, 0, 1+len(msg)), userMessage)
	packet, err := g.seal(append(packet, msg...))
	if err == nil {
		_, err = g.filter.WriteTo(packet, addr)
	}
	return err
}

// seal encrypts a packet and adds the label, as memberlist does.
func (g *Gossip) seal(packet []byte) (_ []byte, err error) {
	if g.ml.GossipVerifyOutgoing {
		if packet, err = g.encrypt(packet); err != nil {
			return nil, err
		}
	}
	return memberlist.AddLabelHeaderToPacket(packet, g.ml.Label)
}

// Send sends one message to a member by UDP. It does not wait for the network, and the message may
// be lost.
func (g *Gossip) Send(to netip.AddrPort, node string, msg []byte) error {
	metrics.AddSample([]string{"serf", "msgs", "sent"}, float32(len(msg)))
	return g.sendPacket(to.String(), node, msg)
}

// SendEntries sends messages of PushEntry to an agent, which need not be a member yet. They may get lost.
func (g *Gossip) SendEntries(to netip.AddrPort, node string, msgs [][]byte) {
	for _, msg := range msgs {
		_ = g.Send(to, node, entryMessage(msg))
	}
}

// SendReliable sends one message to a member by TCP. It returns when the message is written, or with
// an error. Stop ends it.
func (g *Gossip) SendReliable(to netip.AddrPort, node string, msg []byte) error {
	return g.list.SendReliable(&memberlist.Node{Name: node, Addr: to.Addr().AsSlice(), Port: to.Port()}, msg)
}

// PushEntry sends the messages of one entry, of at most EntryRoom bytes, to a few random gossip agents, or
// those of an own entry to all of DirectPeers. Messages may get lost.
func (g *Gossip) PushEntry(msgs [][]byte, own bool) {
	typed := make([][]byte, len(msgs))
	for i, msg := range msgs {
		typed[i] = entryMessage(msg)
	}
	by := g.seen.forward(typed[0])
	if by == routeOwn && !own { // the entry was fetched, or arrived in another form
		by = routeRelayed
	}
	g.eagerPush.push(typed[0], by, typed[1:]...)
}

func entryMessage(msg []byte) []byte { return slices.Concat([]byte{byte(wire.TypeEntry)}, msg) }

// PushEntries is PushEntry for many entries. They go to the same members, so that each wakes once.
// own messages go to all of DirectPeers, unless they are too many. No one forwards these under load.
func (g *Gossip) PushEntries(msgs [][]byte, own bool) {
	var typed [][]byte
	for _, msg := range msgs {
		msg = entryMessage(msg)
		if g.seen.forward(msg) != routeDirect || own {
			typed = append(typed, msg)
		}
	}
	g.eagerPush.pushAll(typed, own)
}

// DirectPeers returns the number of members that get the messages of this agent from itself: all in
// a small cluster of gossip agents, and otherwise none.
func (g *Gossip) DirectPeers() int { return g.eagerPush.directPeers() }

// EntryRoom is the maximum size of a message for PushEntry, in bytes.
func (g *Gossip) EntryRoom() int { return g.pushRoom() - 1 }

// PacketOverhead returns by how many bytes a UDP packet is longer than its message.
func (g *Gossip) PacketOverhead() int {
	if !g.throughMemberlist() {
		return 1
	}
	return g.ml.UDPBufferSize - g.pushRoom()
}
