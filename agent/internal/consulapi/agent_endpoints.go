package consulapi

import (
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

	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/atomicfile"
	"github.com/gossip/gossip/agent/internal/check"
	"github.com/gossip/gossip/agent/internal/definition"
	"github.com/gossip/gossip/agent/internal/registry"
	"github.com/gossip/gossip/agent/service"
)

var agentEndpoints = map[string]endpoint{
	"GET agent/self":                 {serve: (*Server).self},
	"GET agent/members":              {serve: (*Server).members},
	"GET agent/services":             {serve: (*Server).agentServices},
	"GET agent/service/":             {serve: (*Server).agentService},
	"GET agent/checks":               {serve: (*Server).agentChecks},
	"GET agent/health/service/id/":   {serve: (*Server).healthByID},
	"GET agent/health/service/name/": {serve: (*Server).healthByName},
	"PUT agent/service/register":     {level: access.Write, serve: (*Server).register},
	"PUT agent/service/deregister/":  {level: access.Write, serve: (*Server).deregister},
	"PUT agent/service/maintenance/": {level: access.Write, serve: (*Server).maintenance},
	"PUT agent/maintenance":          {level: access.Write, serve: (*Server).maintenance},
	"PUT agent/check/register":       {level: access.Write, serve: (*Server).registerCheck},
	"PUT agent/check/deregister/":    {level: access.Write, serve: (*Server).deregisterCheck},
	"PUT agent/check/pass/":          {level: access.Write, serve: report(service.Passing)},
	"PUT agent/check/warn/":          {level: access.Write, serve: report(service.Warning)},
	"PUT agent/check/fail/":          {level: access.Write, serve: report(service.Critical)},
	"PUT agent/check/update/":        {level: access.Write, serve: (*Server).updateCheck},
}

// maxDefinition is the limit for the body of a registration, in bytes.
const maxDefinition = 1 << 20

// level of Consul's API that clients compare with. Nomad needs 1.8.0.
const consulVersion = "1.16.0"

// self describes this agent. Prometheus, Fabio and Nomad do not start without some of the fields.
func (s *Server) self(*query) (answer, error) {
	snap := s.cfg.View.Load()
	m, ok := snap.Member(snap.Local)
	if !ok {
		return answer{}, errors.New("the agent is starting")
	}
	port, addrs := -1, []string{}
	if host, text, err := net.SplitHostPort(s.cfg.DNSAddr); err == nil {
		port, _ = strconv.Atoi(text) // SplitHostPort of a listener's address returns a number
		addrs = []string{"tcp://" + net.JoinHostPort(host, text), "udp://" + net.JoinHostPort(host, text)}
	}
	coord, _ := s.cfg.Backend.Coordinate(m.Name) // without one, all numbers are 0
	coord.Vec = notNil(coord.Vec)
	return answer{body: map[string]any{
		"Config": map[string]any{
			"Datacenter": Datacenter, "PrimaryDatacenter": Datacenter, "NodeName": m.Name, "NodeID": nodeID(m.Name),
			"Revision": "", "Server": false, "Version": consulVersion, "BuildDate": "2024-01-01T00:00:00Z",
		},
		"DebugConfig": map[string]any{
			"ConnectEnabled": false, "GRPCPort": -1, "GRPCTLSPort": -1, "DNSPort": port, "DNSAddrs": addrs,
		},
		"Coord": coord, "Member": newMember(m), "Stats": struct{}{},
		"Meta": map[string]string{"implementation": "gossip " + s.cfg.Version},
	}}, nil
}

func (s *Server) members(*query) (answer, error) {
	members := s.cfg.View.Load().Members
	list := make([]memberShape, len(members))
	for i, m := range members {
		list[i] = newMember(m)
	}
	return answer{body: list}, nil
}

// localService returns a service of this agent as it was registered. Clients compare it with what they have sent.
func localService(r registry.Service) serviceShape {
	ip, _ := netip.ParseAddr(r.Address) // a host name is no address
	s := serviceShape{
		ID: r.ID, Service: r.Name, Tags: notNil(r.Tags), Address: r.Address, TaggedAddresses: taggedAddresses(ip, r.Port, r.TaggedAddresses),
		Meta: notNilMap(r.Meta), Port: int(r.Port), Weights: weightsShape(r.Weights), EnableTagOverride: r.EnableTagOverride, Datacenter: Datacenter,
	}
	s.ContentHash = contentHash(s)
	return s
}

// localCheck returns a check of this agent.
func (s *Server) localCheck(c registry.Check, of *registry.Service) checkShape {
	shape := checkShape{
		Node: s.cfg.View.Load().Local, CheckID: c.ID, Name: c.Name, Status: c.Result.Status, Notes: c.Notes, Output: c.Output,
		Type: c.Type, Interval: duration(c.Interval), Timeout: duration(c.Timeout), ServiceTags: []string{},
	}
	if of != nil && c.ServiceID != "" {
		shape.ServiceID, shape.ServiceName, shape.ServiceTags = of.ID, of.Name, notNil(of.Tags)
	}
	return shape
}

func duration(d time.Duration) string {
	if d == 0 {
		return ""
	}
	return d.String()
}

func (s *Server) agentServices(*query) (answer, error) {
	services := map[string]serviceShape{}
	for _, r := range s.cfg.Services.Services() {
		one := localService(r)
		one.ContentHash = ""
		services[r.ID] = one
	}
	return answer{body: services}, nil
}

