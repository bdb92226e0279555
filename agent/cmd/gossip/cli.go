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
	name       string // with the name of its parent, such as "dns export"
	listedName string // the name in the help; find sets it, and changes name to what the user typed
	formerName string // last word of the name in earlier versions, which still works
	args       string // arguments in the usage line; with onlyOptions, others are rejected
	synopsis   string // one line for the list of commands
	help       string // paragraphs for its own help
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
		fmt.Fprintf(c.stderr, "gossip: %s (see 'gossip help')\n", unknownCommandText("", commands(), name))
		return exitNoCommand
	case help:
		return c.exit(helpCommand(), writeUsage(c.stdout))
	}
	_ = writeUsage(c.stderr)
	return exitNoCommand
}

// choose finds the command or subcommand in a command line. It returns its name, its arguments, and
// whether the user asks for help. If the name is missing or unknown, cmd is nil.
func (c *cli) choose(args []string) (cmd *command, name string, rest []string, help bool) {
	args, version, help := cutHelpAndVersion(args)
	if version {
		return versionCommand(), "version", nil, false
	}

	name, rest = c.pick(args, commands())
	cmd = find(commands(), name)
	if cmd == nil {
		return nil, name, rest, help
	}

	if len(cmd.subs) > 0 {
		// The parent is a candidate, too, so that its flags may precede the subcommand.
		subName, subArgs := c.pick(rest, slices.Concat(cmd.subs, []*command{cmd}))
		if subName == "" {
			subName = impliedSubcommand(cmd, subArgs)
		}
		if sub := find(cmd.subs, subName); sub != nil {
			cmd = sub
			rest = subArgs
		}
	}
	return cmd, cmd.name, rest, help
}

