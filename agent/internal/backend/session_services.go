package backend

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/registry/definition"
)

// Scopes have the names of services, and requests have IDs. Operations hold Backend.registering from
// the lookup of an ID until their change, so that the ID still belongs to the same service.

// lockIDs takes that lock. The registry releases it before it waits for the disk; a second call of
// unlock does nothing.
func (b *Backend) lockIDs() (unlock func()) {
	b.registering.Lock()
	return sync.OnceFunc(b.registering.Unlock)
}

// allowID checks the service with an ID, or with "" all services. An unknown ID passes: clients
// register again when they get the error for it.
func (s Session) allowID(action access.Action, id string) error {
	if id == "" {
		return s.allow(action, access.Services, "")
	}
	if err := s.allowSome(action, access.Services, ""); err != nil {
		return err
	}
	if name, found := s.b.cfg.Registry.NameOf(id); found {
		return s.allowFound(action, access.Services, name)
	}
	return nil
}

// allowCheck is allowID for the ID of a check. A check of the node applies to all services.
func (s Session) allowCheck(id string) error {
	if err := s.allowSome(access.Change, access.Checks, ""); err != nil {
		return err
	}
	if name, _, found := s.b.cfg.Registry.OwnerOf(id); found {
		return s.allowFound(access.Change, access.Checks, name)
	}
	return nil
}

// confine restricts a health check that the caller registers, because the check will run with the
// rights of the agent. A script requires the right to register scripts. For a caller with a scope,
// an alias must name a visible service, and an HTTP check gets an additional header.
func (s Session) confine(c *definition.Check) error {
	if c.HasScript() {
		return s.allow(access.Change, access.Scripts, "")
	}
	if s.caller.Scope == nil {
		return nil
	}

	// An alias reveals the status of another service.
	if c.AliasService != "" {
		name, _ := s.b.cfg.Registry.NameOf(c.AliasService) // an unknown ID may become any service
		return s.allowFound(access.See, access.Services, name)
	}

	// An HTTP check could call the agent itself, and show the answer in its output. A request with
	// this header gets no rights without a token.
	if c.HTTP != "" {
		header := map[string][]string{}
		maps.Copy(header, c.Header)
		header[access.ScopedCheckHeader] = []string{"1"}
		c.Header = header
	}
	return nil
}

// LocalServices returns the services of this agent as they were defined.
func (s Session) LocalServices() ([]LocalService, error) {
	if err := s.allowSome(access.See, access.Services, ""); err != nil {
		return nil, err
	}
	local := slices.DeleteFunc(s.b.cfg.Registry.Services(), func(l LocalService) bool { return !s.seesService(l.Name) })
	if s.seesOutputs() {
		for i, l := range local {
			local[i].Instance.Output = l.FullOutput()
		}
		return local, nil
	}
	for _, l := range local {
		hideOutputs(l.Checks)
	}
	return local, nil
}

// LocalChecks returns the checks of this agent. Those of the node are part of every service.
func (s Session) LocalChecks() ([]LocalCheck, error) {
	if err := s.allowSome(access.See, access.Checks, ""); err != nil {
		return nil, err
	}
	checks := s.visibleChecks()
	if !s.seesOutputs() {
		hideOutputs(checks)
	}
	return checks, nil
}

func (s Session) visibleChecks() []LocalCheck {
	if s.caller.Scope == nil { // so that metrics do not wait for a slow disk
		return s.b.cfg.Registry.Checks()
	}
	unlock := s.b.lockIDs()
	defer unlock()
	return slices.DeleteFunc(s.b.cfg.Registry.Checks(), func(c LocalCheck) bool {
		if c.ServiceID == "" {
			return false
		}
		name, _ := s.b.cfg.Registry.NameOf(c.ServiceID)
		return !s.sees(access.Checks, name)
	})
}

// SeeServiceID is SeeServices for the ID of a service of this agent.
func (s Session) SeeServiceID(id string) error { return s.allowID(access.See, id) }

// Services returns the services of this agent in the form of RPC.
func (s Session) Services(context.Context, api.ServicesRequest) (api.ServicesResponse, error) {
	local, err := s.LocalServices()
	if err != nil {
		return api.ServicesResponse{}, err
	}

	resp := describeServices(local)
	rings := s.b.cfg.Balancers.Rings()
	for i, one := range resp.Services {
		if after, onRing := rings.KeysMoveAfter(one.Instance); onRing {
			resp.Services[i].KeysMoveAfter = new(api.Duration(after))
		}
	}
	return resp, nil
}

