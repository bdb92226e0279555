package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/gossip/gossip/agent/flags"
)

// cli is the environment of one invocation, which tests can replace.
type cli struct {
	style
	stdin          io.Reader
	stdout, stderr io.Writer
	getenv         func(string) string
	// ready, if not nil, is called when the agent has started. The Windows service sends its requests
	// to the channel.
	ready func(signals chan<- os.Signal)
}

// exitNoCommand is the exit code if the command is missing or unknown (Serf reference 5.1).
const exitNoCommand = 127

// command is one command of the program.
type command struct {
	name     string // with the name of its parent, such as "dns export"
	was      string // last word of the name in earlier releases, which still works
	args     string // arguments in the usage line; with onlyOptions, others are rejected
	synopsis string // one line for the list of commands
	help     string // paragraphs for its own help
	// setup defines the flags and returns the action. nil means that the command only groups those
	// in subs.
	setup func(c *cli, fs *flag.FlagSet) action
	// options writes the help of the flags; nil means printOptions.
	options func(w io.Writer, fs *flag.FlagSet) error
	// signals means that the command handles signals itself. For others, an interrupt ends their
	// context.
	signals bool
	advice  string     // what to use instead of a rejected argument
	lenient bool       // arguments are accepted although args is onlyOptions
	subs    []*command // subcommands, sorted by name
	words   []string   // possible arguments, for completion
}

// onlyOptions is the value of args for commands without arguments.
const onlyOptions = "[options]"

// action runs a command. Its error becomes one line on standard error and exit code 1.
type action func(ctx context.Context, args []string) error

// usageError is an error of the command line.
type usageError struct{ text string }

func (e *usageError) Error() string { return e.text }

func usagef(format string, args ...any) error {
	return &usageError{fmt.Sprintf(format, args...)}
}

// errSilent ends a command with exit code 1 and no further output.
var errSilent = errors.New("failed")

// codeError ends a command with this exit code and no further output.
type codeError int

// errStopped ends the agent after a stop that was requested.
const errStopped = codeError(0)

func (e codeError) Error() string { return fmt.Sprintf("exit code %d", int(e)) }

// run runs the command line and returns the exit code.
func (c *cli) run(ctx context.Context, args []string) int {
	cmd, name, rest, help := c.choose(args)
	switch {
	case cmd != nil:
		return c.runCommand(ctx, cmd, rest, help)
	case name != "":
		fmt.Fprintf(c.stderr, "gossip: %s (see 'gossip help')\n", noCommand("", commands(), name))
		return exitNoCommand
	case help:
		return c.exit(helpCommand(), writeUsage(c.stdout))
	}
	_ = writeUsage(c.stderr)
	return exitNoCommand
}

// choose finds the command in a command line, and returns its arguments. The command is nil if
// there is none of the name.
func (c *cli) choose(args []string) (cmd *command, name string, rest []string, help bool) {
	args, version, help := general(args)
	if version {
		return versionCommand(), "version", nil, false
	}
	name, rest = c.pick(args, commands())
	cmd = find(commands(), name)
	if cmd == nil {
		return nil, name, rest, help
	}
	if len(cmd.subs) > 0 {
		below, others := c.pick(rest, slices.Concat(cmd.subs, []*command{cmd}))
		if below == "" {
			below = impliedSubcommand(cmd, others)
		}
		if sub := find(cmd.subs, below); sub != nil {
			cmd = sub
			rest = others
		}
	}
	return cmd, cmd.name, rest, help
}

// general removes -h and -v, in all spellings, from a command line. As in Serf, -h may be anywhere
// before "--". After an argument of the command, -v is not special: otherwise "event deploy -v"
// would print the version, and the user would think that it deployed.
func general(args []string) (rest []string, version, help bool) {
	words := 0
	for i, arg := range args {
		switch {
		case arg == "--":
			return append(rest, args[i:]...), version, help
		case words < 2 && (arg == "-v" || arg == "-version" || arg == "--version"):
			version = true
		case arg == "-h" || arg == "-help" || arg == "--help":
			help = true
		default:
			rest = append(rest, arg)
			if !strings.HasPrefix(arg, "-") {
				words++
			}
		}
	}
	return rest, version, help
}

