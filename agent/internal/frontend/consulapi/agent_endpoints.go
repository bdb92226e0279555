package consulapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/backend"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/internal/system/atomicfile"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

var agentEndpoints = map[string]endpoint{
	"GET agent/self":                 (*Server).self,
	"GET agent/members":              (*Server).members,
	"GET agent/services":             (*Server).agentServices,
	"GET agent/service/":             (*Server).agentService,
	"GET agent/checks":               (*Server).agentChecks,
	"GET agent/health/service/id/":   (*Server).healthByID,
	"GET agent/health/service/name/": (*Server).healthByName,
	"PUT agent/service/register":     (*Server).register,
	"PUT agent/service/deregister/":  (*Server).deregister,
	"PUT agent/service/maintenance/": (*Server).maintenance,
	"PUT agent/maintenance":          (*Server).maintenance,
	"PUT agent/check/register":       (*Server).registerCheck,
	"PUT agent/check/deregister/":    (*Server).deregisterCheck,
	"PUT agent/check/pass/":          report(service.Passing),
	"PUT agent/check/warn/":          report(service.Warning),
	"PUT agent/check/fail/":          report(service.Critical),
	"PUT agent/check/update/":        (*Server).updateCheck,
}

// maxDefinition is the limit for the body of a registration, in bytes.
const maxDefinition = 1 << 20

// strictFields is off: unknown fields of a definition are ignored if they are empty, because newer
// clients send more fields.
const strictFields = false

// consulVersion is the version of Consul that the agent reports. Clients compare it with the version
// that they require: Nomad needs 1.8.0.
const consulVersion = "1.16.0"

// self describes this agent. Prometheus, Fabio and Nomad do not start without some of the fields.
func (s *Server) self(q *query) (answer, error) {
	snap := q.view.Load()
	m, ok := snap.Member(snap.Local)
	if !ok {
		return answer{}, errors.New("the agent is starting")
	}

	dnsPort := -1 // DNS is off
	dnsAddrs := []string{}
	if host, text, err := net.SplitHostPort(s.cfg.DNSAddr()); err == nil {
		dnsPort, _ = strconv.Atoi(text) // SplitHostPort of a listener's address returns a number
		dnsAddrs = []string{"tcp://" + net.JoinHostPort(host, text), "udp://" + net.JoinHostPort(host, text)}
	}

	known, err := q.backend.Coordinate(m.Name) // if the agent has no coordinate, all numbers are 0
	if err != nil {
		return answer{}, err
	}
	stats, err := q.backend.Stats()
	if err != nil {
		return answer{}, err
	}

	coord := known.Coord
	coord.Vec = notNil(coord.Vec)
	return answer{body: map[string]any{
		"Config": map[string]any{
			"Datacenter":        q.datacenter,
			"PrimaryDatacenter": q.datacenter,
			"NodeName":          m.Name,
			"NodeID":            nodeID(m.Name),
			"Revision":          "",
			"Server":            false,
			"Version":           consulVersion,
			"BuildDate":         "2024-01-01T00:00:00Z",
		},
		"DebugConfig": map[string]any{
			"ConnectEnabled": false,
			"GRPCPort":       -1,
			"GRPCTLSPort":    -1,
			"DNSPort":        dnsPort,
			"DNSAddrs":       dnsAddrs,
		},
		"Coord":  coord,
		"Member": newMember(m),
		"Stats":  stats,
		"Meta":   map[string]string{"implementation": "gossip " + s.cfg.Version},
	}}, nil
}

func (s *Server) members(q *query) (answer, error) {
	members := q.view.Load().Members
	list := make([]memberShape, len(members))
	for i, m := range members {
		list[i] = newMember(m)
	}
	return answer{body: list}, nil
}

// localService returns a service of this agent as it was registered.
// Clients compare it with what they have sent.
func (q *query) localService(r backend.LocalService) serviceShape {
	ip, _ := netip.ParseAddr(r.Address) // a host name is no address
	s := serviceShape{
		ID:                r.ID,
		Service:           r.Name,
		Tags:              notNil(r.Tags),
		Address:           r.Address,
		TaggedAddresses:   taggedAddresses(ip, r.Port, r.TaggedAddresses),
		Meta:              notNilMap(r.Meta),
		Port:              int(r.Port),
		Weights:           weightsShape(r.Weights),
		EnableTagOverride: r.EnableTagOverride,
		Datacenter:        q.datacenter,
		SocketPath:        r.SocketPath,
	}
	s.ContentHash = contentHash(s)
	return s
}

