package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/cli/output"
)

// Token returns the command 'gossip token'.
// It is tested in agent/cmd/gossip/testdata/token_cluster.txtar.
func Token() *cli.Command {
	return &cli.Command{
		Name:     "token",
		Args:     "<command>",
		Synopsis: "Manage the tokens of HTTP and RPC clients",
		Help: `Manage the tokens of HTTP and RPC clients. The cluster stores their hashes, and all agents with
cluster_tokens = true accept them. These commands need the level operate.

With -tokens-file, they change that file instead, and need no agent.`,
		Subs: []*cli.Command{tokenListCommand(), tokenNewCommand(), tokenRemoveCommand()},
	}
}

func tokenListCommand() *cli.Command {
	return &cli.Command{
		Name:     "token ls",
		Args:     cli.OnlyOptions,
		Synopsis: "List tokens with their levels and limits",
		Help: `List the tokens of the cluster, and those in the tokens_file of the agent, with their levels, expiry
and scope. On a terminal and in JSON, also show when a token of the cluster was created, and on which
member.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			o := tokenFlags(c, fs)
			return func(ctx context.Context, _ []string) error {
				inFile := func(file string) (any, string, error) {
					tokens, err := access.ReadFile(file)
					return api.TokenListResponse{
						Cluster: []api.Token{},
						File:    access.Describe(tokens),
					}, fileTokensText(c, tokens), err
				}
				inCluster := func(cl *client.Client) (any, string, error) {
					resp, err := cl.TokenList(ctx)
					c.WarnAbout(resp.Warnings)
					rows := slices.Concat(tokenRows(c, resp.Cluster, "cluster"), tokenRows(c, resp.File, "file"))
					return resp, tokenTable(c, rows, "NAME", "LEVEL", "SOURCE", "CREATED", "CREATED BY", "EXPIRES", "SCOPE"), err
				}
				return o.run(ctx, "Error listing tokens", inFile, inCluster)
			}
		},
	}
}

func tokenRows(c *cli.Env, tokens []api.Token, source string) (rows [][]string) {
	for _, described := range tokens {
		t, _ := access.Described(described) // a level of a later version is shown as text
		row := []string{output.Clean(t.Name), output.Clean(described.Level), source}
		switch {
		case !c.Terminal:
			// Scripts count the columns, so they do not get those about the creation.
		case described.Created.IsZero():
			row = append(row, "-", "-")
		default:
			row = append(row, described.Created.UTC().Format(time.RFC3339), output.Clean(described.CreatedBy))
		}
		rows = append(rows, append(row, expiryText(t), cmp.Or(t.Scope.String(), "all")))
	}
	return rows
}

// fileTokensText has columns for limits only if a token has one.
func fileTokensText(c *cli.Env, tokens []access.Token) string {
	limited := slices.ContainsFunc(tokens, func(t access.Token) bool { return t.Scope != nil || !t.Expires.IsZero() })
	var rows [][]string
	for _, t := range tokens {
		row := []string{t.Name, t.Level.String()}
		if limited {
			row = append(row, expiryText(t), cmp.Or(t.Scope.String(), "all"))
		}
		rows = append(rows, row)
	}
	return tokenTable(c, rows, "NAME", "LEVEL", "EXPIRES", "SCOPE")
}

func tokenTable(c *cli.Env, rows [][]string, header ...string) string {
	if len(rows) == 0 {
		return ""
	}
	return c.Table(rows, header...) + "\n"
}

func expiryText(t access.Token) string {
	switch {
	case t.Expires.IsZero():
		return "never"
	case t.Expired(time.Now()):
		return "expired"
	default:
		return t.Expires.UTC().Format(time.RFC3339)
	}
}

// parseExpiry reads a duration from now, a date in UTC, or a time of RFC 3339.
func parseExpiry(text string, now time.Time) (time.Time, error) {
	at, err := time.Parse(time.RFC3339, text)
	if err != nil {
		at, err = time.Parse(time.DateOnly, text)
	}
	if d, durationErr := time.ParseDuration(text); durationErr == nil {
		at = now.Add(d)
		err = nil
	}
	if err != nil {
		return at, errors.New("use a duration such as 720h, a date such as 2030-01-31, or a time such as 2030-01-31T12:00:00Z")
	}

	at = at.Truncate(time.Second)
	if !at.After(now) {
		return at, errors.New("that time is not in the future")
	}
	return at, nil
}

func tokenNewCommand() *cli.Command {
	return &cli.Command{
		Name:     "token new",
		Args:     "[options] NAME",
		Synopsis: "Create a token and print it",
		Help: `Create a token and print it. It cannot be shown again: save it now. NAME is a label for the client
that will use the token. If a live member has not confirmed the token, or no member accepts it, the
command prints it, too, and exits with 1.

Levels:

    read      see members, services and entries
    write     also register services, and change entries and tags
    operate   also send events and queries, join, leave, reload, change keys, and read the log

With -key, -key-prefix, -service or -event, the token has its level only for these names, and can
list the members.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			o := tokenFlags(c, fs)
			levelName := fs.String("level", access.Read.String(), "`LEVEL`: access of the client: read, write or operate (default read)")

			var token access.Token
			var scope access.Scope
			limit := func(flag string, list *[]string, usage string) {
				fs.Func(flag, usage+"; may be repeated", func(name string) error {
					*list = append(*list, name)
					token.Scope = &scope // without any of these flags, the token has no scope
					return scope.Validate()
				})
			}
			limit("key", &scope.ExactKeys, "`KEY`: allow exactly this key")
			limit("key-prefix", &scope.Keys, "`PREFIX`: allow the keys that begin with PREFIX, or all with '*'")
			limit("service", &scope.Services, "`NAME`: allow this service, or with 'NAME*' all that begin with NAME")
			limit("event", &scope.Events, "`NAME`: allow this event or query, or with 'NAME*' all that begin with NAME")
			fs.Func("expires", "`TIME`: end of validity, such as 720h or 2030-01-31 (default never)", func(text string) (err error) {
				token.Expires, err = parseExpiry(text, time.Now())
				return err
			})

			return func(ctx context.Context, args []string) error {
				level, err := access.ParseLevel(*levelName)
				switch {
				case len(args) != 1:
					return cli.Usagef("name the token")
				case err != nil || level == access.None:
					return cli.Usagef("-level is %q, but must be read, write or operate", *levelName)
				}
				token.Name = args[0]
				token.Level = level

				inFile := func(file string) (any, string, error) {
					secret, err := access.AddToken(file, token)
					return api.TokenResponse{Secret: secret}, secret + "\n", err
				}
				inCluster := func(cl *client.Client) (any, string, error) {
					resp, err := cl.TokenNew(ctx, token.Describe())
					incompleteErr := reportToken(c, resp, "The token is stored, but may not work everywhere")
					if err == nil {
						err = incompleteErr
					}
					return resp, resp.Secret + "\n", err
				}
				return o.run(ctx, "Error creating the token", inFile, inCluster)
			}
		},
	}
}