// pick removes the name of a command from args. Flags of that command may precede it.
func (c *cli) pick(args []string, cmds []*command) (name string, rest []string) {
	if len(args) == 0 {
		return "", nil
	}
	i := 0
	if strings.HasPrefix(args[0], "-") {
		all := flag.NewFlagSet("", flag.ContinueOnError)
		for _, cmd := range cmds {
			fs, _ := cmd.prepare(c)
			if own := flags.First(fs, args); own >= 0 && slices.Contains(cmd.spellings(), args[own]) && definesAll(fs, args[:own]) {
				return args[own], slices.Concat(args[:own], args[own+1:]) // other commands may read these flags differently
			}
			fs.VisitAll(func(f *flag.Flag) {
				if all.Lookup(f.Name) == nil {
					all.Var(f.Value, f.Name, "")
				}
			})
		}
		i = flags.First(all, args)
	}
	if i < 0 {
		return "", args
	}
	return args[i], slices.Concat(args[:i], args[i+1:])
}

// definesAll reports whether fs has each flag in args.
func definesAll(fs *flag.FlagSet, args []string) bool {
	return !slices.ContainsFunc(args, func(arg string) bool {
		name, _, _ := strings.Cut(strings.TrimLeft(arg, "-"), "=")
		return strings.HasPrefix(arg, "-") && fs.Lookup(name) == nil
	})
}

// prepare defines the flags of a command and returns its action.
func (cmd *command) prepare(c *cli) (*flag.FlagSet, action) {
	fs := flag.NewFlagSet(cmd.name, flag.ContinueOnError)
	fs.SetOutput(io.Discard)
	if cmd.setup != nil {
		return fs, cmd.setup(c, fs)
	}
	return fs, func(_ context.Context, args []string) error {
		if len(args) > 0 {
			fmt.Fprintf(c.stderr, "gossip: %s (see 'gossip help %s')\n", noCommand(cmd.name, cmd.subs, args[0]), cmd.name)
			return codeError(exitNoCommand)
		}
		if err := cmd.writeHelp(c.stderr, fs); err != nil {
			return err
		}
		return codeError(exitNoCommand)
	}
}

func (c *cli) runCommand(ctx context.Context, cmd *command, args []string, help bool) int {
	fs, act := cmd.prepare(c)
	if help {
		return c.exit(cmd, cmd.writeHelp(c.stdout, fs))
	}
	words, err := flags.Parse(fs, protectPayload(fs, args))
	if err != nil {
		return c.exit(cmd, usagef("%s", flagFault(fs, err, words)))
	}
	if cmd.args == onlyOptions && !cmd.lenient && len(words) > 0 {
		return c.exit(cmd, usagef("unexpected argument %q%s", words[0], cmp.Or(suggestCommand(cmd.subs, words[0]), cmd.advice)))
	}
	if err := c.checkEmpty(emptyRules[cmd.name], fs, words); err != nil {
		return c.exit(cmd, err)
	}
	if cmd.args != onlyOptions {
		for _, text := range detachedValues(fs, args) {
			c.warnf("%s", text)
		}
	}
	if !cmd.signals {
		var stop context.CancelFunc
		ctx, stop = signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
		defer stop()
		context.AfterFunc(ctx, stop) // the second signal ends the program at once
	}
	return c.exit(cmd, act(ctx, words))
}

