package fleet

import (
	"context"
	"net/http"
	"time"

	"github.com/gossip/gossip/examples/internal/load"
)

// maxOpen limits the requests to one load balancer that wait for their response.
const maxOpen = 200

// requestTimeout ends a request that gets no response. A request to a stopped server fails at once,
// but on a busy machine one can wait many seconds in the queue of a load balancer.
const requestTimeout = time.Minute

// StartLoad sends perSecond requests to each load balancer until Stop, or until ctx ends. Every second
// one is a POST. Each request has its own connection, so that the client never repeats one. The answers
// are the names of releases.
func (f *Fleet) StartLoad(ctx context.Context, perSecond int) *load.Load {
	l := load.New(ctx)
	client := &http.Client{Timeout: requestTimeout, Transport: &http.Transport{DisableKeepAlives: true}}
	for _, b := range f.Balancers {
		l.AtRate(perSecond, maxOpen, func(n int) {
			req := load.Request{Method: http.MethodGet, URL: "http://" + b.Addr + "/"}
			if n%2 == 1 {
				req.Method = http.MethodPost
				req.Body = "order=1"
			}
			l.Record(req.Method+" to "+b.Name, req.Send(context.Background(), client))
		})
	}
	return l
}
