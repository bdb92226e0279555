package state

import (
	"net/netip"
	"time"

	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/wire"
	"github.com/gossip/gossip/agent/internal/wire/lamport"
)

// Input is one of the types in this file: an event for the State to handle.
type Input interface{ isInput() }

// Node is what memberlist knows of a node.
type Node struct {
	Name string
	Addr netip.Addr // 4 or 16 bytes, as announced
	Port uint16
	Meta []byte // encoded tags

	// Versions of memberlist's protocol and of Serf's, as in view.Member.
	ProtocolMin, ProtocolMax, ProtocolCur uint8
	DelegateMin, DelegateMax, DelegateCur uint8
}

// From memberlist (reference 2.3, 2.4, 2.5).
type (
	// NodeJoin means that memberlist sees the node alive. There is one for the local node, too.
	NodeJoin struct{ Node Node }
	// NodeUpdate means that the address or the meta of a live node changed.
	NodeUpdate struct{ Node Node }
	// NodeLeave means that memberlist sees the node dead or gone.
	NodeLeave struct{ Node Node }
	// NameConflict means that Other uses the name of Existing.
	NameConflict struct{ Existing, Other Node }
	// Probed is the result of a Probe effect.
	Probed struct {
		Addr  netip.AddrPort
		Alive bool
		Self  bool // the agent that answers is this one
	}

	// Receive is a message from a peer: *wire.Leave, *wire.Join, *wire.UserEvent, *wire.Query,
	// *wire.QueryResponse or *wire.Relay. Raw is the encoded message with its type byte. It is
	// forwarded unchanged.
	Receive struct {
		Msg wire.Message
		Raw []byte
		// Fetched means that a comparison found a user event that had not arrived.
		Fetched bool
	}
	// RemoteState is the peer's half of a push/pull. IgnoreOld is set for a join without replay of
	// old user events.
	RemoteState struct {
		State     *wire.PushPull
		IgnoreOld bool
	}
	// RemoteClocks are the clocks in the digest of a peer.
	RemoteClocks struct {
		Member, Event, Query lamport.Time
		EventMillis          uint64 // as in a lamport.Stamp
	}
)

// From the local agent.
type (
	// Joined announces this agent after a join that reached at least one address. Fails with
	// ErrNotAlive.
	Joined struct{}
	// LeaveBegin starts a graceful leave and announces it. Fails with ErrLeaving, ErrLeft or
	// ErrShutdown.
	LeaveBegin struct{}
	// LeaveDone completes the leave. Send it when memberlist has left and the intent had time to
	// spread.
	LeaveDone struct{}
	// Shutdown stops everything. Later local requests fail.
	Shutdown struct{}

	// ForceLeave marks a failed member as left, and with Prune also removes it. If the member is
	// alive, it refutes this. As in Serf, the intent is sent for unknown names, too.
	ForceLeave struct {
		Name  string
		Prune bool
	}
	// UserEvent sends a user event. If it is too large, the error has Serf's text.
	UserEvent struct {
		Name     string
		Payload  []byte
		Coalesce bool
	}
	// Query sends a query. Its first effect is a QueryStarted. Fails with ErrNoQueries or
	// ErrReservedName. If the query is too large, the error has Serf's text.
	Query struct {
		Name        string
		Payload     []byte
		FilterNodes []string          // empty: all
		FilterTags  map[string]string // tag to regular expression; all must match
		WantAck     bool
		RelayFactor uint8         // number of members that relay a copy of each answer
		Timeout     time.Duration // 0: State.DefaultQueryTimeout
		Internal    bool          // the name may begin with wire.InternalPrefix
	}
	// QueryCancel stops collecting the answers of a query. A QueryDone follows at once.
	QueryCancel struct {
		LTime lamport.Time
		ID    uint32
	}
	// Respond answers a received query, once. Fails with ErrAnswered or ErrDeadline. If the answer
	// is too large, the error contains the limit.
	Respond struct {
		LTime   lamport.Time
		ID      uint32
		Payload []byte
	}
	// LocalTags replaces the tags that query filters match. Fails with wire.ErrTagsTooLong. It does
	// not publish the tags: memberlist does (see wire.EncodeTags).
	LocalTags struct{ Tags map[string]string }
	// Restore advances the clocks past those of the previous run. Events and queries up to these
	// times are then ignored, except user events that History lacks. It must be the first input.
	Restore struct {
		Member, Event, Query lamport.Time
		History              event.History             // of the user events up to Event
		Joined               bool                      // Event is valid even if it is 0
		Left                 bool                      // the previous run ended with a leave
		Private              bool                      // Serf and version 0.1.0 do not write this snapshot
		EventBeforeLeave     lamport.Time              // Event, if the leave has cleared it
		Members              map[string]netip.AddrPort // the others that were alive or failed
	}
	// Replay requests the user events from before the first join.
	Replay struct{}
	// RestoreFailed lists a member of the previous run as failed, unless more is known about it. It
	// has no versions, and causes no event.
	RestoreFailed struct {
		Name  string
		Addr  netip.AddrPort
		Since time.Time
		Tags  map[string]string
	}
	// Withhold hides the members of the previous run from peers and from Recognize, until Recall or
	// Disown. The host may have moved to another cluster.
	Withhold struct {
		Members map[string]netip.AddrPort
		Stores  []string // IDs of the saved entries
	}
	// Recall ends Withhold: the host has not moved.
	Recall struct{ Members map[string]netip.AddrPort }
	// Disown forgets members of the previous run that were not seen in this one. It causes no event.
	Disown struct {
		Names   []string
		Members map[string]netip.AddrPort // all of that run
	}
	// Tick does the work that is due at this time.
	Tick struct{}
)

func (NodeJoin) isInput()      {}
func (NodeUpdate) isInput()    {}
func (NodeLeave) isInput()     {}
func (NameConflict) isInput()  {}
func (Probed) isInput()        {}
func (Receive) isInput()       {}
func (RemoteState) isInput()   {}
func (RemoteClocks) isInput()  {}
func (Joined) isInput()        {}
func (LeaveBegin) isInput()    {}
func (LeaveDone) isInput()     {}
func (Shutdown) isInput()      {}
func (ForceLeave) isInput()    {}
func (UserEvent) isInput()     {}
func (Query) isInput()         {}
func (QueryCancel) isInput()   {}
func (Respond) isInput()       {}
func (LocalTags) isInput()     {}
func (Restore) isInput()       {}
func (Replay) isInput()        {}
func (RestoreFailed) isInput() {}
func (Withhold) isInput()      {}
func (Recall) isInput()        {}
func (Disown) isInput()        {}
func (Tick) isInput()          {}
