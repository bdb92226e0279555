package rollout

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/decide"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/internal/update/balancer"
)

// countPause is the time between two reads of the responses, for the option max-errors.
const countPause = time.Second

// sample has the counters of the load balancers on one host.
type sample struct {
	host            string // "" if no host has a load balancer
	responses       []balancer.Responses
	problem         string // why counters are missing
	asked, answered time.Time
	before          decide.Rollout // at the time of the question
}

// late reports whether the host has counters, and whether these or the next ones are slow to arrive.
func (s sample) late(now time.Time) bool {
	slowAnswer := s.answered.Sub(s.asked) > countPause
	nextOverdue := now.Sub(s.answered) > 2*countPause
	return len(s.responses) > 0 && (slowAnswer || nextOverdue)
}

// pollCounters polls the response counters of a service on all hosts with a load balancer, and
// queues them for the driver until that ends. A host that answers late delays no other.
func (d *driver) pollCounters(plan *decide.Plan) {
	service := plan.Options.Service
	untilHostsChange := peer.Survey{
		Again:  func(_, _ time.Duration) time.Duration { return countPause },
		Enough: func(int) bool { return true },
	}

	for {
		hosts := d.cfg.BalancerHosts(service)
		if len(hosts) == 0 {
			// An empty sample lets the driver report that no load balancer counts.
			d.queueSample(d.run, sample{})
		}

		// Poll each host again and again. When a poll finds that the list of hosts has changed, start over.
		peer.AskAll(d.run, hosts, untilHostsChange, func(ctx context.Context, _ int, host string) (done bool) {
			records, _ := d.load()
			s := sample{host: host, asked: time.Now(), before: records.rollout(plan, d.store)}
			s.responses, s.problem = d.cfg.Responses(ctx, host, service)
			s.answered = time.Now()
			if ctx.Err() == nil {
				d.queueSample(ctx, s)
			}
			return !slices.Equal(hosts, d.cfg.BalancerHosts(service))
		})

		if life.Sleep(d.run, countPause) != nil {
			return
		}
	}
}

func (d *driver) queueSample(ctx context.Context, s sample) {
	select {
	case d.samples <- s:
	case <-ctx.Done():
	}
}

// addSample passes the counters of one host to the rule for failed requests, and the latest
// counters of all hosts to the rule for requests that hang.
func (d *driver) addSample(s sample, r decide.Rollout) {
	// Collect this host's counters for the rule for failed requests.
	counters := map[decide.Counter]decide.Responses{}
	for _, c := range s.responses {
		// If the phase has changed during the read, the counter may be of either release.
		if s.before.Phase(c.Member) == r.Phase(c.Member) {
			id := decide.Counter{Balancer: c.Balancer, Member: c.Member}
			counters[id] = decide.Responses{Total: c.Total, Errors: c.Errors}
		}
	}

	// Keep the latest sample of each host that still has a load balancer.
	hosts := d.cfg.BalancerHosts(r.Plan.Options.Service)
	d.latest[s.host] = s
	maps.DeleteFunc(d.latest, func(host string, _ sample) bool { return !slices.Contains(hosts, host) })

	flows, problems := d.latestFlows(r.Plan.Options.Service, hosts)
	d.decider.Count(r, counters, phrase.Cut(strings.Join(problems, "; "), maxError))
	d.decider.Track(r, flows, time.Now())
}

// latestFlows returns the counters that show hanging requests, from the latest sample of each host.
// problems has the reasons why counters are missing.
func (d *driver) latestFlows(service string, hosts []string) (flows map[decide.Counter]decide.Flow, problems []string) {
	flows = map[decide.Counter]decide.Flow{}
	counted := false
	for _, host := range hosts {
		if problem := d.latest[host].problem; problem != "" {
			problems = append(problems, problem)
		}
		for _, c := range d.latest[host].responses {
			counted = true
			if c.Tracked {
				flows[decide.Counter{Balancer: c.Balancer, Member: c.Member}] = decide.Flow{
					Sent:    c.Sent,
					Total:   c.Total,
					Errors:  c.Errors,
					Waiting: c.Waiting,
				}
			}
		}
	}
	if !counted && problems == nil {
		problems = []string{balancer.NoneCounts(service)}
	}
	return flows, problems
}
