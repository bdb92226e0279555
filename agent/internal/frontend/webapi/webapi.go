// Package webapi serves what Consul's API does not have, for the web page and for programs: the
// members with their history, tests of the network, and a stream of all changes.
package webapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	ops "github.com/gossip/gossip/agent/internal/backend"
	"github.com/gossip/gossip/agent/internal/cluster/history"
	"github.com/gossip/gossip/agent/internal/deploy"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/sites"
	"github.com/gossip/gossip/agent/internal/update/balancer"
	"github.com/gossip/gossip/agent/internal/view"
)

// Prefix is where the API is served.
const Prefix = "/v1/gossip/"

// Backend is a caller's session.
type Backend interface {
	Why(context.Context, api.WhyRequest) (api.WhyResponse, error)
	Doctor(context.Context, api.DoctorRequest) (api.DoctorResponse, error)
	Attention(context.Context) (ops.Attention, error)
	Balancers(service string) ([]balancer.State, error)
	Requests(context.Context, api.RequestsRequest) (api.RequestsResponse, error)
	Versions(context.Context, api.VersionsRequest) (api.VersionsResponse, error)
	FollowEvent(context.Context, api.EventReceiptsRequest, func(api.EventReceipt)) (api.EventReceiptsResponse, error)
	MemberChecks(ctx context.Context, member string) (ops.Checks, error)
	KVWrite(context.Context, api.KVWriteRequest) (api.KVWriteResponse, error)
	KVProtect(context.Context, api.KVProtectRequest) (api.KVProtectResponse, error)
	KVList(context.Context, api.KVListRequest) (api.KVListResponse, error)
	KVHistory(context.Context, api.KVHistoryRequest) (api.KVHistoryResponse, error)
	KVStatus(context.Context, api.KVStatusRequest) (api.KVStatusResponse, error)
	KVWatchKeys(context.Context, api.KVWatchRequest) (api.KVWatchResponse, error)
	Sites(context.Context, api.SitesRequest) (api.SitesResponse, error)
	FailoverList(context.Context, api.FailoverListRequest) (api.FailoverListResponse, error)
	FailoverCheck(context.Context, api.FailoverCheckRequest) (api.FailoverCheckResponse, error)
	SiteChanges() (sites.Changes, error)
	Stats() (api.Stats, error)
	View() (*view.Store, error)
	SeeServices(names ...string) error
	SeeAnyService() error
	Subscribe() (*event.Cursor, error)
	Recent(since time.Time, limit int) ([]history.Change, error)

	DeployBackend
}

// Server answers requests. Safe for concurrent use.
type Server struct {
	open  func(access.Caller) Backend
	feeds feeds
}

// session is what one request may use.
type session struct {
	backend Backend
	view    *view.Store
	feeds   *feeds
}

// New returns a Server. open returns the operations for a client.
func New(open func(access.Caller) Backend) *Server { return &Server{open: open} }

// endpoint answers the requests of a path with the response as JSON.
type endpoint struct {
	method string
	serve  func(*session, *http.Request) (any, error)
}

// replicationWait is how long members may take to get a new entry before they are reported as different.
const replicationWait = 3 * time.Second

// maxRecent limits the changes of the last hour in an answer.
const maxRecent = 1000

// endpoints by path. Keys are parameters, because clients would change a path such as a/../b.
var endpoints = sync.OnceValue(func() map[string]endpoint { return withDeploys(ownEndpoints()) })

