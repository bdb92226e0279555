package registry

import (
	"maps"
	"reflect"
	"slices"

	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
)

// A host can have thousands of services, and each container that starts is a change. So a change names
// the service that it concerns, and nothing on its way reads the other services.

// wholeNode takes the place of a service's ID in a change that can concern all services, such as a reload,
// or a check of the node.
const wholeNode = ""

// Applied is called when a change is in effect, before the wait for the disk. Callers release their
// locks in it.
type Applied func()

// apply commits a change and saves it. If only the save fails, the change stays in effect, so that a
// host with a full disk can be taken out of traffic. The error then wraps atomicfile.ErrNotSaved.
func (r *Registry) apply(id string, applied []Applied, change func() error) error {
	if err := r.commit(id, change); err != nil {
		return err
	}
	if r.checks == nil { // nothing is saved before Start
		return nil
	}

	b := r.enqueue()
	if !b.await(applied, saveWait) {
		return errSlowDisk
	}
	return b.err
}

// commit changes the settings of a service, or of the wholeNode, together with the running checks, and
// publishes the result. No reader sees one without the other. After an error, nothing has changed.
func (r *Registry) commit(id string, change func() error) error {
	r.publishing.Lock()
	defer r.publishing.Unlock()

	var err error
	r.mu.Lock()
	if id == wholeNode {
		err = r.changeAll(change)
	} else {
		err = r.changeService(id, change)
	}
	r.mu.Unlock()

	if err == nil && r.checks != nil { // before Start, nothing is published
		r.refresh(id)
	}
	return err
}

// changeAll makes a change of any settings. The caller holds publishing and mu, as for the methods below.
func (r *Registry) changeAll(change func() error) error {
	before := r.clone()
	if err := change(); err != nil {
		r.settings = before
		return err
	}

	ran := slices.Collect(maps.Keys(r.running))
	r.indexAll()
	r.runChecks(r.allChecks(), ran)
	for id, s := range r.all() {
		_, configured := before.configured[id]
		_, registered := before.registered[id]
		if !configured && !registered {
			r.extendLeases(s)
		}
	}
	r.unsaved.all = true
	return nil
}

// changeService makes a change that touches only one ID of r.registered and r.states. It must fail before
// it touches the latter.
func (r *Registry) changeService(id string, change func() error) error {
	before, existed := r.registered[id]
	if err := change(); err != nil {
		delete(r.registered, id)
		if existed {
			r.registered[id] = before
		}
		return err
	}

	s, exists := r.registered[id]
	if reflect.DeepEqual(before, s) {
		// A repeated registration only extends the deadlines of ttl checks.
		for _, c := range s.Checks {
			if c.Type == definition.TypeTTL {
				r.unsaved.addResult(c.ID)
			}
		}
		return nil
	}

	ran := r.unindex(before)
	if exists {
		r.index(s)
	}
	r.runChecks(r.appendChecks(nil, s), ran)
	if exists && !existed {
		r.extendLeases(s)
	}
	r.unsaved.addService(id)
	return nil
}

// runChecks starts or replaces checks. It stops those of the IDs in ran that r.running no longer has.
func (r *Registry) runChecks(checks []definition.Check, ran []string) {
	var removed []string
	for _, id := range ran {
		if _, remains := r.running[id]; !remains {
			removed = append(removed, id)
			delete(r.reported, id)
		}
	}
	if r.checks != nil { // before Start, nothing runs
		r.checks.Set(checks, removed...)
	}
}

// indexAll derives r.running and r.processless from the settings.
func (r *Registry) indexAll() {
	r.running = r.definedChecks()
	r.sortedChecks = nil
	r.processless = map[string]bool{}
	for id, s := range r.registered {
		if !s.HasProcess() {
			r.processless[id] = true
		}
	}
}

// index is indexAll for one registered service.
func (r *Registry) index(s definition.Service) {
	for _, c := range r.appendChecks(nil, s) {
		r.running[c.ID] = c
	}
	r.sortedChecks = nil
	if !s.HasProcess() {
		r.processless[s.ID] = true
	}
}

// unindex undoes index, and returns the IDs of the checks.
func (r *Registry) unindex(s definition.Service) (checkIDs []string) {
	for _, c := range s.WithProcessCheck().Checks {
		delete(r.running, c.ID)
		checkIDs = append(checkIDs, c.ID)
	}
	r.sortedChecks = nil
	delete(r.processless, s.ID)
	return checkIDs
}

// definedChecks returns the checks of the node and of all services by ID, also during a change.
func (r *Registry) definedChecks() map[string]definition.Check {
	list := r.allNodeChecks()
	for _, s := range r.all() {
		list = r.appendChecks(list, s)
	}

	checks := make(map[string]definition.Check, len(list))
	for _, c := range list {
		checks[c.ID] = c
	}
	return checks
}

// admit asks, during a change, whether a service or the wholeNode can be published.
func (r *Registry) admit(id string) error {
	if r.cfg.Admit == nil || r.checks == nil {
		return nil
	}
	if id != wholeNode {
		s := r.registered[id]
		return r.cfg.Admit([]service.Instance{r.instance(s, r.checksOf(s))}, nil)
	}

	var instances []service.Instance
	checks := r.withResults(sortedByID(r.definedChecks()))
	node, hasNode := r.nodeRecord(checks)
	if hasNode {
		instances = append(instances, node)
	}
	for _, s := range r.servicesWith(checks) {
		instances = append(instances, s.Instance)
	}
	return r.cfg.Admit(instances, r.withdrawn(hasNode))
}
