package api

import "time"

// Commands that update a service without failed requests. The first two begin streams, which end
// with their connection.
const (
	CommandServiceUpdate       = "x-gossip-service-update"        // drain a service; a stream of ServiceUpdateRecord
	CommandBalancer            = "x-gossip-balancer"              // announce a load balancer; a stream of BalancerQuestion
	CommandServiceUpdateFinish = "x-gossip-service-update-finish" // verify a service and end its drain
	CommandBalancerAnswer      = "x-gossip-balancer-answer"       // answer a BalancerQuestion
	CommandBalancerForget      = "x-gossip-balancer-forget"       // forget the load balancers of a member
)

// UpdateAction is the purpose of a ServiceUpdateRequest.
type UpdateAction string

// The values of UpdateAction.
const (
	// UpdateChange drains the service until the client has changed it, or the stream ends.
	UpdateChange UpdateAction = ""
	// UpdateDrain and UpdateResume set and end the drain of a ServiceMaintenanceRequest, and wait for
	// the load balancers. Service is an ID, or "" for all services of the node.
	UpdateDrain  UpdateAction = "drain"
	UpdateResume UpdateAction = "resume"
)

// ServiceUpdateRequest begins an update of the instances of a service on this agent.
type ServiceUpdateRequest struct {
	Service string // name or ID
	Action  UpdateAction
	// MinHealthy is how many other instances must serve. The update waits for them up to Wait.
	MinHealthy int
	Wait       time.Duration
	// Drain is the minimum time without traffic before the change, for clients of DNS and HTTP.
	Drain   time.Duration
	NoDrain bool // leave the service in traffic
	// Force continues with a warning if load balancers do not confirm, or the agent appears isolated.
	Force bool
	// IgnoreChecks has the IDs or names of checks that may become worse.
	IgnoreChecks *List[string]
	// Limits of the whole update, of each wait for load balancers, and of the wait for passing
	// checks. 0 means DefaultUpdateTimeout, DefaultBalancerTimeout and DefaultStepTimeout.
	Timeout, BalancerTimeout, CheckTimeout time.Duration
	// Queue lets at most a quarter of the instances be updated at once. No wait for the turn then counts
	// towards Timeout: the client must start that time again at each UpdateWaited.
	Queue bool `codec:",omitempty"`
}

// Defaults of ServiceUpdateRequest.
const (
	DefaultUpdateTimeout = 10 * time.Minute
	DefaultStepTimeout   = time.Minute
	// With sticky sessions, gossip-lbsync needs up to twice its drain.timeout, which init sets to 55 s.
	DefaultBalancerTimeout = 2 * time.Minute
)

// UpdateGrace is how long after its Timeout an update stays drained, so that the client can stop
// its change.
const UpdateGrace = 10 * time.Second

// UpdateStep is the type of a ServiceUpdateRecord.
type UpdateStep string

// The values of UpdateStep. The last record is UpdateDone or UpdateFailed.
const (
	UpdateProgress UpdateStep = "progress"
	UpdateWarning  UpdateStep = "warning"
	UpdateWaited   UpdateStep = "waited" // see ServiceUpdateRequest.Queue
	UpdateReady    UpdateStep = "ready"  // make the change, then send a ServiceUpdateFinishRequest
	UpdateDone     UpdateStep = "done"
	UpdateFailed   UpdateStep = "failed"
)

// ServiceUpdateRecord is a step of an update.
type ServiceUpdateRecord struct {
	Step UpdateStep
	Text string
	ID   uint64 // with UpdateReady
}

// ServiceUpdateFinishRequest reports that the change was made. The result arrives on the stream.
type ServiceUpdateFinishRequest struct{ ID uint64 }

// BalancerRequest announces a program that directs traffic to services. Updates of these services
// wait for its answers, also after its stream has ended. A request without Services and Entries
// withdraws the announcement of that Name: the agent forgets it when this stream ends.
type BalancerRequest struct {
	Name     string   // identifies it on this agent, also after a restart
	Services []string // names
	// Entries are the prefixes of the keys that its templates read. Rollouts on this agent wait for it.
	Entries []string
	// Counts, Rates and Reports say that it answers questions with Count, Rates and Report. It gets
	// such questions only then.
	Counts, Rates, Reports bool
	// Parts are its backends that have only some instances of a service. Updates take turns in each.
	Parts []BalancerPart
	// WithoutFailover has the services for which it would ignore a failover rule.
	WithoutFailover []string
	// Rings are its pools in which a drain soon moves keys.
	Rings []BalancerRing `codec:",omitempty"`
	// Changes means that its services change with the cluster. It then connects again for each new
	// announcement, so the agent waits a moment before it counts it as gone.
	Changes bool `codec:",omitempty"`
}

// BalancerRing is a pool that assigns keys to instances, as in twemproxy. If an instance drains or is
// in maintenance for longer than DrainTimeout, other instances get its keys.
type BalancerRing struct {
	Part         BalancerPart  `json:"part"`
	DrainTimeout time.Duration `json:"drain_timeout"`
}