// localCheck converts a check of this agent. owner is its service, or nil for a check of the node.
func (q *query) localCheck(c backend.LocalCheck, owner *backend.LocalService) checkShape {
	shape := checkShape{
		Node:        q.view.Load().Local,
		CheckID:     c.ID,
		Name:        c.Name,
		Status:      c.Result.Status,
		Notes:       c.Notes,
		Output:      c.Output,
		Type:        c.Type,
		Interval:    duration(c.Interval),
		Timeout:     duration(c.Timeout),
		ServiceTags: []string{},
	}
	if owner != nil && c.ServiceID != "" {
		shape.ServiceID = owner.ID
		shape.ServiceName = owner.Name
		shape.ServiceTags = notNil(owner.Tags)
	}
	return shape
}

func duration(d time.Duration) string {
	if d == 0 {
		return ""
	}
	return d.String()
}

func (s *Server) agentServices(q *query) (answer, error) {
	services := map[string]serviceShape{}
	local, err := q.backend.LocalServices()
	if err != nil {
		return answer{}, err
	}
	for _, r := range local {
		one := q.localService(r)
		one.ContentHash = ""
		services[r.ID] = one
	}
	return answer{body: services}, nil
}

// find returns a service of this agent.
func (q *query) find(id string) (backend.LocalService, error) {
	if err := q.backend.SeeServiceID(id); err != nil {
		return backend.LocalService{}, err
	}
	services, err := q.backend.LocalServices()
	if err != nil {
		return backend.LocalService{}, err
	}
	i := slices.IndexFunc(services, func(r backend.LocalService) bool { return r.ID == id })
	if i < 0 {
		return backend.LocalService{}, unknownID("service", id)
	}
	return services[i], nil
}

func unknownID(what, id string) error {
	text := fmt.Sprintf("Unknown %s ID %q. Ensure that the %s ID is passed, not the %s name.", what, id, what, what)
	return &statusError{http.StatusNotFound, text}
}

// agentService returns a service of this agent. If the client sends the current hash of the service
// in ?hash, the answer waits for a change, or for the end of the wait time.
func (s *Server) agentService(q *query) (answer, error) {
	ctx, cancel := q.waitContext()
	defer cancel()

	for {
		own, _ := q.ownMember() // each change of a service also changes it
		r, err := q.find(q.arg)
		if err != nil {
			return answer{}, err
		}
		shape := q.localService(r)
		changed := shape.ContentHash != q.values.Get("hash")
		if changed || ctx.Err() != nil {
			return answer{body: shape, hash: shape.ContentHash}, nil
		}

		// If only the wait time is over, the next round sends the unchanged service.
		q.awaitOwnChange(ctx, own)
		if q.Context().Err() != nil {
			return answer{}, errGone
		}
	}
}

// ownMember returns the member of this agent, or nil, and a channel that the next view closes.
func (q *query) ownMember() (*view.Member, <-chan struct{}) {
	snap, newer := q.view.Watch()
	own, _ := snap.Member(snap.Local)
	return own, newer
}

// awaitOwnChange waits until the member of this agent differs from an earlier one, or until ctx ends.
func (q *query) awaitOwnChange(ctx context.Context, earlier *view.Member) {
	for own, newer := q.ownMember(); own == earlier; own, newer = q.ownMember() {
		select {
		case <-newer:
		case <-ctx.Done():
			return
		}
	}
}

