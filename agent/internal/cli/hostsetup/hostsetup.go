// Package hostsetup has the flags and texts of the commands that set up a host: init, join and
// restore. Package setup does the work.
package hostsetup

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"runtime"
	"slices"

	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/cli/output"
	"github.com/gossip/gossip/agent/internal/setup"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/x/invitation"
	"github.com/gossip/gossip/agent/x/suggest"
)

// Help describes what init and join have in common.
const Help = `The command writes the settings, the invitation and the keyring, starts the systemd service, and
returns when the agent is ready. Local users outside the group gossip can then only read members,
services, releases and the names of keys. Running it again changes nothing. Without systemd or root,
add -no-start, and run 'gossip agent -config-dir DIR'.

On Windows and macOS, add -service, as an administrator. The command then also installs this program
and its service. Other local users have the same limits.`

// Flags defines the options of a command that sets up this host.
func Flags(c *cli.Env, fs *flag.FlagSet) *setup.Options {
	o := &setup.Options{Note: func(text string) { fmt.Fprintln(c.Stderr, output.OneLine(errors.New(text))) }}
	fs.StringVar(&o.ConfigDir, "config-dir", "",
		"`DIR`: directory for the settings and the invitation (default /etc/gossip/agent.d)")
	fs.StringVar(&o.DataDir, "data-dir", "",
		"`DIR`: data directory of the agent (default: data_dir in the settings, else the agent's default)")
	fs.StringVar(&o.Node, "node", "", "`NAME`: name of this member (default: the host name)")
	fs.StringVar(&o.Bind, "bind", "", "`ADDRESS`: address on which the agent listens for other members (default: all)")
	fs.StringVar(&o.Advertise, "advertise", "", "`ADDRESS`: address at which other members reach this host, if it has several")
	fs.Var((*cli.StringList)(&o.Seeds), "seed", "`SEED`: seed for the invitation, in any form of retry_join; may be repeated")
	fs.BoolVar(&o.DNS, "dns", false, "let systemd-resolved forward the zone to the agent, and test that")
	fs.BoolVar(&o.Move, "move", false, "if this host belongs to another cluster, leave that and keep a copy of its entries")
	fs.BoolVar(&o.Service, "service", false, "on Windows and macOS, install the agent as a service; on Linux, it is one by default")
	fs.BoolVar(&o.NoStart, "no-start", false, "only write the files")
	fs.BoolVar(&o.NoWait, "no-wait", false, "start the agent, but wait neither for a seed nor until it is ready")
	fs.DurationVar(&o.Timeout, "timeout", setup.DefaultTimeout,
		"`TIME`: maximum wait for a seed, and then for the agent (default 1m)")
	return o
}

// Complete checks the options, and adds the token for the agent.
func Complete(o *setup.Options, rpc *cli.RPCOptions) error {
	if o.Timeout <= 0 {
		return cli.Usagef("-timeout must be positive; to return at once, use -no-wait")
	}
	if o.Service && o.NoStart {
		return cli.Usagef("-service starts the agent, so it does not work with -no-start")
	}
	values := append([]string{o.ConfigDir, o.DataDir, o.Node, o.Bind, o.Advertise}, o.Seeds...)
	if slices.ContainsFunc(values, invitation.Is) {
		return cli.Usagef("an option has an invitation as its value")
	}
	cfg, err := rpc.GivenConfig()
	o.Token = cfg.AuthKey
	return err
}

// PrintFounded reports that this host has founded a cluster, with the command for other hosts. That
// command has the secret invitation, so it is left out if the output goes to systemd's journal.
func PrintFounded(c *cli.Env, form cli.Format, result setup.Result, opts setup.Options) error {
	value := JSON(result)
	name := output.Clean(result.Invitation.Cluster)
	text := fmt.Sprintf("The cluster %s runs on this host. ", name)
	if opts.NoStart {
		text = StartHint(result, "the cluster "+name)
	} else if opts.NoWait {
		text = fmt.Sprintf("The cluster %s starts on this host. ", name)
	}
	if writesToJournal(c) {
		return c.Print(form, value, text+"'"+
			c.User().Command("gossip invite")+"' prints the invitation for other hosts.\n")
	}

	secret, err := result.Invitation.Encode()
	if err != nil {
		return err
	}
	value["invitation"] = secret

	hint := cli.HintsFor(runtime.GOOS)
	join := hint.Join
	if opts.NoStart {
		join = hint.JoinAfterNoStart
	}
	if opts.DNS {
		join += " -dns"
	}
	// sudo logs its arguments, but not its input. The invitation stays last, where scripts look for it.
	return c.Print(form, value, text+"On every other host, run:\n\n    "+join+hint.Input+secret+"\n\n")
}

// writesToJournal reports whether systemd logs standard output. JOURNAL_STREAM alone does not prove
// that, because terminals can inherit it.
func writesToJournal(c *cli.Env) bool {
	out, ok := c.Stdout.(*os.File)
	if !ok || c.Getenv("JOURNAL_STREAM") == "" {
		return false
	}
	info, err := out.Stat()
	return err == nil && info.Mode()&fs.ModeSocket != 0
}

// JSON returns the fields that all commands print after a setup.
func JSON(result setup.Result) map[string]any {
	return map[string]any{"cluster": result.Invitation.Cluster, "changed": result.Changed, "members": result.Members}
}

// StartHint tells how to start the agent after -no-start.
func StartHint(result setup.Result, cluster string) string {
	return fmt.Sprintf("This host is set up for %s. Start its agent:\n\n    %s\n\n",
		cluster, suggest.Command("gossip agent -config-dir", phrase.Argument(result.ConfigDir, "DIR")))
}
