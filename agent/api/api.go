// Package api has the requests, responses and records of the RPC protocol, which is Serf's (Serf
// reference section 4). Besides the standard library it imports only package service, so that
// clients depend on nothing else.
//
// Each struct is sent as a msgpack map whose keys are the Go field names.
package api

import (
	"maps"
	"net"
	"reflect"
	"regexp"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/service"
)

// Version is the only version of the RPC protocol.
const Version = 1

// DefaultAddr is the default address of an agent's RPC.
const DefaultAddr = "127.0.0.1:7373"

// The commands of Serf reference 4.3.
const (
	CommandHandshake       = "handshake"
	CommandAuth            = "auth"
	CommandEvent           = "event"
	CommandForceLeave      = "force-leave"
	CommandJoin            = "join"
	CommandMembers         = "members"
	CommandMembersFiltered = "members-filtered"
	CommandTags            = "tags"
	CommandStream          = "stream"
	CommandMonitor         = "monitor"
	CommandStop            = "stop"
	CommandLeave           = "leave"
	CommandQuery           = "query"
	CommandRespond         = "respond"
	CommandInstallKey      = "install-key"
	CommandUseKey          = "use-key"
	CommandRemoveKey       = "remove-key"
	CommandListKeys        = "list-keys"
	CommandStats           = "stats"
	CommandGetCoordinate   = "get-coordinate"
)

// RequestHeader precedes every request.
type RequestHeader struct {
	Command string
	Seq     uint64 // chosen by the client, and returned in the response
}

// ResponseHeader precedes every response and every record of a stream.
type ResponseHeader struct {
	Seq   uint64
	Error string // empty on success
	// Detail explains an Error whose text clients compare. Serf ignores it.
	Detail string `codec:",omitempty"`
}

// HandshakeRequest must be the first request of a connection.
type HandshakeRequest struct{ Version int32 }

// AuthRequest has the agent's rpc_auth token.
type AuthRequest struct{ AuthKey string }

// EventRequest sends a user event.
type EventRequest struct {
	Name     string
	Payload  []byte
	Coalesce bool
}

// ForceLeaveRequest changes the status of a failed member to left. With Prune, the member is also
// removed at once.
type ForceLeaveRequest struct {
	Node  string
	Prune bool
}

// JoinRequest makes the agent join other members. With Replay, past user events are delivered.
type JoinRequest struct {
	Existing []string
	Replay   bool
	// Force also joins members of another cluster, whose entries can then merge with those of the agent.
	Force bool `codec:",omitempty"`
}

// JoinResponse has the number of addresses that were reached. It follows the header even on error.
type JoinResponse struct {
	Num int32
	// Entries reports that the join has merged or replaced a store of entries, or has left two.
	Entries string `json:",omitempty"`
}

// MembersFilteredRequest selects members. Each text is a regular expression for the whole value;
// an empty one selects all.
type MembersFilteredRequest struct {
	Tags   map[string]string
	Status string
	Name   string
	// NoServices leaves out Member.Registered.
	NoServices bool `codec:",omitempty"`
	// Service lists only the nodes that offer this service (see [service.Query]), and leaves their
	// other services out of Member.Registered. Serf agents and those of 0.10.0 ignore it.
	Service string `codec:",omitempty"`
	// External also lists external nodes: see Member.External.
	External bool `codec:",omitempty"`
	// Datacenter lists the nodes of another site. Check StatSites first.
	Datacenter string `codec:",omitempty"`
	// Failover is as in WatchRequest. It cannot be combined with Datacenter.
	Failover []string `codec:",omitempty"`
}

// StatsScope is a section of the Stats for a token with a scope. For each of "keys", "services" and
// "events" that the scope limits, it has a text with the names that the token may read.
const StatsScope = "scope"

// StatReady is a key in the section "view" of the Stats: "true" or "false", as /readyz answers.
const StatReady = "ready"

