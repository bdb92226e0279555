package reconcile

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/requests"
	"github.com/gossip/gossip/lbsync/internal/source"
)

// This file counts the responses of each member at each read. The counters of a load balancer begin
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
	err      error
	instance string
	servers  map[sampled]reading
	missing  map[string]string    // by service: a pool that has no counters
	waiting  map[[2]string]uint64 // by service and member; see reading
}

type sampled struct{ pool, server, id string }

// reading is the last read of a server.
type reading struct {
	adapter.Counters
	explained int64 // of its unanswered attempts: those that were counted as errors, or were abandoned
	// waiting is at least the number of requests that await their response. HAProxy only has the open
	// sessions, which include streams and WebSockets.
	waiting int64
}

// baseline returns the reading of a server whose earlier requests do not count.
func baseline(c adapter.Counters) reading {
	return reading{c, c.Unanswered + c.Open, max(0, min(c.Unanswered+c.Open, c.Open))}
}

// advance returns the responses and errors that clients got since the last read, and the requests that
// they sent.
//
// A request that gets 502 or 504 has no counter of its own. In HAProxy 2.6, Faults counts a reset
// twice, and also counts clients that give up and bodies that break off. So only faults that no
// abort explains count, and at most one for each attempt that has ended without another result.
//
// If a server closes a reused connection, HAProxy closes that of the client. 2.6 then raises no error
// counter. 3.0 counts an abort by the server, as 2.6 does after a reset. So such a request is an
// unanswered attempt that no client has abandoned. It does not count on a server that is out of
// traffic, whose sessions may have been ended on purpose.
func (r *reading) advance(is adapter.Counters, inUse bool) (got api.RequestCount, sent uint64) {
	was := *r
	if is.Assigned < was.Assigned || is.Answered < was.Answered || is.Failed < was.Failed || is.Refused < was.Refused || is.Faults < was.Faults {
		was = reading{} // the server was added again
	}
	answered := is.Answered - was.Answered
	refused := is.Refused - was.Refused
	unanswered := is.Attempts - was.Attempts - (is.Retried - was.Retried) - answered - refused
	aborts := max(0, is.Aborts-was.Aborts)
	broken := max(0, min(is.Faults-was.Faults-aborts, unanswered))
	failed := is.Failed - was.Failed
	explained := was.explained + broken + max(0, is.Abandoned-was.Abandoned)
	if inUse {
		broken += max(0, is.Unanswered-explained)
	}
	total := answered + refused + broken
	// A retry on the same server may count without a new assignment.
	begun := max(0, is.Assigned-was.Assigned-(is.Retried-was.Retried), total-was.waiting)
	// A status 1xx is the response to an upgrade, unless a final response has followed.
	total += max(0, min(is.Interim-was.Interim, was.waiting+begun-total))
	// An abort after the response explains nothing, so it must not hide later errors.
	explained = min(max(explained, is.Unanswered), is.Unanswered+is.Open)
	*r = reading{is, explained, max(0, min(was.waiting+begun-total, is.Open))}
	return api.RequestCount{Total: uint64(total), Errors: uint64(failed + refused + broken)}, uint64(begun)
}

// counts reports whether the load balancer can have counters.
func (w *worker) counts() bool {
	cfg := w.Config().HAProxy
	return cfg != nil && cfg.Runtime.Socket != ""
}

// readCounters reads the load balancer for a question with Count.
func (w *worker) readCounters(ctx context.Context) {
	started := time.Now()
	w.noteCounters(w.Read(ctx))
	select {
	case <-w.count: // a question that this read does not answer is repeated
	default:
	}
	w.loop.mu.Lock()
	defer w.loop.mu.Unlock()
	w.counted = started
}

// noteCounters adds the new requests of a read to the totals, the recent requests and the metrics.
func (w *worker) noteCounters(actual adapter.Actual, err error) {
	if !w.counts() {
		return
	}
	w.loop.mu.Lock()
	defer w.loop.mu.Unlock()
	w.sample.err = err
	if err != nil {
		return
	}
	before := w.sample
	w.sample = sample{
		instance: actual.Instance,
		servers:  map[sampled]reading{},
		missing:  map[string]string{},
		waiting:  map[[2]string]uint64{},
	}
	servers := map[string][]adapter.ActualServer{}
	for _, srv := range actual.Servers {
		if srv.Counters.ID == "" {
			w.sample.missing[srv.Service] = srv.Pool
		} else {
			servers[srv.Service] = append(servers[srv.Service], srv)
		}
	}
	for _, s := range w.loop.cfg.Services {
		if slices.Contains(w.Config().Services, s.Name) {
			w.countService(s, servers[s.Name], before)
		}
	}
}

