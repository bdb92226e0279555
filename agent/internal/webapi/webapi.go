// Package webapi serves what Consul's API does not have, for the web page and for programs: the members with their history, tests of
// the network, and a stream of all changes.
package webapi

import (
	"context"
	"encoding/json"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/history"
	"github.com/gossip/gossip/agent/internal/kv"
	"github.com/gossip/gossip/agent/internal/view"
)

// Prefix is where the API is served.
const Prefix = "/v1/gossip/"

// Backend is the agent. Its methods are those of RPC.
type Backend interface {
	Why(context.Context, api.WhyRequest) (api.WhyResponse, error)
	Doctor(context.Context, api.DoctorRequest) (api.DoctorResponse, error)
	FollowEvent(context.Context, api.EventReceiptsRequest, func(api.EventReceipt)) (api.EventReceiptsResponse, error)
	KVList(context.Context, api.KVListRequest) (api.KVListResponse, error)
	KVHistory(context.Context, api.KVHistoryRequest) (api.KVHistoryResponse, error)
	KVStatus(context.Context, api.KVStatusRequest) (api.KVStatusResponse, error)
	Stats() api.Stats
}

// Config sets up a Server.
type Config struct {
	Backend Backend
	View    *view.Store
	Entries kv.Reader
	Events  *event.Log
	History *history.History
}

// Server answers requests. Safe for concurrent use.
type Server struct{ cfg Config }

// New returns a Server.
func New(cfg Config) *Server { return &Server{cfg} }

// endpoint answers the requests of a path with the response as JSON.
type endpoint struct {
	method string
	level  access.Level
	serve  func(*Server, *http.Request) (any, error)
}

// replicationWait is how long members may take to get a new entry before they are reported as different.
const replicationWait = 3 * time.Second

// maxRecent limits the changes of the last hour in an answer.
const maxRecent = 1000

// endpoints by path. Keys are parameters, because clients would change a path such as a/../b.
var endpoints = map[string]endpoint{
	"view": {http.MethodGet, access.Read, func(s *Server, _ *http.Request) (any, error) { return decide(s.cfg.View.Load()).view(), nil }},
	"info": {http.MethodGet, access.Read, func(s *Server, _ *http.Request) (any, error) { return s.cfg.Backend.Stats(), nil }},
	"recent": {http.MethodGet, access.Read, func(s *Server, _ *http.Request) (any, error) {
		return s.cfg.History.Changes(time.Now().Add(-time.Hour), maxRecent), nil
	}},
	"why": {http.MethodGet, access.Read, func(s *Server, r *http.Request) (any, error) {
		_, node := route(r)
		return s.cfg.Backend.Why(r.Context(), api.WhyRequest{Node: node, All: r.URL.Query().Has("all")})
	}},
	"doctor": {http.MethodPost, access.Read, func(s *Server, r *http.Request) (any, error) { // sends packets to all members
		return s.cfg.Backend.Doctor(r.Context(), api.DoctorRequest{Node: r.FormValue("node")})
	}},
	"entries": {http.MethodGet, access.Read, func(s *Server, r *http.Request) (any, error) {
		return s.cfg.Backend.KVList(r.Context(), api.KVListRequest{Key: r.FormValue("prefix"), Prefix: true, After: r.FormValue("after"), NoData: true})
	}},
	"history": {http.MethodGet, access.Read, func(s *Server, r *http.Request) (any, error) {
		return s.cfg.Backend.KVHistory(r.Context(), api.KVHistoryRequest{Key: r.FormValue("key")})
	}},
	"replication": {http.MethodGet, access.Read, func(s *Server, r *http.Request) (any, error) {
		return s.cfg.Backend.KVStatus(r.Context(), api.KVStatusRequest{Key: r.FormValue("key"), Wait: replicationWait})
	}},
	"targets": {http.MethodGet, access.Read, (*Server).targets},
	"event":   {http.MethodPost, access.Operate, (*Server).sendEvent},
	// These only tell a client with a token what it may do.
	"level/read":    {http.MethodGet, access.Read, done},
	"level/write":   {http.MethodGet, access.Write, done},
	"level/operate": {http.MethodGet, access.Operate, done},
}

func done(*Server, *http.Request) (any, error) { return api.Done{}, nil }

// route returns the path of the endpoint, and the NODE of why/NODE, which can contain slashes.
func route(r *http.Request) (path, node string) {
	path = strings.TrimPrefix(r.URL.Path, Prefix)
	if node, ok := strings.CutPrefix(path, "why/"); ok {
		return "why", node
	}
	return path, ""
}

// Level returns what a request needs.
func (s *Server) Level(r *http.Request) access.Level {
	path, _ := route(r)
	return max(access.Read, endpoints[path].level)
}

// ServeHTTP answers a request below Prefix.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	path, _ := route(r)
	e, ok := endpoints[path]
	switch {
	case path == "events" && r.Method == http.MethodGet:
		stream(w, r, s.members, s.entries, s.events)
		return
	case !ok:
		http.NotFound(w, r)
		return
	case r.Method != e.method:
		w.Header().Set("Allow", e.method)
		http.Error(w, "method "+r.Method+" not allowed", http.StatusMethodNotAllowed)
		return
	case path == "event" && r.Header.Get("Accept") == "text/event-stream":
		stream(w, r, s.followEvent(r))
		return
	}
	body, err := e.serve(s, r)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(body) // the client has disconnected
}

func eventRequest(r *http.Request) api.EventReceiptsRequest {
	wait, _ := strconv.Atoi(r.FormValue("wait")) // 0 is the default
	return api.EventReceiptsRequest{
		Name: r.FormValue("name"), Payload: []byte(r.FormValue("payload")), Wait: time.Duration(wait) * time.Second,
	}
}

// sendEvent sends a user event, and waits for its results on the members.
func (s *Server) sendEvent(r *http.Request) (any, error) {
	return s.cfg.Backend.FollowEvent(r.Context(), eventRequest(r), func(api.EventReceipt) {})
}

// followEvent sends a user event. The client gets each "receipt" as it arrives, then the "result" or an "error".
func (s *Server) followEvent(r *http.Request) source {
	req := eventRequest(r)
	return func(ctx context.Context, send func(message) bool) {
		resp, err := s.cfg.Backend.FollowEvent(ctx, req, func(r api.EventReceipt) { send(message{kind: "receipt", data: r}) })
		if err != nil {
			send(message{kind: "error", data: err.Error(), last: true})
			return
		}
		send(message{kind: "result", data: resp, last: true})
	}
}