func ownEndpoints() map[string]endpoint {
	return map[string]endpoint{
		"view": {http.MethodGet, func(s *session, r *http.Request) (any, error) {
			var known map[string]string
			if r.URL.Query().Has("versions") {
				known = askVersions(r.Context(), s.backend, nil)
			}
			return newTraffic(s.view.Load(), known).view(), nil
		}},
		"info": {http.MethodGet, func(s *session, _ *http.Request) (any, error) { return s.backend.Stats() }},
		"recent": {http.MethodGet, func(s *session, _ *http.Request) (any, error) {
			return s.backend.Recent(time.Now().Add(-time.Hour), maxRecent)
		}},
		"why": {http.MethodGet, func(s *session, r *http.Request) (any, error) {
			_, node := route(r)
			return s.backend.Why(r.Context(), api.WhyRequest{
				Node: cmp.Or(node, r.FormValue("node")),
				All:  r.URL.Query().Has("all"),
			})
		}},
		"checks": {http.MethodGet, func(s *session, r *http.Request) (any, error) {
			return s.backend.MemberChecks(r.Context(), r.FormValue("node"))
		}},
		"doctor": {http.MethodPost, func(s *session, r *http.Request) (any, error) { // sends packets to all members
			return s.backend.Doctor(r.Context(), api.DoctorRequest{Node: r.FormValue("node")})
		}},
		"attention": {http.MethodGet, func(s *session, r *http.Request) (any, error) {
			return s.backend.Attention(r.Context())
		}},
		"balancers": {http.MethodGet, ofService(func(_ context.Context, b Backend, name string) (any, error) {
			return b.Balancers(name)
		})},
		"requests": {http.MethodGet, ofService(func(ctx context.Context, b Backend, name string) (any, error) {
			return b.Requests(ctx, api.RequestsRequest{Service: name})
		})},
		"entries": {http.MethodGet, func(s *session, r *http.Request) (any, error) {
			return s.backend.KVList(r.Context(), api.KVListRequest{
				Key:    r.FormValue("prefix"),
				Prefix: true,
				After:  r.FormValue("after"),
				NoData: true,
			})
		}},
		"history": {http.MethodGet, func(s *session, r *http.Request) (any, error) {
			return s.backend.KVHistory(r.Context(), api.KVHistoryRequest{Key: r.FormValue("key")})
		}},
		"replication": {http.MethodGet, func(s *session, r *http.Request) (any, error) {
			return s.backend.KVStatus(r.Context(), api.KVStatusRequest{Key: r.FormValue("key"), Wait: replicationWait})
		}},
		"targets": {http.MethodGet, (*session).targets},
		"event":   {http.MethodPost, (*session).sendEvent},

		"sites":    {http.MethodGet, (*session).listSites},
		"failover": {http.MethodGet, (*session).listFailover},

		"failover/check": {http.MethodGet, (*session).checkFailover},

		"dns-label": {http.MethodGet, dnsLabel},

		"entries/put":    {http.MethodPost, (*session).putEntry},
		"entries/delete": {http.MethodPost, (*session).deleteEntry},

		"entries/protect":   {http.MethodPost, (*session).protectEntry},
		"entries/unprotect": {http.MethodPost, (*session).unprotectEntry},

		// These only tell a client with a token what it may do. They also accept POST, for which the
		// listener has stricter rules.
		"level/read":    {http.MethodGet, done},
		"level/write":   {http.MethodGet, done},
		"level/operate": {http.MethodGet, done},
	}
}

// ofService serves a request about one service.
func ofService(read func(ctx context.Context, b Backend, name string) (any, error)) func(*session, *http.Request) (any, error) {
	return func(s *session, r *http.Request) (any, error) {
		if r.FormValue("service") == "" {
			return nil, errors.New("name a service with ?service=NAME")
		}
		return read(r.Context(), s.backend, r.FormValue("service"))
	}
}

// Routes returns the method and path of all endpoints, such as "GET view".
func Routes() []string {
	routes := []string{http.MethodGet + " " + streamPath}
	for path, e := range endpoints() {
		routes = append(routes, e.method+" "+path)
	}
	return routes
}

// streamPath is the stream of all changes.
const streamPath = "events"

func done(*session, *http.Request) (any, error) { return api.Done{}, nil }

// route returns the path of the endpoint, and the NODE of why/NODE, which can contain slashes.
func route(r *http.Request) (path, node string) {
	path = strings.TrimPrefix(r.URL.Path, Prefix)
	if node, ok := strings.CutPrefix(path, "why/"); ok {
		return "why", node
	}
	return path, ""
}

// Level returns the level below which the backend would certainly refuse a request.
func (s *Server) Level(r *http.Request) access.Level {
	path, _ := route(r)
	if path == "event" {
		return access.Needs(access.Change, access.Events)
	}
	aboutEntries := strings.HasPrefix(path, "rollouts/") || strings.HasPrefix(path, "entries/")
	if aboutEntries && endpoints()[path].method == http.MethodPost {
		return access.Needs(access.Change, access.Entries)
	}
	if name, ok := strings.CutPrefix(path, "level/"); ok {
		level, _ := access.ParseLevel(name) // ServeHTTP rejects other names
		return max(access.Read, level)
	}
	return access.Read
}

