package main

import (
	"cmp"
	"context"
	"flag"

	"github.com/gossip/gossip/agent/internal/access"
)

func tokenCommand() *command {
	return &command{
		name:     "token",
		args:     "<command>",
		synopsis: "Manage the tokens of HTTP and RPC clients",
		help: `Manage the tokens of HTTP and RPC clients, in the file of 'gossip agent -tokens-file'. The file
contains only hashes of the tokens. Copy it to every host. Agents notice changes within a second.`,
		subs: []*command{tokenListCommand(), tokenNewCommand(), tokenRemoveCommand()},
	}
}

func tokenListCommand() *command {
	return &command{
		name: "token ls", args: onlyOptions, synopsis: "List the names and levels of tokens", help: "List the names and levels of tokens.",
		setup: func(c *cli, fs *flag.FlagSet) action {
			path := tokensFile(c, fs)
			return func(context.Context, []string) error {
				file, err := path()
				if err != nil {
					return err
				}
				tokens, err := access.ReadFile(file)
				if err != nil {
					return err
				}
				var rows [][]string
				for _, t := range tokens {
					rows = append(rows, []string{t.Name, t.Level.String()})
				}
				text := c.table(rows, "NAME", "LEVEL")
				if c.terminal && text != "" {
					text += "\n"
				}
				return c.printf("%s", text)
			}
		},
	}
}

func tokenNewCommand() *command {
	return &command{
		name: "token new", args: "[options] NAME", synopsis: "Create a token and print it",
		help: `Create a token and print it. It cannot be shown again: save it now. NAME is a label for the client
that will use the token.

Levels:

    read      see members, services and entries
    write     also register services, and change entries and tags
    operate   also send events and queries, join, leave, reload, change keys, and read the log`,
		setup: func(c *cli, fs *flag.FlagSet) action {
			path := tokensFile(c, fs)
			name := fs.String("level", access.Read.String(), "`LEVEL`: access of the client: read, write or operate (default read)")
			return func(_ context.Context, args []string) error {
				level, err := access.ParseLevel(*name)
				switch {
				case len(args) != 1:
					return usagef("name the token")
				case err != nil || level == access.None:
					return usagef("-level is %q, but must be read, write or operate", *name)
				}
				file, err := path()
				if err != nil {
					return err
				}
				secret, err := access.Add(file, args[0], level)
				if err != nil {
					return err
				}
				return c.printf("%s\n", secret)
			}
		},
	}
}

func tokenRemoveCommand() *command {
	return &command{
		name: "token rm", args: "[options] NAME", synopsis: "Delete a token", help: "Delete a token. Agents reject it within a second.",
		setup: func(c *cli, fs *flag.FlagSet) action {
			path := tokensFile(c, fs)
			return func(_ context.Context, args []string) error {
				if len(args) != 1 {
					return usagef("name the token")
				}
				file, err := path()
				if err != nil {
					return err
				}
				return access.Remove(file, args[0])
			}
		},
	}
}

// tokensFile defines the flag for the file, and returns a function for its value.
func tokensFile(c *cli, fs *flag.FlagSet) func() (string, error) {
	path := fs.String("tokens-file", "", "`FILE`: file with the tokens (default $GOSSIP_TOKENS_FILE)")
	return func() (string, error) {
		file := cmp.Or(*path, c.getenv("GOSSIP_TOKENS_FILE"))
		if file == "" {
			return "", usagef("name the file with -tokens-file")
		}
		return file, nil
	}
}