// StatAlone is a key in the section "gossip" of the Stats. It is "true" if the agent knows no other
// member in any status, and has neither seeds nor an invitation. Such an agent is a ready cluster of
// one, but may be meant to join another.
const StatAlone = "alone"

// StatsWaits is the section of the Stats that has the reason for each wait, while StatReady is "false".
const StatsWaits = "waits"

// MembersResponse lists members.
type MembersResponse struct {
	// Confidence is how reliable the list is. Serf agents do not report it.
	Confidence *Confidence `codec:",omitempty"`
	Members    []Member
}

// Confidence is how reliable an agent's view of the members is.
type Confidence struct {
	// Evidence explains in words why the agent is isolated or not synced. It may be empty.
	Evidence string
	// Isolated means that this agent has probably lost its connection to the cluster, and that the
	// other members have not failed.
	Isolated bool
	// Measured means that the agent decides by probes which instances of lost members it holds. While
	// it is isolated, a reader should follow Member.Held and Member.Down, and hold nothing itself.
	Measured bool `codec:",omitempty" json:",omitempty"`
	// Site names the other site whose copy the list is. Isolated then means SiteStale, and a list that
	// is not Synced means SiteDown.
	Site string `codec:",omitempty" json:",omitempty"`
	// Synced is false while the agent has not reached its cluster since it started, though it was
	// asked to join one or had peers before. It is also false until the agent has fetched the entries
	// and services of the cluster. Then the list is incomplete.
	Synced bool
	// VisibleShare is the share of members alive now among those alive in the last ten minutes. It
	// is above 0 and at most 1. This agent counts, members that left do not.
	VisibleShare float64
}

// Distrust returns why members may be missing in the list, as a clause such as "the agent appears
// isolated: ...". It is empty if the list is reliable, and for a nil Confidence, which Serf agents
// have.
func (c *Confidence) Distrust() string {
	switch {
	case c == nil:
		return ""
	case c.Site != "" && (!c.Synced || c.Isolated):
		return "the site " + c.Site + " is unreachable: " + c.Evidence
	case !c.Synced && c.Evidence != "":
		return "the agent has not joined its cluster yet: " + c.Evidence
	case !c.Synced:
		return "the agent has not joined its cluster yet"
	case c.Isolated:
		return "the agent appears isolated: " + c.Evidence
	default:
		return ""
	}
}

// Values of Member.Status.
const (
	StatusAlive   = "alive"
	StatusLeaving = "leaving"
	StatusLeft    = "left"
	StatusFailed  = "failed"
)

// Member is a member in the form of RPC.
type Member struct {
	Name        string
	Addr        net.IP // 4 or 16 bytes; an IPv4 address may come in its 16-byte form
	Port        uint16
	Tags        map[string]string
	Status      string // one of the Status constants, or "none"
	ProtocolMin uint8
	ProtocolMax uint8
	ProtocolCur uint8
	DelegateMin uint8
	DelegateMax uint8
	DelegateCur uint8

	// Serf agents do not send the following fields, and gossip agents only if they have a value.

	// Registered are the services that the member's agent has registered. Use Instances.
	Registered []service.Instance `codec:",omitempty"`
	// Damped members are alive but flapping. Steady members are preferred until Until.
	Damped bool `codec:",omitempty"`
	// Note explains the status or the damping.
	Note string `codec:",omitempty"`
	// Since is when the agent observed the status, or when the damping began. Until is when the
	// damping will end. Both are in Unix seconds by the agent's clock, or 0 if unknown.
	Since uint64 `codec:",omitempty"`
	Until uint64 `codec:",omitempty"`
	// Held members are marked as failed, but their instances may still work. These keep their
	// traffic, at most until Until.
	Held bool `codec:",omitempty"`
	// Down are the IDs of the instances of a held member that are not held.
	Down []string `codec:",omitempty" json:",omitempty"`
	// External means that this is no member, but the host of external services. Only requests that ask
	// for such nodes get them. It is alive until it is deregistered, and has left then. If its address is
	// a host name, Addr is empty, and each instance has an address.
	External bool `codec:",omitempty"`
	// HostName is the address of an external node whose Addr is empty.
	HostName string `codec:",omitempty" json:",omitempty"`
	// Site is the other site of a node that WatchRequest.Failover has added.
	Site string `codec:",omitempty" json:",omitempty"`
}

