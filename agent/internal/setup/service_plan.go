package setup

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/entries/kvhandler"
	"github.com/gossip/gossip/agent/internal/event/handler"
	"github.com/gossip/gossip/agent/internal/install"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	svc "github.com/gossip/gossip/agent/service"
)

// maxServiceName is the length of a DNS label. It also fits into the path of a socket.
const maxServiceName = 63

// serviceFiles has a path or a text for each file of a service.
type serviceFiles struct{ settings, socket, server string }

func (o ServiceOptions) paths() serviceFiles {
	return serviceFiles{
		filepath.Join(o.ConfigDir, "service-"+o.Name+".hcl"),
		filepath.Join(o.UnitDir, install.SocketUnit(o.Name)), filepath.Join(o.UnitDir, install.ServerUnit(o.Name)),
	}
}

// serviceHost is what the plan of a service depends on.
type serviceHost struct {
	host
	present serviceFiles // texts; "" if there is no file
	spec    install.Spec // of present; zero without one
	resolve resolver
	program string // the path of gossip
}

// servicePlan is the files of a service after the command.
type servicePlan struct {
	texts serviceFiles
	own   *definition.Service // nil if another file defines the service
	spec  *install.Spec       // nil without a handler

	newProject bool // the unit had other Compose files than spec, or another project
	warnings   []string
}

// describes reports whether the options say what the service is. Otherwise it stays as it is.
func (o ServiceOptions) describes() bool {
	return o.Port != 0 || o.Worker || o.Check+o.Compose+o.Program+o.Dir != ""
}

// planService returns an error if the options contradict the host.
func planService(h serviceHost, o ServiceOptions) (p servicePlan, err error) {
	paths := o.paths()
	for path, text := range map[string]string{paths.settings: h.present.settings, paths.socket: h.present.socket, paths.server: h.present.server} {
		if text != "" && !strings.HasPrefix(text, install.Head) {
			return p, fmt.Errorf("%s was not written by this command; rename it", path)
		}
	}
	if o.Remove {
		return p, nil
	}
	defined := slices.DeleteFunc(slices.Clone(h.cfg.Services), func(s definition.Service) bool {
		return s.Name != o.Name && s.ID != o.Name
	})
	own := slices.IndexFunc(defined, func(s definition.Service) bool {
		return s.ID == o.Name && strings.Contains(h.present.settings, "\nservice {")
	})
	if !o.describes() && h.present.settings != "" {
		p.texts = h.present
		if own >= 0 {
			p.own = &defined[own]
		}
		if h.spec.Source() != "" {
			p.spec = &h.spec
		} else if h.present.server != "" {
			return p, fmt.Errorf("%s was edited, or is of a later release; run the command with all options of the service", paths.server)
		}
		return p, nil
	}
	var before *definition.Service
	if own >= 0 {
		before = new(defined[own])
		defined = slices.Delete(defined, own, own+1)
	}
	p.texts.settings = install.Head
	switch {
	case len(defined) > 0 && o.Worker && !defined[0].IsWorker():
		return p, fmt.Errorf(`another file in %s defines %s; remove it there, or give it no port and meta { %s = "true" }`, o.ConfigDir, o.Name, definition.WorkerMeta)
	case len(defined) > 0 && (o.Port != 0 || o.Check != "" || !o.describes()):
		return p, fmt.Errorf("another file in %s defines %s; remove it there, or use it with only -compose or -run", o.ConfigDir, o.Name)
	case len(defined) == 0 && o.Port == 0 && !o.Worker:
		return p, errors.New("name the port of the service with -port")
	case len(defined) == 0:
		var text string
		if p.own, text, err = defineService(o, before); err != nil {
			return p, err
		}
		p.texts.settings += text
		defined = append(defined, *p.own)
	}
	if defined[0].IsWorker() && o.Compose+o.Unit == "" {
		return p, errors.New("a worker needs -compose, or -run with -unit: its check is that these containers or this unit run")
	}
	if o.Compose+o.Program+o.Dir == "" {
		return p, nil
	}
	p.spec = &install.Spec{
		Service:   o.Name,
		Compose:   o.Compose,
		Overrides: o.Overrides,
		Program:   o.Program,
		Unit:      o.Unit,
		Port:      defined[0].Port,
	}
	p.spec.Dir = o.Dir
	p.spec.FileMode = o.FileMode
	err = p.spec.Validate()
	if err == nil && o.Compose != "" {
		err = p.planProject(h, o.Force)
	}
	if err != nil {
		return p, err
	}
	p.texts.socket, p.texts.server = p.spec.SocketText(), p.spec.ServerText(h.program)
	command := h.program
	if strings.ContainsFunc(command, func(r rune) bool { return strings.ContainsRune(" &;|<>()*?[#~", r) }) {
		command = `"` + command + `"`
	}
	p.texts.settings += fmt.Sprintf("event_handlers       = [%q]\nawait_entry_handlers = true\n",
		"entry:"+api.DeployKey(o.Name)+"="+command+" service install "+o.Name)
	return p, cmp.Or(p.spec.Validate(), install.CheckPath(h.program), h.checkHandler(*p.spec))
}

