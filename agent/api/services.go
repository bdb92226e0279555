package api

import (
	"time"

	"github.com/gossip/gossip/agent/service"
)

// Commands for the services of an agent. The services of all members are part of the members: see Member.Instances.
const (
	CommandServices           = "x-gossip-services"            // list the services of this agent with their checks
	CommandServiceRegister    = "x-gossip-service-register"    // add or replace a service
	CommandServiceDeregister  = "x-gossip-service-deregister"  // delete a service
	CommandServiceMaintenance = "x-gossip-service-maintenance" // take a service out of traffic, or back
	CommandCheckUpdate        = "x-gossip-check-update"        // set the status of a check with a TTL
)

// ServicesRequest is empty.
type ServicesRequest struct{}

// ServicesResponse has the services of the agent, sorted by ID.
type ServicesResponse struct {
	Services []LocalService `json:"services"`
}

// LocalService is a service of the agent that was asked.
type LocalService struct {
	service.Instance
	Configured bool          `json:"configured"` // in a configuration file, and not registered at run time
	Checks     []CheckResult `json:"checks"`     // of the service and of the node
	// KeepCriticalFor is keep_critical of its definition.
	KeepCriticalFor Duration `json:"keep_critical_seconds,omitempty"`
	// KeysMoveAfter is the shortest DrainTimeout of the BalancerRings that select it; nil if none does.
	KeysMoveAfter *Duration `json:"keys_move_after_seconds,omitempty"`
}

// CheckResult is a check with its latest result.
type CheckResult struct {
	ID       string         `json:"id"`
	Name     string         `json:"name"`
	Type     string         `json:"type"`   // http, tcp, udp, grpc, h2ping, ttl, script, alias, worker or process
	Target   string         `json:"target"` // what is checked, such as a URL
	Node     bool           `json:"node"`   // applies to all services of the node
	Interval Duration       `json:"interval_seconds"`
	Status   service.Status `json:"status"`
	Since    time.Time      `json:"since,omitzero"` // of the status; zero if the check has not run yet
	Output   string         `json:"output"`
	Notes    string         `json:"notes,omitempty"` // of its definition
}

// ServiceRegisterRequest registers a service until it is deregistered, also after a restart of the agent.
type ServiceRegisterRequest struct {
	// Definition is a service in JSON, in the format of configuration files.
	Definition []byte
	// ReplaceChecks deletes checks of the service that are not in the definition.
	ReplaceChecks bool
}

// ServiceRegisterResponse has the ID of the service.
type ServiceRegisterResponse struct {
	ID string `json:"id"`
	// Warning says why clients on other hosts cannot use the service.
	Warning string `json:"warning,omitempty"`
}

// ServiceDeregisterRequest deletes a service that was registered at run time.
type ServiceDeregisterRequest struct{ ID string }

// ServiceMaintenanceRequest takes a service out of traffic, or back. It is remembered after a restart.
type ServiceMaintenanceRequest struct {
	ID string // "" stands for all services of the node
	On bool
	// Drain lets the service finish present requests without new ones. Without it, the service counts as failed.
	Drain  bool
	Reason string
	// Force ends a maintenance although the host has not installed the release of a deployed service.
	Force bool `codec:",omitempty"`
}

// CheckUpdateRequest sets the status of a check with a TTL.
type CheckUpdateRequest struct {
	ID     string
	Status service.Status // passing, warning or critical
	Output string
}

// Done is the response of commands that return nothing.
type Done struct{}
