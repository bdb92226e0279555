package registry

import (
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"sync"

	"github.com/gossip/gossip/agent/format"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/internal/system/atomicfile"
	"github.com/gossip/gossip/agent/rate"
	"github.com/gossip/gossip/agent/service"
)

const formatVersion = 1 // of both files

// files is the saved state. What clients have set must survive a power failure. The results of
// checks change often and can be measured again, so they have a cheaper file.
type files struct {
	// mu is held from a change until it is saved, before Registry.publishing. So a slow disk delays
	// clients, but not the results of checks.
	mu                sync.Mutex
	services, results atomicfile.Keeper
	reports           map[string]report // as in the file of services
	previous          *savedResults     // until Start; nil if the last run did not save results
	heartbeats        rate.Bucket
	due               chan struct{} // capacity 1; see saveSoon
}

// saved is the content of the file of services.
type saved struct {
	Format   int                           `json:"format"`
	Services map[string]definition.Service `json:"services,omitempty"` // by ID
	Checks   map[string]definition.Check   `json:"checks,omitempty"`   // of the node, by ID
	States   map[string]state              `json:"states,omitempty"`   // by service; "" is the node
	Reports  map[string]report             `json:"reports,omitempty"`  // by ttl check
	// Results is true if the file of results is kept up to date. Releases without that file drop
	// the field, so its content is not used after a rollback and another upgrade.
	Results bool `json:"results,omitempty"`
}

// report is the last change of the status of a ttl check.
type report struct {
	Status service.Status `json:"status"`
	Output string         `json:"output,omitempty"`
}

func resultsPath(path string) string { return filepath.Join(filepath.Dir(path), "checks.json") }

// CheckFile refuses the files of a later release; path is Config.Path. Call it before New, which
// reports other errors.
func CheckFile(path string) error {
	if path == "" {
		return nil
	}
	for _, path := range []string{path, resultsPath(path)} {
		data, _ := os.ReadFile(path)
		if err := format.CheckJSON(path, data, formatVersion); err != nil {
			return err
		}
	}
	return nil
}

// read returns the content of a file, or the zero value if it is missing or had to be set aside.
func read[T any](file *atomicfile.Keeper, remedy string) T {
	var content, none T
	data, err := os.ReadFile(file.Path)
	if err == nil {
		err = json.Unmarshal(data, &content)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		file.SetAside(err, remedy)
		return none
	}
	file.Assume(data)
	return content
}

// write saves content, or deletes the file if that is empty.
func write(file *atomicfile.Keeper, content any, empty bool) error {
	if empty || file.Path == "" {
		return file.Save(nil)
	}
	data, err := json.Marshal(content)
	if err != nil {
		return err
	}
	return file.Save(data)
}

// load reads the files.
func (r *Registry) load() {
	if r.cfg.Path == "" {
		return
	}
	r.files = files{
		services:   atomicfile.Keeper{Path: r.cfg.Path, Log: r.cfg.Log},
		results:    atomicfile.Keeper{Path: resultsPath(r.cfg.Path), NoSync: true, Log: r.cfg.Log},
		heartbeats: rate.Bucket{PerSecond: heartbeatRate, Burst: heartbeatBurst},
		due:        make(chan struct{}, 1),
	}
	s := read[saved](&r.files.services, "register its services again")
	maps.Copy(r.registered, s.Services)
	maps.Copy(r.runtimeChecks, s.Checks)
	maps.Copy(r.states, s.States)
	r.files.reports = s.Reports
	if s.Results {
		r.files.previous = new(read[savedResults](&r.files.results, "checks start without results"))
	}
}

// save writes both files. The caller holds files.mu.
func (r *Registry) save() error {
	r.mu.Lock()
	now, checks := r.clone(), r.results()
	r.mu.Unlock()
	reports := map[string]report{}
	for _, c := range checks {
		if c.Type != definition.TypeTTL || c.Since.IsZero() {
			continue
		}
		if reports[c.ID] = r.files.reports[c.ID]; reports[c.ID].Status != c.Result.Status {
			reports[c.ID] = report{c.Result.Status, c.Output}
		}
	}
	r.saveResults(checks)
	content := saved{formatVersion, now.registered, now.runtimeChecks, now.states, reports, true}
	err := write(&r.files.services, content, len(now.configured)+len(now.registered)+len(now.states)+len(checks) == 0)
	if err != nil { // it is unknown when the file gets the changed reports
		maps.DeleteFunc(reports, func(id string, one report) bool { return one != r.files.reports[id] })
	}
	r.files.reports = reports
	return err
}

// Stop saves the latest results. The files do not change afterwards.
func (r *Registry) Stop() {
	r.files.mu.Lock()
	defer r.files.mu.Unlock()
	_ = r.save() // Close tries again, and logs a failure
	r.files.services.Close()
	r.files.results.Close()
}
