package storecmd

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"time"

	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/cli/hostsetup"
	"github.com/gossip/gossip/agent/internal/entries/backup"
	"github.com/gossip/gossip/agent/internal/entries/restore"
	"github.com/gossip/gossip/agent/internal/setup"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/x/invitation"
	"github.com/gossip/gossip/agent/x/suggest"
)

// hostFlags defines the options of init that apply to a rebuild.
func (r *restoreRun) hostFlags(fs *flag.FlagSet) {
	all := flag.NewFlagSet("", flag.ContinueOnError)
	r.host = hostsetup.Flags(r.Env, all)
	all.VisitAll(func(f *flag.Flag) {
		if f.Name != "move" && f.Name != "no-wait" {
			fs.Var(f.Value, f.Name, f.Usage)
		}
	})
}

// start finds the agent, and restores through it. If this host has never had an agent, start sets
// the host up and rebuilds the cluster. An agent that is merely stopped is an error, because a new
// setup would create a second cluster.
func (r *restoreRun) start(ctx context.Context, rpc *cli.RPCOptions) error {
	cfg, err := rpc.GivenConfig()
	if err != nil {
		return err
	}
	restoreThrough := func(cfg client.Config) error {
		return cli.WithAgent(ctx, r.Env.WithLocalToken(cfg), func(cl *client.Client) error { return r.run(ctx, cl) })
	}

	// Use the agent at the address that the user has given, or an agent that listens at the default
	// address. With -config-dir or -data-dir, look at those directories first.
	addrGiven := rpc.NamedAddr() != ""
	dirsGiven := r.host.ConfigDir != "" || r.host.DataDir != ""
	if !dirsGiven && (addrGiven || agentListens(ctx, cfg)) {
		return restoreThrough(cfg)
	}

	// The files of this host show whether it has an agent, and how to reach it.
	hasAgent, agent, err := setup.Occupied(ctx, *r.host)
	switch {
	case err != nil:
		return cli.Failed(nothingRestored, fmt.Errorf("no agent answers, and this host cannot be examined: %w", err))
	case !hasAgent:
		return r.rebuild(ctx)
	case !addrGiven:
		cfg.Addr = agent.Addr
		cfg.AuthKey = cmp.Or(cfg.AuthKey, agent.AuthKey)
	}

	if !agentListens(ctx, cfg) {
		return cli.Failed(nothingRestored, fmt.Errorf("this host has an agent, but it does not answer at %s; "+
			"start it, and run the command again", cfg.Addr))
	}
	return restoreThrough(cfg)
}

// agentListens reports whether an agent listens, even if it refuses the token.
func agentListens(ctx context.Context, cfg client.Config) bool {
	cl, err := client.Dial(ctx, client.Config{Addr: cfg.Addr, TLS: cfg.TLS})
	if err == nil {
		_ = cl.Close()
	}
	return err == nil || errors.Is(err, client.ErrAuth)
}

// errOnlyChecked stops a rebuild with -check before it changes the host.
var errOnlyChecked = errors.New("only checked")

// rebuild sets this host up with the cluster name, keys and store ID of the backup. It then restores
// the backup through the new agent.
func (r *restoreRun) rebuild(ctx context.Context) error {
	f := r.File
	opts := *r.host
	if err := hostsetup.Complete(&opts, &cli.RPCOptions{Env: r.Env}); err != nil {
		return err
	}
	opts.Token = "" // the new agent knows no token of the cluster yet

	switch {
	case opts.DNS && opts.NoStart:
		return cli.Usagef("-dns needs a running agent, so it does not work with -no-start")
	case r.OtherCluster:
		return cli.Failed(nothingRestored, errors.New("-other-cluster needs a cluster, and this host has no agent; "+
			"run '"+suggest.Command("gossip init NAME")+"' first"))
	case len(f.Keys) == 0:
		return cli.Failed(nothingRestored, errors.New("no agent runs on this host, "+
			"and only an encrypted cluster can be set up from its backup; "+
			"start the new agents with their former settings, and run the command again"))
	case !r.Selection.All():
		return cli.Failed(nothingRestored, restore.ErrPartialFounding)
	}

	// Set the host up. Rebuild first calls the function, which asks the user, or ends a -check.
	lost := setup.Lost{
		Invitation: invitation.Invitation{Cluster: f.Cluster, Key: f.Keys[0], Store: f.Store, Seeds: f.Seeds},
		MoreKeys:   f.Keys[1:],
		Force:      r.Force,
	}
	opts.NoStart = opts.NoStart || r.Check
	result, err := setup.Rebuild(ctx, lost, opts, func() error {
		const text = "This host has no agent. It will rebuild %s from the backup.\n%s"
		if err := r.Printf(text, backup.Name(f.Cluster), foundingRisk); err != nil {
			return err
		}
		if r.Check {
			return errOnlyChecked
		}
		return r.agree(ctx)
	})
	switch {
	case errors.Is(err, errOnlyChecked):
		return nil
	case err != nil:
		return cli.Failed(nothingRestored, err)
	case opts.NoStart:
		return r.Printf("%sThen restore the entries, and bootstrap the cluster:\n\n    %s\n\n",
			hostsetup.StartHint(result, backup.Name(f.Cluster)),
			r.User().Command("gossip restore -found -config-dir",
				phrase.Argument(result.ConfigDir, "DIR"), phrase.Argument(r.input, "FILE")))
	}

	// Wait for the new agent. If it does not come up, the connection below reports that.
	deadline := time.Now().Add(opts.Timeout)
	for !agentListens(ctx, result.Agent) && time.Now().Before(deadline) {
		if err := life.Sleep(ctx, 50*time.Millisecond); err != nil {
			break
		}
	}

	// The user has agreed to found the cluster, so the restore does not ask again.
	r.yes = true
	r.Found = true
	r.rebuilt = true
	err = cli.WithAgent(ctx, result.Agent, func(cl *client.Client) error { return r.run(ctx, cl) })
	switch {
	case errors.Is(err, restore.ErrClusterRuns):
		return fmt.Errorf("%w; to remove this host, run '%s'", err, r.User().Command("gossip leave"))
	case err != nil:
		return fmt.Errorf("%w. This host is set up; to continue, run '%s'",
			err, r.User().Command("gossip restore -found FILE"))
	}

	if opts.DNS {
		if _, err := setup.Run(ctx, result.Invitation, opts); err != nil {
			return cli.Failed("The cluster is restored, but DNS is not set up", err)
		}
	}
	return hostsetup.PrintFounded(r.Env, cli.FormatText, result, opts)
}
