package main

import (
	"context"
	"flag"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/x/flags"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/control"
	"github.com/gossip/gossip/lbsync/internal/reconcile"
)

// maxWords lets the scripts pass a whole command line to "completion".
const maxWords = math.MaxInt

// completion implements "gossip-lbsync completion".
func completion(ctx context.Context, in invocation) (int, error) {
	text, err := flags.Completion("gossip-lbsync", in.opt.args, func(words []string) []string {
		return complete(ctx, words)
	})
	if err != nil {
		return exitError, usageError{err}
	}
	return write(in.stdout, text)
}

// complete returns what the last word of a command line can be. It ignores errors, such as a
// configuration that this user may not read.
func complete(ctx context.Context, words []string) []string {
	var opt options
	all := allFlags(&opt)

	// Once the line names a command, offer only the flags of that command.
	fs := all
	var cmd verb
	if i := flags.First(all, words[:len(words)-1]); i >= 0 {
		cmd, _ = find(words[i])
		fs = selectFlags(all, cmd.flags)
	}

	load := func() *config.Config {
		if paths, err := configPaths(cmd.name, opt.config, packageConfig); err == nil {
			if cfg, err := config.Load(paths...); err == nil {
				return cfg
			}
		}
		return &config.Config{}
	}

	// completeArgument gets the words typed so far, without flags. For "drain web <TAB>", before
	// is {"drain", "web"}, and the result has the servers of web.
	completeArgument := func(before []string) []string {
		switch n := len(before); {
		case n == 0, n == 1 && cmd.name == "help":
			return verbNames()
		case n == 1 && cmd.standalone:
			return choices(cmd.args)
		case n == 1:
			return cmd.subjects(configuredNames(load()))
		case n == 2 && strings.Contains(cmd.args, "MEMBER"):
			return serverNames(ctx, load(), before[1])
		}
		return nil
	}
	completeFlagValue := func(f *flag.Flag) []string {
		if f.Name == "target" {
			_, targets := configuredNames(load())
			return targets
		}
		for _, described := range flagHelp {
			if described.name == f.Name {
				return choices(described.value)
			}
		}
		return nil
	}
	return flags.Complete(fs, words, completeArgument, completeFlagValue)
}

// selectFlags returns a set with only the named flags. They set the same variables as those in all.
func selectFlags(all *flag.FlagSet, names []string) *flag.FlagSet {
	fs := flag.NewFlagSet("", flag.ContinueOnError)
	fs.SetOutput(io.Discard)
	for _, name := range names {
		fs.Var(all.Lookup(name).Value, name, "")
	}
	return fs
}

// choices returns the words of a placeholder such as text|json.
func choices(placeholder string) []string {
	if !strings.Contains(placeholder, "|") {
		return nil
	}
	return strings.Split(placeholder, "|")
}

// serverNames asks the running gossip-lbsync for the servers of a service.
func serverNames(ctx context.Context, cfg *config.Config, service string) (names []string) {
	if !slices.ContainsFunc(cfg.Services, func(s config.Service) bool { return s.Name == service }) {
		return nil
	}
	status, _ := control.Ask[reconcile.Status](ctx, cfg.StateDir, control.Status, control.Subject{})
	for _, s := range status.Services {
		for _, server := range s.Servers {
			if s.Name == service {
				names = append(names, server.Name)
			}
		}
	}
	return names
}
