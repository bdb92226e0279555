package clustercmd

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/cli/output"
)

// Cluster returns the command 'gossip cluster'.
func Cluster() *cli.Command {
	return &cli.Command{
		Name:     "cluster",
		Args:     "<command> [options]",
		Synopsis: "Bootstrap a cluster, or resolve a conflict between two stores",
		Help: `Agents exchange entries only if their stores have the same ID. If a host has another store than its
cluster, 'gossip doctor' shows both, and adopt or merge resolves the conflict.`,
		Subs: []*cli.Command{clusterAdoptCommand(), clusterFoundCommand(), clusterMergeCommand()},
	}
}

func clusterFlags(fs *flag.FlagSet) *api.ClusterRequest {
	var req api.ClusterRequest
	fs.StringVar(&req.Node, "node", "", "`NAME`: a member with the other store (default: a seed, or else any member)")
	fs.BoolVar(&req.Check, "check", false, "show what would happen, and change nothing")
	return &req
}

func clusterAdoptCommand() *cli.Command {
	return &cli.Command{
		Name:     "cluster adopt",
		Args:     cli.OnlyOptions,
		Synopsis: "Export this agent's entries, and replace them with the cluster's",
		Help: `Export the entries of this agent to a file in its data directory, and replace them by the other store.
Entry handlers on this host run for the differences. Nothing changes on other hosts. 'gossip kv
import' reads the file.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			r := c.RequestFlags(fs)
			req := clusterFlags(fs)
			return func(ctx context.Context, _ []string) error {
				return r.Run(ctx, "Error adopting the store", func(cl *client.Client) (any, string, error) {
					resp, err := cl.ClusterAdopt(ctx, *req)
					if req.Check {
						const plan = "This agent would put its entries into a file, and take the other store.\n"
						return resp, storesText(resp.Own, resp.Other) + plan, err
					}
					return resp, output.Clean(resp.String()) + "\n", err
				})
			}
		},
	}
}

func clusterFoundCommand() *cli.Command {
	return &cli.Command{
		Name:     "cluster found",
		Args:     cli.OnlyOptions,
		Synopsis: "Bootstrap the cluster on an invited agent that waits for it",
		Help: `An agent with an invitation is not ready until it has reached a member with the entries of the cluster.
If there is none, because the cluster is new or all its hosts are lost, run this command on one
host. All agents that reach it become ready. If the cluster exists, nothing changes.
On the cluster's last host, -force also stops waiting for seeds and members that are gone.

Do not put it into a boot script: a host that is only isolated would give empty answers. If you have
a backup, use 'gossip restore' instead.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			r := c.RequestFlags(fs)
			force := fs.Bool("force", false, "bootstrap even if no seed accepts this agent, or known members do not answer")
			return func(ctx context.Context, _ []string) error {
				return r.Run(ctx, "Error bootstrapping the cluster", func(cl *client.Client) (any, string, error) {
					resp, err := cl.ClusterFound(ctx, api.ClusterFoundRequest{Force: *force})
					if resp.Founded {
						return resp, "Founded the cluster. This agent is ready.\n", err
					}
					return resp, "The cluster exists already. This agent is ready.\n", err
				})
			}
		},
	}
}

func clusterMergeCommand() *cli.Command {
	return &cli.Command{
		Name:     "cluster merge",
		Args:     cli.OnlyOptions,
		Synopsis: "Make one store of the entries of this agent and those of the cluster",
		Help: `Show which keys would change, ask, and then merge both stores on all hosts that have one of them. The
newer write or deletion of each key wins, and entry handlers run. A merge cannot be undone: save
both sides with 'gossip kv export -stale' first.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			r := c.RequestFlags(fs)
			req := clusterFlags(fs)
			fs.BoolVar(&req.Force, "force", false,
				"merge even if a store is frozen or has an unfinished rollout, or a protected key would change")
			yes := fs.Bool("yes", false, "merge without asking")
			return func(ctx context.Context, _ []string) error {
				return r.Run(ctx, "Error merging the stores", func(cl *client.Client) (any, string, error) {
					return mergeStores(ctx, c, cl, *req, *yes)
				})
			}
		},
	}
}

// mergeStores merges two stores, and returns the response and its text. Unless yes is set or the
// request is only a check, it first shows the changes and asks the user.
func mergeStores(ctx context.Context, c *cli.Env, cl *client.Client, req api.ClusterRequest, yes bool) (any, string, error) {
	if yes || req.Check {
		resp, err := cl.ClusterMerge(ctx, req)
		if req.Check {
			return resp, mergeText(resp), err
		}
		return resp, mergeText(resp) + output.Clean(resp.String()) + "\n", err
	}

	plan, err := cl.ClusterMerge(ctx, api.ClusterRequest{Node: req.Node, Check: true})
	if err != nil {
		return nil, "", err
	}
	if !c.Confirm(ctx, mergeText(plan)+"Merge? [y/N] ") {
		return nil, "", errors.New("nothing was merged; answer y, or use -yes")
	}

	// Name the store of the plan, so that only the store that the user has seen is merged.
	resp, err := cl.ClusterMerge(ctx, api.ClusterRequest{
		Node:  plan.Other.Member,
		Store: plan.Other.ID,
		Force: req.Force,
	})
	return resp, output.Clean(resp.String()) + "\n", err
}

func storesText(own, other api.Store) string {
	return fmt.Sprintf("This agent has the store %s.\n%s has the store %s.\n",
		output.Clean(own.String()), output.Clean(other.Member), output.Clean(other.String()))
}

// mergeText lists both stores, the keys that a merge changes in each, and the warnings.
func mergeText(r api.ClusterMergeResponse) string {
	var text strings.Builder
	text.WriteString(storesText(r.Own, r.Other))

	writeChanges := func(store string, changes []api.KeyChange) {
		fmt.Fprintf(&text, "Keys that change in %s: %d\n", store, len(changes))
		for _, change := range changes {
			fmt.Fprintf(&text, "  %-8s  %s\n", output.Clean(change.Change), output.Clean(change.Key))
		}
	}
	writeChanges("the store of "+output.Clean(r.Other.Member), r.There)
	writeChanges("the store of this agent", r.Here)
	for _, warning := range r.Warnings {
		fmt.Fprintf(&text, "Warning: %s.\n", output.Clean(warning))
	}
	return text.String()
}
