package rpc

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/frame"
	"github.com/gossip/gossip/agent/internal/logs"
	"github.com/gossip/gossip/agent/internal/sites"
	"github.com/gossip/gossip/agent/internal/view"
)

// Backend is a caller's session. Its methods are called from many goroutines at a time. The client
// gets the text of their errors, so Serf's texts must come from here. If the context ends, the client
// has disconnected or the server closes.
type Backend interface {
	// View returns the store of the members.
	View() (*view.Store, error)
	SiteView(datacenter string) (*view.Store, error)
	FailoverView(services []string, allSites bool) (_ *view.Store, refresh func() sites.Changes, _ error)
	SeeServices(names ...string) error
	SeeSiteServices(datacenter string, names ...string) error
	SeeEvents(name string) error
	Subscribe() (*event.Cursor, error)
	Log() (*logs.Ring, error)
	Respond(q *event.Query, payload []byte) error
	// Join returns how many of the addresses were reached, also with an error.
	Join(context.Context, api.JoinRequest) (api.JoinResponse, error)
	// Leave leaves the cluster. It does not stop the agent: see Server.Left.
	Leave(ctx context.Context) error
	ForceLeave(ctx context.Context, node string, prune bool) error
	UserEvent(name string, payload []byte, coalesce bool) error
	// UpdateTags deletes the tags named in del, then sets those in set.
	UpdateTags(ctx context.Context, set map[string]string, del []string) error
	// Query starts a query. The channel has the acks and responses, then one record of type
	// api.QueryRecordDone, and is then closed. After ctx has ended, the channel is not read any more.
	Query(ctx context.Context, req api.QueryRequest) (<-chan api.QueryRecord, error)
	// Keys carries out a key command. If it fails, the response has the results so far.
	Keys(ctx context.Context, command, key string) (api.KeyResponse, error)
	// Coordinate returns a member's network coordinate if it is known.
	Coordinate(node string) (api.CoordinateResponse, error)
	Stats() (api.Stats, error)

	// Commands that Serf does not have: see package api.
	EventReceipts(context.Context, api.EventReceiptsRequest) (api.EventReceiptsResponse, error)
	CheckKey(context.Context, api.CheckKeyRequest) (api.CheckKeyResponse, error)
	Why(context.Context, api.WhyRequest) (api.WhyResponse, error)
	Doctor(context.Context, api.DoctorRequest) (api.DoctorResponse, error)
	Versions(context.Context, api.VersionsRequest) (api.VersionsResponse, error)
	Gate(context.Context, api.GateRequest) (api.GateResponse, error)
	Reload(context.Context, api.ReloadRequest) (api.ReloadResponse, error)
	KVWrite(context.Context, api.KVWriteRequest) (api.KVWriteResponse, error)
	KVProtect(context.Context, api.KVProtectRequest) (api.KVProtectResponse, error)
	TokenList(context.Context, api.TokenListRequest) (api.TokenListResponse, error)
	TokenNew(context.Context, api.Token) (api.TokenResponse, error)
	TokenRemove(context.Context, api.TokenRemoveRequest) (api.TokenResponse, error)
	TokenExport(context.Context, api.TokenExportRequest) (api.TokenExportResponse, error)
	TokenImport(context.Context, api.TokenImportRequest) (api.TokenImportResponse, error)
	KVProtected(context.Context, api.KVProtectedRequest) (api.KVProtectedResponse, error)
	KVRoom(context.Context, api.KVRoomRequest) (api.KVRoomResponse, error)
	KVList(context.Context, api.KVListRequest) (api.KVListResponse, error)
	KVWatch(context.Context, api.KVWatchRequest) (api.KVWatchResponse, error)
	KVHistory(context.Context, api.KVHistoryRequest) (api.KVHistoryResponse, error)
	KVStatus(context.Context, api.KVStatusRequest) (api.KVStatusResponse, error)
	KVReaders(context.Context, api.KVReadersRequest) (api.KVReadersResponse, error)
	KVRestore(context.Context, api.KVRestoreRequest) (api.KVRestoreResponse, error)
	Backup(context.Context, api.BackupRequest) (api.BackupResponse, error)
	KVFreeze(context.Context, api.KVFreezeRequest) (api.Done, error)
	Invite(context.Context, api.InviteRequest) (api.InviteResponse, error)
	ClusterFound(context.Context, api.ClusterFoundRequest) (api.ClusterFoundResponse, error)
	ClusterAdopt(context.Context, api.ClusterRequest) (api.ClusterAdoptResponse, error)
	ClusterMerge(context.Context, api.ClusterRequest) (api.ClusterMergeResponse, error)
	Requests(context.Context, api.RequestsRequest) (api.RequestsResponse, error)
	Services(context.Context, api.ServicesRequest) (api.ServicesResponse, error)
	ServiceRegister(context.Context, api.ServiceRegisterRequest) (api.ServiceRegisterResponse, error)
	ServiceDeregister(context.Context, api.ServiceDeregisterRequest) (api.Done, error)
	ExternalRegister(context.Context, api.ExternalRegisterRequest) (api.ServiceRegisterResponse, error)
	ExternalDeregister(context.Context, api.ExternalDeregisterRequest) (api.Done, error)
	Undamp(context.Context, api.UndampRequest) (api.UndampResponse, error)
	ServiceMaintenance(context.Context, api.ServiceMaintenanceRequest) (api.Done, error)
	CheckUpdate(context.Context, api.CheckUpdateRequest) (api.Done, error)
	ContainersReport(context.Context, api.ContainersReportRequest) (api.ContainersReportResponse, error)
	ServiceUpdate(api.ServiceUpdateRequest) (func(context.Context, func(api.ServiceUpdateRecord)), error)
	ServiceUpdateFinish(context.Context, api.ServiceUpdateFinishRequest) (api.Done, error)
	Balancer(api.BalancerRequest) (func(context.Context, func(api.BalancerQuestion)), error)
	BalancerAnswer(context.Context, api.BalancerAnswer) (api.Done, error)
	BalancerForget(context.Context, api.BalancerForgetRequest) (api.BalancerForgetResponse, error)
	Sites(context.Context, api.SitesRequest) (api.SitesResponse, error)
	SiteAccept(context.Context, api.SiteAcceptRequest) (api.Done, error)
	SiteForget(context.Context, api.SiteForgetRequest) (api.Done, error)
	SiteIdentity(context.Context, api.SiteIdentityRequest) (api.SiteIdentity, error)
	FailoverList(context.Context, api.FailoverListRequest) (api.FailoverListResponse, error)
	FailoverCheck(context.Context, api.FailoverCheckRequest) (api.FailoverCheckResponse, error)
	FailoverSet(context.Context, api.FailoverRule) (api.FailoverSetResponse, error)
	FailoverDelete(context.Context, api.FailoverDeleteRequest) (api.Done, error)

	DeployBackend
}

