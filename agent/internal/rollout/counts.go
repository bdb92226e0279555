package rollout

import (
	"time"

	"github.com/gossip/gossip/agent/internal/rollout/decide"
	"github.com/gossip/gossip/agent/internal/system/life"
)

// countPause is the time between two reads of the responses, for the option max-errors.
const countPause = time.Second

// sample has the counters of the load balancers.
type sample struct {
	counters map[decide.Counter]decide.Responses
	problem  string
}

// count reads the responses of a service until the driver ends.
func (d *driver) count(service string) {
	for {
		list, problem := d.cfg.Responses(d.run, service)
		s := sample{map[decide.Counter]decide.Responses{}, problem}
		for _, r := range list {
			s.counters[decide.Counter{Balancer: r.Balancer, Member: r.Member}] = decide.Responses{Total: r.Total, Errors: r.Errors}
		}
		select {
		case d.samples <- s:
		case <-d.run.Done():
		}
		if life.Sleep(d.run, countPause) != nil {
			return
		}
	}
}
