package reconcile

import (
	"fmt"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/x/suggest"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/desired"
	"github.com/gossip/gossip/lbsync/internal/requests"
	"github.com/gossip/gossip/lbsync/internal/source"
)

// This file reports the recent requests: as problems, and as rates while a user asks.

// recent are the requests of a service on one target.
type recent struct {
	requests.Window
	last requests.Counts // of the last read; it has each server with counters
	// unconnected means that the last failed requests got no connection to a server that passes its check.
	unconnected bool
}

// requestProblems returns the fault or the warnings for the requests of a service. The agent stores
// their texts, so these have no measured numbers. The caller holds mu.
func (l *Loop) requestProblems(w *worker, s config.Service) (list []api.BalancerProblem) {
	r := w.recent[s.Name]
	if r == nil || !r.HasFailures() {
		return nil
	}

	name := source.Published(s)
	why := suggest.Command("gossip why -service", name)
	remedy := fmt.Sprintf("read the logs of %s, and test what it depends on; "+
		"`%s` shows each instance", name, why)
	newProblem := func(level api.Level, code string) api.BalancerProblem {
		return api.BalancerProblem{Level: level, Code: code, Target: w.ID(), Services: []string{name}, Remedy: remedy}
	}

	outage, outliers := r.Judge(time.Now())
	if outage {
		p := newProblem(api.LevelFault, api.CodeRequestsFail)
		p.Text = fmt.Sprintf("%s gets 5xx or no answer for over half of the requests to %s", w.ID(), name)
		if r.unconnected {
			p.Remedy = "connections fail although checks pass: if the network is slow, " + raiseTimeout
		}
		return append(list, p)
	}

	if r.Degraded(time.Now(), outliers) {
		p := newProblem(api.LevelWarn, api.CodeManyRequestsFail)
		p.Text = fmt.Sprintf("%s gets 5xx or no answer for over a tenth of the requests to %s", w.ID(), name)
		list = append(list, p)
	}

	// Name each server that fails much more often than the others, unless it has lost its traffic.
	for _, server := range outliers {
		srv, listed := l.decider.Status(s.Name).Service.Server(server)
		if listed && !srv.Draining() {
			p := newProblem(api.LevelWarn, api.CodeInstanceRequestsFail)
			p.Node = srv.Member
			p.Text = fmt.Sprintf("%s gets 5xx or no answer for over 5%% of the requests to %s on %s",
				w.ID(), name, srv.Member)
			p.Remedy = fmt.Sprintf("read the log of %s on %s; `%s` shows each instance",
				name, srv.Member, why)
			list = append(list, p)
		}
	}
	return list
}

// rates returns the requests per second and the share of failures of each local instance of a
// published service, for each target. It uses the last reads, and leaves out targets without
// counters. The caller holds mu.
func (l *Loop) rates(service string, now time.Time) api.BalancerAnswer {
	var list []api.InstanceRequests
	tags := desired.TagCache{}
	for s, w := range l.targetsOf(service) {
		r := w.recent[s.Name]
		if r == nil || w.sample.err != nil {
			continue
		}

		allBackendsCount := w.sample.services[s.Name].missing == ""
		for _, m := range l.view.Members {
			if m.Site != "" {
				continue // a member of another site
			}
			for server, id := range desired.InstanceIDs(s.Spec.WithCache(tags), m) {
				// A server can lack counters for two reasons. If every backend of the service
				// reports counters, the server is in no backend, so its rate is 0. Otherwise it may
				// be in a backend without counters, so its rate is unknown, and it is left out.
				_, counted := r.last[server]
				if counted || allBackendsCount {
					perSecond, failed := r.Rate(now, server)
					list = append(list, api.InstanceRequests{
						Node:        m.Name,
						ID:          id,
						PerSecond:   perSecond,
						FailedShare: failed,
					})
				}
			}
		}
	}
	return api.BalancerAnswer{Done: true, Text: l.uncounted(service), Rates: api.ListOf(list...)}
}