// Register adds a service, or replaces one with the same ID.
func (s Session) Register(d definition.Service, replaceChecks bool) error {
	unlock := s.b.lockIDs()
	defer unlock()
	if err := s.allow(access.Change, access.Services, d.Name); err != nil {
		return err
	}
	if err := s.allowID(access.Change, d.ID); err != nil {
		return err
	}

	d.Checks = slices.Clone(d.Checks)
	for i := range d.Checks {
		if err := s.confine(&d.Checks[i]); err != nil {
			return err
		}
	}

	err := s.b.register(d, replaceChecks, unlock)
	return s.logChange("service-register", err, d.ID)
}

// ServiceRegister is Register for a definition in JSON.
func (s Session) ServiceRegister(_ context.Context, req api.ServiceRegisterRequest) (api.ServiceRegisterResponse, error) {
	d, errInvalid := parseService(req.Definition)
	errDenied := s.allowSome(access.Change, access.Services, "")
	if err := cmp.Or(errDenied, errInvalid); err != nil {
		return api.ServiceRegisterResponse{}, err
	}
	resp := api.ServiceRegisterResponse{ID: d.ID, Warning: s.b.addressWarning(d)}
	return resp, s.Register(d, req.ReplaceChecks)
}

// ServiceDeregister deletes a service that was registered at run time.
func (s Session) ServiceDeregister(_ context.Context, req api.ServiceDeregisterRequest) (api.Done, error) {
	unlock := s.b.lockIDs()
	defer unlock()
	if err := s.allowID(access.Change, req.ID); err != nil {
		return api.Done{}, err
	}
	err := s.b.cfg.Registry.Deregister(req.ID, unlock)
	return api.Done{}, s.logChange("service-deregister", err, req.ID)
}

// ServiceMaintenance takes a service out of traffic, or back.
func (s Session) ServiceMaintenance(_ context.Context, req api.ServiceMaintenanceRequest) (api.Done, error) {
	unlock := s.b.lockIDs()
	defer unlock()
	if err := s.allowID(access.Change, req.ID); err != nil {
		return api.Done{}, err
	}

	operation := maintenanceOperation(req)

	// Deploys leave out hosts in maintenance, so the instance may lack the release of its service.
	endsMaintenance := !req.On && !req.Drain
	if endsMaintenance && !req.Force {
		if err := s.b.cfg.Deploys.MayEndMaintenance(req.ID); err != nil {
			return api.Done{}, s.logChange(operation, err, req.ID)
		}
	}

	// The lock is released as soon as the change is applied, which can be before this call returns.
	resp, err := s.b.serviceMaintenance(req, unlock)
	return resp, s.logChange(operation, err, req.ID)
}

// maintenanceOperation returns the name of a request in the audit log.
func maintenanceOperation(req api.ServiceMaintenanceRequest) string {
	operation := "service-maintenance"
	if req.Drain {
		operation = "service-drain"
	}
	if req.On {
		return operation
	}
	return operation + "-end"
}

// Undamp ends the damping of a member and of its services.
func (s Session) Undamp(ctx context.Context, req api.UndampRequest) (api.UndampResponse, error) {
	if err := s.allow(access.Change, access.Services, ""); err != nil {
		return api.UndampResponse{}, err
	}
	resp, err := s.b.undamp(ctx, req)
	return resp, s.logChange("undamp", err, resp.Node)
}

// RegisterCheck adds a check, or replaces one of the same service with the same ID.
func (s Session) RegisterCheck(c definition.Check) error {
	unlock := s.b.lockIDs()
	defer unlock()
	if err := s.allowID(access.Change, c.ServiceID); err != nil {
		return err
	}
	if err := s.confine(&c); err != nil {
		return err
	}
	err := s.b.registerCheck(c, unlock)
	return s.logChange("check-register", err, c.ID)
}

// DeregisterCheck deletes a check that was registered at run time.
func (s Session) DeregisterCheck(id string) error {
	unlock := s.b.lockIDs()
	defer unlock()
	if err := s.allowCheck(id); err != nil {
		return err
	}
	err := s.b.cfg.Registry.DeregisterCheck(id, unlock)
	return s.logChange("check-deregister", err, id)
}

// CheckUpdate sets the status of a check with a TTL. Only a report with a new status is logged.
func (s Session) CheckUpdate(_ context.Context, req api.CheckUpdateRequest) (api.Done, error) {
	unlock := s.b.lockIDs()
	defer unlock()
	if err := s.allowCheck(req.ID); err != nil {
		return api.Done{}, err
	}
	_, before, _ := s.b.cfg.Registry.OwnerOf(req.ID)
	err := s.b.cfg.Registry.UpdateCheck(req.ID, req.Status, req.Output, unlock)
	if _, now, _ := s.b.cfg.Registry.OwnerOf(req.ID); now != before {
		err = s.logChange("check-"+string(now), err, req.ID)
	}
	return api.Done{}, err
}
