package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/flags"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/decide"
	"github.com/gossip/gossip/lbsync/internal/record"
	"github.com/gossip/gossip/lbsync/internal/setup"
)

// Exit codes.
const (
	exitOK      = 0
	exitError   = 1
	exitChanges = 2  // diff: there are changes
	exitHeld    = 3  // once: in sync, but some changes are held for safety
	exitLocked  = 4  // another process uses the state directory or a file
	exitUsage   = 64 // invalid command line
)

const usage = `gossip-lbsync keeps load balancers in sync with the members of a gossip or Serf cluster.

Usage: gossip-lbsync COMMAND [flags] [arguments]

Commands:
  init haproxy|nginx      put the load balancer of this host in front of a service, and keep it in
                          sync; needs -service and -listen
  run                     update the load balancers until SIGTERM or SIGINT
  once                    update the load balancers once and exit
  diff                    show what would change, and change nothing
  check                   check the configuration and the generated files; needs no agent
  reload                  make the running gossip-lbsync read its configuration and templates again
  render TARGET           print the generated files of a target
  status                  show services, servers and load balancers
  why SERVICE MEMBER      explain why a member gets requests for a service or not
  ack SERVICE             allow the removals that status shows as held; needs -set
  hold SERVICE|TARGET     keep all servers of a service, or stop all changes of a load balancer
  drain SERVICE MEMBER    send no new connections to a member
  resume SERVICE [MEMBER], resume TARGET
                          end ack, hold and drain
  version, help

TARGET is KIND/NAME, for example haproxy/edge.

Flags:
  -config PATH        configuration file (.json: JSON, others: HCL) or directory; may be repeated;
                      default /etc/gossip/lbsync.hcl
  -format FORMAT      once, diff, check, status, why: output format, text or json; default text
  -timeout DURATION   once, diff, render, why, check -live: maximum time to wait for the agent;
                      init: for each step; default 1m
  -service NAME       init: service that gets the HTTP requests
  -listen ADDRESS     init: where the load balancer accepts them, as :PORT or IP:PORT
  -name NAME          init: name of the backend or upstream; default: that of the service
  -restart            init haproxy: allow a restart, which closes the connections of other frontends
  -take-over          init nginx: share the port with other sites, and take all requests for other
                      names than theirs
  -unit NAME          init: systemd service of the load balancer; default haproxy or nginx
  -pid-file FILE      init: set up the load balancer that runs with this file, and do not use systemd
  -dir DIR            init: directory for new files of the load balancer
  -target TARGET      once, diff, check: use only this target
  -from FILE          diff, render: read the members from a file with the output of
                      "gossip members -format=json"
  -no-reload          once: write the files, but do not change or reload the load balancers
  -live               check: also connect to the agent and the load balancers
  -set HASH           ack: hash of the removals to allow, from the output of status
  -ahead              drain: accept a member that is not in the service yet
  -for DURATION       ack, hold, drain: end the order after this time; default 1h
  -log-level LEVEL    run: debug, info, warn or error; default info
  -log-format FORMAT  run: text or json; default text
  -dry-run            init: show the changes, and make none;
                      run: change nothing, and log what would change; deprecated, use diff

Signals:
  HUP   reload the configuration and templates
  USR1  compare all load balancers with the members now

Exit codes:
  0   success; diff: no changes
  1   error; once: also if no server of a service can take requests
  2   diff: there are changes
  3   once: some changes are held for safety
  4   another gossip-lbsync uses the state directory or a file
  64  invalid command line
`

// packageConfig is the configuration that the unit of the package uses.
const packageConfig = "/etc/gossip/lbsync.hcl"

// options are the flags and arguments of all commands.
type options struct {
	config    []string
	logLevel  string
	logFormat string
	format    string
	timeout   time.Duration
	target    string
	from      string
	set       string
	length    time.Duration // -for
	noReload  bool
	dryRun    bool
	live      bool
	ahead     bool
	setup     setup.Request
	args      []string
}

// verb is a command other than help and version.
type verb struct {
	flags    []string // accepted in addition to -config
	min, max int      // number of arguments
	run      func(context.Context, invocation) (int, error)
}

// invocation is a valid command line with its configuration.
type invocation struct {
	cfg            *config.Config
	opt            options
	stdout, stderr io.Writer
}

var commands = map[string]verb{
	"init":   {[]string{"service", "listen", "name", "restart", "take-over", "unit", "pid-file", "dir", "dry-run", "timeout"}, 1, 1, initBalancer},
	"run":    {[]string{"log-level", "log-format", "dry-run"}, 0, 0, run},
	"once":   {[]string{"timeout", "no-reload", "target", "format"}, 0, 0, once},
	"diff":   {[]string{"timeout", "format", "target", "from"}, 0, 0, diff},
	"check":  {[]string{"live", "timeout", "target", "format"}, 0, 0, check},
	"render": {[]string{"timeout", "from"}, 1, 1, renderTarget},
	"status": {[]string{"format"}, 0, 0, status},
	"why":    {[]string{"format", "timeout"}, 2, 2, why},
	"ack":    {[]string{"set", "for"}, 1, 1, ack},
	"hold":   {[]string{"for"}, 1, 1, hold},
	"drain":  {[]string{"for", "ahead"}, 2, 2, drain},
	"reload": {nil, 0, 0, reloadDaemon},
	"resume": {nil, 1, 2, resume},
}

// usageError reports an invalid command line.
type usageError struct{ error }

func usagef(format string, args ...any) error { return usageError{fmt.Errorf(format, args...)} }

