package setup

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/registry/definition"
)

// This file turns the options of 'gossip service init', also -worker and -remove, into settings.

// maxServiceName is the length of a DNS label. It also fits into the path of a socket.
const maxServiceName = 63

// ServiceHead is the first line of each file that 'gossip service init' writes.
const ServiceHead = "# Written by 'gossip service init', which replaces all changes.\n"

func (o ServiceOptions) settingsPath() string {
	return filepath.Join(o.ConfigDir, "service-"+o.Name+".hcl")
}

// ServicePlan is the settings of a service after the command.
type ServicePlan struct {
	Settings string              // the text of its file; "" after a removal
	Own      *definition.Service // nil if another file defines the service
	// Service is the definition from the options or from another file. It is nil after a removal, and
	// if the files stay because no option describes the service.
	Service *definition.Service
}

// IsWorker reports whether the command defines a worker.
func (p ServicePlan) IsWorker() bool { return p.Own != nil && p.Own.IsWorker() }

func (o ServiceOptions) definesService() bool {
	hasTests := o.Check != "" || len(o.Smoke) > 0
	return o.Port != 0 || o.Worker || hasTests || o.HasDetails()
}

// HasDetails reports whether the options give the service tags, meta or a weight.
func (o ServiceOptions) HasDetails() bool { return len(o.Tags) > 0 || len(o.Meta) > 0 || o.Weight != 0 }

// CheckOwnFile returns an error if the user has written the file at a path. text is "" if there is none.
func CheckOwnFile(path, text string) error {
	if text != "" && !strings.HasPrefix(text, ServiceHead) {
		return fmt.Errorf("%s was not written by this command; rename it", path)
	}
	return nil
}

// planService returns the settings that the service has after the command; none after a removal.
// It returns an error if the options contradict the host.
func (s *ServiceRun) planService() (ServicePlan, error) {
	if err := CheckOwnFile(s.settingsPath(), s.Present); err != nil || s.Remove {
		return ServicePlan{}, err
	}

	before, elsewhere := s.definitions()

	// If no option describes the service, as when only keys change, its existing files stay.
	if !s.Describes && s.Present != "" {
		return ServicePlan{Settings: s.Present, Own: before}, nil
	}
	return s.planFromOptions(before, elsewhere)
}

// definitions finds the service in the configuration. own is the definition that an earlier run of this
// command has written, or nil. elsewhere has the definitions in other files.
func (s *ServiceRun) definitions() (own *definition.Service, elsewhere []definition.Service) {
	wroteDefinition := strings.Contains(s.Present, "\nservice {")
	for _, d := range s.Config.Services {
		switch {
		case d.ID == s.Name && wroteDefinition && own == nil:
			own = &d
		case d.ID == s.Name || d.Name == s.Name:
			elsewhere = append(elsewhere, d)
		}
	}
	return own, elsewhere
}

// planFromOptions returns the settings of the service that the options describe. They replace before, the
// command's earlier definition, which may be nil. elsewhere has the definitions in other files.
func (s *ServiceRun) planFromOptions(before *definition.Service, elsewhere []definition.Service) (p ServicePlan, err error) {
	o := s.ServiceOptions
	p.Settings = ServiceHead

	if len(elsewhere) > 0 {
		// Another file defines the service, so the options may only add an installer.
		p.Service = &elsewhere[0]
		if o.Worker && !p.Service.IsWorker() {
			return p, fmt.Errorf(`another file in %s defines %s; remove it there, `+
				`or give it no port and meta { %s = "true" }`, o.ConfigDir, o.Name, definition.WorkerMeta)
		}
		if len(o.Smoke) > 0 {
			return p, fmt.Errorf("another file in %s defines %s; in place of -smoke, give it meta { %s = %q } there",
				o.ConfigDir, o.Name, definition.SmokeMeta, strings.Join(o.Smoke, " "))
		}
		if o.HasDetails() {
			return p, fmt.Errorf("another file in %s defines %s; set its tags, meta and weight there",
				o.ConfigDir, o.Name)
		}
		if o.Port != 0 || o.Check != "" || !s.Describes {
			return p, fmt.Errorf("another file in %s defines %s; remove it there, "+
				"or use it with only -compose or -run", o.ConfigDir, o.Name)
		}
	} else {
		if o.Port == 0 && len(o.Smoke) > 0 {
			return p, errors.New("-smoke needs a service with -port; to add it, repeat all options of the service")
		}
		if o.Port == 0 && !o.Worker && o.HasDetails() {
			return p, errors.New("-tag, -meta, -weight and -prefer-zone need a service with -port or -worker; " +
				"to add them, repeat all options of the service")
		}
		if o.Port == 0 && !o.Worker {
			return p, errors.New("name the port of the service with -port")
		}
		var text string
		if p.Own, text, err = defineService(o, before); err != nil {
			return p, err
		}
		p.Settings += text
		p.Service = p.Own
	}
	return p, nil
}

