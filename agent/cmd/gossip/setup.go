package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"runtime"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/setup"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/invitation"
	"github.com/gossip/gossip/agent/textfile"
)

// setupHelp describes what init and join have in common.
const setupHelp = `The command writes the settings, the invitation and the keyring, starts the systemd service, and
returns when the agent is ready. Local users outside the group gossip can then only read. Running it
again changes nothing. Without systemd or root, add -no-start, and run 'gossip agent -config-dir DIR'.`

// setupFlags defines the options of a command that sets up this host.
func (c *cli) setupFlags(fs *flag.FlagSet) *setup.Options {
	o := &setup.Options{Note: func(text string) { fmt.Fprintln(c.stderr, oneLine(errors.New(text))) }}
	fs.StringVar(&o.ConfigDir, "config-dir", "",
		"`DIR`: directory for the settings and the invitation (default /etc/gossip/agent.d)")
	fs.StringVar(&o.DataDir, "data-dir", "",
		"`DIR`: data directory of the agent (default: that of the settings, or of the agent)")
	fs.StringVar(&o.Node, "node", "", "`NAME`: name of this member (default: the host name)")
	fs.StringVar(&o.Bind, "bind", "", "`ADDRESS`: address on which the agent listens for other members (default: all)")
	fs.StringVar(&o.Advertise, "advertise", "", "`ADDRESS`: address at which other members reach this host, if it has several")
	fs.Var((*stringList)(&o.Seeds), "seed", "`SEED`: seed for the invitation, in any form of retry_join; may be repeated")
	fs.BoolVar(&o.DNS, "dns", false, "let systemd-resolved forward the zone to the agent, and test that")
	fs.BoolVar(&o.Move, "move", false, "if this host belongs to another cluster, leave that and keep a copy of its entries")
	fs.BoolVar(&o.NoStart, "no-start", false, "only write the files")
	fs.BoolVar(&o.NoWait, "no-wait", false, "start the agent, but wait neither for a seed nor until it is ready")
	fs.DurationVar(&o.Timeout, "timeout", setup.DefaultTimeout,
		"`TIME`: maximum wait for a seed, and then for the agent (default 1m)")
	return o
}

// completeSetup checks the options, and adds the token for the agent.
func completeSetup(o *setup.Options, rpc *rpcOptions) error {
	if o.Timeout <= 0 {
		return usagef("-timeout must be positive; to return at once, use -no-wait")
	}
	values := append([]string{o.ConfigDir, o.DataDir, o.Node, o.Bind, o.Advertise}, o.Seeds...)
	if slices.ContainsFunc(values, invitation.Is) {
		return usagef("an option has an invitation as its value")
	}
	cfg, err := rpc.config()
	o.Token = cfg.AuthKey
	return err
}

func initCommand() *command {
	return &command{
		name:     "init",
		args:     "[options] NAME",
		synopsis: "Found an encrypted cluster on this host",
		help: `Found a cluster with this name and a new key, and print the command with which other hosts join it.
That command contains the key, so keep it secret. Run init on one host only.

` + setupHelp,
		setup: func(c *cli, fs *flag.FlagSet) action {
			opts := c.setupFlags(fs)
			form := formatFlag(fs)
			return func(ctx context.Context, args []string) error {
				switch {
				case invitation.Is(strings.Join(args, "")):
					return usagef("that is an invitation; use it with 'gossip join'")
				case len(args) != 1 || strings.TrimSpace(args[0]) == "":
					return usagef("give the cluster one name, such as prod")
				}
				if err := completeSetup(opts, &rpcOptions{cli: c}); err != nil {
					return err
				}

				result, err := setup.Init(ctx, args[0], *opts)
				if err != nil {
					return failed("Error founding the cluster", err)
				}
				return c.printFounded(*form, result, *opts)
			}
		},
	}
}

// printFounded reports that this host has founded a cluster, with the command for other hosts. That
// command has the secret invitation, so it is left out if the output goes to systemd's journal.
func (c *cli) printFounded(form format, result setup.Result, opts setup.Options) error {
	value := setupJSON(result)
	name := clean(result.Invitation.Cluster)
	text := fmt.Sprintf("The cluster %s runs on this host. ", name)
	if opts.NoStart {
		text = startHint(result, "the cluster "+name)
	} else if opts.NoWait {
		text = fmt.Sprintf("The cluster %s starts on this host. ", name)
	}
	if c.writesToJournal() {
		return c.print(form, value, text+"'gossip invite' prints the invitation for other hosts.\n")
	}

	secret, err := result.Invitation.Encode()
	if err != nil {
		return err
	}
	value["invitation"] = secret

	hint := hintsFor(runtime.GOOS)
	join := hint.join
	if opts.DNS {
		join += " -dns"
	}
	// sudo logs its arguments, but not its input. The invitation stays last, where scripts look for it.
	return c.print(form, value, text+"On every other host, run:\n\n    "+join+hint.input+secret+"\n\n")
}

// writesToJournal reports whether systemd logs standard output. JOURNAL_STREAM alone does not prove
// that, because terminals can inherit it.
func (c *cli) writesToJournal() bool {
	out, ok := c.stdout.(*os.File)
	if !ok || c.getenv("JOURNAL_STREAM") == "" {
		return false
	}
	info, err := out.Stat()
	return err == nil && info.Mode()&fs.ModeSocket != 0
}

