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
	servers  map[sampled]reading
	missing  map[string]string // by service: a pool that has no counters
}

type sampled struct{ pool, server, id string }

// reading is the last read of a server.
type reading struct {
	adapter.Counters
	explained int64 // of its unanswered attempts: those that were counted as errors, or were aborted
}

// advance returns the responses and errors that clients got since the last read.
//
// A request that gets 502 or 504 has no counter of its own. In HAProxy 2.6, Faults counts a reset
// twice, and also counts clients that give up and bodies that break off. So only faults that no
// abort explains count, and at most one for each attempt that has ended without another result.
//
// If a server closes a reused connection, HAProxy 2.4 to 3.4 close that of the client, and raise no
// error counter at all. Such a request is an unanswered attempt that nothing else explains. It does
// not count on a server that is out of traffic, whose sessions may have been ended on purpose.
func (r *reading) advance(is adapter.Counters, inUse bool) (total, errors uint64) {
	was := *r
	if is.Answered < was.Answered || is.Failed < was.Failed || is.Refused < was.Refused || is.Faults < was.Faults {
		was = reading{} // the server was added again
	}
	answered, refused := is.Answered-was.Answered, is.Refused-was.Refused
	unanswered := is.Attempts - was.Attempts - (is.Retried - was.Retried) - answered - refused
	aborts := max(0, is.Aborts-was.Aborts)
	broken := max(0, min(is.Faults-was.Faults-aborts, unanswered))
	failed, explained := is.Failed-was.Failed, was.explained+broken+aborts
	if inUse {
		broken += max(0, is.Unanswered-explained)
	}
	// An abort after the response explains nothing, so it must not hide later errors.
	*r = reading{is, min(max(explained, is.Unanswered), is.Unanswered+is.Open)}
	return uint64(max(0, answered+refused+broken)), uint64(max(0, failed+refused+broken))
}

// counts reports whether the load balancer can have counters.
func (w *worker) counts() bool {
	cfg := w.Config().HAProxy
	return cfg != nil && cfg.Runtime.Socket != ""
}

// readCounters reads the load balancer, and adds its new responses to the totals.
func (w *worker) readCounters(ctx context.Context) {
	next := sample{started: time.Now(), servers: map[sampled]reading{}, missing: map[string]string{}}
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
			last, known := w.sample.servers[key]
			if c := srv.Counters; !known && c.Shared {
				last = reading{c, c.Unanswered + c.Open}
			}
			total, errors := last.advance(srv.Counters, !srv.Draining && !srv.Out)
			next.servers[key] = last
			if member := members[srv.Name]; member != "" {
				l.addResponses(source.Published(s), member, total, errors)
			}
		}
	}
	w.sample = next
}

// addResponses adds new responses to the totals of a member. The caller holds mu.
func (l *Loop) addResponses(service, member string, total, errors uint64) {
	if l.responses[service] == nil {
		l.responses[service] = map[string]totals{}
	}
	t := l.responses[service][member]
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
