package wire

import (
	"net/netip"
	"time"

	"github.com/gossip/gossip/agent/internal/wire/lamport"
	"github.com/gossip/gossip/agent/internal/wire/msgpack"
)

// Type is the first byte of a message (Serf reference 1.4).
type Type uint8

// Types of messages. Conflict and key messages are payloads of queries and their responses.
// Push/pull states are sent in memberlist's TCP exchange, all others as memberlist user messages.
const (
	TypeLeave         Type = 0
	TypeJoin          Type = 1
	TypePushPull      Type = 2
	TypeUserEvent     Type = 3
	TypeQuery         Type = 4
	TypeQueryResponse Type = 5
	TypeConflict      Type = 6
	TypeKeyRequest    Type = 7
	TypeKeyResponse   Type = 8
	TypeRelay         Type = 9
)

// String returns the name in Serf's log messages.
func (t Type) String() string {
	switch t {
	case TypeLeave:
		return "leave"
	case TypeJoin:
		return "join"
	case TypePushPull:
		return "push/pull"
	case TypeUserEvent:
		return "user event"
	case TypeQuery:
		return "query"
	case TypeQueryResponse:
		return "query response"
	case TypeConflict:
		return "conflict response"
	case TypeKeyRequest:
		return "key request"
	case TypeKeyResponse:
		return "key response"
	case TypeRelay:
		return "relay"
	default:
		return "unknown"
	}
}

// Message is one of *Leave, *Join, *PushPull, *UserEvent, *Query, *QueryResponse, *Member,
// *KeyRequest, *KeyResponse and *Relay.
type Message interface {
	Type() Type
	fields(c *msgpack.Codec)
}

// Leave announces that a member leaves, by itself or by force-leave.
type Leave struct {
	LTime lamport.Time
	Node  string
	Prune bool // remove the member at once instead of keeping it as left
}

// Join announces a member. It overrides leaves with a smaller LTime.
type Join struct {
	LTime lamport.Time
	Node  string
}

// PushPull is the state that two agents exchange in a push/pull.
type PushPull struct {
	LTime        lamport.Time            // member clock of the sender
	StatusLTimes map[string]lamport.Time // of all known members of every status
	LeftMembers  []string
	EventLTime   lamport.Time // event clock of the sender
	Events       []*EventSlot // recent user events in any order; nil elements are empty slots
	QueryLTime   lamport.Time // query clock of the sender

	// Only gossip agents send these, and only if they are set.
	Absent   []string      // members that the sender remembers, but does not list
	Disowned []string      // members of the cluster from which the sender has moved in this run
	Joining  bool          // the sender has left a cluster, and has not reached its seeds since
	Stores   []string      // IDs of the entries of the sender's cluster
	Shared   bool          // the sender's store has had a peer
	Site     string        // the datacenter of the sender, which a new host takes over
	Stamp    lamport.Stamp // it covers all user events that the sender has seen
}

// EventSlot has all user events with the same LTime.
type EventSlot struct {
	LTime  lamport.Time
	Events []SlotEvent
}

// SlotEvent is a user event in a slot.
type SlotEvent struct {
	Name    string
	Payload []byte
	// As in UserEvent. They are not in digests. Only gossip agents send them, if they are set.
	Coalesce bool
	Sent     uint64
	Stamp    lamport.Stamp
}

// Event returns the event as a message of its own. t is the time of its slot.
func (e *SlotEvent) Event(t lamport.Time) *UserEvent {
	return &UserEvent{LTime: t, Name: e.Name, Payload: e.Payload, Coalesce: e.Coalesce, Sent: e.Sent, Stamp: e.Stamp}
}

// UserEvent is a user event.
type UserEvent struct {
	LTime    lamport.Time
	Name     string
	Payload  []byte
	Coalesce bool // "CC" on the wire
	// Sent is the sender's clock in Unix milliseconds, "At" on the wire. Only gossip agents send it.
	Sent uint64
	// Stamp orders the event, "St" and "Af" on the wire. Only gossip agents send it.
	Stamp lamport.Stamp
}

// Bits of Query.Flags and QueryResponse.Flags.
const (
	FlagAck         uint32 = 1 // query: acknowledge it; response: this is an acknowledgement
	FlagNoBroadcast uint32 = 2 // query: do not rebroadcast it
)

// Query is a query to the members that match its filters.
type Query struct {
	LTime       lamport.Time
	ID          uint32
	Addr        netip.Addr // address for responses; the zero Addr if the message had no valid one
	Port        uint16
	SourceNode  string
	Filters     [][]byte // see EncodeNodeFilter, EncodeTagFilter and Filters
	Flags       uint32
	RelayFactor uint8
	Timeout     time.Duration
	Name        string
	Payload     []byte
}

// WantsAck reports whether FlagAck is set.
func (m *Query) WantsAck() bool { return m.Flags&FlagAck != 0 }

// NoBroadcast reports whether FlagNoBroadcast is set.
func (m *Query) NoBroadcast() bool { return m.Flags&FlagNoBroadcast != 0 }

// QueryResponse is an acknowledgement of a query or a response to it.
type QueryResponse struct {
	LTime   lamport.Time // of the query
	ID      uint32       // of the query
	From    string
	Flags   uint32
	Payload []byte
}

// IsAck reports whether FlagAck is set.
func (m *QueryResponse) IsAck() bool { return m.Flags&FlagAck != 0 }

// Member is the response to a _serf_conflict query: the record of the member. A nil *Member encodes
// as "not known".
type Member struct {
	Name   string
	Addr   netip.Addr
	Port   uint16
	Tags   map[string]string
	Status int64 // a view.Status

	ProtocolMin, ProtocolMax, ProtocolCur uint8
	DelegateMin, DelegateMax, DelegateCur uint8
}

// KeyRequest is the payload of the _serf_*-key queries.
type KeyRequest struct {
	Key []byte // empty in list requests
	// Detail requests the additional fields of KeyResponse in a list. Serf agents ignore it.
	Detail bool
}

// KeyResponse is the payload of responses to these queries.
type KeyResponse struct {
	Result     bool
	Message    string
	Keys       []string // base64; only in lists
	PrimaryKey string   // base64; only in lists

	// Gossip agents send the following fields only if KeyRequest.Detail is set.

	Storage  string   // where the keys are stored; empty if unknown
	StartKey string   // the key of a member with StorageMemory after a restart
	Failed   []string // names of failed members; may be incomplete
}

// Values of KeyResponse.Storage.
const (
	StorageFile   = "file"
	StorageMemory = "memory"
)

// Relay asks the receiver to forward Inner, a whole message with its type byte, to another member.
type Relay struct {
	DestAddr netip.AddrPort
	DestName string
	Inner    []byte
}

// Type returns TypeLeave.
func (*Leave) Type() Type { return TypeLeave }

// Type returns TypeJoin.
func (*Join) Type() Type { return TypeJoin }

// Type returns TypePushPull.
func (*PushPull) Type() Type { return TypePushPull }

// Type returns TypeUserEvent.
func (*UserEvent) Type() Type { return TypeUserEvent }

// Type returns TypeQuery.
func (*Query) Type() Type { return TypeQuery }

// Type returns TypeQueryResponse.
func (*QueryResponse) Type() Type { return TypeQueryResponse }

// Type returns TypeConflict.
func (*Member) Type() Type { return TypeConflict }

// Type returns TypeKeyRequest.
func (*KeyRequest) Type() Type { return TypeKeyRequest }

// Type returns TypeKeyResponse.
func (*KeyResponse) Type() Type { return TypeKeyResponse }

// Type returns TypeRelay.
func (*Relay) Type() Type { return TypeRelay }
