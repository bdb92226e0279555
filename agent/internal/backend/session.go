package backend

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/backend/monitoring"
	"github.com/gossip/gossip/agent/internal/cluster/history"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/logs"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/internal/view"
)

// Session is the agent as one caller may use it. Each method checks the caller before it reads or
// changes anything, and otherwise returns an *access.DeniedError. Safe for concurrent use.
type Session struct {
	b      *Backend
	caller access.Caller
}

// As returns the operations for a caller.
func (b *Backend) As(caller access.Caller) Session { return Session{b, caller} }

// View returns all members with their services. Answers that are cached from it may be given only
// to callers for which it succeeds.
func (s Session) View() (*view.Store, error) {
	if err := access.Allow(s.caller, access.See, access.Members, ""); err != nil {
		return nil, err
	}
	return s.b.cfg.View, nil
}

// Stats returns the statistics of the agent.
func (s Session) Stats() (api.Stats, error) {
	if err := access.Allow(s.caller, access.See, access.Members, ""); err != nil {
		return nil, err
	}
	return s.b.stats(), nil
}

// Metrics adds the metrics of the agent to a page.
func (s Session) Metrics(p *monitoring.Page) error {
	if err := access.Allow(s.caller, access.See, access.Members, ""); err != nil {
		return err
	}
	s.b.collect(p)
	return nil
}

// Coordinate returns the network coordinate of a member.
func (s Session) Coordinate(node string) (api.CoordinateResponse, error) {
	if err := access.Allow(s.caller, access.See, access.Members, node); err != nil {
		return api.CoordinateResponse{}, err
	}
	return s.b.coordinate(node), nil
}

// Recent returns the latest changes of members.
func (s Session) Recent(since time.Time, limit int) ([]history.Change, error) {
	if err := access.Allow(s.caller, access.See, access.Members, ""); err != nil {
		return nil, err
	}
	return s.b.cfg.Cluster.History().Changes(since, limit), nil
}

// Why returns the history of a member.
func (s Session) Why(ctx context.Context, req api.WhyRequest) (api.WhyResponse, error) {
	if err := access.Allow(s.caller, access.See, access.Members, req.Node); err != nil {
		return api.WhyResponse{}, err
	}
	return s.b.why(ctx, req)
}

// Doctor tests the network to other members.
func (s Session) Doctor(ctx context.Context, req api.DoctorRequest) (api.DoctorResponse, error) {
	if err := access.Allow(s.caller, access.See, access.Members, req.Node); err != nil {
		return api.DoctorResponse{}, err
	}
	return s.b.doctor(ctx, req)
}

// Join contacts members, and returns how many were reached.
func (s Session) Join(ctx context.Context, addrs []string, replay bool) (int, error) {
	if err := access.Allow(s.caller, access.Change, access.Members, ""); err != nil {
		return 0, err
	}
	return s.b.join(ctx, addrs, replay)
}

// Leave withdraws the services of this agent and leaves the cluster.
func (s Session) Leave(ctx context.Context) error {
	if err := access.Allow(s.caller, access.Change, access.Members, s.b.cfg.Self); err != nil {
		return err
	}
	return s.b.leave(ctx)
}

// Reload reads the configuration again.
func (s Session) Reload(ctx context.Context, _ api.ReloadRequest) (api.ReloadResponse, error) {
	if err := access.Allow(s.caller, access.Change, access.Settings, ""); err != nil {
		return api.ReloadResponse{}, err
	}
	if s.b.cfg.Reload == nil {
		return api.ReloadResponse{}, errors.New("this agent is part of another program, which does not reload on request")
	}
	return s.b.cfg.Reload(ctx)
}

// ForceLeave marks a failed member as left.
func (s Session) ForceLeave(ctx context.Context, node string, prune bool) error {
	if err := access.Allow(s.caller, access.Change, access.Members, node); err != nil {
		return err
	}
	return s.b.cfg.Cluster.ForceLeave(ctx, node, prune)
}

// UpdateTags changes the tags of this agent.
func (s Session) UpdateTags(ctx context.Context, set map[string]string, del []string) error {
	if err := access.Allow(s.caller, access.Change, access.Tags, ""); err != nil {
		return err
	}
	return s.b.cfg.Cluster.UpdateTags(ctx, set, del)
}

// Keys carries out a key command on every member.
func (s Session) Keys(ctx context.Context, command, key string) (api.KeyResponse, error) {
	if err := access.Allow(s.caller, access.Change, access.Keys, ""); err != nil {
		return api.KeyResponse{}, err
	}
	return s.b.cfg.Cluster.Keys(ctx, command, key)
}

// CheckKey returns the members that a key command would lock out.
func (s Session) CheckKey(ctx context.Context, req api.CheckKeyRequest) (api.CheckKeyResponse, error) {
	if err := access.Allow(s.caller, access.See, access.Keys, ""); err != nil {
		return api.CheckKeyResponse{}, err
	}
	return s.b.cfg.Cluster.CheckKey(ctx, req)
}

