// Package install is the entry handler that 'gossip service init' sets up. It installs the release
// of one service with Docker Compose or with a program of the user.
//
// The agent and its handlers run in a sandbox, as the user gossip. So the handler only passes the
// release to a socket (package protocol). For each connection, systemd starts a process of root
// (Serve), whose command line says what may run. That process checks the release again, and runs
// each step in one unit for the service.
//
// A lock orders the installs of a service, because one whose handler was killed could start its
// next step after the rollback. The last release is forgotten only after the pull, so a mistyped
// tag restarts nothing.
//
// An install admits its order (signed.go), looks up its rules (policy.go), collects facts
// (survey.go), lets package plan decide, saves its state, and carries the plan out
// (replacement.go).
package install

import (
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
	"github.com/gossip/gossip/agent/internal/setup"
)

// User is the user of the agent.
const User = "gossip"

// Spec says how this host installs the releases of a service. It has either Compose, or one or both
// of Program and Dir.
type Spec struct {
	Service string
	Compose string // absolute path of a Compose file
	Program string // absolute path
	Port    uint16 // of the service; 0 if it has none

	Overrides []string    // absolute paths of further Compose files
	Project   string      // the name of the Compose project; with "", Compose derives it. See SaveProject
	Units     []string    // the systemd units that Program starts; without one, the installer restarts them
	Dir       string      // absolute path of the folder for the files of releases
	FileMode  fs.FileMode // of new files in Dir; 0 means 600
}

// Source identifies the way of installing. Without Dir, it is the Compose file or the program.
func (s Spec) Source() string { return s.Compose + s.Program + s.Dir }

// Unit returns the name of the unit in which the installs of a service run, without ".service".
func Unit(service string) string { return "gossip-install-" + service }

// SocketUnit returns the name of the unit that accepts the requests for a service.
func SocketUnit(service string) string { return Unit(service) + ".socket" }

// ServerUnit returns the name of the template that answers them.
func ServerUnit(service string) string { return Unit(service) + "@.service" }

// Head is the first line of each file that 'gossip service init' writes.
const Head = setup.ServiceHead

// SocketText returns the content of SocketUnit.
func (s Spec) SocketText() string {
	return fmt.Sprintf(`%s[Unit]
Description=gossip, requests to install a release of %s

[Socket]
ListenStream=%s
SocketUser=%s
SocketMode=0600
Accept=yes
RemoveOnStop=yes

[Install]
WantedBy=sockets.target
`, Head, s.Service, protocol.SocketPath(s.Service), User)
}

// ServerText returns the systemd unit ServerUnit, which runs the installer of the service as root for
// each request of the agent. program is the path of gossip.
func (s Spec) ServerText(program string) string {
	options := ""
	add := func(name string, values ...string) {
		for _, value := range values {
			if value != "" {
				options += ` -` + name + ` "` + value + `"`
			}
		}
	}

	add("run", s.Program)
	add("compose", s.Compose)
	add("override", s.Overrides...)
	add("unit", s.Units...)
	add("dir", s.Dir)
	if s.FileMode != 0 {
		add("file-mode", fmt.Sprintf("%o", s.FileMode))
	}

	return fmt.Sprintf(`%s[Unit]
Description=gossip, request to install a release of %s
CollectMode=inactive-or-failed

[Service]
# Unlike the default, this sets HOME, where Docker has the login of its registry.
User=root
ExecStart="%s" service install %[2]s -port %[4]d%s
StandardInput=socket
StandardError=journal
`, Head, s.Service, program, s.Port, options)
}

// ParseServer returns the Spec in a unit that ServerText has written. ok is false for other texts.
func ParseServer(text string) (s Spec, ok bool) {
	const option = ` -(run|compose|override|unit|dir|file-mode) "([^"]*)"`
	execStart := regexp.MustCompile(`(?m)^ExecStart="[^"]*" service install (\S+) -port (\d+)((?:` + option + `)+)$`)
	m := execStart.FindStringSubmatch(text) // the service, the port, and all further options
	if m == nil {
		return s, false
	}

	port, err := strconv.ParseUint(m[2], 10, 16)
	s.Service = m[1]
	s.Port = uint16(port)
	for _, o := range regexp.MustCompile(option).FindAllStringSubmatch(m[3], -1) {
		value := o[2]
		switch o[1] {
		case "run":
			s.Program = value
		case "compose":
			s.Compose = value
		case "override":
			s.Overrides = append(s.Overrides, value)
		case "unit":
			s.Units = append(s.Units, value)
		case "dir":
			s.Dir = value
		case "file-mode":
			var modeErr error
			s.FileMode, modeErr = ParseFileMode(value)
			err = errors.Join(err, modeErr)
		}
	}
	return s, err == nil
}

// ParseFileMode reads a Spec.FileMode. The executable bit comes with each file.
func ParseFileMode(text string) (fs.FileMode, error) {
	mode, err := strconv.ParseUint(text, 8, 32)
	if err != nil || mode&^0o664 != 0 || mode&0o400 == 0 {
		return 0, errors.New("use a mode such as 600, 640 or 644")
	}
	return fs.FileMode(mode), nil
}

// Validate returns an error if a path of s cannot be written into the unit, or is named twice.
func (s Spec) Validate() error {
	paths := append([]string{s.Source()}, s.Overrides...)
	for i, path := range paths {
		if err := CheckPath(path); err != nil {
			return err
		}
		if slices.Contains(paths[:i], path) {
			return fmt.Errorf("the Compose file %s is named twice", path)
		}
	}
	return nil
}

// maxUnits limits the units of a service. Each is observed, and has a share of the log of a failure.
const maxUnits = 16

// ServiceUnits returns the full names of the systemd services of a Spec, each once.
func ServiceUnits(names []string) (units []string, err error) {
	for _, name := range names {
		unit, err := ServiceUnit(name)
		if err != nil {
			return nil, err
		}
		if !slices.Contains(units, unit) {
			units = append(units, unit)
		}
	}
	if len(units) > maxUnits {
		return nil, fmt.Errorf("a service has at most %d units; set up the others as a second service", maxUnits)
	}
	return units, nil
}

// ServiceUnit returns the full name of a systemd service. Patterns, templates and other types of
// units have no one process to observe.
func ServiceUnit(name string) (string, error) {
	const maxLength = 255
	unit := strings.TrimSuffix(name, ".service") + ".service"
	otherType := regexp.MustCompile(`\.(socket|target|timer|path|mount|automount|swap|device|slice|scope)$`).MatchString(name)
	if otherType || len(unit) > maxLength || !regexp.MustCompile(`^\w[\w:.-]*(@[\w:.-]+)?\.service$`).MatchString(unit) {
		return "", fmt.Errorf("-unit takes the name of one systemd service, such as web or jobs@1.service, not %q", name)
	}
	return unit, nil
}

// CheckPath returns an error if systemd or a shell would not take a path in double quotes as it is.
func CheckPath(path string) error {
	if strings.ContainsAny(path, "$%'`") || strconv.Quote(path) != `"`+path+`"` {
		return fmt.Errorf("the path %q has a quote, a backslash, $, %% or a control character; rename it", path)
	}
	return nil
}