// cutHelpAndVersion removes -h and -v, in all spellings, from a command line. As in Serf, -h may be
// anywhere before "--". After an argument of the command, -v is not special: otherwise "event
// deploy -v" would print the version, and the user would think that it deployed.
func cutHelpAndVersion(args []string) (rest []string, version, help bool) {
	words := 0 // arguments so far that are no flags; the first is the command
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

// pick finds the name of a command in args, and returns it and the other arguments. Flags may
// precede the name, and only the flags of cmds show which words are their values. The name is "" if
// args has only flags.
func (c *cli) pick(args []string, cmds []*command) (name string, rest []string) {
	if len(args) == 0 {
		return "", nil
	}
	i := c.commandIndex(args, cmds)
	if i < 0 {
		return "", args
	}
	return args[i], slices.Concat(args[:i], args[i+1:])
}

// commandIndex returns the position of the command's name in args, or -1. args must not be empty.
//
// Flags may precede the name, as in "-rpc-addr ADDR members". Whether a word is the name or the
// value of a flag depends on the flags that the command defines.
func (c *cli) commandIndex(args []string, cmds []*command) int {
	if !strings.HasPrefix(args[0], "-") {
		return 0
	}

	allFlags := flag.NewFlagSet("", flag.ContinueOnError)
	for _, cmd := range cmds {
		// The command fits if its name is the first word after the flags, and it defines all of them.
		fs, _ := cmd.prepare(c)
		i := flags.First(fs, args)
		if i >= 0 && slices.Contains(cmd.spellings(), args[i]) && definesAll(fs, args[:i]) {
			return i
		}

		// Collect the flags of all commands, in case none fits.
		fs.VisitAll(func(f *flag.Flag) {
			if allFlags.Lookup(f.Name) == nil {
				allFlags.Var(f.Value, f.Name, "")
			}
		})
	}

	// No command fits. Take the first word that is neither a flag nor the value of a known flag.
	return flags.First(allFlags, args)
}

// definesAll reports whether fs has each flag in args.
func definesAll(fs *flag.FlagSet, args []string) bool {
	for _, arg := range args {
		name, _, _ := strings.Cut(strings.TrimLeft(arg, "-"), "=")
		if strings.HasPrefix(arg, "-") && fs.Lookup(name) == nil {
			return false
		}
	}
	return true
}

// prepare defines the flags of a command and returns its action.
func (cmd *command) prepare(c *cli) (*flag.FlagSet, action) {
	fs := flag.NewFlagSet(cmd.name, flag.ContinueOnError)
	fs.SetOutput(io.Discard)
	if cmd.setup != nil {
		return fs, cmd.setup(c, fs)
	}

	// A command that only groups others runs if the subcommand is unknown or missing.
	return fs, func(_ context.Context, args []string) error {
		if len(args) > 0 {
			fmt.Fprintf(c.stderr, "gossip: %s (see 'gossip help %s')\n", unknownCommandText(cmd.name, cmd.subs, args[0]), cmd.name)
			return codeError(exitNoCommand)
		}
		if err := cmd.writeHelp(c.stderr, fs); err != nil {
			return err
		}
		return codeError(exitNoCommand)
	}
}

// runCommand parses and checks the arguments, runs the command, and returns the exit code. With
// help, it prints the help of the command instead.
func (c *cli) runCommand(ctx context.Context, cmd *command, args []string, help bool) int {
	fs, act := cmd.prepare(c)
	if help {
		return c.exit(cmd, cmd.writeHelp(c.stdout, fs))
	}

	words, err := flags.Parse(fs, protectPayload(fs, args))
	if err != nil {
		return c.exit(cmd, usagef("%s", explainFlagError(fs, err, words)))
	}
	if cmd.args == onlyOptions && !cmd.lenient && len(words) > 0 {
		hint := cmp.Or(suggestCommand(cmd.subs, words[0]), cmd.advice)
		return c.exit(cmd, usagef("unexpected argument %q%s", words[0], hint))
	}
	if err := c.checkEmpty(emptyRules[cmd.listedName], fs, words); err != nil {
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
	rest := args
	for position := 0; ; position++ {
		// Find the next argument that is neither a flag nor the value of one.
		i := flags.First(fs, rest)
		if i < 0 {
			return warnings
		}
		before := rest[:i]
		word := rest[i]
		rest = rest[i+1:]

		f := trailingFlag(fs, before)
		if f == nil {
			continue
		}

		// A duration as the first argument needs no warning, because checkWait rejects it.
		_, takesDuration := f.Value.(*optionalDuration)
		duration, _ := time.ParseDuration(word)
		detachedDuration := takesDuration && duration > 0 && position > 0
		if word == "true" || word == "false" || detachedDuration {
			warnings = append(warnings, fmt.Sprintf(
				"%q is used as an argument, not as the value of -%s; for that, write -%s=%s",
				word, f.Name, f.Name, word))
		}
	}
}

// trailingFlag returns the flag that the last word of options names, or nil.
func trailingFlag(fs *flag.FlagSet, options []string) *flag.Flag {
	last := len(options) - 1
	if last < 0 {
		return nil
	}

	// If a plain word in its place would not be an argument, the last word is the value of a flag.
	withPlainWord := append(slices.Clone(options[:last]), "word")
	if flags.First(fs, withPlainWord) != last {
		return nil
	}
	return fs.Lookup(strings.TrimLeft(options[last], "-"))
}

// explainFlagError rewrites an error of package flag so that it suggests a solution. words are the
// arguments before the flag.
func explainFlagError(fs *flag.FlagSet, err error, words []string) string {
	text := err.Error()
	if similar := flags.SuggestFlag(err, flagNames(fs)); similar != "" {
		return text + similar
	}
	if strings.HasPrefix(text, "flag provided but not defined") && len(words) > 0 {
		return text + `; write "--" before arguments that begin with "-"`
	}

	// For a bad boolean, number or duration, package flag only reports "parse error". Name the form
	// that is expected. Flags of other types have their own texts.
	if value, ok := strings.CutPrefix(text, "invalid boolean value "); ok {
		text = "invalid value " + strings.Replace(value, " for -", " for flag -", 1)
		text = strings.Replace(text, ": parse error", ": want true or false", 1)
	}

	if problem, ok := strings.CutSuffix(text, ": parse error"); ok && endsWithNumberFlag(fs, problem) {
		text = problem + ": want a whole number"
	}
	return strings.Replace(text, ": parse error", ": want a duration such as 30s", 1)
}

// endsWithNumberFlag reports whether the last word of text is a flag that takes a whole number.
func endsWithNumberFlag(fs *flag.FlagSet, text string) (found bool) {
	fs.VisitAll(func(f *flag.Flag) {
		if getter, ok := f.Value.(flag.Getter); ok && strings.HasSuffix(text, " -"+f.Name) {
			switch getter.Get().(type) {
			case int, uint, uint64:
				found = true
			}
		}
	})
	return found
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
		// The command has printed its own message.
	case errors.As(err, &code):
		return int(code)
	case errors.As(err, &usage):
		fmt.Fprintf(c.stderr, "gossip %s: %s (see 'gossip %s -h')\n", cmd.name, oneLine(err), cmd.name)
	case c.terminal, refusesToken(err) && !slices.Contains(serfCommands, cmd.name):
		// Scripts match Serf's text for a failed connection. Replace that text in two cases only:
		// on a terminal, or if the agent refuses the token for a command that Serf does not have.
		fmt.Fprintln(c.stderr, withoutSerf(err))
	default:
		fmt.Fprintln(c.stderr, oneLine(err))
	}
	return 1
}

// failed puts what, such as Serf's text for the failure, before an error. An empty what adds
// nothing.
func failed(what string, err error) error {
	if what == "" {
		return err
	}
	return fmt.Errorf("%s: %w", what, err)
}

// oneLine joins the lines of an error. It can contain the output of a handler, or other text of users.
func oneLine(err error) string { return escapeControls(strings.Join(strings.Fields(err.Error()), " ")) }

// printf writes to standard output. Pipes and files get the exact bytes.
func (c *cli) printf(format string, args ...any) error {
	text := fmt.Sprintf(format, args...)
	if c.terminal {
		text = escapeControls(text)
	}
	_, err := io.WriteString(c.stdout, text)
	return err
}

// warnf prints a warning to standard error.
func (c *cli) warnf(format string, args ...any) {
	fmt.Fprintf(c.stderr, "Warning: %s\n", escapeControls(fmt.Sprintf(format, args...)))
}

// notef prints a hint to standard error, so that the output for programs stays the same.
func (c *cli) notef(format string, args ...any) {
	fmt.Fprintf(c.stderr, "Note: %s\n", escapeControls(fmt.Sprintf(format, args...)))
}