// countService is noteCounters for the servers of one service. The caller holds mu.
func (w *worker) countService(s config.Service, servers []adapter.ActualServer, before sample) {
	l := w.loop
	now := time.Now()
	counts := requests.Counts{}
	members := map[string]string{}
	for _, i := range l.decider.Kept(s.Name).Instances {
		members[i.Server.Name] = i.Server.Member
	}
	sums := l.responses[source.Published(s)]
	if sums == nil {
		sums = map[string]totals{}
		l.responses[source.Published(s)] = sums
	}
	var failed, unconnected int64
	for _, srv := range servers {
		key := sampled{srv.Pool, srv.Name, srv.Counters.ID}
		last, known := before.servers[key]
		// The counters of a process that is read for the first time may be of any age.
		if before.instance != w.sample.instance || !known && srv.Counters.Shared {
			last = baseline(srv.Counters)
		}
		if srv.Health == adapter.Up {
			unconnected += max(0, srv.Counters.Refused-last.Refused)
		}
		got, sent := last.advance(srv.Counters, !srv.Draining && !srv.Out)
		failed += int64(got.Errors)
		w.sample.servers[key], counts[srv.Name] = last, counts[srv.Name].Add(got)
		if member := members[srv.Name]; member != "" {
			t := sums[member]
			t.Node = member
			t.Total = t.Total + got.Total
			t.Errors = t.Errors + got.Errors
			t.Sent = t.Sent + sent
			t.seen = now
			sums[member] = t
			w.sample.waiting[[2]string{s.Name, member}] += uint64(last.waiting)
		}
	}
	maps.DeleteFunc(sums, func(_ string, t totals) bool { return now.Sub(t.seen) > totalsLife })
	r := cmp.Or(w.recent[s.Name], &recent{})
	r.Add(now, counts)
	if failed > 0 {
		r.unconnected = 2*unconnected > failed
	}
	l.metrics.count(w.ID(), s.Name, counts)
	r.last = counts
	w.recent[s.Name] = r
}

// targetsOf returns each service with a published name, with each of its targets.
func (l *Loop) targetsOf(published string) iter.Seq2[config.Service, *worker] {
	return func(yield func(config.Service, *worker) bool) {
		for _, s := range l.cfg.Services {
			if source.Published(s) != published {
				continue
			}
			for _, w := range l.workersOf(s.Name) {
				if !yield(s, w) {
					return
				}
			}
		}
	}
}

// uncounted returns why a target has no counters for a published service, or "". The caller holds mu.
func (l *Loop) uncounted(service string) (why string) {
	for s, w := range l.targetsOf(service) {
		switch {
		case !w.counts():
			why = cmp.Or(why, w.ID()+" counts no responses: that requires HAProxy with a runtime block")
		case w.sample.err != nil:
			why = w.ID() + ": " + w.sample.err.Error()
		case w.sample.servers == nil:
			why = cmp.Or(why, w.ID()+" was not read yet")
		case w.sample.missing[s.Name] != "":
			why = cmp.Or(why, w.ID()+": backend "+w.sample.missing[s.Name]+" counts no responses: that requires mode http")
		}
	}
	return why
}

// countResponses answers a question with Count, after each target has been read for it. The caller
// holds mu.
func (l *Loop) countResponses(service string, open *question) api.BalancerAnswer {
	done := true
	for _, w := range l.targetsOf(service) {
		if w.counts() && w.counted.Before(open.first) {
			done = false
			select {
			case w.count <- struct{}{}:
			default:
			}
		}
	}
	if !done {
		return api.BalancerAnswer{}
	}
	var list []api.BalancerResponses
	for _, member := range slices.Sorted(maps.Keys(l.responses[service])) {
		r := l.responses[service][member].BalancerResponses
		r.Tracked = true
		for s, w := range l.targetsOf(service) {
			r.Tracked = r.Tracked && w.sample.err == nil
			r.Waiting = r.Waiting + w.sample.waiting[[2]string{s.Name, member}]
		}
		list = append(list, r)
	}
	return api.BalancerAnswer{Done: true, Text: l.uncounted(service), Responses: api.ListOf(list...)}
}
