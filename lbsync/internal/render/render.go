// Package render executes templates of users, for files without a built-in format. They are
// text/template with [Data] and [Funcs]. There is no clock and no random number, and templates
// cannot run programs: the same servers give the same file. limits.go bounds size and
// steps, and budget.go time and memory.
package render

import (
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"text/template"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/x/textfile"
	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/pool"
)

// Data is the data for templates.
type Data struct {
	Target   struct{ Kind, Name string }
	Node     pool.Node         // the member on this host
	Services adapter.Services  // services of the target by name
	Backends []Backend         // backends, upstreams or pools
	Vars     map[string]string // of the target

	entries []api.Entry // for entryFuncs
}

// Backend is a backend, upstream or pool of the target.
type Backend struct{ Name, Service, Options string }

// NewData returns the data for the templates of a target.
func NewData(cfg config.Target, pools adapter.Pools) Data {
	d := Data{
		Target:   struct{ Kind, Name string }{cfg.Kind, cfg.Name},
		Node:     pools.Node,
		Services: pools.Services,
		Vars:     cfg.Vars,
		entries:  pools.Entries,
	}

	switch cfg.Kind {
	case config.KindHAProxy:
		for _, b := range cfg.HAProxy.Backends {
			d.Backends = append(d.Backends, Backend{b.Name, b.Service, b.Options})
		}
	case config.KindNginx:
		for _, u := range cfg.Nginx.Upstreams {
			d.Backends = append(d.Backends, Backend{u.Name, u.Service, u.Options})
		}
	case config.KindTwemproxy:
		for _, p := range cfg.Twemproxy.Pools {
			d.Backends = append(d.Backends, Backend{Name: p.Name, Service: p.Service})
		}
	}
	return d
}

// Template is a parsed template. It must not be executed concurrently.
type Template struct {
	tmpl    *template.Template
	reads   []adapter.Read
	entries []api.Entry // of the current execution, sorted by key

	checkpoints map[*byte]checkpoint
	budget      budget
}

// Load reads and parses the template file.
func Load(path string) (*Template, error) {
	text, err := textfile.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("template: %w", err)
	}
	return newTemplate(path, string(text), filepath.Dir(path))
}

// Parse parses a template; the name is for errors. The function file reads from the working
// directory.
func Parse(name, text string) (*Template, error) { return newTemplate(name, text, ".") }

// newTemplate parses a template, and prepares it for the limits of an execution. The function file
// reads from dir.
func newTemplate(name, text, dir string) (*Template, error) {
	if err := checkActions(name, text); err != nil {
		return nil, err
	}
	if err := checkNesting(name, text); err != nil {
		return nil, err
	}

	t := &Template{budget: budget{base: baseTime}}
	funcs := Funcs(dir)
	funcs["regexMatch"] = t.budget.regexMatch
	empty := template.New(name).
		Option("missingkey=error").
		Funcs(t.budget.guard(funcs)).
		Funcs(t.budget.guard(t.entryFuncs()))

	var err error
	if t.tmpl, err = empty.Parse(text); err != nil {
		return nil, err // says "template: name:line: what" itself
	}

	t.reads, err = findReads(t.tmpl)
	t.checkpoints = addCheckpoints(t.tmpl)
	return t, err
}

// Execute returns the result. It adds a missing newline at the end, because HAProxy refuses a file
// without one.
func (t *Template) Execute(data Data) ([]byte, error) {
	t.entries = data.entries
	runtime.LockOSThread() // for threadTime
	defer runtime.UnlockOSThread()

	out := t.newOutput(data)
	if err := t.tmpl.Execute(out, data); err != nil {
		text := typeNames.Replace(err.Error())
		if unknownName.MatchString(text) {
			return nil, NameError(text)
		}
		return nil, errors.New(text)
	}

	text := out.text.Bytes()
	if len(text) > 0 && text[len(text)-1] != '\n' {
		text = append(text, '\n')
	}
	return text, nil
}

// NameError means that a template uses a field, variable or service that does not exist. Other
// members or entries cannot repair that.
type NameError string

func (e NameError) Error() string { return string(e) }

// unknownName matches these errors of text/template, which have no types.
var unknownName = regexp.MustCompile(`>: can't evaluate field |at <\$?\.(Vars|Services)\.[^>]*>: map has no entry`)

// typeNames replaces the Go types in errors of text/template by the terms of the manual.
var typeNames = strings.NewReplacer(
	"[]pool.Server", "list of servers",
	"pool.Server", "server",
	"pool.Service", "service",
	"pool.Node", "node",
	"pool.State", "text",
	"adapter.Services", "services",
	"render.Data", "template data",
	"[]render.", "list of ",
	"render.Backend", "Backend",
	"render.Group", "Group",
	"render.Entry", "Entry",
	"struct { Kind string; Name string }", "target",
	"netip.Addr", "address",
	"map[string]string", "map of strings",
	"[]string", "list of strings",
	"interface {}", "value",
	"type uint16", "type number",
	"type uint32", "type number",
)
