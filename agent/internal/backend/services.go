package backend

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/url"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/registry"
	"github.com/gossip/gossip/agent/internal/registry/definition"
)

type (
	// LocalService is a service of this agent with its state.
	LocalService = registry.Service
	// LocalCheck is a check of this agent with its latest result.
	LocalCheck = registry.Check
)

func parseService(text []byte) (definition.Service, error) {
	var object map[string]any
	if err := json.Unmarshal(text, &object); err != nil {
		return definition.Service{}, fmt.Errorf("the definition is not a JSON object: %w", err)
	}
	const strict = true // refuse all unknown fields
	return definition.ServiceFromObject(object, strict)
}

// register adds a service. applied is called after the change, before the wait for the disk.
func (b *Backend) register(d definition.Service, replaceChecks bool, applied func()) error {
	if d.HasScript() && !b.cfg.EnableScripts {
		return definition.ErrScripts
	}
	return b.cfg.Registry.Register(d, replaceChecks, applied)
}

func (b *Backend) registerCheck(c definition.Check, applied func()) error {
	if c.HasScript() && !b.cfg.EnableScripts {
		return definition.ErrScripts
	}
	return b.cfg.Registry.RegisterCheck(c, applied)
}

// describeServices converts the services of this agent and their checks to the form of RPC.
func describeServices(local []LocalService) api.ServicesResponse {
	resp := api.ServicesResponse{Services: []api.LocalService{}}
	for _, s := range local {
		one := api.LocalService{Instance: s.Instance, Configured: s.Configured, Checks: []api.CheckResult{}}
		one.KeepCriticalFor = api.Duration(s.KeepCritical)
		for _, c := range s.Checks {
			one.Checks = append(one.Checks, api.CheckResult{
				ID:       c.ID,
				Name:     c.Name,
				Type:     c.Type,
				Target:   target(c.Check),
				Node:     c.ServiceID == "",
				Interval: api.Duration(c.Interval),
				Status:   c.Result.Status,
				Since:    c.Since,
				Output:   c.Output,
				Notes:    c.Notes,
			})
		}
		resp.Services = append(resp.Services, one)
	}
	return resp
}

// serviceMaintenance takes a service out of traffic, or back.
func (b *Backend) serviceMaintenance(req api.ServiceMaintenanceRequest, applied func()) (api.Done, error) {
	if req.Drain {
		return api.Done{}, b.cfg.Registry.Drain(req.ID, req.On, applied)
	}
	return api.Done{}, b.cfg.Registry.Maintenance(req.ID, req.On, req.Reason, applied)
}

// target returns what a check contacts or runs, or how long it waits for a report.
func target(c definition.Check) string {
	if c.Type == definition.TypeTTL {
		return c.TTL.String()
	}
	// Clients of level read see this text. Arguments and the other parts of a URL may be secret.
	if u, err := url.Parse(c.HTTP); err == nil && c.HTTP != "" {
		return (&url.URL{Scheme: u.Scheme, Host: u.Host, Path: u.Path}).String()
	}
	command := strings.Join(c.Args, " ")
	if len(c.Args) > 1 {
		command = c.Args[0] + " ..."
	}
	return cmp.Or(c.GRPC, c.TCP, c.UDP, c.H2Ping, c.AliasService, c.Worker, command)
}
