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
	"github.com/gossip/gossip/agent/internal/deploy/install"
	"github.com/gossip/gossip/agent/internal/entries/kvhandler"
	"github.com/gossip/gossip/agent/internal/event/handler"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	svc "github.com/gossip/gossip/agent/service"
)

// This file turns the options of 'gossip service init', also -worker and -remove, into files.

// maxServiceName is the length of a DNS label. It also fits into the path of a socket.
const maxServiceName = 63

// serviceFiles has a path or a text for each file of a service.
type serviceFiles struct{ settings, socket, server string }

func (o ServiceOptions) paths() serviceFiles {
	return serviceFiles{
		settings: filepath.Join(o.ConfigDir, "service-"+o.Name+".hcl"),
		socket:   filepath.Join(o.UnitDir, install.SocketUnit(o.Name)),
		server:   filepath.Join(o.UnitDir, install.ServerUnit(o.Name)),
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

// describesService reports whether the options say what the service is. Otherwise it stays as it
// is.
func (o ServiceOptions) describesService() bool {
	hasTests := o.Check != "" || len(o.Smoke) > 0
	return o.Port != 0 || o.Worker || hasTests || o.installsReleases()
}

// installsReleases reports whether the options name a way to install releases.
func (o ServiceOptions) installsReleases() bool {
	return o.Compose != "" || o.Program != "" || o.Dir != ""
}

// planService returns the files that the service has after the command; none after a removal.
// It returns an error if the options contradict the host.
func planService(h serviceHost, o ServiceOptions) (p servicePlan, err error) {
	paths := o.paths()
	present := map[string]string{
		paths.settings: h.present.settings,
		paths.socket:   h.present.socket,
		paths.server:   h.present.server,
	}
	for path, text := range present {
		if text != "" && !strings.HasPrefix(text, install.Head) {
			return p, fmt.Errorf("%s was not written by this command; rename it", path)
		}
	}
	if o.Remove {
		return p, nil
	}

	before, elsewhere := h.definitionsOf(o.Name)

	// If no option describes the service, as when only keys change, its existing files stay.
	if !o.describesService() && h.present.settings != "" {
		p.texts = h.present
		p.own = before
		if h.spec.Source() != "" {
			p.spec = &h.spec
		} else if h.present.server != "" {
			// The installer's unit exists, but its options could not be read from it.
			return p, fmt.Errorf("%s was edited, or is of a later release; "+
				"run the command with all options of the service", paths.server)
		}
		return p, nil
	}
	return planFromOptions(h, o, before, elsewhere)
}

// definitionsOf finds a service in the configuration. own is the definition that an earlier run of this
// command has written, or nil. elsewhere has the definitions in other files.
func (h serviceHost) definitionsOf(name string) (own *definition.Service, elsewhere []definition.Service) {
	wroteDefinition := strings.Contains(h.present.settings, "\nservice {")
	for _, s := range h.cfg.Services {
		switch {
		case s.ID == name && wroteDefinition && own == nil:
			own = &s
		case s.ID == name || s.Name == name:
			elsewhere = append(elsewhere, s)
		}
	}
	return own, elsewhere
}

// planFromOptions returns the files of the service that the options describe. They replace before, the
// command's earlier definition, which may be nil. elsewhere has the definitions in other files.
func planFromOptions(
	h serviceHost, o ServiceOptions, before *definition.Service, elsewhere []definition.Service,
) (p servicePlan, err error) {
	p.texts.settings = install.Head

	var service definition.Service
	if len(elsewhere) > 0 {
		// Another file defines the service, so the options may only add an installer.
		service = elsewhere[0]
		if o.Worker && !service.IsWorker() {
			return p, fmt.Errorf(`another file in %s defines %s; remove it there, `+
				`or give it no port and meta { %s = "true" }`, o.ConfigDir, o.Name, definition.WorkerMeta)
		}
		if len(o.Smoke) > 0 {
			return p, fmt.Errorf("another file in %s defines %s; in place of -smoke, give it meta { %s = %q } there",
				o.ConfigDir, o.Name, definition.SmokeMeta, strings.Join(o.Smoke, " "))
		}
		if o.Port != 0 || o.Check != "" || !o.describesService() {
			return p, fmt.Errorf("another file in %s defines %s; remove it there, "+
				"or use it with only -compose or -run", o.ConfigDir, o.Name)
		}
	} else {
		if o.Port == 0 && len(o.Smoke) > 0 {
			return p, errors.New("-smoke needs a service with -port; to add it, repeat all options of the service")
		}
		if o.Port == 0 && !o.Worker {
			return p, errors.New("name the port of the service with -port")
		}
		var text string
		if p.own, text, err = defineService(o, before); err != nil {
			return p, err
		}
		p.texts.settings += text
		service = *p.own
	}

	if service.IsWorker() && o.Compose == "" && len(o.Units) == 0 {
		return p, errors.New("a worker needs -compose, or -run with -unit: " +
			"its check is that these containers or this unit run")
	}

	// Over IPv6, a connection to a published port ends at the proxy of Docker, which accepts each one.
	testsMore := func(c definition.Check) bool { return c.Type != definition.TypeTCP }
	onlyConnects := len(service.Checks) > 0 && !slices.ContainsFunc(service.Checks, testsMore)
	if o.Compose != "" && service.Port != 0 && onlyConnects {
		remedy := "add -check PATH"
		if p.own == nil {
			remedy = "give it an HTTP check"
		}
		p.warnings = append(p.warnings, fmt.Sprintf("Docker can accept connections to port %d while nothing listens "+
			"in the container, so a broken release can pass; if the service speaks HTTP, %s", service.Port, remedy))
	}

	if o.installsReleases() {
		err = p.planInstaller(h, o, service.Port)
	}
	return p, err
}

// planInstaller adds the units of the installer to the plan, and the entry handler with which the
// agent passes each release to it. port is that of the service.
func (p *servicePlan) planInstaller(h serviceHost, o ServiceOptions, port uint16) error {
	p.spec = &install.Spec{
		Service:   o.Name,
		Compose:   o.Compose,
		Overrides: o.Overrides,
		Program:   o.Program,
		Units:     o.Units,
		Port:      port,
		Dir:       o.Dir,
		FileMode:  o.FileMode,
	}
	if err := p.spec.Validate(); err != nil {
		return err
	}
	if o.Compose != "" {
		if err := p.planProject(h, o.Force); err != nil {
			return err
		}
	}

	p.texts.socket = p.spec.SocketText()
	p.texts.server = p.spec.ServerText(h.program)

	command := h.program
	if strings.ContainsAny(command, " &;|<>()*?[#~") { // a shell runs the handler
		command = `"` + command + `"`
	}
	p.texts.settings += fmt.Sprintf("event_handlers       = [%q]\nawait_entry_handlers = true\n",
		"entry:"+api.DeployKey(o.Name)+"="+command+" service install "+o.Name)

	// Validate again, because planProject may have added Compose files.
	if err := p.spec.Validate(); err != nil {
		return err
	}
	if err := install.CheckPath(h.program); err != nil {
		return err
	}
	return h.checkHandler(*p.spec)
}

// defineService returns the service of the options, both parsed and as an HCL block. before is the
// service as the command has defined it earlier, or nil.
func defineService(o ServiceOptions, before *definition.Service) (*definition.Service, string, error) {
	const strict = true
	if o.Worker {
		s, err := definition.ServiceFromObject(map[string]any{
			"name": o.Name,
			"meta": map[string]any{definition.WorkerMeta: "true"},
		}, strict)
		block := fmt.Sprintf("service {\n  name = %q\n  meta {\n    %s = \"true\"\n  }\n}\n", o.Name, definition.WorkerMeta)
		return &s, block, err
	}

	check, lines, checkErr := defineCheck(o, before)
	fields := map[string]any{"name": o.Name, "port": int(o.Port), "check": check}
	block := fmt.Sprintf("service {\n  name = %q\n  port = %d\n  check {\n%s  }\n", o.Name, o.Port, lines)
	if len(o.Smoke) > 0 {
		paths := strings.Join(o.Smoke, " ")
		fields["meta"] = map[string]any{definition.SmokeMeta: paths}
		block += fmt.Sprintf("  meta {\n    %s = %q\n  }\n", definition.SmokeMeta, paths)
	}

	s, err := definition.ServiceFromObject(fields, strict)
	return &s, block + "}\n", cmp.Or(checkErr, err)
}

// checkHandler returns an error if other settings would disturb the installs.
func (h serviceHost) checkHandler(s install.Spec) error {
	if origin := h.origins["await_entry_handlers"]; origin != "" && !h.cfg.AwaitEntryHandlers {
		return fmt.Errorf("a host that has missed a deploy would serve its old release; "+
			"remove await_entry_handlers from %s", origin)
	}

	key := api.DeployKey(s.Service)
	specs, _, err := handler.SplitEntries(h.cfg.EventHandlers)
	for _, other := range specs {
		isOwn := strings.Contains(h.present.settings, strconv.Quote(other.Text))
		if kvhandler.RunsFor(other.Prefixes, key) && !isOwn {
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

	units = add(units, paths.server, present.server, p.texts.server)
	units = add(units, paths.socket, present.socket, p.texts.socket)
	settings = add(settings, paths.settings, present.settings, p.texts.settings)
	return settings, units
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
		if s.Configured {
			continue
		}

		checks := slices.DeleteFunc(slices.Clone(s.Checks), func(c api.CheckResult) bool { return c.Node })
		hasDetails := s.Address != "" || len(s.Tags) > 0 || len(s.Meta) > 0 || s.Weights != nil
		if s.ID != name || hasDetails || len(checks) > 1 {
			return fmt.Errorf("%s is registered with more than a port and a check; "+
				"define it in a file, and run this command with only -compose or -run", s.ID)
		}
	}
	return nil
}
