package registry

import (
	"maps"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/registry/check"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
)

// maxOutput is how many bytes of the output of a check are published.
const maxOutput = 256

// noResult is the output of a check before its first result.
const noResult = "no result yet"

// Service is a service of this agent with its state.
type Service struct {
	definition.Service
	Configured bool // in a file, and not at run time
	Leases     int  // see Lease
	// Withheld means that an operator has drained it, or put it into maintenance.
	Withheld bool
	Instance service.Instance
	Checks   []Check // of the service and of the node
}

// Check is a check with its latest result.
type Check struct {
	definition.Check
	check.Result
}

// Services returns the services of this agent, sorted by ID.
func (r *Registry) Services() []Service {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.services()
}

func (r *Registry) services() []Service { return r.servicesWith(r.results()) }

// servicesWith is services with the results of all checks.
func (r *Registry) servicesWith(checks []Check) []Service {
	of := make(map[string][]Check, len(checks))
	for i := range checks {
		if id := checks[i].ServiceID; of[id] == nil {
			of[id] = checks[i : i+1 : i+1]
		} else {
			of[id] = append(of[id], checks[i])
		}
	}
	ids := slices.AppendSeq(slices.Collect(maps.Keys(r.configured)), maps.Keys(r.registered))
	slices.Sort(ids)
	list := make([]Service, 0, len(ids))
	for _, id := range slices.Compact(ids) {
		s, _ := r.service(id)
		_, configured := r.configured[id]
		one := Service{Service: s, Configured: configured, Leases: len(r.leases[id]), Checks: of[id]}
		one.Withheld = r.states[id].withholds() || r.states[""].withholds()
		if len(of[""]) > 0 {
			one.Checks = slices.Concat(of[id], of[""])
			slices.SortFunc(one.Checks, func(a, b Check) int { return strings.Compare(a.ID, b.ID) })
		}
		one.Instance = r.instance(s, one.Checks)
		list = append(list, one)
	}
	return list
}

// Status returns the state of a service, or "" if there is none with the ID.
func (r *Registry) Status(id string) service.Status {
	r.mu.Lock()
	defer r.mu.Unlock()
	s, ok := r.service(id)
	if !ok {
		return ""
	}
	return r.instance(s, r.checksOf(s)).Status
}

// checksOf returns the checks of a service and of the node, sorted by ID. The caller holds mu.
func (r *Registry) checksOf(s definition.Service) (checks []Check) {
	for _, c := range r.appendChecks(r.allNodeChecks(), s) {
		checks = append(checks, withResult(c, r.checks.Result(c.ID)))
	}
	slices.SortFunc(checks, func(a, b Check) int { return strings.Compare(a.ID, b.ID) })
	return checks
}

// A refresh visits all services. So after one, further results are collected for pausePerService
// times their number, which keeps the cost of many results proportional to their number.
const pausePerService, maxPause = 100 * time.Microsecond, 100 * time.Millisecond

// reported is the part of a result that instances show.
type reported struct {
	status   service.Status
	output   string
	since    time.Time
	timedOut bool
}

// Changed is check.Config.Changed. It publishes a single result at once.
func (r *Registry) Changed(id string, result check.Result) {
	r.publishing.Lock()
	known := r.reported[id] == reported{result.Status, result.Output, result.Since, result.TimedOut()}
	pause := time.Until(r.pauseEnd)
	r.publishing.Unlock()
	if !known {
		time.Sleep(pause)
		r.Refresh()
	}
}

// Refresh publishes the instances if they have changed.
func (r *Registry) Refresh() {
	r.publishing.Lock()
	defer r.publishing.Unlock()
	r.refresh()
	r.saveSoon()
}

// refresh is Refresh for callers that hold publishing.
func (r *Registry) refresh() {
	r.mu.Lock()
	checks := r.results()
	services := r.servicesWith(checks)
	node, hasNode := r.nodeRecord(checks)
	r.mu.Unlock()
	r.reported = make(map[string]reported, len(checks))
	for i := range checks {
		c := &checks[i]
		r.reported[c.ID] = reported{c.Result.Status, c.Output, c.Since, c.TimedOut()}
	}
	r.pauseEnd = time.Now().Add(min(time.Duration(len(services))*pausePerService, maxPause))
	instances := slices.Grow([]service.Instance(nil), len(services))
	last := make(map[string]service.Instance, len(services))
	r.refreshAt(r.damp(time.Now(), services))
	r.trackHosts(services)
	if hasNode {
		instances = append(instances, node)
		last[""] = node
	}
	r.mu.Lock()
	for _, s := range services {
		instances = append(instances, s.Instance)
		last[s.ID] = r.remembered(s)
	}
	r.last = last
	r.mu.Unlock()
	if r.closed || r.started && slices.EqualFunc(instances, r.published, service.Instance.Equal) {
		return
	}
	r.published = instances
	r.started = true
	r.cfg.Publish(instances)
}