// BalancerPart selects the instances of a service that meet all its conditions.
type BalancerPart struct {
	Service    string            `json:"service"`        // name
	Tags       []string          `json:"tags,omitempty"` // of the instance
	Meta       map[string]string `json:"meta,omitempty"`
	MemberTags map[string]string `json:"member_tags,omitempty"`
	// MemberPatterns has regular expressions for tags that the member must have.
	MemberPatterns map[string]string `json:"member_patterns,omitempty"`
}

// BalancerForgetRequest names a member whose load balancers are gone for good.
type BalancerForgetRequest struct{ Node string }

// BalancerForgetResponse has the names of the load balancers that updates no longer wait for.
type BalancerForgetResponse struct {
	Names []string `json:"names"`
}

// BalancerQuestion asks whether a load balancer has followed a change of instances. The agent lists
// the change before it asks. It repeats the question while the update waits.
type BalancerQuestion struct {
	ID        uint64
	Node      string
	Service   string   // name
	Instances []string // IDs
	Serving   bool     // whether the instances must be in use; otherwise they must get no traffic

	// With a Key, the question is instead whether the templates were applied with this Version of the
	// entry. 0 means that the key does not exist.
	Key     string
	Version uint64

	// With Count, the question is instead for the Responses of Service, read after its first arrival.
	Count bool

	// With Report, the question is instead for the present Problems. The agent repeats it every few seconds.
	Report bool

	// With Count and Rates, the question is for the Rates of Service in place of its Responses.
	Rates bool

	// Temporary means that the drain ends by itself, after an update or a reboot. A cache then keeps its keys.
	Temporary bool `codec:",omitempty"`
}

// BalancerAnswer answers a BalancerQuestion.
type BalancerAnswer struct {
	Name string // of the BalancerRequest
	ID   uint64 // of the question
	Done bool
	// Text is what the load balancer still waits for. With Done, it is a warning or "". For a
	// question with a Key, it is then why a template has failed. With Count, it is why counters are missing.
	Text string
	// Responses answer a question with Count.
	Responses *List[BalancerResponses]
	// Problems answer a question with Report.
	Problems *List[BalancerProblem]
	// Rates answer a question with Rates. The agent adds up those of one instance.
	Rates *List[InstanceRequests]
	// Hosts, in the answer to a question with Report, are the host names that it passes to services.
	Hosts *List[string] `codec:",omitempty"`
	// Routes, in the same answer, are the routes from tags that it passes to their owners.
	Routes *List[BalancerRoute] `codec:",omitempty"`
	// Remains, without Done, is how long a drained instance still keeps its keys and its requests. A
	// drain that may not wait so long fails at once. 0 means unknown, and over a year means for ever.
	Remains time.Duration `codec:",omitempty"`
}

// BalancerRoute is a route that a load balancer passes to a service.
type BalancerRoute struct {
	Route   string `json:"route"` // HOST or HOST/PATH
	Service string `json:"service"`
}

// BalancerProblem is something that is wrong with a load balancer now. The agent shows it to the
// cluster when it has lasted for 30 seconds.
type BalancerProblem struct {
	// Target is the load balancer, such as nginx/main. It is empty if all of the program are affected.
	Target string `json:"target,omitempty"`
	// Services has the names of the affected services. It is empty if all are affected.
	Services []string `json:"services,omitempty"`
	Level    Level    `json:"level"` // LevelOK is a note
	Text     string   `json:"text"`
	Remedy   string   `json:"remedy,omitempty"` // on the host of the load balancer
	// Code names the kind of the problem, and never changes.
	Code string `json:"code,omitempty"`
	// Node is the host of the instance, with CodeInstanceRequestsFail.
	Node string `json:"node,omitempty"`
}

// BalancerResponses counts the responses that clients got from the instances of a service on one
// member. The counters only grow, or begin again at 0.
type BalancerResponses struct {
	Node   string `json:"node"`
	Total  uint64 `json:"total"`
	Errors uint64 `json:"errors"` // with a status 5xx, also from the load balancer in place of a response

	// Tracked means that Sent and Waiting are current.
	Tracked bool   `json:"tracked,omitempty"`
	Sent    uint64 `json:"sent,omitempty"`    // requests, also open and abandoned ones
	Waiting uint64 `json:"waiting,omitempty"` // a gauge: at most so many await their response now
}

// List is an optional list in a type that programs may compare with ==. nil is empty.
type List[T any] struct{ Items []T }

// ListOf returns a list of items, or nil if there are none.
func ListOf[T any](items ...T) *List[T] {
	if len(items) == 0 {
		return nil
	}
	return &List[T]{items}
}

// All returns the items. l may be nil.
func (l *List[T]) All() []T {
	if l == nil {
		return nil
	}
	return l.Items
}
