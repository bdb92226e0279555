package reconcile

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"
	"sync"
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
	instance string // identifies the process of the load balancer
	services map[string]serviceSample
}

// serviceSample is the last read of the counters of a service.
type serviceSample struct {
	servers map[counterKey]reading
	missing string            // a pool that has no counters
	waiting map[string]uint64 // by member: requests that may await their response
}

// counterKey identifies the counters of a server in a sample.
type counterKey struct{ pool, server, id string }

// reading is the last read of a server.
type reading struct {
	adapter.Counters
	explained int64 // of its unanswered attempts: those that were counted as errors, or were abandoned
	// waiting is an upper bound for the number of requests that await their response. HAProxy only
	// has the open sessions, which include streams and WebSockets.
	waiting int64
}

// baseline returns the reading of a server whose earlier requests do not count.
func baseline(c adapter.Counters) reading {
	// Each open attempt may lack a response, too.
	mostUnanswered := c.Unanswered + c.Open
	return reading{Counters: c, explained: mostUnanswered, waiting: max(0, min(mostUnanswered, c.Open))}
}

// increase is how much the counters of a server have grown between two reads. An attempt is one try
// to send a request to the server; a retry is a further attempt.
type increase struct {
	assigned  int64 // attempts that have begun
	ended     int64 // attempts that have ended
	retried   int64 // attempts that were repeated, unnoticed by the client
	answered  int64 // final responses
	failed    int64 // final responses with a status 5xx
	interim   int64 // responses with a status 1xx
	refused   int64 // requests that got no connection
	faults    int64 // errors while a response was awaited or read
	aborts    int64 // transfers that either side broke off
	abandoned int64 // transfers that the client broke off
}

func increaseBetween(prev, cur adapter.Counters) increase {
	return increase{
		assigned:  cur.Assigned - prev.Assigned,
		ended:     cur.Attempts - prev.Attempts,
		retried:   cur.Retried - prev.Retried,
		answered:  cur.Answered - prev.Answered,
		failed:    cur.Failed - prev.Failed,
		interim:   cur.Interim - prev.Interim,
		refused:   cur.Refused - prev.Refused,
		faults:    cur.Faults - prev.Faults,
		aborts:    max(0, cur.Aborts-prev.Aborts),
		abandoned: max(0, cur.Abandoned-prev.Abandoned),
	}
}

// gatewayErrors returns how many requests got 502 or 504 from HAProxy, which has no counter for
// them. They are among the faults, but the faults overstate them in two ways.
func (n increase) gatewayErrors() int64 {
	// The faults include clients that give up, and bodies that break off.
	withoutAborts := n.faults - n.aborts

	// HAProxy 2.6 counts a reset as two faults, so allow only one for each attempt.
	endedWithoutResult := n.ended - n.retried - n.answered - n.refused
	return max(0, min(withoutAborts, endedWithoutResult))
}

// droppedRequests returns how many requests were lost because the server closed a reused
// connection, upon which HAProxy closes the client's. HAProxy 2.6 raises no error counter for that.
// 3.0 counts an abort by the server, as 2.6 does after a reset.
//
// So each unanswered attempt counts as dropped, unless it is explained: it was already counted as
// an error, or its client gave up. nextExplained is the number of such attempts for the next read.
func droppedRequests(cur adapter.Counters, explained int64) (dropped, nextExplained int64) {
	if explained < cur.Unanswered {
		dropped = cur.Unanswered - explained
	}

	// A client that gives up after its response raises explained, but not Unanswered. Such a
	// surplus would hide later errors, so keep only as much as the open attempts can still need.
	return dropped, min(explained+dropped, cur.Unanswered+cur.Open)
}

// advance replaces the reading of a server by its current counters. It returns the responses and
// errors that clients got since the last read, and the number of requests that they sent. inUse
// means that the server neither drains nor is in maintenance.
func (r *reading) advance(cur adapter.Counters, inUse bool) (got api.RequestCount, sent uint64) {
	prev := *r
	if countersRestarted(prev.Counters, cur) {
		prev = reading{}
	}
	n := increaseBetween(prev.Counters, cur)

	// Count the requests that have ended, with or without a response from the server.
	gatewayErrors := n.gatewayErrors()
	dropped, explained := droppedRequests(cur, prev.explained+gatewayErrors+n.abandoned)
	if !inUse {
		dropped = 0 // its sessions may have been ended on purpose
	}
	withoutResponse := n.refused + gatewayErrors + dropped
	completed := n.answered + withoutResponse

	// Count the new requests: normally the new attempts without the retries. That can be too low,
	// because a retry on the same server may not raise Assigned. So use a lower bound, too: each
	// completed request that was not waiting at the last read must be new.
	begun := max(0, n.assigned-n.retried, completed-prev.waiting)

	// An upgrade, as to a WebSocket, gets a status 1xx and never a final response. So each such
	// status counts as the response to one incomplete request.
	incomplete := prev.waiting + begun - completed
	upgrades := max(0, min(n.interim, incomplete))
	waiting := max(0, min(incomplete-upgrades, cur.Open))

	*r = reading{Counters: cur, explained: explained, waiting: waiting}
	got = api.RequestCount{Total: uint64(completed + upgrades), Errors: uint64(n.failed + withoutResponse)}
	return got, uint64(begun)
}

// countersRestarted reports whether a counter has fallen, which means that the server was added
// again.
func countersRestarted(before, after adapter.Counters) bool {
	fewerRequests := after.Assigned < before.Assigned || after.Answered < before.Answered
	fewerErrors := after.Failed < before.Failed || after.Refused < before.Refused || after.Faults < before.Faults
	return fewerRequests || fewerErrors
}