// execute runs the command line and returns the exit code.
func execute(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	code, err := dispatch(ctx, args, stdout, stderr)
	if err != nil {
		for line := range strings.Lines(explain(err, os.Geteuid())) {
			_, _ = fmt.Fprintf(stderr, "gossip-lbsync: %s\n", strings.TrimSuffix(line, "\n"))
		}
		if errors.As(err, &usageError{}) {
			return exitUsage
		}
		if errors.Is(err, record.ErrLocked) {
			return exitLocked
		}
	}
	return code
}

// explain returns the text of an error for a user. Windows has no user IDs, and reports -1.
func explain(err error, uid int) string {
	if errors.Is(err, os.ErrPermission) && uid > 0 {
		return err.Error() + "\nthis command requires root, or the user that runs gossip-lbsync; repeat it with sudo"
	}
	return err.Error()
}

func dispatch(ctx context.Context, args []string, stdout, stderr io.Writer) (int, error) {
	name, opt, err := parse(args)
	if err != nil {
		return exitError, err
	}
	switch name {
	case "help":
		return write(stdout, usage)
	case "version":
		return write(stdout, "gossip-lbsync "+thisBuild().String()+"\n")
	case "init": // it writes the configuration
		return commands[name].run(ctx, invocation{nil, opt, stdout, stderr})
	}
	if opt.config, err = configPaths(name, opt.config, packageConfig); err != nil {
		return exitError, err
	}
	cfg, err := config.Load(opt.config...)
	if err != nil {
		return exitError, err
	}
	if opt.target != "" {
		if cfg.Targets = slices.DeleteFunc(cfg.Targets, func(t config.Target) bool { return t.ID() != opt.target }); len(cfg.Targets) == 0 {
			return exitError, fmt.Errorf("unknown target %q", opt.target)
		}
	}
	return commands[name].run(ctx, invocation{cfg, opt, stdout, stderr})
}

// configPaths returns the values of -config, or else the fallback if it exists.
func configPaths(command string, given []string, fallback string) ([]string, error) {
	if len(given) > 0 {
		return given, nil
	}
	if _, err := os.Stat(fallback); errors.Is(err, os.ErrNotExist) {
		return nil, usagef("%s requires -config PATH, because %s does not exist", command, fallback)
	}
	return []string{fallback}, nil
}

// parse reads the command line.
func parse(args []string) (string, options, error) {
	var opt options
	fs := flag.NewFlagSet("gossip-lbsync", flag.ContinueOnError)
	fs.SetOutput(io.Discard)
	fs.Usage = func() {}
	fs.Func("config", "", func(path string) error { opt.config = append(opt.config, path); return nil })
	fs.StringVar(&opt.logLevel, "log-level", "info", "")
	fs.StringVar(&opt.logFormat, "log-format", "text", "")
	fs.StringVar(&opt.format, "format", "text", "")
	fs.StringVar(&opt.target, "target", "", "")
	fs.StringVar(&opt.from, "from", "", "")
	fs.StringVar(&opt.set, "set", "", "")
	fs.DurationVar(&opt.timeout, "timeout", time.Minute, "")
	fs.DurationVar(&opt.length, "for", time.Hour, "")
	fs.BoolVar(&opt.noReload, "no-reload", false, "")
	fs.BoolVar(&opt.dryRun, "dry-run", false, "")
	fs.BoolVar(&opt.live, "live", false, "")
	fs.BoolVar(&opt.ahead, "ahead", false, "")
	initFlags(fs, &opt.setup)

	words, err := flags.Parse(fs, args)
	if errors.Is(err, flag.ErrHelp) {
		return "help", opt, nil
	}
	if err != nil {
		return "", opt, usagef("%w; see: gossip-lbsync help", err)
	}
	if len(words) == 0 {
		return "", opt, usagef("no command given; see: gossip-lbsync help")
	}
	name := words[0]
	opt.args = words[1:]
	cmd, ok := commands[name]
	switch {
	case name == "help" || name == "version":
		return name, opt, nil
	case !ok:
		return "", opt, usagef("unknown command %q; see: gossip-lbsync help", name)
	case len(opt.args) > cmd.max:
		return "", opt, usagef("unexpected argument %q; see: gossip-lbsync help", opt.args[cmd.max])
	case len(opt.args) < cmd.min:
		return "", opt, usagef("%s requires %d arguments; see: gossip-lbsync help", name, cmd.min)
	case opt.format != "text" && opt.format != "json":
		return "", opt, usagef("-format is %q; want text or json", opt.format)
	case opt.logFormat != "text" && opt.logFormat != "json":
		return "", opt, usagef("-log-format is %q; want text or json", opt.logFormat)
	case opt.timeout <= 0:
		return "", opt, usagef("-timeout is %v; want a time above 0", opt.timeout)
	case opt.length < time.Second || opt.length > decide.MaxOverrideTime:
		return "", opt, usagef("-for is %v; want %v to %v", opt.length, time.Second, decide.MaxOverrideTime)
	}
	var misplaced error
	fs.Visit(func(f *flag.Flag) {
		if f.Name != "config" && !slices.Contains(cmd.flags, f.Name) {
			misplaced = usagef("-%s has no effect on %s; see: gossip-lbsync help", f.Name, name)
		}
	})
	return name, opt, misplaced
}

func write(w io.Writer, text string) (int, error) {
	if _, err := io.WriteString(w, text); err != nil {
		return exitError, err
	}
	return exitOK, nil
}
