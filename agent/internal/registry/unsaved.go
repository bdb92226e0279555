package registry

import (
	"maps"

	"github.com/gossip/gossip/agent/internal/registry/definition"
)

// smallHost is the number of services up to which each change rewrites the files. That costs little more
// than a line in the journal, and the file of services then is complete even after a kill. Versions up
// to 0.11.0 need that, because they ignore journalLine.Changes.
const smallHost = 10

// large reports whether changes go to the journal. The caller holds mu.
func (r *Registry) large() bool { return len(r.configured)+len(r.registered) > smallHost }

// unsaved names what has changed since the last write began. It changes in one step with the settings,
// so a write never has a change without the earlier ones.
type unsaved struct {
	all      bool            // both files must be written
	services map[string]bool // registered, changed or deregistered; by ID
	results  map[string]bool // by the ID of the check
}

func (u *unsaved) addService(id string) {
	if u.services == nil {
		u.services = map[string]bool{}
	}
	u.services[id] = true
}

func (u *unsaved) addResult(id string) {
	if u.results == nil {
		u.results = map[string]bool{}
	}
	u.results[id] = true
}

// changes is the content of one line of the journal, so a crash leaves all of it or nothing.
type changes struct {
	// Services replace those with the same IDs, with their states, results and reports. nil is a removal.
	Services map[string]*definition.Service `json:"services,omitempty"`
	States   map[string]state               `json:"states,omitempty"`
	Results  map[string]savedResult         `json:"results,omitempty"`
	Reports  map[string]report              `json:"reports,omitempty"`
}

// pendingChanges are changes whose Results and Reports must still be derived from the checks.
type pendingChanges struct {
	changes
	checks []Check
}

// takeUnsaved empties r.unsaved, and returns its present values. If they do not fit into the journal, the
// caller must save both files. The caller holds files.mu and mu.
func (r *Registry) takeUnsaved() (p pendingChanges, fitsJournal bool) {
	u := r.unsaved
	r.unsaved = unsaved{}

	hasChanges := len(u.services)+len(u.results) > 0
	full := r.files.journal.size > maxJournal+journalPerService*(len(r.configured)+len(r.registered))
	hasRoom := r.files.journal.open && !full
	savesWhole := u.all || (hasChanges && !r.large())
	if savesWhole || !hasRoom {
		return p, false
	}

	p.Services = map[string]*definition.Service{}
	p.States = map[string]state{}
	for id := range u.services {
		p.Services[id] = nil
		if s, exists := r.registered[id]; exists {
			p.Services[id] = &s
			for _, c := range s.WithProcessCheck().Checks {
				u.addResult(c.ID)
			}
		}
		if s, exists := r.states[id]; exists {
			p.States[id] = s
		}
	}
	for id := range u.results {
		if c, found := r.check(id); found {
			p.checks = append(p.checks, c)
		}
	}
	return p, true
}

// journalChanges appends changes to the journal. If it returns false, the caller must save both files
// instead. The caller holds files.mu.
func (r *Registry) journalChanges(p pendingChanges) bool {
	if len(p.Services)+len(p.checks) == 0 {
		return true
	}

	p.Results = map[string]savedResult{}
	for _, c := range p.checks {
		if result, ok := r.resultToSave(c); ok {
			p.Results[c.ID] = result
		}
	}
	p.Reports = r.reportsToSave(p.checks)

	// As in the files, all but the results must survive a power failure.
	durable := len(p.Services) > 0
	for id, one := range p.Reports {
		durable = durable || one != r.files.reports[id]
	}
	if added := r.files.journal.add(journalLine{Changes: &p.changes}, durable); !added {
		return false
	}

	for _, c := range p.checks {
		delete(r.files.reports, c.ID) // it may be that of an earlier check with this ID
	}
	maps.Copy(r.files.reports, p.Reports)
	return true
}

// replayChanges applies a line of the journal to the settings, the reports, and the results of the last run.
func (r *Registry) replayChanges(line *changes, results map[string]savedResult) {
	for id, s := range line.Services {
		for _, c := range r.registered[id].WithProcessCheck().Checks {
			delete(results, c.ID)
			delete(r.files.reports, c.ID)
		}
		delete(r.registered, id)
		delete(r.states, id)
		if s != nil {
			r.registered[id] = *s
		}
	}

	maps.Copy(r.states, line.States)
	maps.Copy(r.files.reports, line.Reports)
	maps.Copy(results, line.Results)
}
