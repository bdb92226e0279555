package consulapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"reflect"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/backend"
	"github.com/gossip/gossip/agent/internal/catalog/external"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/internal/sites"
	"github.com/gossip/gossip/agent/internal/sites/failover"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/x/suggest"
)

// Prefix is where the API is served.
const Prefix = "/v1/"

// Backend is a backend.Session.
type Backend interface {
	operations
	View() (*view.Store, error)
	SiteView(datacenter string) (*view.Store, error)
	SiteAge(datacenter string) (time.Duration, error)
	Sites(context.Context, api.SitesRequest) (api.SitesResponse, error)
	Route(service string) (failover.Route, sites.Changes, error)
	SeeServices(names ...string) error
	SeeSiteServices(datacenter string, names ...string) error
	SeeServiceID(id string) error
	SeeAnyService() error
	SeeEvents(name string) error
	Coordinate(node string) (api.CoordinateResponse, error)
	RoundTrips(from string) (func(to string) (time.Duration, bool), error)
	FireEvent(ctx context.Context, name string, payload []byte, audience event.Audience) (*event.User, error)
	UserEvents() ([]*event.User, error)
	Subscribe() (*event.Cursor, error)
	KVWrite(context.Context, api.KVWriteRequest) (api.KVWriteResponse, error)
	KVList(context.Context, api.KVListRequest) (api.KVListResponse, error)
	KVIndex(key string, prefix bool) (backend.EntryIndex, error)
	LocalServices() ([]backend.LocalService, error)
	LocalChecks() ([]backend.LocalCheck, error)
	Register(d definition.Service, replaceChecks bool) error
	ChangeExternal(context.Context, external.Request) error
	RegisterCheck(definition.Check) error
	DeregisterCheck(id string) error
	ServiceDeregister(context.Context, api.ServiceDeregisterRequest) (api.Done, error)
	ServiceMaintenance(context.Context, api.ServiceMaintenanceRequest) (api.Done, error)
	CheckUpdate(context.Context, api.CheckUpdateRequest) (api.Done, error)
}

// Config sets up a Server.
type Config struct {
	// Open returns the operations for a client.
	Open    func(access.Caller) Backend
	DNSAddr func() string // nil, or the result "", means no DNS
	Left    func()        // called when a client has made the agent leave; optional
	Version string        // of this program
	// Datacenter returns the name of this site, which is final once the view is synced. It may be nil.
	Datacenter func() string
}

// Server answers requests. It needs memory only after the first one. Safe for concurrent use.
type Server struct {
	cfg      Config
	catalog  *catalog
	queries  queryIndexes
	root     *Server // the Server without a scope and site; its field scoped has all others
	scoped   scopedServers
	encoders chan struct{} // has a token for each long list that is being encoded
}

// New returns a Server.
func New(cfg Config) *Server {
	if cfg.DNSAddr == nil {
		cfg.DNSAddr = func() string { return "" }
	}
	if cfg.Datacenter == nil {
		cfg.Datacenter = func() string { return "" }
	}
	s := &Server{cfg: cfg, catalog: newCatalog(cfg.Datacenter), encoders: make(chan struct{}, runtime.GOMAXPROCS(0))}
	s.root = s
	return s
}

// endpoint answers the requests of one path and method.
type endpoint func(*Server, *query) (answer, error)

// answer is a successful response.
type answer struct {
	body  any           // JSON; []byte is sent as it is; a textList is streamed; nil is an empty body
	index uint64        // 0: the endpoint has no index
	code  int           // 0: 200
	plain bool          // the body is text
	hash  string        // of the content, for queries that block without an index
	stale time.Duration // age of the copy of a site that is not up
	allow string        // methods, if the one of the request is not allowed

	partial bool // the list may lack names outside the scope of the caller
}

// endpoints has all endpoints, by path and then by method. A path that ends with a slash has an
// argument. Requests take the longest path that fits.
var endpoints = map[string]map[string]endpoint{}

func init() { //nolint:gochecknoinits // the tables of the other files refer to methods that refer to this one
	for _, table := range []map[string]endpoint{
		operatorEndpoints, catalogEndpoints, agentEndpoints, kvEndpoints, eventEndpoints, externalEndpoints, siteEndpoints,
	} {
		for key, e := range table {
			method, path, _ := strings.Cut(key, " ")
			if endpoints[path] == nil {
				endpoints[path] = map[string]endpoint{}
			}
			endpoints[path][method] = e
		}
	}
}

// Routes returns the method and path of all endpoints, such as "GET kv/".
func Routes() (routes []string) {
	for path, methods := range endpoints {
		for method := range methods {
			routes = append(routes, method+" "+path)
		}
	}
	return routes
}

