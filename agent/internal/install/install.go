// Package install is the entry handler that 'gossip service init' sets up. It installs the release
// of one service with Docker Compose or with a program of the user.
//
// The agent and its handlers run in a sandbox, as the user gossip. So the handler only passes the
// release to a socket (Request). For each connection, systemd starts a process of root (Serve),
// whose command line says what may run. That process checks the release again, and runs each step
// in one unit for the service.
//
// A lock orders the installs of a service, because one whose handler was killed could start its
// next step after the rollback. The last release is forgotten only after the pull, so a mistyped
// tag restarts nothing. Compose services that depend on those of the release are replaced with
// them: a proxy would keep the old address, and a sidecar a dead network.
package install

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// User is the user of the agent.
const User = "gossip"

// Spec says how this host installs the releases of a service. It has either Compose or Program.
type Spec struct {
	Service string
	Compose string // absolute path of a Compose file
	Program string // absolute path
	Port    uint16 // of the service; 0 if it has none

	// Units of 0.5.0 have none of the following.
	Overrides []string // absolute paths of further Compose files
	Project   string   // the name of the Compose project; with "", Compose derives it
	Unit      string   // the systemd unit that Program starts
}

// Source returns the Compose file or the program.
func (s Spec) Source() string { return s.Compose + s.Program }

// Unit returns the name of the unit in which the installs of a service run, without ".service".
func Unit(service string) string { return "gossip-install-" + service }

// SocketUnit returns the name of the unit that accepts the requests for a service.
func SocketUnit(service string) string { return Unit(service) + ".socket" }

// ServerUnit returns the name of the template that answers them.
func ServerUnit(service string) string { return Unit(service) + "@.service" }

// SocketPath returns where SocketUnit listens.
func SocketPath(service string) string { return "/run/gossip-install/" + service }

// Head is the first line of each file that 'gossip service init' writes.
const Head = "# Written by 'gossip service init', which replaces all changes.\n"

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
`, Head, s.Service, SocketPath(s.Service), User)
}

// ServerText returns the content of ServerUnit. program is the path of gossip.
func (s Spec) ServerText(program string) string {
	option := "-run"
	if s.Compose != "" {
		option = "-compose"
	}
	return fmt.Sprintf(`%s[Unit]
Description=gossip, request to install a release of %s
CollectMode=inactive-or-failed

[Service]
# Unlike the default, this sets HOME, where Docker has the login of its registry.
User=root
ExecStart="%s" service install %[2]s -port %[4]d %s "%s"
StandardInput=socket
StandardError=journal
`, Head, s.Service, program, s.Port, option, s.Source())
}

// ParseServer reverses ServerText.
func ParseServer(text string) (s Spec, ok bool) {
	m := regexp.MustCompile(`(?m)^ExecStart=".*" service install (\S+) -port (\d+) (-run|-compose) "(.*)"$`).FindStringSubmatch(text)
	if m == nil {
		return s, false
	}
	port, err := strconv.ParseUint(m[2], 10, 16)
	if s.Service, s.Port = m[1], uint16(port); m[3] == "-run" {
		s.Program = m[4]
	} else {
		s.Compose = m[4]
	}
	return s, err == nil
}

// CheckPath returns an error if systemd or a shell would not take a path in double quotes as it is.
func CheckPath(path string) error {
	if strings.ContainsAny(path, "$%'`") || strconv.Quote(path) != `"`+path+`"` {
		return fmt.Errorf("the path %q has a quote, a backslash, $, %% or a control character; rename it", path)
	}
	return nil
}