// Instances returns all services that the member offers: registered ones and those of its tags. The
// error names tags that cannot be read; the other instances are returned nevertheless.
func (m *Member) Instances() ([]service.Instance, error) {
	return service.Instances(m.Tags, m.Registered)
}

// Equal reports whether all fields are equal.
func (m *Member) Equal(o *Member) bool {
	if m.Name != o.Name || !m.Addr.Equal(o.Addr) || m.Port != o.Port {
		return false
	}
	if m.External != o.External || m.HostName != o.HostName || m.Site != o.Site {
		return false
	}

	if m.ProtocolMin != o.ProtocolMin || m.ProtocolMax != o.ProtocolMax || m.ProtocolCur != o.ProtocolCur {
		return false
	}
	if m.DelegateMin != o.DelegateMin || m.DelegateMax != o.DelegateMax || m.DelegateCur != o.DelegateCur {
		return false
	}

	if m.Status != o.Status || m.Damped != o.Damped || m.Held != o.Held {
		return false
	}
	if m.Note != o.Note || m.Since != o.Since || m.Until != o.Until {
		return false
	}

	return slices.Equal(m.Down, o.Down) && equalTags(m.Tags, o.Tags) && equalInstances(m.Registered, o.Registered)
}

// equalTags compares tags. It is quick if two views of a watch share the map.
func equalTags(a, b map[string]string) bool {
	return reflect.ValueOf(a).Pointer() == reflect.ValueOf(b).Pointer() || maps.Equal(a, b)
}

// equalInstances compares instances. It is quick if two views of a watch share the slice.
func equalInstances(a, b []service.Instance) bool {
	if len(a) != len(b) {
		return false
	}
	if len(a) == 0 || &a[0] == &b[0] {
		return true
	}
	return slices.EqualFunc(a, b, service.Instance.Equal)
}

// TagsRequest changes the agent's own tags. Deletions come first.
type TagsRequest struct {
	Tags       map[string]string
	DeleteTags []string
}

// StreamRequest subscribes to events. Type is a filter as in Serf reference 3.3; "" and "*" select all.
type StreamRequest struct{ Type string }

// MonitorRequest subscribes to the agent's log, from LogLevel on.
type MonitorRequest struct{ LogLevel string }

// StopRequest ends the stream or monitor that was started by the request numbered Stop.
type StopRequest struct{ Stop uint64 }

// QueryRequest sends a query to the members.
type QueryRequest struct {
	FilterNodes []string
	FilterTags  map[string]string
	RequestAck  bool
	RelayFactor uint8
	Timeout     time.Duration // 0 means the agent's default
	Name        string
	Payload     []byte
	// Reasons asks for a record of type QueryRecordSilent for each live member that the filters
	// select and that has not responded. Serf agents ignore it.
	Reasons bool `codec:",omitempty"`
}

// Selects reports whether a member passes the filters (Serf reference 1.6). An expression for a tag
// may match any part of the value, and a missing tag is empty.
func (r *QueryRequest) Selects(name string, tags map[string]string) bool {
	if len(r.FilterNodes) > 0 && !slices.Contains(r.FilterNodes, name) {
		return false
	}
	for tag, expr := range r.FilterTags {
		if ok, _ := regexp.MatchString(expr, tags[tag]); !ok { // an invalid one matches nothing
			return false
		}
	}
	return true
}

// RespondRequest answers a query that arrived with this ID on a stream of the same connection.
type RespondRequest struct {
	ID      uint64
	Payload []byte
}

