package balancer

import "context"

// Responses are the counters of one load balancer for the servers of one member. They begin again
// at 0 when the load balancer reloads or adds the server again.
type Responses struct {
	Balancer      string // identifies the counters, together with Member
	Member        string
	Total, Errors uint64 // all responses, and those with 5xx
}

// Responses returns the counters of all load balancers that count the responses of a service.
// problem is why some or all are missing, or "".
func (b *Balancers) Responses(ctx context.Context, service string) (list []Responses, problem string) {
	return nil, "no load balancer counts the responses of " + service
}
