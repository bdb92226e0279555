package agent

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"path/filepath"
	"strings"

	"github.com/hashicorp/go-metrics"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/check"
	"github.com/gossip/gossip/agent/internal/definition"
	"github.com/gossip/gossip/agent/internal/dnsbridge"
	"github.com/gossip/gossip/agent/internal/registry"
	"github.com/gossip/gossip/agent/service"
)

// servicesFile returns the path of the file of the registry, or "" without a data directory.
func (a *Agent) servicesFile() string {
	if a.dataDir == "" {
		return ""
	}
	return filepath.Join(a.dataDir, "services.json")
}

// startServices starts the checks of this agent's services and publishes them.
func (a *Agent) startServices() {
	cfg := registry.Config{
		Path: a.servicesFile(), Admit: a.catalog.Admit, Publish: a.catalog.Publish, Before: a.catalog.Own(), Log: a.logs.Logger("services"),
		FlapHalfLife: a.cfg.FlapHalfLife, Resolve: dnsbridge.Resolver(a.cfg, a.View()),
	}
	a.services = registry.New(cfg)
	checks := check.New(check.Config{
		Log: cfg.Log,
		Changed: func(string, check.Result) {
			metrics.IncrCounter([]string{"gossip", "checks", "changed"}, 1)
			a.services.Refresh()
		},
		Alias:    func(id string) service.Status { return a.services.Status(id) },
		NodeName: a.cfg.NodeName,
	})
	a.life.OnStop("checks", checks.Stop)
	_ = a.services.Configure(a.cfg.Services, a.cfg.Checks) // refuses nothing before Start
	a.checkRuns = checks.Runs
	a.services.Start(checks)
	a.life.OnStop("services", func(context.Context) error {
		a.services.Stop()
		return nil
	})
	a.startedServices.Store(a.services)
	a.life.Go(func() { a.services.Run(a.life) })
}

// Services returns the services of this agent.
func (a *Agent) Services(context.Context, api.ServicesRequest) (api.ServicesResponse, error) {
	resp := api.ServicesResponse{Services: []api.LocalService{}}
	for _, s := range a.services.Services() {
		one := api.LocalService{Instance: s.Instance, Configured: s.Configured, Checks: []api.CheckResult{}}
		for _, c := range s.Checks {
			one.Checks = append(one.Checks, api.CheckResult{
				ID: c.ID, Name: c.Name, Type: c.Type, Target: target(c.Check), Node: c.ServiceID == "", Interval: api.Duration(c.Interval),
				Status: c.Result.Status, Since: c.Since, Output: c.Output,
			})
		}
		resp.Services = append(resp.Services, one)
	}
	return resp, nil
}

// ServiceRegister adds a service, or replaces one with the same ID.
func (a *Agent) ServiceRegister(_ context.Context, req api.ServiceRegisterRequest) (api.ServiceRegisterResponse, error) {
	var object map[string]any
	if err := json.Unmarshal(req.Definition, &object); err != nil {
		return api.ServiceRegisterResponse{}, fmt.Errorf("the definition is not a JSON object: %w", err)
	}
	s, err := definition.ServiceFromObject(object, true)
	if err != nil {
		return api.ServiceRegisterResponse{}, err
	}
	if s.HasScript() && !a.cfg.EnableScriptChecks {
		return api.ServiceRegisterResponse{}, definition.ErrScripts
	}
	return api.ServiceRegisterResponse{ID: s.ID}, a.services.Register(s, req.ReplaceChecks)
}

// ServiceDeregister deletes a service that was registered at run time.
func (a *Agent) ServiceDeregister(_ context.Context, req api.ServiceDeregisterRequest) (api.Done, error) {
	return api.Done{}, a.services.Deregister(req.ID)
}

// ServiceMaintenance takes a service out of traffic, or back.
func (a *Agent) ServiceMaintenance(_ context.Context, req api.ServiceMaintenanceRequest) (api.Done, error) {
	if req.Drain {
		return api.Done{}, a.services.Drain(req.ID, req.On)
	}
	return api.Done{}, a.services.Maintenance(req.ID, req.On, req.Reason)
}

// CheckUpdate sets the status of a check with a TTL.
func (a *Agent) CheckUpdate(_ context.Context, req api.CheckUpdateRequest) (api.Done, error) {
	return api.Done{}, a.services.UpdateCheck(req.ID, req.Status, req.Output)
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
	return cmp.Or(c.GRPC, c.TCP, c.UDP, c.H2Ping, c.AliasService, command)
}
