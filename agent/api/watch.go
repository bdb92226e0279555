package api

import (
	"time"

	"github.com/gossip/gossip/agent/service"
)

// CommandWatch follows the members and their registered services. The answer has no body. A stream
// of WatchRecord follows, until CommandStop or the end of the connection.
//
// The agent keeps no queue. It compares the snapshot that the client has with the newest one, so a
// slow client gets merged changes.
const CommandWatch = "x-gossip-watch"

// StatWatch is a key in the section "gossip" of the Stats of agents that have CommandWatch. Check
// it first, because other agents close the connection on that command.
const StatWatch = "watch"

// WatchRequest selects the registered services of a watch. A watch always has all members, with
// their tags.
type WatchRequest struct {
	Services    []string // exact names
	AllServices bool
	// AnyCase compares Services without regard to case. Agents of 0.10.0 ignore it.
	AnyCase bool `codec:",omitempty"`
	// External also sends external nodes as members: see Member.External.
	External bool `codec:",omitempty"`
	// Export sends what another site copies: only the nodes that offer a service, the WAN addresses of
	// nodes and instances, WatchRecord.Details and WatchRecord.NodeChecks.
	Export bool `codec:",omitempty"`
	// Failover names services whose failover rules apply; it requires External. Nodes of other sites are
	// added as external ones, with Member.Site and the name NODE@SITE. Priorities are raised so that
	// [service.Select] gives traffic to the site that the rule selects. The local instances and those of
	// the next site are backups. A node that is no longer needed is listed as left for a while.
	Failover []string `codec:",omitempty"`
	// AllSites adds the sites after the next one to Failover, as backups in the order of the rule. It is for
	// clients that use only some instances of a service.
	AllSites bool `codec:",omitempty"`
	// Suspects asks for WatchRecord.Suspects. Agents of 0.10.0 ignore it.
	Suspects bool `codec:",omitempty"`
	// Heartbeat is the time without a record after which the agent sends one without changes. 0
	// means never. Values below MinHeartbeat count as that.
	Heartbeat time.Duration
}

// MinHeartbeat is the minimum of WatchRequest.Heartbeat.
const MinHeartbeat = 100 * time.Millisecond

// WatchRecord has the changes since the previous record of a watch. The client starts with no
// members, so the first changes are the full state. Revisions that change nothing for the client
// are skipped. A slow client gets the difference to the newest revision.
type WatchRecord struct {
	// Revision is that of the agent's view after the changes.
	Revision uint64
	// More means that the next record has further changes of this revision. Do not use the state
	// before a record without More.
	More bool `codec:",omitempty"`
	// Confidence is how reliable the revision is. Records with More do not have it.
	Confidence *Confidence `codec:",omitempty"`
	// Members are new, or their fields or instances have changed. Registered has only the new and
	// changed instances, which replace those of the same ID. All other fields are complete.
	Members []Member `codec:",omitempty"`
	// Deregistered has the IDs of instances that are gone, by the name of one of Members.
	Deregistered map[string][]string `codec:",omitempty"`
	// Removed has the names of members that are gone, with their instances.
	Removed []string `codec:",omitempty"`
	// Suspects are the sorted names of all members that are alive, but have not answered a probe.
	// Each of them either refutes that, or is marked as failed. Records with More do not have them.
	Suspects []string `codec:",omitempty"`
	// Details has an element for each of Registered, by the name of one of Members. It is sent only
	// for WatchRequest.Export.
	Details map[string][]InstanceDetail `codec:",omitempty"`
	// NodeChecks has the checks of those of Members that have any. It is sent only for WatchRequest.Export.
	NodeChecks map[string]NodeChecks `codec:",omitempty"`
}

// NodeChecks has the checks, the maintenance and the drain of a node, as an instance without an ID.
type NodeChecks struct {
	Instance service.Instance
	Details  InstanceDetail
}

// InstanceDetail has the fields of an instance that Member.Registered leaves out.
type InstanceDetail struct {
	Detail  *service.Detail  `codec:",omitempty"`
	Results *service.Results `codec:",omitempty"`
}