// KeyRequest has a gossip key in standard base64.
type KeyRequest struct{ Key string }

// KeyResponse has the results of a key request on all members. It follows the header even on error.
type KeyResponse struct {
	Messages map[string]string // by node name
	Keys     map[string]int    // base64 key to the number of nodes that have it
	NumNodes int
	NumErr   int
	NumResp  int
	// PrimaryKeys has the number of members that encrypt with each key, in responses to list-keys.
	// Serf agents do not send it.
	PrimaryKeys map[string]int `codec:",omitempty"`
}

// CoordinateRequest requests the network coordinate of Node.
type CoordinateRequest struct{ Node string }

// Coordinate is a Vivaldi network coordinate in seconds (Serf reference 2.12).
type Coordinate struct {
	Vec        []float64
	Error      float64
	Adjustment float64
	Height     float64
}

// CoordinateResponse holds the coordinate if Ok.
type CoordinateResponse struct {
	Coord Coordinate
	Ok    bool
}

// Event is a record of an event stream: a *MemberEventRecord, *UserEventRecord, *QueryEventRecord
// or, if the stream was requested with FilterRevision, *RevisionRecord. Ignore unknown types: later
// versions may add some.
type Event interface {
	// EventType is the record's Event field: "member-join", "user", "query", ...
	EventType() string
}

// MemberEventRecord is a stream record for a member event.
type MemberEventRecord struct {
	Event   string
	Members []Member
}

// UserEventRecord is a stream record for a user event.
type UserEventRecord struct {
	Event    string
	LTime    uint64
	Name     string
	Payload  []byte
	Coalesce bool
}

// QueryEventRecord is a stream record for a query. Answer it with RespondRequest.
type QueryEventRecord struct {
	Event   string
	ID      uint64
	LTime   uint64
	Name    string
	Payload []byte
}

// FilterRevision is a stream filter for a RevisionRecord after each change of the agent's member
// list. Serf rejects it with ErrInvalidFilter.
const FilterRevision = "x-gossip-revision"

// RevisionRecord has the revision of the agent's member list after a change; its Event is
// FilterRevision. A slow reader gets only the newest revision.
type RevisionRecord struct {
	Event    string
	Revision uint64
}

// EventType returns r.Event.
func (r *MemberEventRecord) EventType() string { return r.Event }

// EventType returns r.Event.
func (r *UserEventRecord) EventType() string { return r.Event }

// EventType returns r.Event.
func (r *QueryEventRecord) EventType() string { return r.Event }

// EventType returns r.Event.
func (r *RevisionRecord) EventType() string { return r.Event }

// LogRecord is a monitor record: one line of the agent's log.
type LogRecord struct{ Log string }

// The types of QueryRecord.
const (
	QueryRecordAck      = "ack"
	QueryRecordResponse = "response"
	QueryRecordDone     = "done"
	// QueryRecordSilent has as its payload why a member has not responded, in words. These records
	// come after the timeout, and only with QueryRequest.Reasons.
	QueryRecordSilent = "x-gossip-silent"
)

// QueryRecord is a record of a running query.
type QueryRecord struct {
	Type    string
	From    string
	Payload []byte
	// Outcome is the result of the member's handlers, in a record of type QueryRecordSilent. It is
	// empty if the member has no handler, does not answer, or has not finished.
	Outcome QueryOutcome `codec:",omitempty" json:",omitempty"`
}

// QueryOutcome is the result of the handlers of a member that has not responded to a query.
type QueryOutcome string

// The values of QueryOutcome.
const (
	QuerySucceeded  QueryOutcome = "succeeded"  // at least one handler has succeeded
	QueryFailed     QueryOutcome = "failed"     // a handler has failed or was dropped, and none has succeeded
	QueryUnreported QueryOutcome = "unreported" // the member runs Serf, which reports no results
)

// Stats are the agent's statistics by section and key.
type Stats map[string]map[string]string
