package api

// CommandRequests asks the load balancers what the clients of a service get.
const CommandRequests = "x-gossip-requests"

// RequestsRequest names a service.
type RequestsRequest struct{ Service string }

// RequestsResponse has the requests of about the last 15 seconds, added up over the load balancers.
type RequestsResponse struct {
	// Balanced means that a load balancer uses the service.
	Balanced bool `json:"balanced"`
	// Instances is sorted by node and ID. The requests of an instance that it lacks are not counted.
	Instances []InstanceRequests `json:"instances"`
	// Uncounted is why the requests of some or all load balancers are missing, or "".
	Uncounted string `json:"uncounted,omitempty"`
	// Problems describes the warnings and faults of its load balancers.
	Problems []string `json:"problems,omitempty"`
	// Routes are the routes from tags that lead to it, sorted.
	Routes []string `json:"routes,omitempty" codec:",omitempty"`
}

// InstanceRequests are the recent requests of one instance.
type InstanceRequests struct {
	Node string `json:"node"`
	ID   string `json:"id"`
	// PerSecond leaves out requests that are open, or that their clients have abandoned.
	PerSecond float64 `json:"per_second"`
	// FailedShare is the part of PerSecond that got 5xx or no answer, from 0 to 1.
	FailedShare float64 `json:"failed_share"`
}

// RequestCount has the requests of some time, and how many of them got 5xx or no answer.
type RequestCount struct{ Total, Errors uint64 }

// Add returns the sum of two counts.
func (c RequestCount) Add(other RequestCount) RequestCount {
	return RequestCount{c.Total + other.Total, c.Errors + other.Errors}
}

// Share returns the failed share. Without requests, it is 0.
func (c RequestCount) Share() float64 { return float64(c.Errors) / float64(max(c.Total, 1)) }

// Exceeds is the rule by which rollouts and gossip-lbsync judge requests. It reports whether at least
// minErrors have failed, and their share is above limit and at least twice that of others.
func (c RequestCount) Exceeds(limit float64, minErrors uint64, others RequestCount) bool {
	return c.Errors >= minErrors && c.Share() > limit && c.Share() >= 2*others.Share()
}

// DeployHealth is the state of a service as a whole at the start of a deploy or restart.
type DeployHealth string

// The values of DeployHealth.
const (
	DeployHealthy       DeployHealth = "healthy" // checks and requests show that at least half of the hosts work
	DeployFailing       DeployHealth = "failing"
	DeployHealthUnknown DeployHealth = "unknown" // too few requests were counted
)

// CodeNoServer is BalancerProblem.Code and Finding.Code if no server of a service works in a load balancer.
const CodeNoServer = "balancer-no-server"

// RouteProblemPrefix begins BalancerProblem.Code and Finding.Code for the problems of routes from tags.
const RouteProblemPrefix = "balancer-route-"

// The values of BalancerProblem.Code and Finding.Code for failed requests.
const (
	CodeRequestsFail         = "requests-fail"          // over half of those of a service
	CodeManyRequestsFail     = "many-requests-fail"     // over a tenth of those of a service
	CodeInstanceRequestsFail = "instance-requests-fail" // over 5%, and twice the share of the other instances
)