// Log returns the lines of the log.
func (s Session) Log() (*logs.Ring, error) {
	if err := access.Allow(s.caller, access.See, access.Log, ""); err != nil {
		return nil, err
	}
	return s.b.cfg.Logs.Ring(), nil
}

// Subscribe returns the events from now on.
func (s Session) Subscribe() (*event.Cursor, error) {
	if err := access.Allow(s.caller, access.See, access.Events, ""); err != nil {
		return nil, err
	}
	return s.b.cfg.Events.Subscribe(), nil
}

// UserEvent sends a user event to all members.
func (s Session) UserEvent(name string, payload []byte, coalesce bool) error {
	if err := access.Allow(s.caller, access.Change, access.Events, name); err != nil {
		return err
	}
	return s.b.userEvent(name, payload, coalesce)
}

// FollowEvent is EventReceipts, and reports each change of a receipt.
func (s Session) FollowEvent(
	ctx context.Context, req api.EventReceiptsRequest, report func(api.EventReceipt),
) (api.EventReceiptsResponse, error) {
	if err := access.Allow(s.caller, access.Change, access.Events, req.Name); err != nil {
		return api.EventReceiptsResponse{}, err
	}
	return s.b.followEvent(ctx, req, report)
}

// EventReceipts sends a user event and collects the receipts of all live members.
func (s Session) EventReceipts(ctx context.Context, req api.EventReceiptsRequest) (api.EventReceiptsResponse, error) {
	if err := access.Allow(s.caller, access.Change, access.Events, req.Name); err != nil {
		return api.EventReceiptsResponse{}, err
	}
	return s.b.followEvent(ctx, req, func(api.EventReceipt) {})
}

// Query sends a query and returns its answers.
func (s Session) Query(ctx context.Context, req api.QueryRequest) (<-chan api.QueryRecord, error) {
	if err := access.Allow(s.caller, access.Change, access.Events, req.Name); err != nil {
		return nil, err
	}
	return s.b.query(ctx, req)
}

// Respond answers a query of Subscribe. q is nil if the client has named an unknown one.
func (s Session) Respond(q *event.Query, payload []byte) error {
	if err := access.Allow(s.caller, access.Change, access.Events, ""); err != nil {
		return err
	}
	return respond(q, payload)
}

// KVWrite changes entries, all or none.
func (s Session) KVWrite(ctx context.Context, req api.KVWriteRequest) (api.KVWriteResponse, error) {
	if len(req.Writes) == 0 {
		return api.KVWriteResponse{Entries: []api.Entry{}}, access.Allow(s.caller, access.Change, access.Entries, "")
	}
	for _, w := range req.Writes {
		if err := access.Allow(s.caller, access.Change, access.Entries, w.Key); err != nil {
			return api.KVWriteResponse{}, err
		}
	}
	if err := s.allowForce(req.Force); err != nil {
		return api.KVWriteResponse{}, err
	}
	return s.b.writeEntries(ctx, req)
}

// allowForce checks that a caller who writes despite a freeze could also end it.
func (s Session) allowForce(force bool) error {
	if !force {
		return nil
	}
	return access.Allow(s.caller, access.Change, access.Store, "")
}

// KVRoom checks whether writes would be accepted.
func (s Session) KVRoom(_ context.Context, req api.KVRoomRequest) (api.KVRoomResponse, error) {
	if err := access.Allow(s.caller, access.Change, access.Entries, ""); err != nil {
		return api.KVRoomResponse{}, err
	}
	if err := s.allowForce(req.Force); err != nil {
		return api.KVRoomResponse{}, err
	}
	return s.b.cfg.Entries.Room(req)
}

// KVList reads entries.
func (s Session) KVList(ctx context.Context, req api.KVListRequest) (api.KVListResponse, error) {
	if err := access.Allow(s.caller, access.See, access.Entries, req.Key); err != nil {
		return api.KVListResponse{}, err
	}
	return s.b.cfg.Entries.List(ctx, req)
}

// KVWatch waits for changes of entries.
func (s Session) KVWatch(ctx context.Context, req api.KVWatchRequest) (api.KVWatchResponse, error) {
	if err := access.Allow(s.caller, access.See, access.Entries, req.Prefix); err != nil {
		return api.KVWatchResponse{}, err
	}
	return s.b.cfg.Entries.Await(ctx, req)
}

// KVIndex returns the index of a key or a prefix, for blocking queries.
func (s Session) KVIndex(key string, prefix bool) (EntryIndex, error) {
	if err := access.Allow(s.caller, access.See, access.Entries, key); err != nil {
		return EntryIndex{}, err
	}
	return s.b.cfg.Entries.IndexOf(key, prefix), nil
}

