// Package definition has the definitions of services and their health checks, in Consul's format:
// as users write them in configuration files, and as clients send them over the network. It reads,
// completes and validates them. It is pure.
package definition

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/service"
)

// Service is the definition of an instance of a service on this agent. The JSON form can also be
// read by ServiceFromObject.
type Service struct {
	ID                string             `json:"id"` // unique on the agent; see validateID for the characters
	Name              string             `json:"name"`
	Tags              []string           `json:"tags,omitempty"`
	Address           string             `json:"address,omitempty"` // IP address or host name; "" means the address of the member
	Port              uint16             `json:"port,omitempty"`
	SocketPath        string             `json:"socket_path,omitempty"` // only shown to clients
	TaggedAddresses   map[string]Address `json:"tagged_addresses,omitempty"`
	Meta              map[string]string  `json:"meta,omitempty"`
	Weights           Weights            `json:"weights"`
	EnableTagOverride bool               `json:"enable_tag_override,omitempty"` // only shown to clients
	Checks            []Check            `json:"checks,omitempty"`
	// KeepCritical is how long after it last passed a critical instance gets traffic if no other
	// instance can serve; with 0, that applies only to timeouts.
	KeepCritical time.Duration `json:"keep_critical,omitempty"`
	// KeepNever means that keep_critical is set to 0, which also turns the rule for timeouts off.
	KeepNever bool `json:"-"`
}

// Address is an address for a certain kind of client, such as "wan".
type Address = service.TaggedAddress

// Weights are the shares of traffic that an instance gets while its checks are passing or in state
// warning.
type Weights struct {
	Passing int `json:"passing"`
	Warning int `json:"warning"`
}

// Apply sets the weights of an instance, which must have its status.
func (defined Weights) Apply(i *service.Instance) {
	w := service.Weights{Passing: uint16(defined.Passing), Warning: uint16(defined.Warning)} //nolint:gosec // validated
	i.Weight = uint16(min(w.Share(i.Status), math.MaxUint16))
	if w != (service.Weights{Passing: 1, Warning: 1}) {
		i.Weights = &w
	}
}

// The values of Check.Type.
const (
	TypeHTTP      = "http"
	TypeTCP       = "tcp"
	TypeUDP       = "udp"
	TypeGRPC      = "grpc"
	TypeH2Ping    = "h2ping"
	TypeTTL       = "ttl"
	TypeScript    = "script"
	TypeAlias     = "alias"
	TypeWorker    = "worker"     // see Service.IsWorker
	TypeProcess   = "process"    // see Service.WithProcessCheck
	TypeDocker    = "docker"     // not supported
	TypeOSService = "os_service" // not supported
)

// RedirectsLocal lets a check fail if it is redirected to another host.
const RedirectsLocal = "local"

// Check is the definition of a health check. Exactly one group of the fields for a type is in use:
// that of Type.
type Check struct {
	// ID is printable text, which is unique on the agent. It must not become part of a file name.
	ID        string         `json:"id"`
	Name      string         `json:"name"`
	Notes     string         `json:"notes,omitempty"`
	ServiceID string         `json:"service_id,omitempty"` // "" is a check of the node, which applies to all of its services
	Status    service.Status `json:"status"`               // until the first result
	Type      string         `json:"type"`                 // derived from the other fields

	Interval time.Duration `json:"interval,omitempty"`
	Timeout  time.Duration `json:"timeout,omitempty"`

	HTTP             string              `json:"http,omitempty"` // URL
	Method           string              `json:"method,omitempty"`
	Header           map[string][]string `json:"header,omitempty"` // may contain secrets
	Body             string              `json:"body,omitempty"`
	DisableRedirects bool                `json:"disable_redirects,omitempty"`
	Redirects        string              `json:"redirects,omitempty"` // "" or RedirectsLocal
	AtInstance       bool                `json:"-"`                   // At has completed HTTP or TCP
	// RunTimeout is set for a request that may outlast its run. Timeout is then that of the request.
	RunTimeout time.Duration `json:"-"`

	TCP          string `json:"tcp,omitempty"` // HOST:PORT, like UDP and H2Ping
	TCPUseTLS    bool   `json:"tcp_use_tls,omitempty"`
	UDP          string `json:"udp,omitempty"`
	GRPC         string `json:"grpc,omitempty"` // HOST:PORT[/SERVICE]
	GRPCUseTLS   bool   `json:"grpc_use_tls,omitempty"`
	H2Ping       string `json:"h2ping,omitempty"`
	H2PingUseTLS bool   `json:"h2ping_use_tls"`

	TLSServerName string `json:"tls_server_name,omitempty"`
	TLSSkipVerify bool   `json:"tls_skip_verify,omitempty"`

	TTL          time.Duration `json:"ttl,omitempty"`
	Args         []string      `json:"args,omitempty"`          // command and arguments of a script check
	AliasService string        `json:"alias_service,omitempty"` // ID of another service of the agent
	Worker       string        `json:"-"`                       // name of the observed service; users cannot set it
	Forbidden    bool          `json:"-"`                       // a saved script that enable_script_checks no longer allows

	// The address of the service of a script check. At sets it, if the service has a port.
	ServiceHost string `json:"-"`
	ServicePort uint16 `json:"-"`

	// Service.WithProcessCheck sets these. A result for one Process does not count for another. With
	// OutlastsTTL, the last report stays when the TTL ends.
	Process     string `json:"-"`
	OutlastsTTL bool   `json:"-"`

	AliasNode         string `json:"alias_node,omitempty"`          // not supported
	DockerContainerID string `json:"docker_container_id,omitempty"` // not supported
	Shell             string `json:"shell,omitempty"`               // not supported
	OSService         string `json:"os_service,omitempty"`          // not supported

	// How many consecutive results change the status. With 0, the first result does.
	SuccessBeforePassing   int `json:"success_before_passing,omitempty"`
	FailuresBeforeWarning  int `json:"failures_before_warning,omitempty"`
	FailuresBeforeCritical int `json:"failures_before_critical,omitempty"`

	// DeregisterCriticalServiceAfter removes the service when the check has been critical for this
	// long; 0 means never.
	DeregisterCriticalServiceAfter time.Duration `json:"deregister_critical_service_after,omitempty"`
	OutputMaxSize                  int           `json:"output_max_size"` // bytes
}

