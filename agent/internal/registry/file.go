package registry

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"

	"github.com/gossip/gossip/agent/format"
	"github.com/gossip/gossip/agent/internal/atomicfile"
	"github.com/gossip/gossip/agent/internal/definition"
)

const formatVersion = 1

// CheckFile refuses a file of a later release. Call it before New, which reports other errors.
func CheckFile(path string) error {
	data, _ := os.ReadFile(path)
	return format.CheckJSON(path, data, formatVersion)
}

// saved is the content of the file.
type saved struct {
	Format   int                           `json:"format"`
	Services map[string]definition.Service `json:"services,omitempty"` // by ID
	Checks   map[string]definition.Check   `json:"checks,omitempty"`   // of the node, by ID
	States   map[string]state              `json:"states,omitempty"`   // by service; "" is the node
	Reports  map[string]report             `json:"reports,omitempty"`  // by ttl check
}

// load reads the file. Without a readable file, the registry is empty.
func (r *Registry) load() {
	if r.cfg.Path == "" {
		return
	}
	data, err := os.ReadFile(r.cfg.Path)
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	s := saved{Services: r.registered, States: r.states}
	if err == nil {
		err = json.Unmarshal(data, &s)
	}
	if err != nil {
		r.cfg.Log.Error("cannot read the services that were registered at run time; register them again", "file", r.cfg.Path, "err", err)
		return
	}
	if s.Services != nil {
		r.registered = s.Services
	}
	if s.Checks != nil {
		r.runtimeChecks = s.Checks
	}
	if s.States != nil {
		r.states = s.States
	}
	r.reports = s.Reports
}

// save writes the file, if there is anything to remember or to forget.
func (r *Registry) save() {
	if r.cfg.Path == "" {
		return
	}
	if len(r.registered)+len(r.runtimeChecks)+len(r.states)+len(r.reports) == 0 {
		if err := os.Remove(r.cfg.Path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			r.cfg.Log.Warn("cannot delete the file of registered services", "err", err)
		}
		return
	}
	data, err := json.Marshal(saved{formatVersion, r.registered, r.runtimeChecks, r.states, r.reports})
	if err == nil {
		err = atomicfile.Write(r.cfg.Path, data, 0o600)
	}
	if err != nil {
		r.cfg.Log.Error("cannot save registered services; they are lost when the agent stops", "file", r.cfg.Path, "err", err)
	}
}