// agentChecks returns the checks of this agent by ID. As in Consul, the maintenance of the node or of
// a service appears as a check, too.
func (s *Server) agentChecks(q *query) (answer, error) {
	services := map[string]*backend.LocalService{}
	local, err := q.backend.LocalServices()
	if err != nil {
		return answer{}, err
	}
	for _, r := range local {
		services[r.ID] = &r
	}

	checks := map[string]checkShape{}
	all, err := q.backend.LocalChecks()
	if err != nil {
		return answer{}, err
	}
	for _, c := range all {
		checks[c.ID] = q.localCheck(c, services[c.ServiceID])
	}
	for _, c := range q.localMaintenance(local...) {
		checks[c.CheckID] = c
	}
	return answer{body: checks}, nil
}

// localHealth is the state of a service of this agent with its checks.
type localHealth struct {
	AggregatedStatus service.Status
	Service          serviceShape
	Checks           []checkShape
}

func (q *query) localHealth(r backend.LocalService) localHealth {
	h := localHealth{AggregatedStatus: aggregatedStatus(&r.Instance), Service: q.localService(r), Checks: []checkShape{}}
	for _, c := range r.Checks {
		h.Checks = append(h.Checks, q.localCheck(c, &r))
	}
	h.Checks = append(h.Checks, q.localMaintenance(r)...)

	if r.Instance.Drain {
		drain := blankCheck(q.view.Load().Local, &r.Instance)
		drain.CheckID = trafficID + r.ID
		drain.Name = outOfTraffic
		drain.Status = service.Critical
		drain.Output = "it is draining"
		h.Checks = append(h.Checks, drain)
	}
	return h
}

// aggregatedStatus returns the status of a local instance for load balancers that poll each host. A
// drain is critical. Backups and flapping instances keep their status: whether they get traffic depends
// on other hosts, which such a load balancer may not have.
func aggregatedStatus(i *service.Instance) service.Status {
	if i.Drain && i.Status != service.Maintenance {
		return service.Critical
	}
	return i.Status
}

// healthCode returns the HTTP status for a state, so that clients need not read the body.
func healthCode(status service.Status) int {
	switch status {
	case service.Passing:
		return http.StatusOK
	case service.Warning:
		return http.StatusTooManyRequests
	default:
		return http.StatusServiceUnavailable
	}
}

// wantsText reports whether the client asks for the status as plain text. ?format wins over Accept.
func (q *query) wantsText() bool {
	if format := q.values.Get("format"); format != "" {
		return format == "text"
	}
	return strings.HasPrefix(q.Header.Get("Accept"), "text/plain")
}

func (s *Server) healthByID(q *query) (answer, error) {
	r, err := q.find(q.arg)
	if err != nil {
		return answer{}, err
	}
	h := q.localHealth(r)
	if q.wantsText() {
		return answer{body: []byte(h.AggregatedStatus), code: healthCode(h.AggregatedStatus), plain: true}, nil
	}
	return answer{body: h, code: healthCode(h.AggregatedStatus)}, nil
}

// healthByName returns the health of this agent's instances of a service. The worst one decides the
// HTTP status. Without an instance, the status is 404, and the text form is "critical".
func (s *Server) healthByName(q *query) (answer, error) {
	if err := q.backend.SeeServices(q.arg); err != nil {
		return answer{}, err
	}

	list := []localHealth{}
	worst := service.Passing
	local, err := q.backend.LocalServices()
	if err != nil {
		return answer{}, err
	}
	for _, r := range local {
		if r.Name == q.arg {
			h := q.localHealth(r)
			list = append(list, h)
			if h.AggregatedStatus.Worse(worst) {
				worst = h.AggregatedStatus
			}
		}
	}

	a := answer{body: list, code: healthCode(worst)}
	if len(list) == 0 {
		a.code = http.StatusNotFound
		worst = service.Critical
	}
	if q.wantsText() {
		a.body = []byte(worst)
		a.plain = true
	}
	return a, nil
}

// readObject reads a JSON object from the body.
func readObject(q *query) (map[string]any, error) {
	body, err := readBody(q, maxDefinition)
	if err != nil {
		return nil, err
	}
	var object map[string]any
	if err := json.Unmarshal(body, &object); err != nil {
		return nil, badRequest("Request decode failed: " + err.Error())
	}
	return object, nil
}

