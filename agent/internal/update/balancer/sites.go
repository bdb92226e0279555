package balancer

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/registry/definition"
)

// The load balancers of another site cannot be asked, because a link has one direction. Its gateways
// report which services have failed over to this site. The agent that they follow writes these to its
// entry without a name, so that updates on all members can warn.

const (
	// failoverTail is how long a failover counts after its last report. Requests may still be in progress.
	failoverTail = 30 * time.Second
	// An entry is written again after failoverRenewal, and ignored after failoverLife. So it needs no
	// timer, and ends if the link or the agent is lost.
	failoverRenewal = time.Minute
	failoverLife    = 5 * time.Minute
	// maxFailovers has room for scopes that name many services. With the longest names, they fit into one entry.
	maxFailovers = 1500
)

// failover is a service that another site sends to this one, or a pattern "PREFIX*" for many.
type failover struct{ site, service string }

// overflow stands for the failovers beyond maxFailovers, of whichever sites. It covers all services.
var overflow = failover{site: "*", service: api.AnyService}

// RecordFailovers publishes the services that another site sends here now. Invalid names are ignored.
// exported has the names and patterns of the gateway's scope.
func (b *Balancers) RecordFailovers(site string, services, exported []string) {
	if config.CheckDatacenter(site) != nil {
		return
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(b.failovers, func(_ failover, last time.Time) bool { return now.Sub(last) > failoverTail })

	for _, name := range services[:min(len(services), api.MaxReportedFailovers)] {
		for _, service := range b.namesToRecord(failover{site, name}, exported) {
			f := failover{site, strings.ToLower(service)}
			_, known := b.failovers[f]
			switch {
			case !known && !validService(f.service):
				// The name is ignored.
			case known || len(b.failovers) < maxFailovers:
				b.failovers[f] = now
			default:
				b.failovers[overflow] = now
			}
		}
	}
	b.publishFailovers()
}

// namesToRecord returns the service of a failover. If the site has too many to report, or b.failovers has
// as many, it returns all that the site may read. The caller holds mu.
func (b *Balancers) namesToRecord(f failover, exported []string) []string {
	_, known := b.failovers[f]
	crowded := !known && len(b.failovers) >= api.MaxReportedFailovers
	if crowded || f.service == api.AnyService {
		return exported
	}
	return []string{f.service}
}

func validService(name string) bool {
	if start, isPattern := strings.CutSuffix(name, api.AnyService); isPattern {
		name = start + "a" // one of its names
	}
	example := definition.Service{ID: "id", Name: name, Weights: definition.Weights{Passing: 1}}
	return example.Validate() == nil
}

// publishFailovers tells the cluster which services other sites send here. It writes b.failovers to
// this agent's entry with the empty name, if they have changed or the entry needs a renewal. Without
// failovers it deletes the entry. The next call repeats a failed write. The caller holds mu.
func (b *Balancers) publishFailovers() {
	w := kv.Write{Key: key(b.cfg.Self, ""), Delete: len(b.failovers) == 0}
	e := b.cfg.Store.Get(w.Key)
	exists := e != nil && !e.Deleted
	if !w.Delete {
		a := announcement{Failovers: map[string][]string{}}
		for f := range b.failovers {
			a.Failovers[f.site] = append(a.Failovers[f.site], f.service)
		}
		for _, services := range a.Failovers {
			slices.Sort(services)
		}
		w.Value, _ = json.Marshal(a)
	}

	alreadyDeleted := w.Delete && !exists
	upToDate := exists && slices.Equal(e.Value, w.Value) && time.Since(e.Version.Time()) < failoverRenewal
	if alreadyDeleted || upToDate {
		return
	}
	_ = b.cfg.Store.WriteReserved(w)
}

// FailoverWarnings has a line for each other site that sends the requests of a service here.
func (b *Balancers) FailoverWarnings(service string) (warnings []string) {
	var sites []string
	b.cfg.Store.Each(prefix, "", func(e *kv.Entry) bool {
		_, name := splitKey(e.Key)
		isBalancer := name != "" // an agent lists failovers in its entry with the empty name
		if isBalancer || time.Since(e.Version.Time()) > failoverLife {
			return true
		}
		for site, services := range announcementOf(e).Failovers {
			if access.Covers(services, service) {
				sites = append(sites, site)
			}
		}
		return true
	})

	for _, site := range set(sites) {
		cause := fmt.Sprintf("the site %s has failed over to %s in this site, and its", printable(site), service)
		if site == overflow.site {
			cause = fmt.Sprintf("other sites have failed over to more than %d services in this site, "+
				"which may include %s, and their", maxFailovers, service)
		}
		warnings = append(warnings,
			cause+" load balancers cannot confirm a drain; set -drain to at least 5s plus the longest request")
	}
	return warnings
}
