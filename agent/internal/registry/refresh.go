package registry

import (
	"maps"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/internal/registry/check"
	"github.com/gossip/gossip/agent/service"
)

// After a publication, many readers visit all instances of the member. So further results are collected
// for pausePerService times their number, which keeps the cost of many results proportional to their number.
const (
	pausePerService = 100 * time.Microsecond
	maxPause        = 100 * time.Millisecond
)

// reported is the part of a result that instances show.
type reported struct {
	status     service.Status
	output     string
	since      time.Time
	timedOut   bool
	unanswered bool
	latePass   time.Time // each late answer can renew the time in which the instance is kept
	busy       bool
	portClosed bool
	overdue    bool
}

func reportedOf(r *check.Result) reported {
	return reported{r.Status, r.Output, r.Since, r.TimedOut(), r.Unanswered, r.LatePass(), r.Busy, r.PortClosed, r.Overdue}
}

// Changed publishes a new result of a check, unless a refresh has already included it. Right after
// another result, it first waits for further ones. It is the function for check.Config.Changed.
func (r *Registry) Changed(id string, result check.Result) {
	r.publishing.Lock()
	known := r.reported[id] == reportedOf(&result)
	pause := time.Until(r.pauseEnd)
	r.publishing.Unlock()
	if known {
		return
	}
	time.Sleep(pause)

	r.publishing.Lock()
	defer r.publishing.Unlock()
	var owners []string
	r.mu.Lock()
	for _, id := range append(r.checks.Unreported(), id) {
		if c, found := r.running[id]; found {
			owners = append(owners, c.ServiceID)
		}
	}
	r.mu.Unlock()

	r.refresh(owners...)
	r.pauseEnd = time.Now().Add(min(time.Duration(len(r.published))*pausePerService, maxPause))
}

// Refresh publishes the instances that have changed, and soon saves all results.
func (r *Registry) Refresh() {
	r.refreshServices([]string{wholeNode})
	r.mu.Lock()
	r.unsaved.all = true
	r.mu.Unlock()
	r.saveSoon()
}

// refreshServices is refresh for callers that hold no lock.
func (r *Registry) refreshServices(ids []string) {
	r.publishing.Lock()
	defer r.publishing.Unlock()
	r.refresh(ids...)
}

// publication is the outcome of a refresh.
type publication struct {
	changed []service.Instance
	removed []string
	due     time.Time // when time alone changes an instance
}

// refresh builds the instances of some services from the present results, and publishes those that have
// changed. With wholeNode among the IDs, it builds all. The first call always publishes, and calls after
// Close never do. The caller holds publishing.
func (r *Registry) refresh(ids ...string) {
	if len(ids) == 0 {
		return
	}

	var p publication
	r.mu.Lock()
	if slices.Contains(ids, wholeNode) || !r.started {
		p = r.rebuildAll()
	} else {
		p = r.rebuild(slices.Compact(slices.Sorted(slices.Values(ids))))
	}
	newResults := len(r.unsaved.results) > 0
	r.mu.Unlock()

	r.refreshAt(p.due)
	if newResults {
		r.saveSoon()
	}

	first := !r.started
	r.started = true
	if !r.closed && (first || len(p.changed)+len(p.removed) > 0) {
		r.cfg.Publish(p.changed, p.removed)
	}
}

// rebuild is the part of refresh that needs mu, as do the methods below up to Close.
func (r *Registry) rebuild(ids []string) publication {
	p := publication{due: r.dueAt} // other services may need it
	for _, id := range ids {
		s, exists := r.service(id)
		if !exists {
			r.withdraw(&p, id)
			continue
		}
		checks := r.checksOf(s)
		r.noteResults(checks, id)
		r.offerService(&p, r.withState(s, checks))
	}
	return p
}

// rebuildAll is rebuild for the node and all services.
func (r *Registry) rebuildAll() (p publication) {
	checks := r.results()
	services := r.servicesWith(checks)
	node, hasNode := r.nodeRecord(checks)
	r.noteResults(checks, wholeNode)

	if hasNode {
		r.last[""] = node
		r.offer(&p, node)
	}
	for _, s := range services {
		r.offerService(&p, s)
	}
	for _, id := range r.withdrawn(hasNode) {
		r.withdraw(&p, id)
	}

	// Forget what only Config.Before had.
	maps.DeleteFunc(r.last, func(id string, _ service.Instance) bool {
		_, published := r.published[id]
		return !published
	})
	maps.DeleteFunc(r.hosts, func(_ string, h *host) bool { return len(h.services) == 0 })
	return p
}

// noteResults records that a refresh has included the results of a service's checks, or with wholeNode of
// all checks. A new result of a node's check is left for the refresh of all services.
func (r *Registry) noteResults(checks []Check, id string) {
	for n := range checks {
		c := &checks[n]
		included := id == wholeNode || c.ServiceID == id
		if now := reportedOf(&c.Result); included && r.reported[c.ID] != now {
			r.reported[c.ID] = now
			r.unsaved.addResult(c.ID)
		}
	}
}

// offerService is offer for the instance of a service, after damping.
func (r *Registry) offerService(p *publication, s Service) {
	now := time.Now()
	p.due = earliest(p.due, r.damp(now, &s))
	r.notePassed(now, s.Instance)
	r.trackHost(s.ID, r.published[s.ID].Address, s.Address)
	r.last[s.ID] = r.remembered(s)
	r.offer(p, s.Instance)
}

// offer adds an instance to a publication if it has changed.
func (r *Registry) offer(p *publication, i service.Instance) {
	if old, known := r.published[i.ID]; !known || !old.Equal(i) {
		r.published[i.ID] = i
		p.changed = append(p.changed, i)
	}
}

// withdraw forgets an instance, and adds its removal to a publication.
func (r *Registry) withdraw(p *publication, id string) {
	if old, known := r.published[id]; known {
		r.trackHost(id, old.Address, "")
		p.removed = append(p.removed, id)
	}
	delete(r.published, id)
	delete(r.last, id)
	delete(r.flaps, id)
	delete(r.replaced, id)
	delete(r.standbyWithdrawn, id)
	delete(r.passed, id)
}

// withdrawn returns the sorted IDs of the published instances that the settings no longer have. hasNode
// means that the node has a record.
func (r *Registry) withdrawn(hasNode bool) (ids []string) {
	for id := range r.published {
		_, exists := r.service(id)
		if id == "" {
			exists = hasNode
		}
		if !exists {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// Close withdraws all instances, because the agent leaves the cluster. Nothing is published any more.
func (r *Registry) Close() {
	r.publishing.Lock()
	defer r.publishing.Unlock()
	if r.closed {
		return
	}
	r.closed = true

	// The record of a node that is out of traffic stays. Otherwise the services of its tags would get
	// traffic until the member has left.
	stays := func(id string) bool { return id == "" && !r.published[id].Available() }
	r.cfg.Publish(nil, slices.DeleteFunc(slices.Sorted(maps.Keys(r.published)), stays))
}

// Closed reports whether Close has withdrawn the instances.
func (r *Registry) Closed() bool {
	r.publishing.Lock()
	defer r.publishing.Unlock()
	return r.closed
}