// commands has all commands by name. It is never modified.
var commands = withDeploys(map[string]command{
	api.CommandHandshake:       withBody((*conn).handshake),
	api.CommandAuth:            withBody((*conn).authenticate),
	api.CommandEvent:           withBody((*conn).userEvent),
	api.CommandForceLeave:      withBody((*conn).forceLeave),
	api.CommandJoin:            withBody((*conn).join),
	api.CommandMembers:         withoutBody((*conn).listMembers),
	api.CommandMembersFiltered: withBody((*conn).filterMembers),
	api.CommandTags:            withBody((*conn).updateTags),
	api.CommandStream:          waits(withBody((*conn).startStream), nil),
	api.CommandMonitor:         waits(withBody((*conn).startMonitor), nil),
	api.CommandStop:            withBody((*conn).stopStream),
	api.CommandLeave:           withoutBody((*conn).leave),
	api.CommandQuery:           withBody((*conn).startQuery),
	api.CommandRespond:         withBody((*conn).respond),
	api.CommandInstallKey:      changeKey(api.CommandInstallKey),
	api.CommandUseKey:          changeKey(api.CommandUseKey),
	api.CommandRemoveKey:       changeKey(api.CommandRemoveKey),
	api.CommandListKeys:        withoutBody(func(c *conn) answer { return c.keys(api.CommandListKeys, "") }),
	api.CommandStats:           withoutBody(func(c *conn) answer { return result(c.backend.Stats()) }),
	api.CommandGetCoordinate:   withBody((*conn).coordinate),

	api.CommandWatch:         waits(withBody((*conn).startWatch), nil),
	api.CommandEventReceipts: call(Backend.EventReceipts),
	api.CommandCheckKey:      call(Backend.CheckKey),
	api.CommandWhy:           call(Backend.Why),
	api.CommandDoctor:        call(Backend.Doctor),
	api.CommandVersions:      call(Backend.Versions),
	api.CommandGate:          call(Backend.Gate),
	api.CommandReload:        changesAccess(Backend.Reload),
	api.CommandKVWrite:       call(Backend.KVWrite),
	api.CommandKVProtect:     call(Backend.KVProtect),
	api.CommandKVProtected:   call(Backend.KVProtected),
	api.CommandKVRoom:        call(Backend.KVRoom),
	api.CommandKVList:        call(Backend.KVList),
	api.CommandKVWatch:       waits(call(Backend.KVWatch), api.KVWatchResponse{}),
	api.CommandKVHistory:     call(Backend.KVHistory),
	api.CommandKVStatus:      call(Backend.KVStatus),
	api.CommandKVReaders:     call(Backend.KVReaders),
	api.CommandKVRestore:     call(Backend.KVRestore),
	api.CommandBackup:        call(Backend.Backup),
	api.CommandKVFreeze:      call(Backend.KVFreeze),
	api.CommandInvite:        call(Backend.Invite),
	api.CommandClusterFound:  call(Backend.ClusterFound),
	api.CommandClusterAdopt:  call(Backend.ClusterAdopt),
	api.CommandClusterMerge:  call(Backend.ClusterMerge),

	api.CommandServices:           call(Backend.Services),
	api.CommandServiceRegister:    call(Backend.ServiceRegister),
	api.CommandServiceDeregister:  call(Backend.ServiceDeregister),
	api.CommandExternalRegister:   call(Backend.ExternalRegister),
	api.CommandExternalDeregister: call(Backend.ExternalDeregister),
	api.CommandUndamp:             call(Backend.Undamp),
	api.CommandServiceMaintenance: call(Backend.ServiceMaintenance),
	api.CommandCheckUpdate:        call(Backend.CheckUpdate),
	api.CommandContainersReport:   call(Backend.ContainersReport),

	api.CommandServiceUpdate:       streamed(Backend.ServiceUpdate),
	api.CommandServiceUpdateFinish: call(Backend.ServiceUpdateFinish),
	api.CommandBalancer:            waits(streamed(Backend.Balancer), nil),
	api.CommandBalancerAnswer:      call(Backend.BalancerAnswer),
	api.CommandBalancerForget:      call(Backend.BalancerForget),
	api.CommandRequests:            call(Backend.Requests),

	api.CommandTokenList:   call(Backend.TokenList),
	api.CommandTokenNew:    call(Backend.TokenNew),
	api.CommandTokenRemove: changesAccess(Backend.TokenRemove),
	api.CommandTokenExport: call(Backend.TokenExport),
	api.CommandTokenImport: changesAccess(Backend.TokenImport),

	api.CommandSites:          call(Backend.Sites),
	api.CommandSiteAccept:     call(Backend.SiteAccept),
	api.CommandSiteForget:     call(Backend.SiteForget),
	api.CommandSiteIdentity:   call(Backend.SiteIdentity),
	api.CommandFailoverList:   call(Backend.FailoverList),
	api.CommandFailoverCheck:  call(Backend.FailoverCheck),
	api.CommandFailoverSet:    call(Backend.FailoverSet),
	api.CommandFailoverDelete: call(Backend.FailoverDelete),
})