// registryAnswer converts the result of a change of the registry to Consul's answer. what is "service" or
// "check", for the error about an unknown ID.
func registryAnswer(what, id string, err error) (answer, error) {
	switch {
	case backend.Unknown(err):
		return answer{}, unknownID(what, id)
	case errors.Is(err, atomicfile.ErrNotSaved):
		return answer{}, &statusError{http.StatusInternalServerError, err.Error()}
	case errors.Is(err, backend.ErrNotTTL):
		return answer{}, &statusError{http.StatusInternalServerError, fmt.Sprintf("CheckID %q does not have associated TTL", id)}
	case errors.Is(err, definition.ErrScripts):
		return answer{}, badRequest("Invalid check: " + err.Error())
	case err != nil:
		return answer{}, rejected(err)
	}
	return answer{}, nil
}

// register adds a service to this agent.
func (s *Server) register(q *query) (answer, error) {
	replace, err := q.boolParam("replace-existing-checks")
	if err != nil {
		return answer{}, err
	}
	object, err := readObject(q)
	if err != nil {
		return answer{}, err
	}

	d, err := definition.ServiceFromObject(object, strictFields)
	if err != nil {
		return answer{}, badRequest(err.Error())
	}
	return registryAnswer("service", d.ID, q.backend.Register(d, replace))
}

func (s *Server) deregister(q *query) (answer, error) {
	_, err := q.backend.ServiceDeregister(q.Context(), api.ServiceDeregisterRequest{ID: q.arg})
	return registryAnswer("service", q.arg, err)
}

// maintenance takes a service, or without an ID all services of this agent, out of traffic.
func (s *Server) maintenance(q *query) (answer, error) {
	if strings.HasSuffix(q.URL.Path, "/") {
		return answer{}, badRequest("Missing service ID")
	}
	text := q.values.Get("enable")
	if text == "" {
		return answer{}, badRequest("Missing value for enable")
	}
	on, err := strconv.ParseBool(text)
	if err != nil {
		return answer{}, badRequest(fmt.Sprintf("Invalid value for enable: %q", text))
	}

	_, err = q.backend.ServiceMaintenance(q.Context(), api.ServiceMaintenanceRequest{
		ID:     q.arg,
		On:     on,
		Reason: q.values.Get("reason"),
	})
	return registryAnswer("service", q.arg, err)
}

func (s *Server) registerCheck(q *query) (answer, error) {
	object, err := readObject(q)
	if err != nil {
		return answer{}, err
	}
	c, err := definition.CheckFromObject(object, strictFields)
	if err != nil {
		return answer{}, badRequest(err.Error())
	}

	err = q.backend.RegisterCheck(c)
	if backend.Unknown(err) { // the unknown ID is that of the check's service
		return answer{}, &statusError{http.StatusNotFound, fmt.Sprintf("ServiceID %q does not exist", c.ServiceID)}
	}
	if err != nil {
		return registryAnswer("check", c.ID, err)
	}
	return answer{}, nil
}

func (s *Server) deregisterCheck(q *query) (answer, error) {
	return registryAnswer("check", q.arg, q.backend.DeregisterCheck(q.arg))
}

// report returns an endpoint that sets the status of a ttl check.
func report(status service.Status) func(*Server, *query) (answer, error) {
	return func(_ *Server, q *query) (answer, error) {
		return q.setCheck(status, q.values.Get("note"))
	}
}

func (s *Server) updateCheck(q *query) (answer, error) {
	body, err := readBody(q, maxDefinition)
	if err != nil {
		return answer{}, err
	}
	var update struct{ Status, Output string }
	if err := json.Unmarshal(body, &update); err != nil {
		return answer{}, badRequest("Request decode failed: " + err.Error())
	}

	status := service.Status(update.Status)
	if !slices.Contains([]service.Status{service.Passing, service.Warning, service.Critical}, status) {
		return answer{}, badRequest(fmt.Sprintf("Invalid check status: '%s'", definition.Printable(update.Status)))
	}
	return q.setCheck(status, update.Output)
}

func (q *query) setCheck(status service.Status, output string) (answer, error) {
	_, err := q.backend.CheckUpdate(q.Context(), api.CheckUpdateRequest{ID: q.arg, Status: status, Output: output})
	return registryAnswer("check", q.arg, err)
}