// restate is refresh for a report of a ttl check, which affects neither damping nor other services.
// It reports false if a whole refresh is needed. The caller holds publishing.
func (r *Registry) restate(c Check) bool {
	at, found := sort.Find(len(r.published), func(i int) int { return strings.Compare(c.ServiceID, r.published[i].ID) })
	r.mu.Lock()
	s, _ := r.service(c.ServiceID)
	if !found || c.ServiceID == "" || r.closed || s.KeepCritical > 0 { // keep_critical needs a timer
		r.mu.Unlock()
		return false
	}
	i := r.instance(s, r.checksOf(s))
	if i.TimedOut { // so does a timeout
		r.mu.Unlock()
		return false
	}
	r.last[s.ID] = i
	r.mu.Unlock()
	r.reported[c.ID] = reported{c.Result.Status, c.Output, c.Since, c.TimedOut()}
	if !i.Equal(r.published[at]) {
		r.published = slices.Clone(r.published)
		r.published[at] = i
		r.cfg.Publish(r.published)
	}
	return true
}

// Close withdraws all instances, because the agent leaves the cluster. Nothing is published any more.
func (r *Registry) Close() {
	r.publishing.Lock()
	defer r.publishing.Unlock()
	if r.closed {
		return
	}
	r.closed = true
	var kept []service.Instance
	if len(r.published) > 0 && r.published[0].ID == "" && !r.published[0].Available() {
		kept = r.published[:1:1] // or the services of tags would get traffic until the member has left
	}
	r.cfg.Publish(kept)
}

// Closed reports whether Close has withdrawn the instances.
func (r *Registry) Closed() bool {
	r.publishing.Lock()
	defer r.publishing.Unlock()
	return r.closed
}

// instance combines a definition, the results of its checks, and the orders of operators. The caller holds mu.
func (r *Registry) instance(s definition.Service, checks []Check) service.Instance {
	last, known := r.last[s.ID]
	known = known && last.Name == s.Name
	i := service.Instance{
		ID:       s.ID,
		Name:     s.Name,
		Address:  s.Address,
		Port:     s.Port,
		Tags:     s.Tags,
		Meta:     s.Meta,
		Status:   service.Passing,
		Drain:    r.states[s.ID].Drain || r.states[""].Drain || r.leases[s.ID].drain(),
		Flapping: last.Flapping,
		Resolved: r.hosts[s.Address],
	}
	for _, c := range checks {
		status := c.Result.Status
		output := c.Name + ": " + check.Shorten(c.Output, maxOutput)
		if c.Since.IsZero() {
			output = c.Name + ": " + noResult
			if known && status.Worse(last.Status) && r.resumed[c.ID] {
				status = last.Status
				output = last.Output
			}
		} else {
			delete(r.resumed, c.ID)
		}
		if status.Worse(i.Status) {
			i.Status = status
			i.Output = output
		}
	}
	if r.leases[s.ID].evict() && i.Status != service.Critical {
		i.Status = service.Critical
		i.Output = "the candidate of a rollout has failed"
	}
	maintain := func(order state, code service.MaintenanceCode) {
		if order.Maintenance {
			i.Status, i.MaintenanceCode, i.Output = service.Maintenance, code, check.Shorten(order.Reason, maxOutput)
		}
	}
	maintain(r.hold, service.AwaitsHandlers)
	if s.ID != "" { // a service may be named like the record of the node
		maintain(r.held[s.Name], service.AwaitsRelease)
	}
	maintain(r.states[""], service.ByOperator)
	maintain(r.states[s.ID], service.ByOperator)
	i.Since = last.Since
	if !known || last.Status != i.Status {
		i.Since = time.Now().UTC().Truncate(time.Second)
	}
	i.KeepCritical = known && keepCritical(s, last, i) && !r.unmeasured(checks)
	r.keepTimedOut(&i, s, checks)
	i.Updating = i.Status != service.Maintenance && r.updating(s, last, known)
	s.Weights.Apply(&i)
	describe(&i, s, checks, last, i.Status == service.Maintenance && !r.states[s.ID].Maintenance)
	return i
}

// updating reports whether only an update keeps a service out of traffic. last is its previous instance,
// if that is known. The caller holds mu.
func (r *Registry) updating(s definition.Service, last service.Instance, known bool) bool {
	ls := r.leases[s.ID]
	if !ls.drain() || slices.ContainsFunc(ls, func(l *Lease) bool { return l.ordered }) || r.states[s.ID].Drain || r.states[""].Drain {
		return false
	}
	if known {
		return last.Updating || last.Available() && last.Weight > 0
	}
	for _, other := range r.last { // the program has registered with a new ID
		if other.Name == s.Name && other.Updating {
			return true
		}
	}
	return false
}

// keepCritical reports whether an instance is critical, but passed within the time that its
// definition allows.
func keepCritical(s definition.Service, last, i service.Instance) bool {
	passed := last.KeepCritical || last.Status == service.Passing || last.Status == service.Warning
	return s.KeepCritical > 0 && passed && i.Status == service.Critical && time.Since(i.Since) < s.KeepCritical
}