func setupJSON(result setup.Result) map[string]any {
	return map[string]any{"cluster": result.Invitation.Cluster, "changed": result.Changed, "members": result.Members}
}

func startHint(result setup.Result, cluster string) string {
	return fmt.Sprintf("This host is set up for %s. Start its agent:\n\n    gossip agent -config-dir %s\n\n",
		cluster, phrase.Argument(result.ConfigDir, "DIR"))
}

// namesInvitation reports whether the arguments of join give an invitation instead of addresses.
func namesInvitation(args []string) bool {
	return slices.ContainsFunc(args, func(arg string) bool {
		return arg == "-" || strings.HasPrefix(arg, "@") || invitation.Is(arg)
	})
}

// readInvitation parses the invitation in the arguments, in @FILE, or for - on standard input. It
// joins several arguments, because a terminal may have broken the line.
func (c *cli) readInvitation(args []string) (invitation.Invitation, error) {
	text := strings.Join(args, "")
	switch {
	case len(args) > 1:
		inv, err := invitation.Parse(text)
		if err != nil {
			return inv, errors.New("give one whole invitation, and no further argument")
		}
		return inv, nil
	case strings.HasPrefix(text, "@") && invitation.Is(text[1:]):
		return invitation.Invitation{}, errors.New("@ is for the name of a file; give the invitation without it")
	case text == "-" || strings.HasPrefix(text, "@"):
		in, err := c.openInput(text)
		if err != nil {
			return invitation.Invitation{}, err
		}
		defer func() { _ = in.Close() }()
		data, err := textfile.Read(in, textfile.MaxSize)
		if err != nil {
			return invitation.Invitation{}, fmt.Errorf("cannot read %s: %w", inputName(text), err)
		}
		text = string(data)
	}
	return invitation.Parse(text)
}

// joinInvited runs "gossip join INVITATION": it sets this host up as a member, and prints the
// result.
func (r request) joinInvited(ctx context.Context, args []string, opts *setup.Options) error {
	const fault = "Error joining the cluster"
	if err := completeSetup(opts, r.rpcOptions); err != nil {
		return err
	}
	inv, err := r.cli.readInvitation(args)
	if err != nil {
		return failed(fault, err)
	}

	opts.NeedPeer = true
	result, err := setup.Run(ctx, inv, *opts)
	if err != nil {
		return failed(fault, err)
	}

	name := clean(inv.Cluster)
	if name == "" {
		name = "the cluster"
	}
	text := fmt.Sprintf("Joined %s: %s.\n", name, counted(result.Members, "member"))
	if opts.NoStart {
		text = startHint(result, name)
	} else if opts.NoWait {
		text = fmt.Sprintf("The agent runs, and joins %s when a seed answers.\n", name)
	}
	return r.cli.print(*r.format, setupJSON(result), text)
}

func inviteCommand() *command {
	return &command{
		name:     "invite",
		args:     onlyOptions,
		advice:   ": give each seed its own -seed",
		synopsis: "Print an invitation for new hosts",
		help: `Print an invitation to the cluster of this agent, with its present key and seeds. This works in every
encrypted cluster. On the new host, give it to 'gossip join -' on standard input.

An invitation is as secret as the key. It stays valid until its key is removed from the cluster.

With -new, make the invitation of a new cluster instead, without an agent, as for containers. Start the
agents with it, and run 'gossip cluster found' on one of them. Each run makes another key.`,
		setup: func(c *cli, fs *flag.FlagSet) action {
			r := c.requestFlags(fs)
			var seeds stringList
			fs.Var(&seeds, "seed",
				"`SEED`: seed for the invitation, in any form of retry_join; may be repeated (default: the agent chooses)")
			// name is nil without -new. An empty name must not print the invitation of a running
			// cluster.
			var name *string
			fs.Func("new", "`NAME`: make the invitation of a new cluster with this name; requires -seed", func(text string) error {
				name = &text
				return nil
			})

			return func(ctx context.Context, _ []string) error {
				if name != nil {
					return r.inviteNew(*name, seeds)
				}
				return r.run(ctx, "Error inviting", func(cl *client.Client) (any, string, error) {
					resp, err := cl.Invite(ctx, api.InviteRequest{Seeds: seeds})
					return resp, resp.Invitation + "\n", err
				})
			}
		},
	}
}

// inviteNew runs "gossip invite -new": it prints the invitation of a new cluster, and needs no
// agent.
func (r request) inviteNew(name string, seeds []string) error {
	switch {
	case slices.ContainsFunc(append([]string{name}, seeds...), invitation.Is):
		return usagef("an option has an invitation as its value")
	case strings.TrimSpace(name) == "":
		return usagef("give the cluster a name, such as -new prod")
	case len(seeds) == 0:
		return usagef("-new requires -seed, so that the agents can find each other")
	}
	for _, seed := range seeds {
		if _, err := config.ParseSeed(seed, config.DefaultBindPort); err != nil {
			return usagef("-seed: %v", err)
		}
	}

	inv, err := invitation.New(name, seeds)
	if err != nil {
		return usagef("%v", err)
	}
	text, err := inv.Encode()
	if err != nil {
		return err
	}
	return r.cli.print(*r.format, api.InviteResponse{Invitation: text, Cluster: name, Seeds: seeds}, text+"\n")
}
