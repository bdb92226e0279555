package rollout

import (
	"context"
	"maps"
	"math"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/internal/deploy/rollout/decide"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/outage"
	"github.com/gossip/gossip/agent/internal/system/life"
)

// This file gets the responses from just before a rollout, with which its candidate is compared.

const (
	// recentTime is the time that api.RequestsResponse covers.
	recentTime = 15 * time.Second
	// recentLag is the maximum age of its counts.
	recentLag = 2 * time.Second
)

// recentResponses returns the responses that each member has just given with the stable value, or
// nil if the request has no use for them. It can take decide.FirstCountTime and FreshCountTime. It
// returns outage.ErrNew if the client should repeat the request.
func (m *Manager) recentResponses(ctx context.Context, req Request) (map[string]decide.Responses, error) {
	asksHealth := req.kind().AsksHealth(req.Options.Service)
	limitsErrors := decide.HasDefaultLimit(req.kind(), req.Options) || req.Options.MaxErrors != ""
	if !limitsErrors || req.DryRun && !asksHealth {
		return nil, nil
	}

	recent := m.reportedResponses(ctx, req.Options.Service)
	var waited time.Duration
	if req.OutageWaited != nil {
		waited = time.Duration(*req.OutageWaited)
	}

	// The errors may be from an outage that has ended during the wait. If the key has just had another
	// rollout, they may be from a release that is gone. Neither must excuse errors of the candidate.
	justChanged, stillChanging := m.recentChange(req.Key)
	outdated := waited > 0 || justChanged && (!asksHealth || decide.NeedsFreshCount(recent))
	mayCount := asksHealth && !req.DryRun && !stillChanging

	var counted map[string]decide.Responses
	switch {
	case outdated && mayCount:
		counted = m.beginCount(ctx, req.Options.Service).after(ctx, decide.FreshCountTime)
	case outdated:
		maps.DeleteFunc(recent, func(_ string, r decide.Responses) bool { return r.Errors > 0 })
		return recent, nil
	case mayCount:
		if counted = m.countOutage(ctx, req.Options.Service); counted == nil {
			return recent, nil
		}
	default:
		return recent, nil
	}

	// Only a client that repeats its request may be refused. Behind a maintenance page, nothing recovers.
	mayWait := req.OutageWaited != nil && !req.Options.AcceptsAllErrors()
	if mayWait && counted != nil && decide.AwaitsRecovery(recent, counted, waited) {
		return nil, outage.ErrNew
	}
	return counted, nil
}

// reportedResponses returns the responses of each member during recentTime.
func (m *Manager) reportedResponses(ctx context.Context, service string) map[string]decide.Responses {
	recent := map[string]decide.Responses{}
	for _, i := range m.cfg.Requests(ctx, service).Instances {
		sum := recent[i.Node]
		requests := i.PerSecond * recentTime.Seconds()
		sum.Total += uint64(math.Round(requests))
		sum.Errors += uint64(math.Round(requests * i.FailedShare))
		recent[i.Node] = sum
	}
	return recent
}

// FailedShare returns api.DeployStatus.FailedShare.
func (m *Manager) FailedShare(ctx context.Context, service string) float64 {
	return decide.FailedShare(m.reportedResponses(ctx, service))
}

// recentChange reports whether a rollout of a key ran in the time of the recent responses, and
// whether one still runs.
func (m *Manager) recentChange(key string) (ran, runs bool) {
	records, _ := m.load()
	for _, r := range records.all(m.store) {
		if r.Plan.Key == key {
			ended := r.Current().Ended
			ran = ran || ended.IsZero() || m.cfg.Now().Sub(ended) < recentTime+recentLag
			runs = runs || active(r)
		}
	}
	return ran, runs
}

// countOutage returns the responses of each member during the next seconds if nearly all of them are
// errors, and otherwise nil.
func (m *Manager) countOutage(ctx context.Context, service string) map[string]decide.Responses {
	count := m.beginCount(ctx, service)
	if !decide.NeedsLongerCount(count.after(ctx, decide.FirstCountTime)) {
		return nil
	}
	if counted := count.after(ctx, decide.FirstCountTime+decide.FreshCountTime); decide.ShowsOutage(counted) {
		return counted
	}
	return nil
}

// freshCount counts the responses of a service from its beginning on.
type freshCount struct {
	manager *Manager
	service string
	began   time.Time
	first   map[decide.Counter]decide.Responses
}

func (m *Manager) beginCount(ctx context.Context, service string) freshCount {
	c := freshCount{manager: m, service: service, began: time.Now()}
	c.first = m.readCounters(ctx, service)
	return c
}

// after waits until the count has some age, and returns the responses of each member. Without
// counters, it returns nil at once.
func (c freshCount) after(ctx context.Context, age time.Duration) map[string]decide.Responses {
	if len(c.first) == 0 || life.Sleep(ctx, time.Until(c.began.Add(age))) != nil {
		return nil
	}
	return decide.ResponsesBetween(c.first, c.manager.readCounters(ctx, c.service))
}

// readCounters leaves out load balancers that answer late, because a client waits.
func (m *Manager) readCounters(ctx context.Context, service string) map[decide.Counter]decide.Responses {
	ctx, cancel := context.WithTimeout(ctx, countPause)
	defer cancel()

	counters := map[decide.Counter]decide.Responses{}
	var mu sync.Mutex
	var reads sync.WaitGroup
	for _, host := range m.cfg.BalancerHosts(service) {
		reads.Go(func() {
			list, _ := m.cfg.Responses(ctx, host, service) // the driver reports missing counters
			mu.Lock()
			defer mu.Unlock()
			for _, c := range list {
				id := decide.Counter{Balancer: c.Balancer, Member: c.Member}
				counters[id] = decide.Responses{Total: c.Total, Errors: c.Errors}
			}
		})
	}
	reads.Wait()
	return counters
}
