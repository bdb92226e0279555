package node

import (
	"context"
	"errors"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/backend"
	"github.com/gossip/gossip/agent/internal/update"
	"github.com/gossip/gossip/agent/internal/view"
)

// session returns the operations for the program that embeds the agent. It may do everything.
func (a *Agent) session() backend.Session {
	return a.backend.As(access.Caller{Name: "embedding program", Level: access.Operate})
}

// Join contacts the members at addrs (host, host:port or nodename/host:port) and returns how many
// were reached. It returns an error if none was. With replay, user events that the members remember
// are delivered. After a restart, events since the stop are always delivered: the snapshot knows
// which are new. An empty list is no error. Join waits up to two seconds for the entries and
// services of the cluster; Confidence reports whether they have arrived. An address of another
// cluster with its own entries is an error: see api.JoinRequest.Force.
func (a *Agent) Join(ctx context.Context, addrs []string, replay bool) (int, error) {
	resp, err := a.session().Join(ctx, api.JoinRequest{Existing: addrs, Replay: replay})
	return int(resp.Num), err
}

// HasSnapshot reports whether the agent saves its peers, to find its cluster after a restart.
func (a *Agent) HasSnapshot() bool {
	return a.cluster.HasSnapshot()
}

// Confidence returns how reliable the view of this agent is now.
func (a *Agent) Confidence() api.Confidence {
	return a.View().Confidence().Confidence
}

// UpdateTags changes the tags of this agent and announces them. Tags are deleted first, then set.
// Nothing changes if the tags are too long (512 bytes encoded) or the tags file cannot be written.
// If data_dir cannot be written, the change takes effect, and the error says that it is not saved.
// It waits until the change is being sent, at most the broadcast timeout.
func (a *Agent) UpdateTags(ctx context.Context, set map[string]string, del []string) error {
	return a.session().UpdateTags(ctx, set, del)
}

// Tags returns the tags of this agent. They must not be modified.
func (a *Agent) Tags() map[string]string {
	return a.cluster.Tags().Current()
}

// Keys carries out a key command on every member: api.CommandInstallKey, CommandUseKey,
// CommandRemoveKey or, without a key, CommandListKeys. It ends when every live member has answered, or
// after a time limit of at least 10 seconds. The response is complete even with an error.
func (a *Agent) Keys(ctx context.Context, command, key string) (api.KeyResponse, error) {
	return a.session().Keys(ctx, command, key)
}

// CheckKey returns the members that a key command would lock out of the cluster. See
// api.CheckKeyResponse. Members that do not answer are asked twice, because the network may lose an
// answer.
func (a *Agent) CheckKey(ctx context.Context, req api.CheckKeyRequest) (resp api.CheckKeyResponse, err error) {
	return a.session().CheckKey(ctx, req)
}

// Coordinate returns the network coordinate of a member. It is false if coordinates are disabled or
// the member has none.
func (a *Agent) Coordinate(node string) (api.Coordinate, bool) {
	return a.cluster.Coordinate(node)
}

// View returns the store of the newest snapshot of the members.
func (a *Agent) View() *view.Store {
	return a.cluster.View()
}

// UserEvent sends a user event to all members, this one included. With coalesce, receivers merge
// equal events, and skip this one after a newer event of its name. Name and payload together are
// limited (user_event_size_limit).
func (a *Agent) UserEvent(name string, payload []byte, coalesce bool) error {
	return a.session().UserEvent(name, payload, coalesce)
}

// ForceLeave marks a failed member as left, and with prune forgets it immediately. It waits until
// the message is being sent, at most the broadcast timeout.
func (a *Agent) ForceLeave(ctx context.Context, node string, prune bool) error {
	return a.session().ForceLeave(ctx, node, prune)
}

// Query sends a query and returns the answers of the members. The last record has type done. The
// query ends with ctx.
func (a *Agent) Query(ctx context.Context, req api.QueryRequest) (<-chan api.QueryRecord, error) {
	return a.session().Query(ctx, req)
}

// KVWrite changes entries and sends the changes to the other members. It waits until they are saved
// on this host, and until another member has them; see api.KVWriteResponse.Err.
func (a *Agent) KVWrite(ctx context.Context, req api.KVWriteRequest) (api.KVWriteResponse, error) {
	return a.session().KVWrite(ctx, req)
}

// KVList reads entries.
func (a *Agent) KVList(ctx context.Context, req api.KVListRequest) (api.KVListResponse, error) {
	return a.session().KVList(ctx, req)
}