// find returns a service of this agent.
func (s *Server) find(id string) (registry.Service, error) {
	services := s.cfg.Services.Services()
	i := slices.IndexFunc(services, func(r registry.Service) bool { return r.ID == id })
	if i < 0 {
		return registry.Service{}, unknown("service", id)
	}
	return services[i], nil
}

func unknown(what, id string) error {
	return &statusError{http.StatusNotFound, fmt.Sprintf("Unknown %s ID %q. Ensure that the %s ID is passed, not the %s name.", what, id, what, what)}
}

func (s *Server) agentService(q *query) (answer, error) {
	r, err := s.find(q.arg)
	return answer{body: localService(r)}, err
}

func (s *Server) agentChecks(*query) (answer, error) {
	services := map[string]*registry.Service{}
	for _, r := range s.cfg.Services.Services() {
		services[r.ID] = &r
	}
	checks := map[string]checkShape{}
	for _, c := range s.cfg.Services.Checks() {
		checks[c.ID] = s.localCheck(c, services[c.ServiceID])
	}
	return answer{body: checks}, nil
}

// localHealth is the state of a service of this agent with its checks.
type localHealth struct {
	AggregatedStatus service.Status
	Service          serviceShape
	Checks           []checkShape
}

func (s *Server) localHealth(r registry.Service) localHealth {
	h := localHealth{AggregatedStatus: r.Instance.Status, Service: localService(r), Checks: []checkShape{}}
	for _, c := range r.Checks {
		h.Checks = append(h.Checks, s.localCheck(c, &r))
	}
	return h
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

func (s *Server) healthByID(q *query) (answer, error) {
	r, err := s.find(q.arg)
	if err != nil {
		return answer{}, err
	}
	if q.values.Get("format") == "text" {
		return answer{body: []byte(r.Instance.Status), code: healthCode(r.Instance.Status), plain: true}, nil
	}
	return answer{body: s.localHealth(r), code: healthCode(r.Instance.Status)}, nil
}

func (s *Server) healthByName(q *query) (answer, error) {
	list, worst := []localHealth{}, service.Passing
	for _, r := range s.cfg.Services.Services() {
		if r.Name == q.arg {
			list = append(list, s.localHealth(r))
			if r.Instance.Status.Worse(worst) {
				worst = r.Instance.Status
			}
		}
	}
	a := answer{body: list, code: healthCode(worst)}
	if len(list) == 0 {
		a.code, worst = http.StatusNotFound, service.Critical
	}
	if q.values.Get("format") == "text" {
		a.body, a.plain = []byte(worst), true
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

// done returns the answer to a change of the registry.
func done(what, id string, err error) (answer, error) {
	switch {
	case errors.Is(err, registry.ErrUnknown), errors.Is(err, check.ErrUnknown):
		return answer{}, unknown(what, id)
	case errors.Is(err, atomicfile.ErrNotSaved):
		return answer{}, &statusError{http.StatusInternalServerError, err.Error()}
	case errors.Is(err, check.ErrNotTTL):
		return answer{}, &statusError{http.StatusInternalServerError, fmt.Sprintf("CheckID %q does not have associated TTL", id)}
	case err != nil:
		return answer{}, badRequest(err.Error())
	}
	return answer{}, nil
}

// register adds a service. Fields that are not known are ignored, because newer clients send more.
func (s *Server) register(q *query) (answer, error) {
	replace, err := q.is("replace-existing-checks")
	if err != nil {
		return answer{}, err
	}
	object, err := readObject(q)
	if err != nil {
		return answer{}, err
	}
	d, err := definition.ServiceFromObject(object, false)
	if err != nil {
		return answer{}, badRequest(err.Error())
	}
	if d.HasScript() && !s.cfg.EnableScripts {
		return answer{}, badRequest("Invalid check: " + definition.ErrScripts.Error())
	}
	return done("service", d.ID, s.cfg.Services.Register(d, replace))
}

func (s *Server) deregister(q *query) (answer, error) {
	return done("service", q.arg, s.cfg.Services.Deregister(q.arg))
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
	return done("service", q.arg, s.cfg.Services.Maintenance(q.arg, on, q.values.Get("reason")))
}

func (s *Server) registerCheck(q *query) (answer, error) {
	object, err := readObject(q)
	if err != nil {
		return answer{}, err
	}
	c, err := definition.CheckFromObject(object, false)
	if err != nil {
		return answer{}, badRequest(err.Error())
	}
	if c.HasScript() && !s.cfg.EnableScripts {
		return answer{}, badRequest("Invalid check: " + definition.ErrScripts.Error())
	}
	if err := s.cfg.Services.RegisterCheck(c); errors.Is(err, registry.ErrUnknown) {
		return answer{}, &statusError{http.StatusNotFound, fmt.Sprintf("ServiceID %q does not exist", c.ServiceID)}
	} else if err != nil {
		return done("check", c.ID, err)
	}
	return answer{}, nil
}

func (s *Server) deregisterCheck(q *query) (answer, error) {
	return done("check", q.arg, s.cfg.Services.DeregisterCheck(q.arg))
}

// report returns an endpoint that sets the status of a ttl check.
func report(status service.Status) func(*Server, *query) (answer, error) {
	return func(s *Server, q *query) (answer, error) {
		return done("check", q.arg, s.cfg.Services.UpdateCheck(q.arg, status, q.values.Get("note")))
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
	return done("check", q.arg, s.cfg.Services.UpdateCheck(q.arg, status, update.Output))
}
