package registry

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"sync"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/internal/system/atomicfile"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/format"
)

const formatVersion = 1 // of both files

// files is the saved state. What clients have set must survive a power failure. The results of
// checks change often and can be measured again, so they have a cheaper file.
type files struct {
	// mu is held while the files are written. Only Stop and the goroutine of the queue wait for it.
	mu                sync.Mutex
	services, results atomicfile.Keeper
	reports           map[string]report // as in the file of services and the journal
	previous          *savedResults     // until Start; nil if the last run did not save results
	journal           journal
	due               chan struct{} // capacity 1; see saveSoon
}

// saved is the content of the file of services.
type saved struct {
	Format   int                           `json:"format"`
	Services map[string]definition.Service `json:"services,omitempty"` // by ID
	Checks   map[string]definition.Check   `json:"checks,omitempty"`   // of the node, by ID
	States   map[string]state              `json:"states,omitempty"`   // by service; "" is the node
	Reports  map[string]report             `json:"reports,omitempty"`  // by ttl check
	Former   []api.FormerInstance          `json:"former,omitempty"`   // of containers
	// Results is true if the file of results is kept up to date. Files of version 0.2.0 lack the
	// field, and a file of results beside them is outdated.
	Results bool `json:"results,omitempty"`
	// Journal is the ID of the lines of the journal that follow this content.
	Journal string `json:"journal,omitempty"`
}

// report is the last change of the status of a ttl check.
type report struct {
	Status service.Status `json:"status"`
	Output string         `json:"output,omitempty"`
}

func resultsPath(path string) string { return filepath.Join(filepath.Dir(path), "checks.json") }

// CheckFile refuses the files of a later version, and services that cannot be read; path is Config.Path.
// Call it before New, which sets damaged files aside.
func CheckFile(path string) error {
	if path == "" {
		return nil
	}
	services, err := atomicfile.Read(path)
	if err != nil {
		return err
	}
	if _, err := atomicfile.Read(journalPath(path)); err != nil {
		return err
	}
	results, _ := os.ReadFile(resultsPath(path)) // they are measured again
	return cmp.Or(format.CheckJSON(path, services, formatVersion),
		format.CheckJSON(resultsPath(path), results, formatVersion))
}

// read returns the content of a file, or the zero value if it is missing or had to be set aside.
func read[T any](file *atomicfile.Keeper, remedy string) (content T, damaged bool) {
	var none T
	data, err := os.ReadFile(file.Path)
	if err == nil {
		err = json.Unmarshal(data, &content)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		file.SetAside(err, remedy)
		return none, true
	}
	file.Assume(data)
	return content, false
}

// write saves content, or deletes the file if that is empty.
func write(file *atomicfile.Keeper, content any, empty bool) error {
	if empty {
		return file.Save(nil)
	}
	data, err := json.Marshal(content)
	if err != nil {
		return err
	}
	return file.Save(data)
}

// load restores what clients had set in the last run, and reads the saved results for Start. If the
// file of services is damaged, it recovers maintenance and drains from the published instances.
func (r *Registry) load() {
	if r.cfg.Path == "" {
		return
	}
	r.files = files{
		services: atomicfile.Keeper{Path: r.cfg.Path, Log: r.cfg.Log},
		results:  atomicfile.Keeper{Path: resultsPath(r.cfg.Path), NoSync: true, Log: r.cfg.Log},
		journal:  journal{path: journalPath(r.cfg.Path), log: r.cfg.Log},
		reports:  map[string]report{},
		due:      make(chan struct{}, 1),
	}

	s, damaged := read[saved](&r.files.services, "register its services again")
	if damaged {
		s.States = r.publishedStates()
	}
	maps.Copy(r.registered, s.Services)
	maps.Copy(r.runtimeChecks, s.Checks)
	maps.Copy(r.states, s.States)
	maps.Copy(r.files.reports, s.Reports)
	r.former = s.Former

	if s.Results {
		previous, _ := read[savedResults](&r.files.results, "checks start without results")
		r.files.previous = &previous
	}
	r.replay(s.Journal)

	if r.cfg.ForbidScripts {
		r.forbidScripts()
	}
}

// replay applies the lines of the journal that came after the save with an ID.
func (r *Registry) replay(id string) {
	// The lines update the saved results only if both files are from the same save.
	results := map[string]savedResult{}
	if p := r.files.previous; p != nil && p.Journal == id && p.Checks != nil {
		results = p.Checks
	}

	r.files.journal.id = id
	for _, line := range r.files.journal.read() {
		if line.Changes != nil {
			r.replayChanges(line.Changes, results)
			continue
		}
		r.files.note(line.Check, line.Status, line.Output)
		results[line.Check] = line.savedResult
	}
}

