package backend

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/backend/monitoring"
	"github.com/gossip/gossip/agent/internal/cluster/history"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/logs"
	"github.com/gossip/gossip/agent/internal/view"
)

// Session is the agent as one caller may use it. Each method checks the caller before it reads or
// changes anything, and otherwise returns an *access.DeniedError. Answers have only what the caller
// may read. Changes and refusals are logged. Safe for concurrent use.
type Session struct {
	b      *Backend
	caller access.Caller
}

// As returns the operations for a caller.
func (b *Backend) As(caller access.Caller) Session { return Session{b, caller} }

// View returns all members, with the services that the caller may read. Answers that are cached
// from it may be given only to callers with the same scope.
func (s Session) View() (*view.Store, error) {
	if err := s.allow(access.See, access.Members, ""); err != nil {
		return nil, err
	}
	return s.view(), nil
}

// Stats returns the statistics of the agent.
func (s Session) Stats() (api.Stats, error) {
	if err := s.allow(access.See, access.Members, ""); err != nil {
		return nil, err
	}
	return s.visibleStats(s.b.stats()), nil
}

// Metrics adds the metrics of the agent to a page.
func (s Session) Metrics(p *monitoring.Page) error {
	if err := s.allow(access.See, access.Members, ""); err != nil {
		return err
	}
	s.collect(p)
	return nil
}

// Coordinate returns the network coordinate of a member.
func (s Session) Coordinate(node string) (api.CoordinateResponse, error) {
	if err := s.allow(access.See, access.Members, node); err != nil {
		return api.CoordinateResponse{}, err
	}
	return s.b.coordinate(node), nil
}

// Recent returns the latest changes of members.
func (s Session) Recent(since time.Time, limit int) ([]history.Change, error) {
	if err := s.allow(access.See, access.Members, ""); err != nil {
		return nil, err
	}
	changes := s.b.cfg.Cluster.History().Changes(since, limit)
	for i := range changes {
		s.hideTags(&changes[i].WhyEntry)
	}
	return changes, nil
}

// Why returns the history of a member.
func (s Session) Why(ctx context.Context, req api.WhyRequest) (api.WhyResponse, error) {
	if err := s.allow(access.See, access.Members, req.Node); err != nil {
		return api.WhyResponse{}, err
	}
	resp, err := s.b.why(ctx, s.view().Load(), req)
	for i := range resp.Entries {
		s.hideTags(&resp.Entries[i])
	}
	if resp.Status == api.StatusAlive {
		resp.Services = s.withOutputs(ctx, req.Node, resp.Services)
	}
	return resp, err
}

// hideTags removes a text that may name tags, unless the caller may read all services.
func (s Session) hideTags(e *api.WhyEntry) {
	if (e.Kind == history.Update || e.Kind == history.Join) && !s.seesService("") {
		e.Text = ""
	}
}

// Doctor tests the network to other members.
func (s Session) Doctor(ctx context.Context, req api.DoctorRequest) (api.DoctorResponse, error) {
	if err := s.allow(access.See, access.Diagnoses, ""); err != nil {
		return api.DoctorResponse{}, err
	}
	return s.b.doctor(ctx, req, s.sees(access.Values, ""))
}

// Join contacts members, and returns how many were reached.
func (s Session) Join(ctx context.Context, req api.JoinRequest) (api.JoinResponse, error) {
	if err := s.allow(access.Change, access.Members, ""); err != nil {
		return api.JoinResponse{}, err
	}
	resp, err := s.b.join(ctx, req)
	return resp, s.logChange("join", err, req.Existing...)
}

// Leave withdraws the services of this agent and leaves the cluster.
func (s Session) Leave(ctx context.Context) error {
	if err := s.allow(access.Change, access.Members, s.b.cfg.Self); err != nil {
		return err
	}
	errUnsaved := s.b.cfg.Identity.Leaving() // a host with a broken disk must still be able to leave
	errLeave := s.b.leave(ctx)
	return s.logChange("leave", errors.Join(errLeave, errUnsaved))
}

// LeaveToStop is Leave for the program of the agent, which leaves at each stop. Unlike Leave, it
// does not record that the operator has taken the host out of its cluster.
func (s Session) LeaveToStop(ctx context.Context) error {
	if err := s.allow(access.Change, access.Members, s.b.cfg.Self); err != nil {
		return err
	}
	return s.logChange("leave", s.b.leave(ctx))
}