// defineService returns the service of the options, and its block.
func defineService(o ServiceOptions, before *definition.Service) (*definition.Service, string, error) {
	if o.Worker {
		s, err := definition.ServiceFromObject(map[string]any{
			"name": o.Name,
			"meta": map[string]any{definition.WorkerMeta: "true"},
		}, true)
		return &s, fmt.Sprintf("service {\n  name = %q\n  meta {\n    %s = \"true\"\n  }\n}\n", o.Name, definition.WorkerMeta), err
	}
	check, lines, invalid := defineCheck(o, before)
	s, err := definition.ServiceFromObject(map[string]any{"name": o.Name, "port": int(o.Port), "check": check}, true)
	return &s, fmt.Sprintf("service {\n  name = %q\n  port = %d\n  check {\n%s  }\n}\n", o.Name, o.Port, lines), cmp.Or(invalid, err)
}

// checkHandler returns an error if other settings would disturb the installs.
func (h serviceHost) checkHandler(s install.Spec) error {
	if origin := h.origins["await_entry_handlers"]; origin != "" && !h.cfg.AwaitEntryHandlers {
		return fmt.Errorf("a host that has missed a deploy would serve its old release; remove await_entry_handlers from %s", origin)
	}
	specs, _, err := handler.SplitEntries(h.cfg.EventHandlers)
	for _, other := range specs {
		if key := api.DeployKey(s.Service); kvhandler.RunsFor(other.Prefixes, key) && !strings.Contains(h.present.settings, strconv.Quote(other.Text)) {
			filter, _, _ := strings.Cut(other.Text, "=") // the command may have a secret
			return fmt.Errorf("the handler with the filter %q also runs for %s; remove it, or give it a longer prefix", filter, key)
		}
	}
	return err
}

// changes returns the files that differ. The agent reads the settings, and systemd the units.
func (p servicePlan) changes(present, paths serviceFiles) (settings, units []file) {
	add := func(list []file, path, old, text string) []file {
		switch text {
		case old:
			return list
		case "":
			return append(list, file{path: path})
		}
		return append(list, file{path: path, data: []byte(text)})
	}
	units = add(add(nil, paths.server, present.server, p.texts.server), paths.socket, present.socket, p.texts.socket)
	return add(nil, paths.settings, present.settings, p.texts.settings), units
}

// defaultMinHealthy lets a quarter of the instances on live hosts be out, rounded up, but never the last
// one. Broken instances use up that quarter, so a bad setting stops there. The own instances of this
// host are drained together.
func defaultMinHealthy(all []svc.Candidate, own int) int {
	live := 0
	for _, c := range all {
		if c.Node.Status == api.StatusAlive {
			live++
		}
	}
	return max(1, min(live*3/4, live-own))
}

// checkRegistered returns an error if the definition of the command would replace more than a check,
// or would stand beside an instance that the user takes for the same.
func checkRegistered(name string, instances []api.LocalService) error {
	for _, s := range instances {
		checks := slices.DeleteFunc(slices.Clone(s.Checks), func(c api.CheckResult) bool { return c.Node })
		if !s.Configured && (s.ID != name || s.Address != "" || len(s.Tags)+len(s.Meta) > 0 || s.Weights != nil || len(checks) > 1) {
			return fmt.Errorf("%s is registered with more than a port and a check; define it in a file, and run this command with only -compose or -run", s.ID)
		}
	}
	return nil
}
