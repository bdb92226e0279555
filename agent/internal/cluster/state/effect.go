package state

import (
	"net/netip"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/wire"
	"github.com/gossip/gossip/agent/internal/wire/lamport"
)

// Effect is one of the types in this file: work for the owner of the State.
type Effect interface{ isEffect() }

// Queue is one of the three queues of gossip messages, drained in this order (reference 1.8).
type Queue uint8

// The queues.
const (
	QueueIntent Queue = iota
	QueueQuery
	QueueEvent
)

// String returns the name in Serf's metrics and warnings.
func (q Queue) String() string {
	switch q {
	case QueueIntent:
		return "Intent"
	case QueueQuery:
		return "Query"
	default:
		return "Event"
	}
}

// Messages to send.
type (
	// Broadcast queues a message for all members.
	Broadcast struct {
		Queue Queue
		Msg   []byte
		// Intent is the message if it is a *wire.Join or *wire.Leave, or else nil.
		Intent wire.Message
		// Notify: the local request is complete when the message has been sent, or after the
		// broadcast timeout. At most one effect of a Step has it set.
		Notify bool
	}
	// Send sends a message to one member by UDP. It may be lost.
	Send struct {
		To   netip.AddrPort
		Node string
		Msg  []byte
	}
	// Reconnect tries to join a failed member. Its name may contain a slash, which the address form
	// "name/ip:port" cannot carry.
	Reconnect struct {
		Name string
		Addr netip.AddrPort
	}
)

// What happened.
type (
	// Emit delivers an event to handlers and streams. In an *event.Query, Respond is nil: set it to
	// a function that creates a Respond input with the query's LTime and ID.
	Emit struct{ Event event.Event }
	// Reaped means that the member was forgotten. Delete everything about it, such as its
	// coordinate.
	Reaped struct{ Name string }
	// Departed means that a member has left which this agent remembers, but does not list.
	Departed struct {
		Name string
		Addr netip.AddrPort
	}
	// Quit means that the agent lost its name and must shut down.
	Quit struct{ Reason string }
	// Exchanged means that a push/pull with another member was merged.
	Exchanged struct{}
	// EventsSkipped means that user events up to a time are ignored. Later runs must ignore them too.
	EventsSkipped struct {
		UpTo    lamport.Time
		History event.History // of these events
	}
	// Probe requests a check whether a node with this agent's name answers at an address. The
	// result is a Probed input.
	Probe struct{ Addr netip.AddrPort }
)

// Queries.
type (
	// InternalQuery is a key management query. Answer it with a Respond input. Its name is one of
	// wire.InstallKey, wire.UseKey, wire.RemoveKey and wire.ListKeys.
	InternalQuery struct {
		LTime   lamport.Time
		ID      uint32
		Name    string
		Payload []byte
		From    string
	}
	// QueryStarted is the first effect of a Query input. LTime and ID identify the query in later
	// effects.
	QueryStarted struct {
		LTime    lamport.Time
		ID       uint32
		Deadline time.Time
		Members  int // maximum number of members that can answer
	}
	// QueryAck means that a member received the query. There is at most one for each member.
	QueryAck struct {
		LTime lamport.Time
		ID    uint32
		From  string
	}
	// QueryResponse is the answer of a member. There is at most one for each member.
	QueryResponse struct {
		LTime   lamport.Time
		ID      uint32
		From    string
		Payload []byte
	}
	// QueryDone means that the deadline is over or the query was cancelled. It is the last effect
	// of a query.
	QueryDone struct {
		LTime lamport.Time
		ID    uint32
	}
)

// Observability.
type (
	// Metric counts events. Name is Serf's, with dots between its parts ("serf.member.join").
	// Detail is an optional last part that members choose and that may contain anything, such as
	// the name of a user event.
	Metric struct {
		Name   string
		Detail string
		Value  float64
	}
	// Log is a log message in Serf's words, without level and time.
	Log struct {
		Level hclog.Level
		Text  string
	}
)

func (Broadcast) isEffect()     {}
func (Send) isEffect()          {}
func (Reconnect) isEffect()     {}
func (Emit) isEffect()          {}
func (Reaped) isEffect()        {}
func (Departed) isEffect()      {}
func (Quit) isEffect()          {}
func (Exchanged) isEffect()     {}
func (EventsSkipped) isEffect() {}
func (Probe) isEffect()         {}
func (InternalQuery) isEffect() {}
func (QueryStarted) isEffect()  {}
func (QueryAck) isEffect()      {}
func (QueryResponse) isEffect() {}
func (QueryDone) isEffect()     {}
func (Metric) isEffect()        {}
func (Log) isEffect()           {}