// Commands returns the names of all commands.
func Commands() []string { return slices.Sorted(maps.Keys(commands)) }

// command carries out one RPC command.
type command struct {
	body bool // a body follows the header
	// run returns an error only if the body cannot be decoded.
	run func(c *conn, h api.RequestHeader, body []byte) (answer, error)
}

// call returns a command that passes its request to the backend and returns the response.
func call[Req, Resp any](method func(Backend, context.Context, Req) (Resp, error)) command {
	return withBody(func(c *conn, _ uint64, req Req) answer {
		return result(method(c.backend, c.ctx, req))
	})
}

func result[Resp any](resp Resp, err error) answer { return answer{err: err, body: resp} }

// withBody returns a command whose body is a Req.
func withBody[Req any](run func(c *conn, seq uint64, req Req) answer) command {
	return command{
		body: true,
		run: func(c *conn, h api.RequestHeader, body []byte) (answer, error) {
			var req Req
			if err := frame.Decode(body, &req); err != nil {
				return answer{}, err
			}
			return run(c, h.Seq, req), nil
		},
	}
}

// withoutBody returns a command without a body.
func withoutBody(run func(c *conn) answer) command {
	return command{run: func(c *conn, _ api.RequestHeader, _ []byte) (answer, error) { return run(c), nil }}
}

