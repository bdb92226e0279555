package reconcile

import (
	"fmt"
	"time"

	"github.com/gossip/gossip/agent/api"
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
	r, name := w.recent[s.Name], source.Published(s)
	if r == nil {
		return nil
	}
	p := api.BalancerProblem{Target: w.ID(), Services: []string{name}}
	p.Remedy = fmt.Sprintf("read the logs of %s, and test what it depends on; `gossip why -service %[1]s` shows each instance", name)
	outage, servers := r.Judge(time.Now())
	if outage {
		p.Level = api.LevelFault
		p.Code = api.CodeRequestsFail
		p.Text = fmt.Sprintf("%s gets 5xx or no answer for over half of the requests to %s", w.ID(), name)
		if r.unconnected {
			p.Remedy = "connections fail although checks pass: if the network is slow, " + raiseTimeout
		}
		return append(list, p)
	}
	if r.Degraded(time.Now(), servers) {
		p.Level = api.LevelWarn
		p.Code = api.CodeManyRequestsFail
		p.Text = fmt.Sprintf("%s gets 5xx or no answer for over a tenth of the requests to %s", w.ID(), name)
		list = append(list, p)
	}
	for _, server := range servers {
		if srv, listed := l.decider.Status(s.Name).Service.Server(server); listed && !srv.Draining() {
			p.Level = api.LevelWarn
			p.Code = api.CodeInstanceRequestsFail
			p.Node = srv.Member
			p.Text = fmt.Sprintf("%s gets 5xx or no answer for over 5%% of the requests to %s on %s", w.ID(), name, srv.Member)
			p.Remedy = fmt.Sprintf("read the log of %s on %s; `gossip why -service %[1]s` shows each instance", name, srv.Member)
			list = append(list, p)
		}
	}
	return list
}

// rates answers a question with Rates from the last reads. The caller holds mu.
func (l *Loop) rates(service string, now time.Time) api.BalancerAnswer {
	var list []api.InstanceRequests
	for s, w := range l.targetsOf(service) {
		r := w.recent[s.Name]
		if r == nil || w.sample.err != nil {
			continue
		}
		for _, m := range l.view.Members {
			if m.Site != "" {
				continue
			}
			for server, id := range desired.InstanceIDs(s.Spec, m) {
				// An instance that is not in the backend gets no requests.
				if _, counted := r.last[server]; counted || w.sample.missing[s.Name] == "" {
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
