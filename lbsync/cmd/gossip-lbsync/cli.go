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

	"github.com/gossip/gossip/agent/x/flags"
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

// packageConfig is the configuration that the unit of the package uses.
const packageConfig = "/etc/gossip/lbsync.hcl"

// options are the flags and arguments of all commands.
type options struct {
	savedTable bool // set by init: a preview finds no new services or routes

	config       []string
	logLevel     string
	logFormat    string
	format       string
	timeout      time.Duration
	target       string
	from         string
	set          string
	overrideTime time.Duration // -for
	noReload     bool
	dryRun       bool
	live         bool
	check        bool
	ahead        bool
	setup        setup.Request
	args         []string
}

// invocation is a valid command line with its configuration.
type invocation struct {
	cfg            *config.Config
	opt            options
	stdout, stderr io.Writer
}

// usageError reports an invalid command line.
type usageError struct{ error }

func usagef(format string, args ...any) error { return usageError{fmt.Errorf(format, args...)} }

// execute runs the command line and returns the exit code.
func execute(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	code := exitError
	cmd, opt, err := parse(args)
	if err == nil {
		if cmd.name == "run" {
			// The daemon's last error also goes through the queue, so that a blocked standard error
			// cannot keep it from exiting.
			log := queueLog(stderr, opt.logFormat)
			defer log.Close(logWait)
			stderr = log
		}
		code, err = dispatch(ctx, cmd, opt, stdout, stderr)
	}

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

// dispatch runs a command, and returns its exit code. Unless the command is standalone, it first
// loads the configuration, and reduces it to the target that -target names.
func dispatch(ctx context.Context, cmd verb, opt options, stdout, stderr io.Writer) (int, error) {
	if cmd.standalone {
		return cmd.run(ctx, invocation{nil, opt, stdout, stderr})
	}

	var err error
	if opt.config, err = configPaths(cmd.name, opt.config, packageConfig); err != nil {
		return exitError, err
	}
	cfg, err := loadConfig(opt.config)
	if err != nil {
		return exitError, err
	}

	services, targets := configuredNames(cfg)
	if opt.target != "" {
		i := slices.IndexFunc(cfg.Targets, func(t config.Target) bool { return t.ID() == opt.target })
		if i < 0 {
			return exitError, fmt.Errorf("unknown target %q%s", opt.target, flags.Suggest(opt.target, targets))
		}
		cfg.Targets = []config.Target{cfg.Targets[i]}
	}

	code, err := cmd.run(ctx, invocation{cfg, opt, stdout, stderr})

	// If the command has failed for a name that is not configured, suggest a similar one. The name
	// is not checked in advance, because the running process may have an older configuration.
	names := cmd.subjects(services, targets)
	if err != nil && len(opt.args) > 0 && !slices.Contains(names, opt.args[0]) {
		err = fmt.Errorf("%w%s", err, flags.Suggest(opt.args[0], names))
	}
	return code, err
}

func configuredNames(cfg *config.Config) (services, targets []string) {
	for _, s := range cfg.Services {
		services = append(services, s.Name)
	}
	for _, t := range cfg.Targets {
		targets = append(targets, t.ID())
	}
	return services, targets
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

// allFlags defines the flags of all commands. Their descriptions are in flagHelp.
func allFlags(opt *options) *flag.FlagSet {
	fs := flag.NewFlagSet("gossip-lbsync", flag.ContinueOnError)
	fs.SetOutput(io.Discard)
	fs.Usage = func() {}

	fs.Func("config", "", func(path string) error {
		opt.config = append(opt.config, path)
		return nil
	})
	fs.StringVar(&opt.logLevel, "log-level", "info", "")
	fs.StringVar(&opt.logFormat, "log-format", "text", "")
	fs.StringVar(&opt.format, "format", "text", "")
	fs.StringVar(&opt.target, "target", "", "")
	fs.StringVar(&opt.from, "from", "", "")
	fs.StringVar(&opt.set, "set", "", "")
	fs.DurationVar(&opt.timeout, "timeout", time.Minute, "")
	fs.DurationVar(&opt.overrideTime, "for", time.Hour, "")
	fs.BoolVar(&opt.noReload, "no-reload", false, "")
	fs.BoolVar(&opt.dryRun, "dry-run", false, "")
	fs.BoolVar(&opt.check, "check", false, "")
	fs.BoolVar(&opt.live, "live", false, "")
	fs.BoolVar(&opt.ahead, "ahead", false, "")
	initFlags(fs, &opt.setup)
	return fs
}

// parse returns the command and the options of a command line. It turns "COMMAND -help" into
// "help COMMAND".
func parse(args []string) (verb, options, error) {
	var opt options
	fs := allFlags(&opt)
	words, err := flags.Parse(fs, args)
	if errors.Is(err, flag.ErrHelp) {
		if i := flags.First(fs, args); i >= 0 {
			opt.args = []string{args[i]}
		}
		help, _ := find("help")
		return help, opt, nil
	}

	// Look up the command even if a flag is invalid, so that the error can point to its help.
	var cmd verb
	var findErr error
	if len(words) > 0 {
		cmd, findErr = find(words[0])
		opt.args = words[1:]
	}

	switch {
	case err != nil:
		return cmd, opt, cmd.usagef("%w%s", err, flags.SuggestFlag(err, cmd.flags))
	case len(words) == 0:
		return cmd, opt, cmd.usagef("no command given")
	case findErr != nil:
		return cmd, opt, findErr
	case cmd.name == "help" || cmd.name == "version":
		return cmd, opt, nil // these accept any arguments, and the flags of any command
	}
	return cmd, opt, checkOptions(cmd, fs, opt)
}

// checkOptions returns a usage error for a wrong number of arguments, an invalid value, or a flag
// that the command does not use.
func checkOptions(cmd verb, fs *flag.FlagSet, opt options) error {
	switch {
	case len(opt.args) > cmd.max:
		return cmd.usagef("unexpected argument %q", opt.args[cmd.max])
	case len(opt.args) < cmd.min:
		return cmd.usagef("%s requires %s", cmd.name, cmd.args)
	case !cmd.standalone && slices.Contains(opt.args, ""): // "resume web $UNSET" would end all drains
		return cmd.usagef("an argument is empty")
	case opt.format != "text" && opt.format != "json":
		return usagef("-format is %q; want text or json", opt.format)
	case opt.logFormat != "text" && opt.logFormat != "json":
		return usagef("-log-format is %q; want text or json", opt.logFormat)
	case opt.timeout <= 0:
		return usagef("-timeout is %v; want a time above 0", opt.timeout)
	case opt.overrideTime < time.Second || opt.overrideTime > decide.MaxOverrideTime:
		return usagef("-for is %v; want %v to %v", opt.overrideTime, time.Second, decide.MaxOverrideTime)
	}

	var flagErr error
	fs.Visit(func(f *flag.Flag) {
		if !slices.Contains(cmd.flags, f.Name) {
			flagErr = cmd.usagef("-%s has no effect on %s", f.Name, cmd.name)
		} else if f.Name == "target" && opt.target == "" && cmd.name == "once" {
			flagErr = cmd.usagef("-target is empty; to update all targets, omit it")
		}
	})
	return flagErr
}

// write prints the last output of a command, and returns the command's exit code and error.
func write(w io.Writer, text string) (int, error) {
	if _, err := io.WriteString(w, text); err != nil {
		return exitError, err
	}
	return exitOK, nil
}
