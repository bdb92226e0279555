package setup

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gossip/gossip/lbsync/internal/haproxy/conf"
)

// This file has the settings of a new service. They are written out, and are not the defaults of
// package config, so that an upgrade does not change existing services.

// serviceBlock returns the service block for the configuration of gossip-lbsync. Its settings
// remove a dead host within 3 s after it has left DNS. The wait begins after the grace, and nginx
// then needs a reload.
//
// The drain outlasts Debian's "timeout server" of 50 s, because clients repeat a POST that is cut on
// a kept connection. Twice its time, as for sticky sessions, fits into api.DefaultBalancerTimeout.
// Pools never close their connections to a database, so there it would only delay each update.
// defaults_test.go compares these settings with the manual. The end of a drain is tested in
// lbsync/internal/instance/instance_test.go.
func serviceBlock(name, mode string) string {
	var drain string
	if mode != modeTCP {
		drain = "  drain { timeout = \"55s\" }\n"
	}
	return fmt.Sprintf(`service %q {
  failover = true
  guard { failed_grace = "2s" }
  wait { fail = "200ms" }
%s}
`, name, drain)
}

// backendBlock returns the backend block for a target of HAProxy. Its settings repeat a request
// only if it has not reached a server, so that one bad request does not hit all servers. Its check
// replaces that of the defaults section, which may be for a database.
//
//   - A request to a dead host moves on after 2 s. A full link has round trips of up to 0.8 s, and
//     a timeout below that fails every new connection.
//   - "timeout queue" and "timeout check 0" keep the queue and the checks independent of that timeout.
//   - downinter and rise end a probation in 0.2 s. fastinter would also mark servers as down sooner.
//   - "timeout tunnel" does not apply to the streams of gRPC, so these get "timeout server".
func backendBlock(r Request, defaults conf.Section, keepalive []string) (string, error) {
	return backendBlockWith(r, defaults, "2s", 3, keepalive)
}

// The keepalive of a backend for TCP or gRPC lets the kernel end sessions that wait for a dead host.
// HAProxy keeps them when the server is removed. "on-marked-down shutdown-sessions" would also cut
// working sessions, after a short outage, a stop of the agent, or a drain.
var (
	// timedKeepalive ends a session after a minute. An outage of 10 s loses at most two probes.
	timedKeepalive = []string{"option srvtcpka", "srvtcpka-idle 30s", "srvtcpka-intvl 10s", "srvtcpka-cnt 3"}
	// systemKeepalive is for HAProxy 2.2, which rejects the times.
	systemKeepalive = []string{"option srvtcpka"}
)

// keepalivesOf returns each keepalive that init may have written for a mode.
func keepalivesOf(mode string) [][]string {
	switch mode {
	case modeTCP:
		return [][]string{timedKeepalive, systemKeepalive, nil} // none up to version 0.9.0
	case modeGRPC:
		return [][]string{timedKeepalive, systemKeepalive}
	}
	return [][]string{nil}
}

// backendBlockWith returns the backend block for the configuration of gossip-lbsync. connectTimeout
// and retries are parameters, because versions of gossip have written different values. The block
// has a default-server line (reset), which cancels the check options and the PROXY protocol that
// its servers would inherit from HAProxy's defaults section.
func backendBlockWith(r Request, defaults conf.Section, connectTimeout string, retries int, keepalive []string) (string, error) {
	reset, err := resetChecks(r, defaults)
	if err != nil {
		return "", err
	}
	reset = append(reset, cancelInherited(defaults, proxyProtocol)...)

	var mode, proto, more string
	if r.Mode == modeTCP || r.Mode == modeGRPC {
		mode = fmt.Sprintf("    mode    = %q\n", r.Mode)
	}
	if r.Mode == modeGRPC {
		proto = " proto h2"
		more += ` "timeout server 1h",`
	}
	if r.Mode != modeTCP && defaults.Has("option", "forwardfor") { // inherited, it would add a second client address
		more += ` "option forwardfor if-none",`
	}
	if len(keepalive) > 0 {
		more += "\n      \"" + strings.Join(keepalive, `", "`) + `",`
	}

	return fmt.Sprintf(`  backend %q {
    service = %q
%s    options = "check inter 2s downinter 200ms rise 1%s"
    connect_timeout = %q
    lines = [
      "retries %d", "retry-on conn-failure", "timeout queue 5s", "timeout check 0",
      "option tcp-check", "tcp-check connect default",
      %q,
      "timeout tunnel 1h",%s
    ]
  }
`, r.Name, r.Service, mode, proto, connectTimeout, retries, strings.Join(reset, " "), more), nil
}

// resetChecks returns the words of a line that cancels the inherited options of checks.
func resetChecks(r Request, defaults conf.Section) ([]string, error) {
	reset := []string{"default-server port 0"}
	for _, o := range conf.InheritedChecks(defaults) {
		switch o.Name {
		case "port":
			// The line always resets the port.
		case "check-ssl", "agent-check":
			reset = append(reset, "no-"+o.Name)
		case "observe":
			reset = append(reset, "observe none")
		default:
			return nil, fmt.Errorf("backend %s would inherit `default-server %s` from the last defaults section "+
				"of haproxy, and cannot reset it; "+
				"move it to the backends that need it", r.Name, strings.Join(o.Words(), " "))
		}
	}
	return reset, nil
}

// proxyProtocol are the options that send a PROXY line, which an ordinary server rejects.
var proxyProtocol = []string{"send-proxy", "send-proxy-v2", "send-proxy-v2-ssl", "send-proxy-v2-ssl-cn", "check-send-proxy"}

// inherits reports whether default-server has an option.
func inherits(defaults conf.Section, option string) bool {
	return slices.ContainsFunc(defaults.Lines, func(l conf.Line) bool {
		return l.Is("default-server") && slices.Contains(l.Words, option)
	})
}

// cancelInherited returns no-OPTION for each of the options that is inherited.
func cancelInherited(defaults conf.Section, options []string) (words []string) {
	for _, option := range options {
		if inherits(defaults, option) {
			words = append(words, "no-"+option)
		}
	}
	return words
}

// upstreamBlock returns the upstream block for a target of nginx. It never lets nginx mark a server
// as down: nginx repeats a failed request on the other servers, so one bad request would mark them
// all.
func upstreamBlock(r Request) string {
	return fmt.Sprintf(`  upstream %q {
    service   = %q
    options   = "max_fails=0"
    keepalive = 16
  }
`, r.Name, r.Service)
}