// find returns the endpoint of a path below Prefix, with its argument.
func find(path string) (methods map[string]endpoint, arg string) {
	methods = endpoints[path]
	if methods != nil && !strings.HasSuffix(path, "/") {
		return methods, ""
	}
	for end := strings.LastIndexByte(path, '/'); end >= 0; end = strings.LastIndexByte(path[:end], '/') {
		methods = endpoints[path[:end+1]]
		if methods != nil {
			return methods, path[end+1:]
		}
	}
	return nil, ""
}

// pathOf returns the path of a request below Prefix. Repeated slashes before the endpoint do not count.
func pathOf(r *http.Request) string {
	path := strings.TrimLeft(strings.TrimPrefix(r.URL.Path, Prefix), "/")
	if path == "kv" && method(r) == http.MethodGet { // as in /v1/kv?recurse, which must delete nothing
		return "kv/"
	}
	return path
}

// Level returns the level below which the backend would certainly refuse a request.
func (s *Server) Level(r *http.Request) access.Level {
	path := pathOf(r)
	methods, arg := find(path)
	switch {
	case method(r) == http.MethodGet || methods[method(r)] == nil:
		return access.Read
	case strings.HasPrefix(path, "event/"):
		return access.Needs(access.Change, access.Events)
	case operatorEndpoints[r.Method+" "+strings.TrimSuffix(path, arg)] != nil:
		return access.Operate
	}
	return access.Write
}

// Vital reports whether a request concerns this agent and waits for no change. If such requests were
// refused, a client that leaks connections would let the TTL checks of all other programs expire.
func Vital(r *http.Request) bool {
	if strings.HasPrefix(r.URL.Path, Prefix+"status/") {
		return true
	}
	return strings.HasPrefix(r.URL.Path, Prefix+"agent/") && r.URL.Query().Get("hash") == ""
}

// method returns the method that answers a request.
func method(r *http.Request) string {
	if r.Method == http.MethodHead {
		return http.MethodGet
	}
	return r.Method
}

// Values of headers, which all answers share.
var (
	knownLeader = []string{"true"}
	lastContact = []string{"0"}
	consistency = []string{"stale"}
	jsonType    = []string{"application/json"}
)

// ServeHTTP answers a request below Prefix.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	a, err := s.answer(r)
	if err != nil {
		code := http.StatusInternalServerError
		if e, ok := errors.AsType[*statusError](err); ok {
			code = e.code
		} else if access.Denied(err) || errors.Is(err, backend.ErrNotExported) {
			code = http.StatusForbidden
		}
		if a.allow != "" {
			w.Header().Set("Allow", a.allow)
		}

		// A 404 with an index is a regular answer: the client can wait for the thing to appear.
		notFoundYet := code == http.StatusNotFound && a.index != 0
		if !notFoundYet {
			http.Error(w, err.Error(), code)
			return
		}
		a.code = code
	}

	a.setHeaders(w.Header())
	s.writeBody(w, a)
}

// setHeaders adds the headers with the index, age, completeness and hash of the answer.
func (a answer) setHeaders(header http.Header) {
	if a.index != 0 {
		header.Set("X-Consul-Index", strconv.FormatUint(a.index, 10))
		header["X-Consul-Knownleader"] = knownLeader // some clients do not use the answer otherwise
		header["X-Consul-Lastcontact"] = lastContact
		header["X-Consul-Effective-Consistency"] = consistency
	}
	if a.stale > 0 {
		header.Set("X-Consul-Lastcontact", strconv.FormatInt(a.stale.Milliseconds(), 10))
		header.Set("X-Gossip-Stale", "true")
	}
	if a.partial {
		header.Set("X-Consul-Results-Filtered-By-ACLs", "true")
	}
	if a.hash != "" {
		header.Set("X-Consul-ContentHash", a.hash)
	}
}

// writeBody sends the status and the body of an answer. Two kinds of long lists are streamed.
func (s *Server) writeBody(w http.ResponseWriter, a answer) {
	header := w.Header()
	var body []byte
	switch b := a.body.(type) {
	case nil: // an empty body
	case []byte:
		body = b
	case kvStream:
		header["Content-Type"] = jsonType
		if err := b.send(w); err != nil {
			// Close the connection, so that the client does not take a part for the whole list.
			panic(http.ErrAbortHandler)
		}
		return
	case textList:
		header["Content-Type"] = jsonType
		header.Set("Content-Length", strconv.Itoa(listSize(b)))
		_ = sendList(w, b) // fails only if the client has disconnected
		return
	default:
		var err error
		if body, err = s.encode(b); err != nil {
			http.Error(w, "cannot encode the answer: "+err.Error(), http.StatusInternalServerError)
			return
		}
	}

	header["Content-Type"] = jsonType
	if a.plain {
		header.Set("Content-Type", "text/plain; charset=utf-8")
	}
	header.Set("Content-Length", strconv.Itoa(len(body)))
	if a.code != 0 {
		w.WriteHeader(a.code)
	}
	_, _ = w.Write(body) // fails only if the client has disconnected
}

