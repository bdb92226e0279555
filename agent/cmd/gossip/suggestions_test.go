package main

import (
	"context"
	"errors"
	"flag"
	"io"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/x/suggest/suggesttest"
)

func TestSuggestedCommands(t *testing.T) {
	t.Parallel()
	program := suggesttest.Program{Name: "gossip", Parse: parseOnly}
	for _, cmd := range processEnv().Commands() {
		program.Commands = append(program.Commands, cmd.Name)
	}
	suggesttest.Check(t, "../../..", program)

	for _, line := range []string{"kv taw", "kv", "sites xyzzy", "members -formt json"} {
		if parseOnly(strings.Fields(line)) == nil {
			t.Errorf("%q is accepted", line)
		}
	}
}

// parseOnly runs a command line with the real commands and flags, but without their actions.
func parseOnly(args []string) error {
	var stderr strings.Builder
	env := &cli.Env{Stdout: io.Discard, Stderr: &stderr, Getenv: func(string) string { return "" }}
	env.Tasks = func() []cli.Task {
		list := tasks()
		for i := range list {
			list[i].Commands = withoutActions(list[i].Commands)
		}
		return list
	}
	if env.Run(context.Background(), args) != 0 {
		return errors.New(stderr.String())
	}
	return nil
}

func withoutActions(commands []*cli.Command) (list []*cli.Command) {
	for _, original := range commands {
		cmd := *original
		cmd.Signals = true // install no handler in the test
		cmd.Subs = withoutActions(original.Subs)
		if original.Setup != nil {
			cmd.Setup = func(c *cli.Env, fs *flag.FlagSet) cli.Action {
				original.Setup(c, fs)
				return func(context.Context, []string) error { return nil }
			}
		}
		list = append(list, &cmd)
	}
	return list
}