// hasCounters reports whether the load balancer can have counters.
func (w *worker) hasCounters() bool {
	cfg := w.Config().HAProxy
	return cfg != nil && cfg.Runtime.Socket != ""
}

// readCounters reads the load balancer for a question with Count.
func (w *worker) readCounters(ctx context.Context) {
	started := time.Now()
	w.noteCounters(w.Read(ctx))

	// Drop a request that arrived during the read. If this read does not answer its question, the
	// question is repeated.
	select {
	case <-w.count:
	default:
	}

	w.loop.mu.Lock()
	defer w.loop.mu.Unlock()
	w.counted = started
}

// noteCounters adds the new requests of a read to the totals, the recent requests and the metrics.
func (w *worker) noteCounters(actual adapter.Actual, err error) {
	if !w.hasCounters() {
		return
	}

	w.loop.mu.Lock()
	defer w.loop.mu.Unlock()
	w.sample.err = err
	if err != nil {
		return
	}

	newProcess := w.sample.services == nil || actual.Instance != w.sample.instance
	if newProcess {
		w.sample = sample{instance: actual.Instance, services: map[string]serviceSample{}}
	}

	servers := sync.OnceValue(func() map[string][]adapter.ActualServer { return serversByService(actual.Servers) })
	for _, s := range w.assigned.Load().services {
		// A service that was not read must not seem to have had no requests, unless that is known.
		switch {
		case newProcess || !actual.Skipped[s.Name]:
			w.countService(s, servers()[s.Name], newProcess)
		case actual.Idle[s.Name] && w.recent[s.Name] != nil:
			w.recent[s.Name].Add(time.Now(), nil)
		}
	}
}

// countService counts the requests that the servers of one service have handled since its last
// sample. It adds them to the totals of their members, the recent requests and the metrics, and
// stores the new readings in w.sample. The caller holds loop.mu.
func (w *worker) countService(s config.Service, servers []adapter.ActualServer, newProcess bool) {
	l := w.loop
	now := time.Now()
	before := w.sample.services[s.Name]
	after := serviceSample{servers: make(map[counterKey]reading, len(servers)), waiting: map[string]uint64{}}
	sums := l.responses[source.Published(s)]
	if sums == nil {
		sums = map[string]totals{}
		l.responses[source.Published(s)] = sums
	}

	counts := requests.Counts{} // new requests by server
	var failed int64
	var unconnected int64 // requests that got no connection to a server that passes its check
	for _, srv := range servers {
		if srv.Counters.ID == "" {
			after.missing = srv.Pool
			continue
		}

		key := counterKey{srv.Pool, srv.Name, srv.Counters.ID}
		last, known := before.servers[key]
		// Start counting from the present values if they include requests of unknown age: when a
		// process is read for the first time, or a new server inherits the counters of a former
		// one.
		inherited := !known && srv.Counters.Shared
		if newProcess || inherited {
			last = baseline(srv.Counters)
		}

		if srv.Health == adapter.Up {
			unconnected += max(0, srv.Counters.Refused-last.Refused)
		}
		inUse := !srv.Draining && !srv.Out
		current := last
		got, sent := current.advance(srv.Counters, inUse)
		after.servers[key] = current
		failed += int64(got.Errors)
		counts[srv.Name] = counts[srv.Name].Add(got)

		// Add the requests to the totals of the member that runs the server.
		if member := l.decider.MemberOf(s.Name, srv.Name); member != "" {
			t := sums[member]
			t.Node = member
			t.Total += got.Total
			t.Errors += got.Errors
			t.Sent += sent
			t.seen = now
			sums[member] = t
			after.waiting[member] += uint64(current.waiting)
		}
	}
	w.sample.services[s.Name] = after
	maps.DeleteFunc(sums, func(_ string, t totals) bool { return now.Sub(t.seen) > totalsLife })

	// Add the requests of all servers to the recent ones, and to the metrics.
	r := w.recent[s.Name]
	if r == nil {
		r = &recent{}
	}
	r.Add(now, counts)
	if failed > 0 {
		r.unconnected = 2*unconnected > failed // most failed requests got no connection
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
		missing := w.sample.services[s.Name].missing
		switch {
		case !w.hasCounters():
			why = cmp.Or(why, w.ID()+" counts no responses: that requires HAProxy with a runtime block")
		case w.sample.err != nil:
			why = w.ID() + ": " + w.sample.err.Error()
		case w.sample.services == nil:
			why = cmp.Or(why, w.ID()+" was not read yet")
		case missing != "":
			why = cmp.Or(why, w.ID()+": backend "+missing+" counts no responses: that requires mode http")
		}
	}
	return why
}

// countResponses returns the request totals of each member for a published service. The counters
// must have been read after the question first arrived. Until all workers have done that, it asks
// them for a read, and answers "not done"; the agent repeats the question. The caller holds mu.
func (l *Loop) countResponses(service string, open *question) api.BalancerAnswer {
	done := true
	for _, w := range l.targetsOf(service) {
		if w.hasCounters() && w.counted.Before(open.first) {
			done = false
			signal(w.count)
		}
	}
	if !done {
		return api.BalancerAnswer{}
	}

	var list []api.BalancerResponses
	for _, member := range slices.Sorted(maps.Keys(l.responses[service])) {
		r := l.responses[service][member].BalancerResponses
		// Sum the requests that await a response. Tracked says that this sum is valid, which
		// requires that each target could be read.
		r.Tracked = true
		for s, w := range l.targetsOf(service) {
			r.Tracked = r.Tracked && w.sample.err == nil
			r.Waiting += w.sample.services[s.Name].waiting[member]
		}
		list = append(list, r)
	}
	return api.BalancerAnswer{Done: true, Text: l.uncounted(service), Responses: api.ListOf(list...)}
}
