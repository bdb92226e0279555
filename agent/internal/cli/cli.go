package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/gossip/gossip/agent/internal/cli/output"
	"github.com/gossip/gossip/agent/internal/system/osservice"
	"github.com/gossip/gossip/agent/x/flags"
	"github.com/gossip/gossip/agent/x/suggest"
)

// Env is the environment of one invocation, which tests can replace.
type Env struct {
	output.Style
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	Getenv         func(string) string

	// Tasks returns all commands in the order of the help.
	Tasks func() []Task
	// Version and Commit are what the linker has set, or "".
	Version, Commit string

	// Ready, if not nil, is called when the agent has started. The Windows service sends its requests
	// to the channel.
	Ready func(signals chan<- os.Signal)
	// Managed means that the service manager of Windows or macOS has started this process.
	Managed bool
	// PublicLog means that all users can read Stdout.
	PublicLog bool
	// Service, if not nil, replaces the paths of the service of this system.
	Service *osservice.Paths
}

// ServicePaths returns the paths of the service of 'join -service', or the zero value if this system
// cannot have one.
func (c *Env) ServicePaths() osservice.Paths {
	if c.Service != nil {
		return *c.Service
	}
	paths, _ := osservice.SystemPaths() // the set-up reports this error, and installs nothing
	return paths
}

// RunsAsService reports whether the arguments of 'gossip agent' are those of that service.
func (c *Env) RunsAsService(args []string) bool {
	return slices.Contains(args, osservice.Argument) && c.ServicePaths() != osservice.Paths{}
}

// LogWait is the time limit for writing the last lines of the log, for commands that run a server.
const LogWait = time.Second

// exitNoCommand is the exit code if the command is missing or unknown (Serf reference 5.1).
const exitNoCommand = 127

// usageError is an error of the command line.
type usageError struct{ text string }

func (e *usageError) Error() string { return e.text }

// Usagef returns an error of the command line. Its message refers to the help of the command.
func Usagef(format string, args ...any) error {
	return &usageError{fmt.Sprintf(format, args...)}
}

// ErrSilent ends a command with exit code 1 and no further output.
var ErrSilent = errors.New("failed")

// CodeError ends a command with this exit code and no further output.
type CodeError int

// ErrStopped ends the agent after a stop that was requested.
const ErrStopped = CodeError(0)

func (e CodeError) Error() string { return fmt.Sprintf("exit code %d", int(e)) }

// Run runs the command line and returns the exit code.
func (c *Env) Run(ctx context.Context, args []string) int {
	cmd, name, rest, help := c.choose(args)
	switch {
	case cmd != nil:
		return c.runCommand(ctx, cmd, rest, help)
	case name != "":
		fmt.Fprintf(c.Stderr, "gossip: %s (see '%s')\n",
			unknownCommandText("", c.Commands(), name), suggest.Command("gossip help"))
		return exitNoCommand
	case help:
		return c.exit(HelpCommand(), c.writeUsage(c.Stdout))
	}
	_ = c.writeUsage(c.Stderr)
	return exitNoCommand
}

// runCommand parses and checks the arguments, runs the command, and returns the exit code. With
// help, it prints the help of the command instead.
func (c *Env) runCommand(ctx context.Context, cmd *Command, args []string, help bool) int {
	fs, act := cmd.prepare(c)
	if help {
		return c.exit(cmd, cmd.writeHelp(c.Stdout, fs))
	}

	words, err := flags.Parse(fs, protectPayload(fs, args))
	if err != nil {
		if hint := flagReplacement(cmd.listedName, args); hint != "" {
			return c.exit(cmd, Usagef("%v; %s", err, hint))
		}
		return c.exit(cmd, Usagef("%s", explainFlagError(fs, err, words)))
	}
	if cmd.Args == OnlyOptions && !cmd.Lenient && len(words) > 0 {
		hint := cmp.Or(suggestCommand(cmd.Subs, words[0]), cmd.Advice)
		return c.exit(cmd, Usagef("unexpected argument %q%s", words[0], hint))
	}
	if err := c.checkEmpty(emptyRules[cmd.listedName], fs, words); err != nil {
		return c.exit(cmd, err)
	}
	if cmd.Args != OnlyOptions {
		for _, text := range detachedValues(fs, args) {
			c.Warnf("%s", text)
		}
	}

	if !cmd.Signals {
		var stop context.CancelFunc
		ctx, stop = signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
		defer stop()
		context.AfterFunc(ctx, stop) // the second signal ends the program at once
	}
	return c.exit(cmd, act(ctx, words))
}

// exit reports err and returns the exit code.
func (c *Env) exit(cmd *Command, err error) int {
	var usage *usageError
	var code CodeError
	switch {
	case err == nil:
		return 0
	case errors.Is(err, ErrSilent):
		// The command has printed its own message.
	case errors.As(err, &code):
		return int(code)
	case errors.As(err, &usage):
		fmt.Fprintf(c.Stderr, "gossip %s: %s (see '%s')\n",
			cmd.Name, output.OneLine(err), suggest.Command("gossip", cmd.Name, "-h"))
	case c.Terminal, refusesToken(err) && !slices.Contains(serfCommands, cmd.Name):
		// Scripts match Serf's text for a failed connection. Replace that text in two cases only:
		// on a terminal, or if the agent refuses the token for a command that Serf does not have.
		fmt.Fprintln(c.Stderr, WithoutSerf(err))
	default:
		fmt.Fprintln(c.Stderr, output.OneLine(err))
	}
	return 1
}

// Failed puts what, such as Serf's text for the failure, before an error. An empty what adds
// nothing.
func Failed(what string, err error) error {
	if what == "" {
		return err
	}
	return fmt.Errorf("%s: %w", what, err)
}