// KVWatch waits for changes.
func (a *Agent) KVWatch(ctx context.Context, req api.KVWatchRequest) (api.KVWatchResponse, error) {
	return a.session().KVWatch(ctx, req)
}

// KVHistory returns the latest versions of an entry.
func (a *Agent) KVHistory(ctx context.Context, req api.KVHistoryRequest) (api.KVHistoryResponse, error) {
	return a.session().KVHistory(ctx, req)
}

// KVFreeze stops the writes of users on all agents, or allows them again.
func (a *Agent) KVFreeze(ctx context.Context, req api.KVFreezeRequest) (api.Done, error) {
	return a.session().KVFreeze(ctx, req)
}

// KVStatus compares what the members have with what this agent has.
func (a *Agent) KVStatus(ctx context.Context, req api.KVStatusRequest) (api.KVStatusResponse, error) {
	return a.session().KVStatus(ctx, req)
}

// EventReceipts sends a user event and collects the receipts of all live members, until all are
// final or the time limit is over. An error means that the event was not sent.
func (a *Agent) EventReceipts(ctx context.Context, req api.EventReceiptsRequest) (api.EventReceiptsResponse, error) {
	return a.session().EventReceipts(ctx, req)
}

// FollowEvent is EventReceipts, and reports the receipt of each member whenever its status changes.
// Several goroutines call report.
func (a *Agent) FollowEvent(
	ctx context.Context, req api.EventReceiptsRequest, report func(api.EventReceipt),
) (api.EventReceiptsResponse, error) {
	return a.session().FollowEvent(ctx, req, report)
}

// Why returns the history of a member from this agent, or from all gossip agents.
func (a *Agent) Why(ctx context.Context, req api.WhyRequest) (api.WhyResponse, error) {
	return a.session().Why(ctx, req)
}

// Doctor tests the network between this agent and other members. It returns
// peer.ErrUnknownMember for an unknown name.
func (a *Agent) Doctor(ctx context.Context, req api.DoctorRequest) (api.DoctorResponse, error) {
	return a.session().Doctor(ctx, req)
}

// Stats returns the statistics of the agent by section and key: those of Serf (Serf reference 4.6),
// and additional ones under "gossip", "view" and "dns".
func (a *Agent) Stats() api.Stats {
	stats, _ := a.session().Stats() // fails only for a lower level
	return stats
}

// Services returns the services of this agent.
func (a *Agent) Services(ctx context.Context, req api.ServicesRequest) (api.ServicesResponse, error) {
	return a.session().Services(ctx, req)
}

// ServiceRegister adds a service, or replaces one with the same ID.
func (a *Agent) ServiceRegister(ctx context.Context, req api.ServiceRegisterRequest) (api.ServiceRegisterResponse, error) {
	return a.session().ServiceRegister(ctx, req)
}

// ServiceDeregister deletes a service that was registered at run time.
func (a *Agent) ServiceDeregister(ctx context.Context, req api.ServiceDeregisterRequest) (api.Done, error) {
	return a.session().ServiceDeregister(ctx, req)
}

// ServiceMaintenance takes a service out of traffic, or back.
func (a *Agent) ServiceMaintenance(ctx context.Context, req api.ServiceMaintenanceRequest) (api.Done, error) {
	return a.session().ServiceMaintenance(ctx, req)
}

// CheckUpdate sets the status of a check with a TTL.
func (a *Agent) CheckUpdate(ctx context.Context, req api.CheckUpdateRequest) (api.Done, error) {
	return a.session().CheckUpdate(ctx, req)
}

// PreStop drains this host before it shuts down, as 'gossip service pre-stop' does. The drain lasts
// until Stop. Warnings, such as about an instance that has no replacement, go to the log.
func (a *Agent) PreStop(ctx context.Context) error {
	drain, err := a.session().ServiceUpdate(api.ServiceUpdateRequest{Action: update.ActionPreStop})
	if err != nil {
		return err
	}

	drain(ctx, func(r api.ServiceUpdateRecord) {
		switch r.Step {
		case api.UpdateWarning:
			a.log.Warn(r.Text)
		case api.UpdateFailed:
			err = errors.New(r.Text)
		}
	})
	return err
}

// Leave announces that this member leaves and waits for the message to spread: about a second, or
// up to twice the broadcast timeout more if no member receives it. The agent runs until Stop.
// Leaving twice is no error.
func (a *Agent) Leave(ctx context.Context) error {
	return a.session().LeaveToStop(ctx)
}
