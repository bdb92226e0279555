package sim

import (
	"fmt"

	"github.com/gossip/gossip/agent/internal/cluster/state"
	"github.com/gossip/gossip/agent/internal/wire"
)

// kind is the kind of a message.
type kind uint8

const (
	aliveMessage kind = iota
	suspectMessage
	deadMessage
	userMessage // one of Serf's messages
)

// message is a gossiped message. All agents that send it share it, so it is immutable.
type message struct {
	kind    kind
	subject int32 // the member that it is about, if any
	from    int32 // the member that suspects, or marks as dead
	inc     uint32
	size    int // in bytes, with the type byte

	raw     []byte // encoding of a userMessage
	decoded wire.Message
}

// Overhead of packets, in bytes.
const (
	packetHeaders  = 28 // IPv4 and UDP
	maxPacket      = 1400
	compoundHead   = 2
	compoundEach   = 2
	userHead       = 1
	checksum       = 5   // memberlist's, in packets to known members
	coordinateSize = 130 // Serf's coordinate in acknowledgements
	segmentHeaders = 40
	segmentSize    = 1448
	handshake      = 7 * segmentHeaders // of a TCP connection, from SYN to the last FIN
	minMessageSize = 16                 // minimum size of a message
	metaSize       = 2                  // of a member without tags
)

// sizeUint returns the size of an integer in msgpack.
func sizeUint(v uint32) int {
	switch {
	case v < 1<<7:
		return 1
	case v < 1<<8:
		return 2
	case v < 1<<16:
		return 3
	default:
		return 5
	}
}

// sizeRaw returns the size of a string of n bytes in msgpack.
func sizeRaw(n int) int {
	if n < 32 {
		return n + 1
	}
	return n + 3
}

// The sizes follow memberlist's structs: a msgpack map from field names to values.
const (
	fieldIncarnation = 12
	fieldNode        = 5
	fieldFrom        = 5
	fieldSource      = 11 + 5 + 11 + 3 + 11 // SourceAddr, SourcePort, and the key of SourceNode
)

func (w *World) sizeAlive(id int32, inc uint32) int {
	n := &w.nodes[id]
	const addr, port, versions = 5 + 5, 5 + 3, 4 + 7 // each with its key
	return 2 + fieldIncarnation + sizeUint(inc) +
		fieldNode + sizeRaw(len(n.name)) +
		addr + port + 5 + sizeRaw(metaSize) + versions
}

func (w *World) sizeAccusation(id, from int32, inc uint32) int {
	return 2 + fieldIncarnation + sizeUint(inc) +
		fieldNode + sizeRaw(len(w.nodes[id].name)) +
		fieldFrom + sizeRaw(len(w.nodes[from].name))
}

// sizeEntry is the size of a member in a push/pull.
func (w *World) sizeEntry(id int32, inc uint32) int {
	return w.sizeAlive(id, inc) + 4
}

func (w *World) sizePing(from, to int32) int {
	return 2 + 6 + 5 + fieldNode + sizeRaw(len(w.nodes[to].name)) + fieldSource + sizeRaw(len(w.nodes[from].name))
}

func (w *World) sizeIndirect(from, to int32) int { return w.sizePing(from, to) + 7 + 5 + 5 + 3 + 6 }

const (
	sizeAck  = 2 + 6 + 5 + 8 + 3 + coordinateSize
	sizeNack = 2 + 6 + 5
)

// alive returns the message that a member is alive. Agents that learn it from push/pulls share one.
func (w *World) alive(id int32, inc uint32) *message {
	m := w.lastAlive[id]
	if m == nil || m.inc != inc {
		m = &message{kind: aliveMessage, subject: id, inc: inc, size: w.sizeAlive(id, inc)}
		w.lastAlive[id] = m
	}
	return m
}

// accuse returns a suspect or dead message about member id, sent by member from.
func (w *World) accuse(k kind, id, from int32, inc uint32) *message {
	return &message{kind: k, subject: id, from: from, inc: inc, size: w.sizeAccusation(id, from, inc)}
}

// user returns one of Serf's messages. It is decoded once for all receivers. Package state only
// sends valid ones.
func (w *World) user(raw []byte) *message {
	m, err := wire.Decode(raw)
	if err != nil {
		panic(fmt.Sprintf("a state machine sent what cannot be decoded: %v", err))
	}
	msg := &message{kind: userMessage, subject: noNode, size: userHead + len(raw), raw: raw, decoded: m}
	switch m := m.(type) {
	case *wire.Join:
		msg.subject = w.find(m.Node)
	case *wire.Leave:
		msg.subject = w.find(m.Node)
	}
	return msg
}

// queueOf returns the queue for a new message.
func (m *message) queueOf() state.Queue {
	switch m.decoded.(type) {
	case *wire.UserEvent:
		return state.QueueEvent
	case *wire.Query:
		return state.QueueQuery
	default:
		return state.QueueIntent
	}
}
