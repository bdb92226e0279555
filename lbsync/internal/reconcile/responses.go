package reconcile

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/source"
)

// This file counts the responses of each member for rollouts. The counters of a load balancer begin
// again at each reload, and whenever a server is added. So their increases are added up.

// totalsLife is how long the totals of a member are kept without a server.
const totalsLife = time.Hour

// totals are the responses of one member for a published service.
type totals struct {
	api.BalancerResponses
	seen time.Time
}

// sample is the last read of the counters of a target.
type sample struct {
	started  time.Time
	err      error
	instance string
	servers  map[sampled]adapter.Counters
	missing  map[string]string // by service: a pool that has no counters
}

type sampled struct{ pool, server, id string }

// increase returns the responses and errors that clients got between two reads of a server.
//
// A request that gets 502 or 504 has no counter of its own. In HAProxy 2.6, Faults counts a reset
// twice, and also counts clients that give up and bodies that break off. So only faults that no
// abort explains count, and at most one for each attempt that has ended without another result.
func increase(was, is adapter.Counters) (total, errors uint64) {
	if is.Answered < was.Answered || is.Failed < was.Failed || is.Refused < was.Refused || is.Faults < was.Faults {
		was = adapter.Counters{} // the server was added again
	}
	answered, refused := is.Answered-was.Answered, is.Refused-was.Refused
	unanswered := is.Attempts - was.Attempts - (is.Retried - was.Retried) - answered - refused
	broken := max(0, min(is.Faults-was.Faults-max(0, is.Aborts-was.Aborts), unanswered))
	return uint64(max(0, answered+refused+broken)), uint64(max(0, is.Failed-was.Failed+refused+broken))
}

// counts reports whether the load balancer can have counters.
func (w *worker) counts() bool {
	cfg := w.Config().HAProxy
	return cfg != nil && cfg.Runtime.Socket != ""
}

// readCounters reads the load balancer, and adds its new responses to the totals.
func (w *worker) readCounters(ctx context.Context) {
	next := sample{started: time.Now(), servers: map[sampled]adapter.Counters{}, missing: map[string]string{}}
	actual, err := w.Read(ctx)
	select {
	case <-w.count: // a question that this read does not answer is repeated
	default:
	}
	l := w.loop
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		w.sample.started, w.sample.err = next.started, err
		return
	}
	if next.instance = actual.Instance; next.instance != w.sample.instance {
		w.sample.servers = nil
	}
	for _, s := range l.cfg.Services {
		members := map[string]string{}
		for _, i := range l.decider.Kept(s.Name).Instances {
			members[i.Server.Name] = i.Server.Member
		}
		for _, srv := range actual.Servers {
			if srv.Service != s.Name {
				continue
			}
			if srv.Counters.ID == "" {
				next.missing[s.Name] = srv.Pool
				continue
			}
			key := sampled{srv.Pool, srv.Name, srv.Counters.ID}
			was, known := w.sample.servers[key]
			if next.servers[key] = srv.Counters; !known && srv.Counters.Shared {
				was = srv.Counters
			}
			if member := members[srv.Name]; member != "" {
				l.addResponses(source.Published(s), member, was, srv.Counters)
			}
		}
	}
	w.sample = next
}

// addResponses adds the increase of counters to the totals of a member. The caller holds mu.
func (l *Loop) addResponses(service, member string, was, is adapter.Counters) {
	if l.responses[service] == nil {
		l.responses[service] = map[string]totals{}
	}
	t := l.responses[service][member]
	total, errors := increase(was, is)
	t.Node, t.Total, t.Errors, t.seen = member, t.Total+total, t.Errors+errors, time.Now()
	l.responses[service][member] = t
}

// countResponses answers a question with Count, after each target has been read for it. The caller
// holds mu.
func (l *Loop) countResponses(service string, open *question) api.BalancerAnswer {
	a := api.BalancerAnswer{Done: true}
	for _, s := range l.cfg.Services {
		if source.Published(s) != service {
			continue
		}
		for _, w := range l.workersOf(s.Name) {
			switch {
			case !w.counts():
				a.Text = cmp.Or(a.Text, w.ID()+" counts no responses: that requires HAProxy with a runtime block")
			case w.sample.started.Before(open.first):
				a.Done = false
				select {
				case w.count <- struct{}{}:
				default:
				}
			case w.sample.err != nil:
				a.Text = w.ID() + ": " + w.sample.err.Error()
			case w.sample.missing[s.Name] != "":
				a.Text = cmp.Or(a.Text, w.ID()+": backend "+w.sample.missing[s.Name]+" counts no responses: that requires mode http")
			}
		}
	}
	if !a.Done {
		return api.BalancerAnswer{}
	}
	members := l.responses[service]
	maps.DeleteFunc(members, func(_ string, t totals) bool { return time.Since(t.seen) > totalsLife })
	for _, name := range slices.Sorted(maps.Keys(members)) {
		a.Responses = api.ListOf(append(a.Responses.All(), members[name].BalancerResponses)...)
	}
	return a
}