// Reload reads the configuration again.
func (s Session) Reload(ctx context.Context, _ api.ReloadRequest) (api.ReloadResponse, error) {
	if err := s.allow(access.Change, access.Settings, ""); err != nil {
		return api.ReloadResponse{}, err
	}
	if s.b.cfg.Reload == nil {
		return api.ReloadResponse{}, errors.New("this agent is part of another program, which does not reload on request")
	}
	resp, err := s.b.cfg.Reload(ctx)
	resp.Restart = s.b.WithKeyring(resp.Restart)
	return resp, s.logChange("reload", err)
}

// ForceLeave marks a failed member as left.
func (s Session) ForceLeave(ctx context.Context, node string, prune bool) error {
	if err := s.allow(access.Change, access.Members, node); err != nil {
		return err
	}
	err := s.b.cfg.Cluster.ForceLeave(ctx, node, prune)
	if err == nil {
		_, err = s.b.cfg.Balancers.Forget(node)
	}
	return s.logChange("force-leave", err, node)
}

// UpdateTags changes the tags of this agent.
func (s Session) UpdateTags(_ context.Context, set map[string]string, del []string) error {
	if err := s.allow(access.Change, access.Tags, ""); err != nil {
		return err
	}
	err := s.b.cfg.Cluster.Tags().Update(set, del)
	names := append(slices.Sorted(maps.Keys(set)), del...)
	return s.logChange("tags", err, names...)
}

// Keys carries out a key command on every member.
func (s Session) Keys(ctx context.Context, command, key string) (api.KeyResponse, error) {
	if err := s.allow(access.Change, access.Keys, ""); err != nil {
		return api.KeyResponse{}, err
	}
	resp, err := s.b.cfg.Cluster.Keys().Command(ctx, command, key)
	if command == api.CommandListKeys {
		return resp, err
	}
	return resp, s.logChange(command, err)
}

// CheckKey returns the members that a key command would lock out.
func (s Session) CheckKey(ctx context.Context, req api.CheckKeyRequest) (api.CheckKeyResponse, error) {
	if err := s.allow(access.See, access.Keys, ""); err != nil {
		return api.CheckKeyResponse{}, err
	}
	return s.b.cfg.Cluster.Keys().CheckKey(ctx, req)
}

// Log returns the lines of the log.
func (s Session) Log() (*logs.Ring, error) {
	if err := s.allow(access.See, access.Log, ""); err != nil {
		return nil, err
	}
	return s.b.cfg.Logs.Ring(), nil
}

// Subscribe returns the events from now on.
func (s Session) Subscribe() (*event.Cursor, error) {
	if err := s.allow(access.See, access.Members, ""); err != nil {
		return nil, err
	}
	cursor := s.b.cfg.Events.Subscribe()
	if s.caller.Scope != nil || !s.sees(access.Events, "") {
		cursor.Filter = s.visibleEvent
	}
	return cursor, nil
}

// UserEvent sends a user event to all members.
func (s Session) UserEvent(name string, payload []byte, coalesce bool) error {
	if err := s.allow(access.Change, access.Events, name); err != nil {
		return err
	}
	err := s.b.userEvent(name, payload, coalesce)
	return s.logChange("event", err, name)
}

// FollowEvent is EventReceipts, and reports each change of a receipt.
func (s Session) FollowEvent(
	ctx context.Context, req api.EventReceiptsRequest, report func(api.EventReceipt),
) (api.EventReceiptsResponse, error) {
	if err := s.allow(access.Change, access.Events, req.Name); err != nil {
		return api.EventReceiptsResponse{}, err
	}
	audit := func(err error) { _ = s.logChange("event", err, req.Name) }
	return s.b.followEvent(ctx, req, audit, report)
}

// EventReceipts sends a user event and collects the receipts of all live members.
func (s Session) EventReceipts(ctx context.Context, req api.EventReceiptsRequest) (api.EventReceiptsResponse, error) {
	return s.FollowEvent(ctx, req, func(api.EventReceipt) {})
}

// Query sends a query and returns its answers.
func (s Session) Query(ctx context.Context, req api.QueryRequest) (<-chan api.QueryRecord, error) {
	if err := s.allow(access.Change, access.Events, req.Name); err != nil {
		return nil, err
	}
	records, err := s.b.query(ctx, req)
	return records, s.logChange("query", err, req.Name)
}

// Respond answers a query of Subscribe. q is nil if the client has named an unknown one.
func (s Session) Respond(q *event.Query, payload []byte) error {
	if q == nil {
		if err := s.allowSome(access.Change, access.Events, ""); err != nil {
			return err
		}
		return api.ErrNoSuchQuery
	}
	if err := s.allow(access.Change, access.Events, q.Name); err != nil {
		return err
	}
	return s.logChange("respond", q.Respond(payload), q.Name)
}
