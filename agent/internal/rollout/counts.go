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
	flows    map[decide.Counter]decide.Flow // only of those that track open requests
	problem  string
	read     time.Time
}

func (s sample) addTo(d *decide.Driver, r decide.Rollout) {
	d.Count(r, s.counters, s.problem)
	d.Track(r, s.flows, s.read)
}

// count reads the responses of a service until the driver ends.
func (d *driver) count(service string) {
	for {
		list, problem := d.cfg.Responses(d.run, service)
		s := sample{map[decide.Counter]decide.Responses{}, map[decide.Counter]decide.Flow{}, problem, time.Now()}
		for _, r := range list {
			id := decide.Counter{Balancer: r.Balancer, Member: r.Member}
			s.counters[id] = decide.Responses{Total: r.Total, Errors: r.Errors}
			if r.Tracked {
				s.flows[id] = decide.Flow{Sent: r.Sent, Total: r.Total, Errors: r.Errors, Waiting: r.Waiting}
			}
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