// defineService returns the service of the options, both parsed and as an HCL block. before is the
// service as the command has defined it earlier, or nil.
func defineService(o ServiceOptions, before *definition.Service) (*definition.Service, string, error) {
	fields := map[string]any{"name": o.Name}
	block := fmt.Sprintf("service {\n  name = %q\n", o.Name)
	if !o.Worker {
		fields["port"] = int(o.Port)
		block += fmt.Sprintf("  port = %d\n", o.Port)
	}

	if len(o.Tags) > 0 {
		var tags []any
		var quoted []string
		for _, tag := range o.Tags {
			tags = append(tags, tag)
			quoted = append(quoted, quoteHCL(tag))
		}
		fields["tags"] = tags
		block += fmt.Sprintf("  tags = [%s]\n", strings.Join(quoted, ", "))
	}
	if o.Weight != 0 {
		fields["weights"] = map[string]any{"passing": o.Weight}
		block += fmt.Sprintf("  weights {\n    passing = %d\n  }\n", o.Weight)
	}

	var checkErr error
	if !o.Worker {
		var lines string
		fields["check"], lines, checkErr = defineCheck(o, before)
		block += "  check {\n" + lines + "  }\n"
	}
	if meta, lines := defineMeta(o); len(meta) > 0 {
		fields["meta"] = meta
		block += "  meta {\n" + lines + "  }\n"
	}

	const strict = true
	s, err := definition.ServiceFromObject(fields, strict)
	return &s, block + "}\n", cmp.Or(checkErr, err)
}

// defineMeta returns the meta of the options, both as fields and as the lines of its HCL block.
func defineMeta(o ServiceOptions) (map[string]any, string) {
	meta := map[string]any{}
	var b strings.Builder
	if o.Worker {
		meta[definition.WorkerMeta] = "true"
		fmt.Fprintf(&b, "    %s = \"true\"\n", definition.WorkerMeta)
	}
	if len(o.Smoke) > 0 {
		paths := strings.Join(o.Smoke, " ")
		meta[definition.SmokeMeta] = paths
		fmt.Fprintf(&b, "    %s = %q\n", definition.SmokeMeta, paths)
	}
	for _, key := range slices.Sorted(maps.Keys(o.Meta)) {
		meta[key] = o.Meta[key]
		fmt.Fprintf(&b, "    %s = %s\n", quoteHCL(key), quoteHCL(o.Meta[key]))
	}
	return meta, b.String()
}

// quoteHCL returns a string of HCL 1 for any text. After "${", quotes and backslashes would lose their
// meaning up to the next "}", so that dollar sign is escaped.
func quoteHCL(text string) string { return strings.ReplaceAll(strconv.Quote(text), "${", `\u0024{`) }

// checkRegistered returns an error if the definition of the command would drop a part of a registered
// service, or would stand beside an instance that the user takes for the same.
func checkRegistered(o ServiceOptions, instances []api.LocalService) error {
	for _, s := range instances {
		if s.Configured {
			continue
		}

		checks := slices.DeleteFunc(slices.Clone(s.Checks), func(c api.CheckResult) bool { return c.Node })
		if s.ID != o.Name || s.Address != "" || len(checks) > 1 {
			return fmt.Errorf("%s is registered with more than a port and a check; "+
				"define it in a file, and run this command with only -compose or -run", s.ID)
		}
		if option := missingOption(o, s); option != "" {
			return fmt.Errorf("%s is registered with more than these options; add %s, or deregister it first",
				s.ID, option)
		}
	}
	return nil
}

// missingOption returns an option without which a registered service would lose a detail, or "".
func missingOption(o ServiceOptions, s api.LocalService) string {
	for _, tag := range s.Tags {
		if !slices.Contains(o.Tags, tag) {
			return fmt.Sprintf("-tag for %q", tag)
		}
	}
	meta, _ := defineMeta(o)
	for _, key := range slices.Sorted(maps.Keys(s.Meta)) {
		if meta[key] == nil {
			return fmt.Sprintf("-meta for the key %q", key)
		}
	}
	if s.Weights != nil && o.Weight == 0 {
		return "-weight"
	}
	return ""
}