func (c *conn) handshake(_ uint64, req api.HandshakeRequest) answer {
	switch {
	case req.Version != api.Version:
		return answer{err: api.ErrUnsupportedVersion}
	case c.greeted:
		return answer{err: api.ErrHandshakeDone}
	}
	c.greeted = true
	c.setCaller(c.identify(""))
	return answer{}
}

func (c *conn) authenticate(_ uint64, req api.AuthRequest) answer {
	client, caller := c.identify(req.AuthKey)
	if caller.Unchecked {
		return answer{err: api.ErrTokenUnchecked}
	}
	if caller.Level == access.None {
		c.srv.cfg.Logger.Warn("Client with an invalid authentication token: client: "+c.name, "caller", caller.Name)
		c.auditRefusal(caller.Name, api.CommandAuth)
		return answer{err: api.ErrInvalidToken, detail: caller.Expiry()}
	}
	c.setCaller(client, caller)
	return answer{}
}

func (c *conn) userEvent(_ uint64, req api.EventRequest) answer {
	return answer{err: c.backend.UserEvent(req.Name, req.Payload, req.Coalesce)}
}

func (c *conn) forceLeave(_ uint64, req api.ForceLeaveRequest) answer {
	return answer{err: c.backend.ForceLeave(c.ctx, req.Node, req.Prune)}
}

func (c *conn) join(_ uint64, req api.JoinRequest) answer {
	resp, err := c.backend.Join(c.ctx, req)
	return answer{err: err, body: resp}
}

func (c *conn) updateTags(_ uint64, req api.TagsRequest) answer {
	return answer{err: c.backend.UpdateTags(c.ctx, req.Tags, req.DeleteTags)}
}

// leave leaves the cluster. After the answer, it signals Server.Left, even if the leave has failed.
func (c *conn) leave() answer {
	err := c.backend.Leave(c.ctx)
	if access.Denied(err) {
		return answer{err: err}
	}
	c.srv.cfg.Logger.Info("Graceful leave triggered")
	if err != nil {
		c.srv.cfg.Logger.Error("leave failed: " + err.Error())
	}
	signalLeft := func() {
		c.srv.leftOnce.Do(func() { close(c.srv.left) })
	}
	return answer{err: err, afterReply: signalLeft}
}

// changeKey returns a command that changes the gossip keys.
func changeKey(name string) command {
	return withBody(func(c *conn, _ uint64, req api.KeyRequest) answer { return c.keys(name, req.Key) })
}

// keys sends the body even on error, and in it a map of messages even if there are none, as Serf does.
// As in Serf, only list-keys returns keys.
func (c *conn) keys(command, key string) answer {
	resp, err := c.backend.Keys(c.ctx, command, key)
	if resp.Messages == nil {
		resp.Messages = map[string]string{}
	}
	if command != api.CommandListKeys {
		resp.Keys = nil
	}
	return answer{err: err, body: resp}
}

func (c *conn) coordinate(_ uint64, req api.CoordinateRequest) answer {
	return result(c.backend.Coordinate(req.Node))
}

// reserved reports whether a query name belongs to Serf. Clients may send a ping without payload
// (Serf reference 2.10).
func reserved(req api.QueryRequest) bool {
	plainPing := req.Name == "_serf_ping" && len(req.Payload) == 0
	return strings.HasPrefix(req.Name, "_serf_") && !plainPing
}