// detachedValues describes the arguments that look like the value of the flag before them, as in
// "-wait 1m" and "-coalesce false". Such flags take a value only after "=".
func detachedValues(fs *flag.FlagSet, args []string) (warnings []string) {
	for rest, first := args, true; ; first = false {
		i := flags.First(fs, rest)
		if i < 0 {
			return warnings
		}
		before := rest[:i]
		word := rest[i]
		rest = rest[i+1:]
		if i == 0 || flags.First(fs, append(slices.Clone(before[:i-1]), "word")) != i-1 {
			continue // no flag precedes it, but an argument or the value of a flag
		}
		f := fs.Lookup(strings.TrimLeft(before[i-1], "-"))
		if f == nil {
			continue
		}
		_, optional := f.Value.(*optionalDuration)
		d, _ := time.ParseDuration(word)
		if word == "true" || word == "false" || optional && d > 0 && !first { // checkWait rejects the first
			warnings = append(warnings, fmt.Sprintf("%q is used as an argument, not as the value of -%s; for that, write -%s=%s", word, f.Name, f.Name, word))
		}
	}
}

// flagFault rewrites an error of package flag so that it suggests a solution. words are the
// arguments before the flag.
func flagFault(fs *flag.FlagSet, err error, words []string) string {
	text := err.Error()
	if similar := flags.SuggestFlag(err, flagNames(fs)); similar != "" {
		return text + similar
	}
	if strings.HasPrefix(text, "flag provided but not defined") && len(words) > 0 {
		return text + `; write "--" before arguments that begin with "-"`
	}
	if value, ok := strings.CutPrefix(text, "invalid boolean value "); ok {
		text = "invalid value " + strings.Replace(value, " for -", " for flag -", 1)
		text = strings.Replace(text, ": parse error", ": want true or false", 1)
	}
	fs.VisitAll(func(f *flag.Flag) {
		getter, ok := f.Value.(flag.Getter)
		if before, found := strings.CutSuffix(text, " -"+f.Name+": parse error"); found && ok {
			switch getter.Get().(type) {
			case int, uint, uint64:
				text = before + " -" + f.Name + ": want a whole number"
			}
		}
	})
	return strings.Replace(text, ": parse error", ": want a duration such as 30s", 1) // other flags have their own texts
}

func flagNames(fs *flag.FlagSet) (names []string) {
	fs.VisitAll(func(f *flag.Flag) { names = append(names, f.Name) })
	return names
}

// exit reports err and returns the exit code.
func (c *cli) exit(cmd *command, err error) int {
	var usage *usageError
	var code codeError
	switch {
	case err == nil:
		return 0
	case errors.Is(err, errSilent):
	case errors.As(err, &code):
		return int(code)
	case errors.As(err, &usage):
		fmt.Fprintf(c.stderr, "gossip %s: %s (see 'gossip %s -h')\n", cmd.name, oneLine(err), cmd.name)
	case c.terminal, refusesToken(err) && !slices.Contains(serfCommands, cmd.name):
		fmt.Fprintln(c.stderr, withoutSerf(err))
	default:
		fmt.Fprintln(c.stderr, oneLine(err))
	}
	return 1
}

// failed adds Serf's text to an error, if there is one.
func failed(what string, err error) error {
	if what == "" {
		return err
	}
	return fmt.Errorf("%s: %w", what, err)
}

// oneLine joins the lines of an error. It can contain the output of a handler, or other text of users.
func oneLine(err error) string { return harmless(strings.Join(strings.Fields(err.Error()), " ")) }

// printf writes to standard output. Pipes and files get the exact bytes.
func (c *cli) printf(format string, args ...any) error {
	text := fmt.Sprintf(format, args...)
	if c.terminal {
		text = harmless(text)
	}
	_, err := io.WriteString(c.stdout, text)
	return err
}

// warnf prints a warning to standard error.
func (c *cli) warnf(format string, args ...any) {
	fmt.Fprintf(c.stderr, "Warning: %s\n", harmless(fmt.Sprintf(format, args...)))
}

// notef prints a hint to standard error, so that the output for programs stays the same.
func (c *cli) notef(format string, args ...any) {
	fmt.Fprintf(c.stderr, "Note: %s\n", harmless(fmt.Sprintf(format, args...)))
}