// Limits and defaults.
const (
	minInterval   = time.Second
	minDeregister = time.Minute

	defaultTimeout     = 10 * time.Second
	defaultLongTimeout = 30 * time.Second // of scripts and UDP

	// MaxOutput is the maximum size of the output of a check in bytes, and the default.
	MaxOutput = 4096
)

// Complete fills in what may be left out: IDs, names, weights and timeouts. It raises durations
// that are too short. Completing twice changes nothing more.
func (s *Service) Complete() {
	if s.ID == "" {
		s.ID = s.Name
	}
	if s.Weights == (Weights{}) {
		s.Weights = Weights{Passing: 1, Warning: 1}
	}

	s.Checks = slices.Clone(s.Checks)
	for i := range s.Checks {
		c := &s.Checks[i]
		if c.ServiceID == "" {
			c.ServiceID = s.ID
		}
		if c.ID == "" { // clients rely on these IDs
			c.ID = service.DefaultCheck(s.ID, s.Name).ID
			if len(s.Checks) > 1 {
				c.ID = fmt.Sprintf("service:%s:%d", s.ID, i+1)
			}
		}
		if c.Name == "" {
			c.Name = service.DefaultCheck(s.ID, s.Name).Name
		}
		c.Complete()
	}
}

// Complete fills in what may be left out, and raises durations that are too short.
func (c *Check) Complete() {
	if c.ID == "" {
		c.ID = c.Name
	}
	if c.Name == "" {
		c.Name = c.ID
	}
	if c.Status == "" {
		c.Status = service.Critical
	}
	c.Type = c.kind()

	if c.Interval > 0 {
		c.Interval = max(c.Interval, minInterval)
	}
	if c.Timeout == 0 && c.Interval > 0 {
		c.Timeout = defaultTimeout
		if c.Type == TypeScript || c.Type == TypeUDP {
			c.Timeout = defaultLongTimeout
		}
	}

	if c.FailuresBeforeWarning == 0 {
		c.FailuresBeforeWarning = c.FailuresBeforeCritical
	}
	if c.DeregisterCriticalServiceAfter > 0 {
		c.DeregisterCriticalServiceAfter = max(c.DeregisterCriticalServiceAfter, minDeregister)
	}
	if c.OutputMaxSize == 0 || c.OutputMaxSize > MaxOutput {
		c.OutputMaxSize = MaxOutput
	}
}

// kind returns the type. If the fields of several types are set, the first type in Consul's order
// counts.
func (c *Check) kind() string {
	switch {
	case c.GRPC != "":
		return TypeGRPC
	case c.HTTP != "":
		return TypeHTTP
	case c.TTL != 0:
		return TypeTTL
	case c.TCP != "":
		return TypeTCP
	case c.UDP != "":
		return TypeUDP
	case c.alias():
		return TypeAlias
	case c.DockerContainerID != "":
		return TypeDocker
	case len(c.Args) > 0:
		return TypeScript
	case c.H2Ping != "":
		return TypeH2Ping
	case c.OSService != "":
		return TypeOSService
	}
	return ""
}

func (c *Check) alias() bool { return c.AliasService != "" || c.AliasNode != "" }
