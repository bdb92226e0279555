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

// explain returns the output of an instance whose status comes from this check.
func (c Check) explain(output string) string {
	text := c.Name + ": " + check.Summary(output, maxOutput)
	if c.PortClosed {
		text += " (" + check.PortClosedReason + ")"
	}
	return text
}

// FullOutput returns Instance.Output with what check.Public has removed from it.
func (s Service) FullOutput() string {
	if s.Instance.Status == service.Passing {
		return s.Instance.Output
	}
	for _, c := range s.Checks {
		if c.Result.Status == s.Instance.Status && s.Instance.Output == c.explain(check.Public(c.Type, c.Output)) {
			return c.explain(c.Output)
		}
	}
	return s.Instance.Output
}

// Services returns the services of this agent, sorted by ID.
func (r *Registry) Services() []Service {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.services()
}

func (r *Registry) services() []Service { return r.servicesWith(r.results()) }

// servicesWith returns all services, sorted by ID, with the state that follows from the given results
// of all checks. The caller holds mu.
func (r *Registry) servicesWith(checks []Check) []Service {
	// Group the checks by service. Those of the node have the empty ID, and count for each service.
	byService := make(map[string][]Check, len(checks))
	for i := range checks {
		id := checks[i].ServiceID
		if byService[id] == nil {
			byService[id] = checks[i : i+1 : i+1] // a single check needs no allocation; append copies it
		} else {
			byService[id] = append(byService[id], checks[i])
		}
	}

	ids := slices.AppendSeq(slices.Collect(maps.Keys(r.configured)), maps.Keys(r.registered))
	slices.Sort(ids)
	list := make([]Service, 0, len(ids))
	for _, id := range slices.Compact(ids) {
		s, _ := r.service(id)
		_, configured := r.configured[id]
		one := Service{Service: s, Configured: configured, Leases: len(r.leases[id]), Checks: byService[id]}
		one.Withheld = r.states[id].withholds() || r.states[""].withholds()
		if len(byService[""]) > 0 {
			one.Checks = slices.Concat(byService[id], byService[""])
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

// Changed publishes a new result of a check, unless a refresh has already included it. Right after a
// refresh, it first waits for further results. It is the function for check.Config.Changed.
func (r *Registry) Changed(id string, result check.Result) {
	r.publishing.Lock()
	known := r.reported[id] == reportedOf(&result)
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

// refresh builds all instances from the present results, and publishes them if they have changed.
// The first call always publishes, and calls after Close never do. The caller holds publishing.
func (r *Registry) refresh() {
	r.mu.Lock()
	checks := r.results()
	services := r.servicesWith(checks)
	node, hasNode := r.nodeRecord(checks)
	r.mu.Unlock()

	// Remember these results. Newer ones are collected until pauseEnd, and share one refresh.
	r.reported = make(map[string]reported, len(checks))
	for i := range checks {
		c := &checks[i]
		r.reported[c.ID] = reportedOf(&c.Result)
	}
	r.pauseEnd = time.Now().Add(min(time.Duration(len(services))*pausePerService, maxPause))

	nextChange := r.damp(time.Now(), services)
	r.refreshAt(nextChange)
	r.trackHosts(services)

	// List the instances to publish, and keep them in r.last for comparison in the next refresh.
	instances := slices.Grow([]service.Instance(nil), len(services))
	last := make(map[string]service.Instance, len(services))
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

	if r.closed {
		return
	}
	if r.started && slices.EqualFunc(instances, r.published, service.Instance.Equal) {
		return
	}
	r.published = instances
	r.started = true
	r.cfg.Publish(instances)
}

// refreshOne publishes only the instance of a ttl check that got a report. Such a report affects neither
// damping nor other services. It returns false if a whole refresh is needed: for a check of the node,
// or for an instance that needs a timer. The caller holds publishing.
func (r *Registry) refreshOne(c Check) bool {
	at, found := sort.Find(len(r.published), func(i int) int { return strings.Compare(c.ServiceID, r.published[i].ID) })

	r.mu.Lock()
	s, _ := r.service(c.ServiceID)
	if !found || c.ServiceID == "" || r.closed || s.KeepCritical > 0 { // keep_critical needs a timer
		r.mu.Unlock()
		return false
	}
	i := r.instance(s, r.checksOf(s))
	if i.TimedOut { // keeping an instance that has timed out needs a timer, too
		r.mu.Unlock()
		return false
	}

	r.last[s.ID] = i
	r.mu.Unlock()

	r.reported[c.ID] = reportedOf(&c.Result)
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

	// The record of a node that is out of traffic stays. Otherwise the services of its tags would get
	// traffic until the member has left.
	var kept []service.Instance
	if len(r.published) > 0 && r.published[0].ID == "" && !r.published[0].Available() {
		kept = r.published[:1:1]
	}
	r.cfg.Publish(kept)
}

// Closed reports whether Close has withdrawn the instances.
func (r *Registry) Closed() bool {
	r.publishing.Lock()
	defer r.publishing.Unlock()
	return r.closed
}

// instance returns a service as it is published. Its status is the worst of its checks, unless a
// rollout has evicted it, or it is in maintenance. In r.states, the empty ID stands for the node.
// The caller holds mu.
func (r *Registry) instance(s definition.Service, checks []Check) service.Instance {
	last, known := r.last[s.ID]
	known = known && last.Name == s.Name // the ID may have belonged to another service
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

	r.applyChecks(&i, checks, &last, known)
	if r.leases[s.ID].evict() && i.Status != service.Critical {
		i.Status = service.Critical
		i.Output = "the candidate of a rollout has failed"
	}
	if order, code := r.maintenanceOrder(s.ID, s.Name); order.Maintenance {
		i.Status = service.Maintenance
		i.MaintenanceCode = code
		i.Output = check.Shorten(order.Reason, maxOutput)
	}

	i.Since = last.Since
	if !known || last.Status != i.Status {
		i.Since = time.Now().UTC().Truncate(time.Second)
	}

	// A critical instance may stay as a last resort: by keep_critical, if it has only timed out, or if
	// its scripts only warn.
	i.KeepCritical = known && keepCritical(s, last, i) && !r.unmeasured(checks)
	r.keepTimedOut(&i, s, checks)
	if r.keptForClosedPort(i.Status, s, checks) {
		i.KeepCritical = true
	}
	i.Unanswered = i.Status == service.Critical && !i.TimedOut && unanswered(checks) && !r.leases[s.ID].evict()
	i.Late = i.KeepCritical && answersLate(checks) && !r.leases[s.ID].evict()
	i.Busy = i.Status != service.Critical && slices.ContainsFunc(checks, func(c Check) bool { return c.Busy })

	i.Updating = i.Status != service.Maintenance && r.updating(s, last, known)
	i.ShuttingDown = i.Drain && r.leases[s.ID].forShutdown() && !r.drainedByOperator(s.ID)
	_, configured := r.configured[s.ID]
	_, registered := r.registered[s.ID]
	i.Volatile = registered && !configured && r.cfg.Path == ""
	s.Weights.Apply(&i)
	inheritedMaintenance := i.Status == service.Maintenance && !r.states[s.ID].Maintenance
	describe(&i, s, checks, last, inheritedMaintenance)
	return i
}

// applyChecks gives an instance the status and output of the first of its worst checks. If known is
// true, last is the instance as it was last published. The caller holds mu.
func (r *Registry) applyChecks(i *service.Instance, checks []Check, last *service.Instance, known bool) {
	for _, c := range checks {
		status := c.Result.Status
		var output string
		switch {
		case !c.Since.IsZero(): // the check has a result
			delete(r.resumed, c.ID)
			if status.Worse(i.Status) { // a passing check may have a whole page, which need not be read
				output = c.explain(check.Public(c.Type, c.Output))
			}
		case known && status.Worse(last.Status) && r.resumed[c.ID]:
			// The check has not run since a quick restart of the agent. Until it has, it does not make
			// the instance worse than it was before the restart.
			status = last.Status
			output = last.Output
		default:
			output = c.Name + ": " + noResult
		}

		if status.Worse(i.Status) {
			i.Status = status
			i.Output = output
		}
	}
}

// maintenanceOrder returns the order that keeps a service in maintenance, and its cause. The first
// case that applies wins. If none does, order.Maintenance is false. The caller holds mu.
func (r *Registry) maintenanceOrder(id, name string) (order state, code service.MaintenanceCode) {
	switch {
	case r.states[id].Maintenance:
		return r.states[id], service.ByOperator
	case r.states[""].Maintenance: // the whole node
		return r.states[""], service.ByOperator
	case id != "" && r.held[name].Maintenance: // the record of the node has no ID, but may share a name
		return r.held[name], service.AwaitsRelease
	}
	return r.hold, service.AwaitsHandlers
}

// drainedByOperator reports whether an operator drains a service or its node, or waits to do so. The
// caller holds mu.
func (r *Registry) drainedByOperator(id string) bool {
	return r.leases[id].forOperator() || r.states[id].Drain || r.states[""].Drain
}

// updating reports whether an update is the only reason why a service is out of traffic: the
// update's lease drains the service, no operator or shutdown does, and it had traffic before. If
// known is true, last is the instance as it was last published. The caller holds mu.
func (r *Registry) updating(s definition.Service, last service.Instance, known bool) bool {
	ls := r.leases[s.ID]
	if !ls.drain() || ls.forShutdown() || r.drainedByOperator(s.ID) {
		return false
	}

	if known {
		hadTraffic := last.Available() && last.Weight > 0
		return last.Updating || hadTraffic
	}

	// The ID is new. The program may have registered under it when the update restarted it.
	for _, other := range r.last {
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