// longList is the number of elements from which lists take turns to be encoded. More encoders than
// processors are no faster, and each needs several times the memory of its answer.
const longList = 256

func (s *Server) encode(body any) ([]byte, error) {
	if v := reflect.ValueOf(body); v.Kind() == reflect.Slice && v.Len() >= longList {
		s.encoders <- struct{}{}
		defer func() { <-s.encoders }()
	}
	return json.Marshal(body)
}

// answer finds the endpoint of a request, checks the parameters and the caller's scope, calls the
// endpoint, and applies ?filter and ?near. With an error, the answer can still have the allowed
// methods, or the index of something that does not exist.
func (s *Server) answer(r *http.Request) (answer, error) {
	path := pathOf(r)
	if err := refuse(method(r), path); err != nil {
		return answer{}, err
	}
	methods, arg := find(path)
	if methods == nil {
		return answer{}, &statusError{http.StatusNotFound, "Invalid URL path: not a recognized HTTP API endpoint"}
	}
	handle, ok := methods[method(r)]
	if !ok {
		return answer{allow: strings.Join(slices.Sorted(maps.Keys(methods)), ", ")},
			&statusError{http.StatusMethodNotAllowed, "method " + r.Method + " not allowed"}
	}

	q, err := newQuery(r, arg, s.cfg.Datacenter())
	if err != nil {
		return answer{}, err
	}
	caller := access.CallerOf(r.Context())
	q.backend = s.cfg.Open(caller)
	q.scope = caller.Scope
	if q.view, err = q.backend.View(); err != nil {
		return answer{}, err
	}

	endpointPath := strings.TrimSuffix(path, arg)
	siteErr := q.selectSite(path)
	filterErr := q.readFilter(endpointPath)
	if err := cmp.Or(siteErr, filterErr); err != nil {
		return answer{}, err
	}
	partial, err := q.checkScope(caller, endpointPath)
	if err != nil {
		return answer{}, err
	}

	if err := q.checkConsistent(path); err != nil {
		return answer{}, err
	}
	a, err := handle(s.forCaller(caller.Scope, q.site), q)
	if err := q.checkConsistent(path); err != nil { // an isolation can begin while a query blocks
		return answer{}, err
	}
	a.partial = partial
	if err != nil {
		return a, err
	}

	a.body, err = q.refine(a.body)
	staleErr := q.markStale(&a)
	if err := cmp.Or(err, staleErr); err != nil {
		return answer{}, err
	}
	return a, nil
}

// refused has the answers to requests that gossip does not support, by the beginning of their path.
// An invented answer would be worse: a program that believes that it holds a lock destroys data.
// Clients show the text, and do not try again.
var refused = []struct {
	path string
	code int
	text string
}{
	{"session/", http.StatusNotImplemented, errSessions},
	{"txn", http.StatusNotImplemented, "transactions need a leader, which this cluster does not have"},
	{"query", http.StatusNotImplemented, errQueries},
	{"acl/", http.StatusUnauthorized, "ACL support disabled"},
	{"connect/", http.StatusNotImplemented, errMesh},
	{"agent/connect/", http.StatusNotImplemented, errMesh},
	{"config", http.StatusNotImplemented, errMesh},
	{"peering", http.StatusNotImplemented, errMesh},
	{"discovery-chain/", http.StatusNotImplemented, errMesh},
	{"health/connect/", http.StatusNotImplemented, errMesh},
	{"catalog/connect/", http.StatusNotImplemented, errMesh},
	{"coordinate/datacenters", http.StatusNotImplemented, "sites share no coordinates; /v1/gossip/sites has their round trips"},
	{"agent/metrics", http.StatusNotImplemented, "the metrics are at /metrics, in the format of Prometheus"},
	{"agent/host", http.StatusNotImplemented, "the agent does not describe its host; /v1/gossip/info has its statistics"},
	{"agent/monitor", http.StatusNotImplemented, "to read the log, run '" +
		suggest.Command("gossip monitor") + "'"},
}

const (
	errSessions = "sessions and locks need a leader, which this cluster does not have"
	errQueries  = "prepared queries cannot be defined or listed: each service has one, " +
		"/v1/query/SERVICE/execute, with the rule of 'gossip failover set'"
	errMesh = "service mesh is not available"
)

// refuse returns the error for an unsupported request, or nil. Prepared queries can only be executed.
func refuse(method, path string) error {
	if method == http.MethodGet && strings.HasPrefix(path, "query/") {
		return nil
	}
	for _, r := range refused {
		if strings.HasPrefix(path, r.path) {
			return &statusError{r.code, r.text}
		}
	}
	return nil
}
