package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/x/suggest"
)

const (
	targetHelp  = "TARGET is KIND/NAME, for example haproxy/edge."
	orderHelp   = "The effect ends after -for, or with resume."
	signalsHelp = `Signals:
  HUP   reload the configuration and templates
  USR1  compare all load balancers with the members now`
	exitHelp = `Exit codes:
  0   success; diff: no changes
  1   error; once: also if no server of a service can take requests
  2   diff: there are changes
  3   once: some changes are held for safety
  4   another gossip-lbsync uses the state directory or a file
  64  invalid command line`
)

// flagHelp describes the flags of allFlags. A value in lower case lists all that are possible.
var flagHelp = []struct{ name, value, text string }{
	{"config", "PATH", "configuration file (.json: JSON, others: HCL) or directory; may be repeated;\ndefault " + packageConfig},
	{"format", "text|json", "output format; default text"},
	{"timeout", "DURATION", "maximum time to wait for the agent; default 1m"},
	{"service", "NAME", "service that gets the requests"},
	{"listen", "ADDRESS", "where the load balancer accepts them, as :PORT or IP:PORT;\nwith -host, the default is :80; tcp and grpc require the IP"},
	{"host", "NAME", "host name of the service, so that services share a port; may be repeated"},
	{"routes", "", "give each service the routes that its tags route=HOST[/PATH] ask for"},
	{"domain", "NAME", "allow routes for this name, and one label below it; may be repeated"},
	{"cert", "PATH", "certificate for -host or -domain: a certbot directory, or a PEM file; adds\nHTTPS on port 443, and a redirect to it"},
	{"cert-key", "FILE", "private key, if it is not in -cert"},
	{"trusted-proxy", "CIDR", "keep the forwarding headers from this network; may be repeated"},
	{"mode", "http|tcp|grpc", "protocol of the service; tcp and grpc (without TLS) require HAProxy;\ndefault http"},
	{"remove", "", "remove what init wrote for the service, or only for its -host or -listen"},
	{"name", "NAME", "name of the backend or upstream; default: the service name"},
	{"restart", "", "allow a restart of HAProxy, which closes the connections of other frontends"},
	{"take-over", "", "share the port with other sites of nginx, and take all requests for other\nnames than theirs; with HAProxy, let -host end routes from tags"},
	{"unit", "NAME", "systemd service of the load balancer; default haproxy or nginx"},
	{"pid-file", "FILE", "set up the load balancer that runs with this file, and do not use systemd"},
	{"dir", "DIR", "directory for new files of the load balancer"},
	{"target", "TARGET", "use only this target"},
	{"from", "FILE", "read the members from a file with the output of\n\"gossip members -format=json\""},
	{"no-reload", "", "write the files, but do not change or reload the load balancers"},
	{"check", "", "exit with 1 if there is a fault or a leak"},
	{"live", "", "also connect to the agent and the load balancers"},
	{"set", "HASH", "hash of the removals to allow, from the output of status"},
	{"ahead", "", "accept a member that is not in the service yet"},
	{"for", "DURATION", "end the effect after this time; default 1h"},
	{"log-level", "LEVEL", "debug, info, warn or error; default info"},
	{"log-format", "text|json", "format of the log; default text"},
	{"dry-run", "", "show the changes, and make none"},
}

// help implements "gossip-lbsync help".
func help(_ context.Context, in invocation) (int, error) {
	if len(in.opt.args) == 0 {
		return write(in.stdout, overview())
	}
	cmd, err := find(in.opt.args[0])
	if err != nil {
		defer progress(in.stderr)("gossip-lbsync: " + err.Error()) // last, so that it stays on the screen
		return write(in.stdout, overview())
	}
	return write(in.stdout, cmd.helpText())
}

// overview returns the general help: all commands, the signals and the exit codes.
func overview() string {
	var b strings.Builder
	b.WriteString("gossip-lbsync keeps load balancers in sync with the members of a gossip or Serf cluster.\n\n" +
		"Usage: gossip-lbsync COMMAND [flags] [arguments]\n\nCommands:\n")
	for _, cmd := range verbs() {
		b.WriteString(helpItem(cmd.name+" "+cmd.args, cmd.synopsis))
	}

	b.WriteString("\n" + targetHelp + "\n'" +
		suggest.Command("gossip-lbsync help COMMAND") +
		"' describes a command and its flags. 'man gossip-lbsync' describes all commands.\n" +
		"Without -config, the commands read " + packageConfig + ".\n")
	return b.String() + "\n" + signalsHelp + "\n\n" + exitHelp + "\n"
}

// helpText returns the help of one command: its usage, description and flags.
func (cmd verb) helpText() string {
	usage := []string{"Usage: gossip-lbsync", cmd.name}
	options := ""
	for _, f := range flagHelp {
		if slices.Contains(cmd.flags, f.name) {
			options += helpItem("-"+f.name+" "+f.value, f.text)
		}
	}
	if options != "" {
		usage = append(usage, "[flags]")
		options = "\nFlags:\n" + options
	}

	text := strings.ToUpper(cmd.synopsis[:1]) + cmd.synopsis[1:] + ".\n" + cmd.help
	if strings.Contains(cmd.args+options, "TARGET") {
		text += "\n" + targetHelp
	}
	usage = append(usage, cmd.args)
	usageLine := strings.TrimSpace(strings.Join(usage, " "))
	return usageLine + "\n\n" + strings.TrimSpace(text) + "\n" + options
}

// helpItem returns the lines of a command or a flag in a list.
func helpItem(name, text string) string {
	const width = 21
	name = strings.TrimSpace(name)
	if len(name) > width {
		return "  " + name + "\n" + helpItem("", text)
	}
	return fmt.Sprintf("  %-*s  %s\n", width, name, strings.ReplaceAll(text, "\n", "\n"+strings.Repeat(" ", width+4)))
}