// forbidScripts marks all script checks. They stay, because a service without its check would pass.
func (s settings) forbidScripts() {
	for _, registered := range s.registered {
		for i, c := range registered.Checks {
			registered.Checks[i].Forbidden = c.HasScript()
		}
	}
	for id, c := range s.runtimeChecks {
		c.Forbidden = c.HasScript()
		s.runtimeChecks[id] = c
	}
}

// publishedStates returns the maintenance and the drains that the instances of the last run show.
func (r *Registry) publishedStates() map[string]state {
	states := map[string]state{}
	for id, i := range r.last {
		drainedWithNode := id != "" && r.last[""].Drain
		s := state{Drain: i.Drain && !i.Updating && !i.ShuttingDown && !drainedWithNode}

		// NodeMaintenance marks a maintenance that is inherited: from the node, or on the node from a Hold.
		if i.Status == service.Maintenance && (i.Results == nil || !i.Results.NodeMaintenance) {
			s.Maintenance = true
			s.Reason = i.Output
		}
		if s.withholds() {
			states[id] = s
		}
	}
	return states
}

// note records a saved report of a ttl check.
func (f *files) note(id string, status service.Status, output string) {
	if f.reports[id].Status != status {
		f.reports[id] = report{status, output}
	}
}

// journalReports appends the results of ttl checks to the journal. If it returns false, the caller
// must save both files instead. The caller holds files.mu.
func (r *Registry) journalReports(checks []Check) bool {
	for _, c := range checks {
		if r.drainedByLease(c.ServiceID) { // such results are not saved
			return false
		}
		statusChanged := r.files.reports[c.ID].Status != c.Result.Status
		line := journalLine{Check: c.ID, savedResult: resultOf(c)}
		if added := r.files.journal.add(line, statusChanged); !added {
			return false
		}
		r.files.note(c.ID, c.Result.Status, c.Output)
	}
	return true
}

// save writes the files of results and of services, and empties the journal. It returns only an
// error of the file of services. The caller holds files.mu.
func (r *Registry) save() error {
	if r.cfg.Path == "" {
		return r.withoutFile()
	}

	r.mu.Lock()
	current := r.clone()
	checks := r.results()
	large := r.large()
	r.unsaved = unsaved{}
	r.mu.Unlock()

	reports := r.reportsToSave(checks)
	journalID := r.files.journal.next(len(reports) > 0 || large)
	r.saveResults(checks, journalID)

	content := saved{
		Format:   formatVersion,
		Services: current.registered,
		Checks:   current.runtimeChecks,
		States:   current.states,
		Reports:  reports,
		Former:   current.former,
		Results:  true,
		Journal:  journalID,
	}
	empty := len(current.configured)+len(current.registered)+len(current.states)+len(current.former)+len(checks) == 0
	err := write(&r.files.services, content, empty)
	if err != nil {
		// It is unknown when the file gets the changed reports, so they must not count as saved.
		maps.DeleteFunc(reports, func(id string, one report) bool { return one != r.files.reports[id] })
	} else {
		r.files.journal.restart()
	}
	r.files.reports = reports
	return err
}

// withoutFile is the result of a save without Config.Path.
func (r *Registry) withoutFile() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	nothingToLose := len(r.registered)+len(r.runtimeChecks)+len(r.states) == 0
	if r.cfg.Unusable == nil || nothingToLose {
		return nil
	}
	return fmt.Errorf("%w: %w", atomicfile.ErrNotSaved, r.cfg.Unusable)
}

// reportsToSave returns the report of each ttl check that has a result. A report that is already saved
// is replaced only if the status has changed, not for each new output. The caller holds files.mu.
func (r *Registry) reportsToSave(checks []Check) map[string]report {
	reports := map[string]report{}
	for _, c := range checks {
		if c.Type != definition.TypeTTL || c.Since.IsZero() {
			continue
		}
		if onDisk := r.files.reports[c.ID]; onDisk.Status == c.Result.Status {
			reports[c.ID] = onDisk
		} else {
			reports[c.ID] = report{c.Result.Status, c.Output}
		}
	}
	return reports
}

// Stop saves the latest results. The files do not change afterwards.
func (r *Registry) Stop() {
	r.files.mu.Lock()
	defer r.files.mu.Unlock()
	_ = r.save() // Close tries again, and logs a failure
	r.files.journal.open = false
	r.files.services.Close()
	r.files.results.Close()
}