// ServeHTTP answers a request below Prefix.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	backend := s.open(access.CallerOf(r.Context()))
	members, err := backend.View()
	if err != nil {
		fail(w, err)
		return
	}
	current := &session{backend: backend, view: members, feeds: &s.feeds}
	current.serve(w, r)
}

// fail answers with an error, and the HTTP status that fits it.
func fail(w http.ResponseWriter, err error) {
	code := http.StatusBadRequest
	switch {
	case access.Denied(err):
		code = http.StatusForbidden
	case errors.Is(err, deploy.ErrUnknownRollout):
		code = http.StatusNotFound
	case errors.Is(err, api.ErrProtected), errors.Is(err, deploy.ErrRolloutChanged), errors.Is(err, errOtherVersion):
		code = http.StatusConflict
	case errors.Is(err, errUnsaved), errors.Is(err, api.ErrUncopied):
		code = http.StatusInternalServerError
	}
	http.Error(w, err.Error(), code)
}

// serve answers with the JSON result of an endpoint. Two requests get server-sent events instead: the
// stream of all changes, and a user event whose client asks for the receipts as they arrive.
func (s *session) serve(w http.ResponseWriter, r *http.Request) {
	path, _ := route(r)
	e, ok := endpoints()[path]
	// With the endpoints level/NAME, a client tests its rights. They accept POST besides GET, because
	// the listener has stricter rules for POST.
	postToLevel := r.Method == http.MethodPost && strings.HasPrefix(path, "level/")
	switch {
	case path == streamPath && r.Method == http.MethodGet:
		s.streamChanges(w, r)
		return
	case !ok:
		http.NotFound(w, r)
		return
	case r.Method != e.method && !postToLevel:
		w.Header().Set("Allow", e.method)
		http.Error(w, "method "+r.Method+" not allowed", http.StatusMethodNotAllowed)
		return
	case path == "event" && r.Header.Get("Accept") == "text/event-stream":
		stream(w, r, s.followEvent(r))
		return
	}

	body, err := e.serve(s, r)
	if err != nil {
		fail(w, err)
		return
	}
	text, err := json.Marshal(body) // an Encoder would hold its buffer while the client reads
	if err != nil {
		http.Error(w, "cannot encode the answer: "+err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(append(text, '\n')) // fails only if the client has disconnected
}

// streamChanges streams members, entries and user events, and the parts that the parameters add.
func (s *session) streamChanges(w http.ResponseWriter, r *http.Request) {
	params := r.URL.Query()
	key := feedKey{store: s.view, withVersions: params.Has("versions")}
	if params.Has("partial") {
		key.form = changedInstances
	}

	sources := []source{s.feeds.members(key, s.backend), s.entries, s.events(params.Has("past"))}
	if params.Has("rollouts") {
		sources = append(sources, s.rollouts)
	}
	if params.Has("sites") {
		sources = append(sources, s.sites)
	}
	stream(w, r, sources...)
}

func eventRequest(r *http.Request) api.EventReceiptsRequest {
	wait, _ := strconv.Atoi(r.FormValue("wait")) // 0 is the default
	return api.EventReceiptsRequest{
		Name:    r.FormValue("name"),
		Payload: []byte(r.FormValue("payload")),
		Wait:    time.Duration(wait) * time.Second,
	}
}

// sendEvent sends a user event, and waits for its results on the members.
func (s *session) sendEvent(r *http.Request) (any, error) {
	return s.backend.FollowEvent(r.Context(), eventRequest(r), func(api.EventReceipt) {})
}

// followEvent sends a user event. The client gets each "receipt" as it arrives, then the "result" or an "error".
func (s *session) followEvent(r *http.Request) source {
	req := eventRequest(r)
	return func(ctx context.Context, send func(message) bool) {
		resp, err := s.backend.FollowEvent(ctx, req, func(r api.EventReceipt) {
			send(message{kind: "receipt", data: r})
		})
		if err != nil {
			send(message{kind: "error", data: err.Error(), last: true})
			return
		}
		send(message{kind: "result", data: resp, last: true})
	}
}