func tokenRemoveCommand() *cli.Command {
	return &cli.Command{
		Name:     "token rm",
		Args:     "[options] NAME",
		Synopsis: "Revoke a token",
		Help: `Revoke a token. Agents reject it within a second, and close its connections. If a live member has not
confirmed that, the exit code is 1. Run the command again to repeat the check.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			o := tokenFlags(c, fs)
			return func(ctx context.Context, args []string) error {
				if len(args) != 1 {
					return cli.Usagef("name the token")
				}

				inFile := func(file string) (any, string, error) {
					return api.TokenResponse{}, "", access.Remove(file, args[0])
				}
				inCluster := func(cl *client.Client) (any, string, error) {
					resp, err := cl.TokenRemove(ctx, api.TokenRemoveRequest{Name: args[0]})
					incompleteErr := reportToken(c, resp, "The revocation is stored, but the token may still work")
					if err == nil {
						err = incompleteErr
					}
					if err != nil {
						return resp, "", err
					}
					return resp, output.Clean(args[0]) + " is revoked on all live members\n", nil
				}
				return o.run(ctx, "Error revoking the token", inFile, inCluster)
			}
		},
	}
}

// reportToken prints the warnings of a change. It returns ErrSilent if the change is incomplete.
func reportToken(c *cli.Env, resp api.TokenResponse, incomplete string) error {
	c.WarnAbout(resp.Warnings)
	if resp.Incomplete == "" {
		return nil
	}
	c.Reportf("%s: %s\n", incomplete, output.Clean(resp.Incomplete))
	return cli.ErrSilent
}

// tokenOptions say whether a command uses a file or an agent.
type tokenOptions struct {
	cli.Request
	file *string // nil without the flag
}

func tokenFlags(c *cli.Env, fs *flag.FlagSet) *tokenOptions {
	o := &tokenOptions{Request: c.RequestFlags(fs)}
	fs.Func("tokens-file", "`FILE`: use this file instead of the cluster (default $GOSSIP_TOKENS_FILE)", func(path string) error {
		o.file = &path
		return nil
	})
	return o
}

// run calls inFile if -tokens-file or GOSSIP_TOKENS_FILE names a file, and otherwise inCluster with
// a connection to the agent. It prints the result. -rpc-addr overrides the variable.
func (o *tokenOptions) run(
	ctx context.Context, fault string,
	inFile func(path string) (any, string, error),
	inCluster func(*client.Client) (any, string, error),
) error {
	hasFileFlag := o.file != nil
	hasAddrFlag := o.Addr != ""
	if hasFileFlag && hasAddrFlag {
		return cli.Usagef("-tokens-file is a file on this host; use it without -rpc-addr")
	}

	path := o.Env.Getenv("GOSSIP_TOKENS_FILE")
	if hasFileFlag {
		path = cmp.Or(*o.file, path)
		if path == "" { // an empty variable of a script must not change the cluster
			return cli.Usagef("name the file with -tokens-file")
		}
	}
	if path == "" || hasAddrFlag {
		return o.Request.Run(ctx, fault, inCluster)
	}

	value, text, err := inFile(path)
	if err != nil {
		return err
	}
	return o.Env.Print(*o.Format, value, text)
}