// KVHistory returns the latest versions of an entry.
func (s Session) KVHistory(ctx context.Context, req api.KVHistoryRequest) (api.KVHistoryResponse, error) {
	if err := access.Allow(s.caller, access.See, access.Entries, req.Key); err != nil {
		return api.KVHistoryResponse{}, err
	}
	return s.b.cfg.Entries.History(ctx, req)
}

// KVStatus compares what the members have with what this agent has.
func (s Session) KVStatus(ctx context.Context, req api.KVStatusRequest) (api.KVStatusResponse, error) {
	if err := access.Allow(s.caller, access.See, access.Entries, req.Key); err != nil {
		return api.KVStatusResponse{}, err
	}
	return s.b.kvStatus(ctx, req)
}

// KVFreeze stops the writes of users on all agents, or allows them again.
func (s Session) KVFreeze(ctx context.Context, req api.KVFreezeRequest) (api.Done, error) {
	if err := access.Allow(s.caller, access.Change, access.Store, ""); err != nil {
		return api.Done{}, err
	}
	return s.b.cfg.Entries.Freeze(ctx, req)
}

// LocalServices returns the services of this agent as they were defined.
func (s Session) LocalServices() ([]LocalService, error) {
	if err := access.Allow(s.caller, access.See, access.Services, ""); err != nil {
		return nil, err
	}
	return s.b.cfg.Registry.Services(), nil
}

// LocalChecks returns the checks of this agent.
func (s Session) LocalChecks() ([]LocalCheck, error) {
	if err := access.Allow(s.caller, access.See, access.Checks, ""); err != nil {
		return nil, err
	}
	return s.b.cfg.Registry.Checks(), nil
}

// Services returns the services of this agent in the form of RPC.
func (s Session) Services(context.Context, api.ServicesRequest) (api.ServicesResponse, error) {
	if err := access.Allow(s.caller, access.See, access.Services, ""); err != nil {
		return api.ServicesResponse{}, err
	}
	return s.b.services(), nil
}

// Register adds a service, or replaces one with the same ID.
func (s Session) Register(d definition.Service, replaceChecks bool) error {
	if err := access.Allow(s.caller, access.Change, access.Services, d.ID); err != nil {
		return err
	}
	return s.b.register(d, replaceChecks)
}

// ServiceRegister is Register for a definition in JSON.
func (s Session) ServiceRegister(_ context.Context, req api.ServiceRegisterRequest) (api.ServiceRegisterResponse, error) {
	d, invalid := parseService(req.Definition)
	if err := cmp.Or(access.Allow(s.caller, access.Change, access.Services, d.ID), invalid); err != nil {
		return api.ServiceRegisterResponse{}, err
	}
	return api.ServiceRegisterResponse{ID: d.ID}, s.b.register(d, req.ReplaceChecks)
}

// ServiceDeregister deletes a service that was registered at run time.
func (s Session) ServiceDeregister(_ context.Context, req api.ServiceDeregisterRequest) (api.Done, error) {
	if err := access.Allow(s.caller, access.Change, access.Services, req.ID); err != nil {
		return api.Done{}, err
	}
	return api.Done{}, s.b.cfg.Registry.Deregister(req.ID)
}

// ServiceMaintenance takes a service out of traffic, or back.
func (s Session) ServiceMaintenance(_ context.Context, req api.ServiceMaintenanceRequest) (api.Done, error) {
	if err := access.Allow(s.caller, access.Change, access.Services, req.ID); err != nil {
		return api.Done{}, err
	}
	return s.b.serviceMaintenance(req)
}

// Undamp ends the damping of a member and of its services.
func (s Session) Undamp(ctx context.Context, req api.UndampRequest) (api.UndampResponse, error) {
	if err := access.Allow(s.caller, access.Change, access.Services, ""); err != nil {
		return api.UndampResponse{}, err
	}
	return s.b.undamp(ctx, req)
}

// RegisterCheck adds a check, or replaces one with the same ID.
func (s Session) RegisterCheck(c definition.Check) error {
	if err := access.Allow(s.caller, access.Change, access.Checks, c.ID); err != nil {
		return err
	}
	return s.b.registerCheck(c)
}

// DeregisterCheck deletes a check that was registered at run time.
func (s Session) DeregisterCheck(id string) error {
	if err := access.Allow(s.caller, access.Change, access.Checks, id); err != nil {
		return err
	}
	return s.b.cfg.Registry.DeregisterCheck(id)
}

// CheckUpdate sets the status of a check with a TTL.
func (s Session) CheckUpdate(_ context.Context, req api.CheckUpdateRequest) (api.Done, error) {
	if err := access.Allow(s.caller, access.Change, access.Checks, req.ID); err != nil {
		return api.Done{}, err
	}
	return api.Done{}, s.b.cfg.Registry.UpdateCheck(req.ID, req.Status, req.Output)
}
