package storecmd

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/entries/backup"
	"github.com/gossip/gossip/agent/internal/entries/importer"
	"github.com/gossip/gossip/agent/internal/entries/restore"
	"github.com/gossip/gossip/agent/internal/setup"
	"github.com/gossip/gossip/agent/internal/system/phrase"
)

const nothingRestored = "Nothing was restored"

var restoreWords = planWords{
	verb:    "restore",
	nothing: nothingRestored,
	held:    "these keys differ, and are protected or have a running rollout",
	list:    ".entries[]",
}

// restoreRun is one run of 'gossip restore'.
type restoreRun struct {
	*cli.Env
	restore.Request
	input string         // path of the backup, or "-"
	host  *setup.Options // for a host that has never had an agent

	yes     bool // ask no question
	rebuilt bool // this run has set up the host
	wait    time.Duration
}

// Restore returns the command 'gossip restore'.
// It is tested in agent/cmd/gossip/testdata/backup_restore.txtar.
func Restore() *cli.Command {
	return &cli.Command{
		Name:     "restore",
		Args:     "[options] FILE|-",
		Synopsis: "Restore a backup into the cluster, or rebuild the cluster from it",
		Help: `Show what a file of 'gossip backup' would change and which handlers would run, ask, and then write the
differences. Equal entries stay as they are, so their handlers do not run. Keys, protections and
tokens that are not in the backup stay, and a running cluster keeps its gossip keys.

The exit code is 0 when the changes are saved and all live members have them. If the command is
interrupted, run it again. A token needs the level operate.

On a host that has never had an agent, set it up as 'gossip init' does, bootstrap the cluster with the
name, keys and store ID of the backup, and print the join command for the other hosts. If the new
hosts have an invitation already and wait, run the command with -found on one of them. A rebuild keeps
the versions of the backup and its deletions, so that an old host cannot bring deleted keys back.

To test a backup, run 'gossip init test' on a spare host, and then this command with -other-cluster.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			r := &restoreRun{Env: c}
			rpc := c.RPCFlags(fs)
			r.flags(fs)
			r.hostFlags(fs)

			return func(ctx context.Context, args []string) (err error) {
				if len(args) != 1 {
					return cli.Usagef("name one file")
				}
				r.input = args[0]
				if r.input == "-" && !r.yes && !r.Check {
					return cli.Usagef("standard input has the backup, so it cannot have the answer; add -check or -yes")
				}

				r.File, err = readBackup(c, r.input)
				if err != nil {
					return cli.Failed(nothingRestored, err)
				}
				if err := r.Selection.Check(r.File); err != nil {
					return cli.Failed(nothingRestored, err)
				}

				if err := c.Printf("%s", r.headline()); err != nil {
					return err
				}
				return r.start(ctx, rpc)
			}
		},
	}
}

// flags defines the options that apply to each restore.
func (r *restoreRun) flags(fs *flag.FlagSet) {
	fs.BoolVar(&r.Force, "force", false, "write even if the store is frozen, or a key is protected "+
		"or has a running rollout; bootstrap even if other hosts may still run")
	fs.BoolVar(&r.Check, "check", false, "show all that would change, and change nothing")
	fs.BoolVar(&r.SkipProtected, "skip-protected", false,
		"leave keys unchanged that are protected or have a running rollout, also with -force")
	fs.BoolVar(&r.yes, "yes", false, "restore without asking")
	fs.BoolVar(&r.Delete, "delete", false,
		"also delete the keys, external services and failover rules that are not in the backup")
	fs.BoolVar(&r.OtherCluster, "other-cluster", false,
		"accept a backup of another cluster, without its tokens unless you select them")
	fs.BoolVar(&r.FileTokens, "file-tokens", false,
		"restore tokens that the agent's tokens_file no longer has as cluster tokens")
	fs.BoolVar(&r.Found, "found", false, "if the agent is invited and waits for its cluster, bootstrap the cluster from the backup")
	fs.DurationVar(&r.wait, "wait", time.Minute, "`TIME`: maximum time to wait for the other members (default 1m)")

	limit := func(name string, list *[]string, usage string) {
		fs.Func(name, usage+"; may be repeated", func(text string) error {
			*list = append(*list, text)
			if text == "" { // an unset variable of a script would select everything
				return errors.New("it is empty")
			}
			return nil
		})
	}
	limit("key", &r.Selection.Keys, "`KEY`: restore only this key")
	limit("key-prefix", &r.Selection.Prefixes,
		"`PREFIX`: restore only the keys that begin with PREFIX; _token/ selects the tokens")
}

// run restores through a running agent: it makes a plan, shows it, asks, and then writes it.
func (r *restoreRun) run(ctx context.Context, cl *client.Client) error {
	plan, err := r.makePlan(ctx, cl)
	if err != nil {
		return cli.Failed(nothingRestored, err)
	}
	if err := r.review(plan); err != nil {
		return err
	}
	if r.Check {
		return nil
	}

	// An agent is Waiting if it is invited, but has not reached its cluster. The restore then founds
	// the cluster, which needs the user's consent even if there is nothing to write.
	hasEffect := plan.Count() > 0 || plan.Agent.Waiting
	if hasEffect && !r.yes {
		if err := r.ask(ctx, cl, plan); err != nil {
			return cli.Failed(nothingRestored, err)
		}
	}

	if plan.Agent.Waiting {
		if err := r.beginFounding(ctx, cl); err != nil {
			return cli.Failed(nothingRestored, err)
		}
	}
	if err := r.write(ctx, cl, plan); err != nil {
		return fmt.Errorf("%w; run the command again to complete the restore", err)
	}
	return r.printCounts("Restored " + countText(plan) + equalText(plan.Equal))
}

// makePlan plans the restore, and prints the progress and the warnings of that.
func (r *restoreRun) makePlan(ctx context.Context, cl *client.Client) (restore.Plan, error) {
	agent, err := describeAgent(ctx, cl)
	if err != nil {
		return restore.Plan{}, err
	}

	read := func(stale bool) ([]api.Entry, error) { return readEntries(ctx, r.Env, cl, "", stale) }
	plan, err := r.Plan(ctx, cl, agent, read)
	warnIncomplete(r.Env, plan.Plan)
	return plan, err
}

// printCounts prints a line with numbers of entries. A terminal gets the singular for 1. A pipe
// keeps the plural, because scripts match it.
func (r *restoreRun) printCounts(line string) error {
	line = " " + line // so that a number at the start also follows a space
	if r.Terminal {
		line = strings.NewReplacer(" 1 entries", " 1 entry", " 1 are equal, and stay", " 1 is equal, and stays").Replace(line)
	}
	return r.Printf("%s\n", line[1:])
}

// ask returns an error unless the operator accepts a plan that is still true after the answer.
func (r *restoreRun) ask(ctx context.Context, cl *client.Client, shown restore.Plan) error {
	if err := r.agree(ctx); err != nil {
		return err
	}
	now, err := r.makePlan(ctx, cl)
	if err == nil && !now.Matches(shown) {
		err = errors.New("the cluster has changed since the preview; run the command again")
	}
	return err
}

func (r *restoreRun) agree(ctx context.Context) error {
	if !r.yes && !r.Confirm(ctx, "Restore? [y/N] ") {
		return errors.New("answer y, or use -yes")
	}
	return nil
}

// beginFounding lets a waiting agent accept writes. It answers with errors until it has all entries.
func (r *restoreRun) beginFounding(ctx context.Context, cl *client.Client) error {
	resp, err := cl.ClusterFound(ctx, api.ClusterFoundRequest{Restoring: true, Force: r.Force})
	if err == nil && !resp.Founded {
		err = errors.New("the agent has reached its cluster in the meantime; run the command again")
	}
	return err
}

// write carries out a plan. If the agent is invited and still waits for its cluster, write also
// founds that cluster. It returns when the changes are saved, and the live members have them.
func (r *restoreRun) write(ctx context.Context, cl *client.Client, plan restore.Plan) error {
	if plan.KeepsVersions {
		// A lost cluster is rebuilt: entries, protections and tokens get the versions of the backup.
		if err := r.writeVersions(ctx, cl, plan); err != nil {
			return err
		}

		if err := r.writeTombstones(ctx, cl); err != nil {
			return cli.Failed("Error restoring the deletions", err)
		}

		// That leaves only the deletions of -delete for writePlan below. An entry that is both
		// Deleted and Protected is no deletion, but the protection of a key without a value.
		var deletions []api.Entry
		for _, e := range plan.Writes {
			if e.Deleted && !e.Protected {
				deletions = append(deletions, e)
			}
		}
		plan.Writes = deletions
	} else {
		if _, err := cl.TokenImport(ctx, api.TokenImportRequest{Records: plan.Tokens.Records}); err != nil {
			return cli.Failed("Error restoring the tokens", err)
		}
	}

	if plan.Agent.Waiting {
		// plan.Versions would make the writes conditional, which a waiting agent refuses.
		plan.Versions = nil
	}
	if _, err := writePlan(ctx, r.Env, cl, plan.Plan, plan.Options); err != nil {
		return err
	}

	// This request fails unless the store is saved, including what an earlier run has written.
	if _, err := cl.Backup(ctx, api.BackupRequest{Saved: true}); err != nil {
		return cli.Failed("The entries were written, but are not saved", err)
	}

	// The cluster is founded only after the writes, so that no client sees half of the entries.
	if plan.Agent.Waiting {
		if _, err := cl.ClusterFound(ctx, api.ClusterFoundRequest{Force: r.Force}); err != nil {
			return cli.Failed("Error bootstrapping the cluster", err)
		}
		r.Notef("a backup has no services or tags of hosts, so set them up again on each new host")
		r.Notef("join these hosts last: load balancers, and agents that other sites connect to")
	}

	if plan.Agent.Volatile {
		r.WarnAbout([]string{"this agent has no data_dir, so it has the entries only in memory"})
	}
	if err := awaitMembers(ctx, r.Env, cl, r.wait); err != nil {
		return cli.Failed("The entries are saved, but may not have reached all members", err)
	}
	return nil
}

// writeVersions writes all of a plan but its deletions, with the versions of the backup.
func (r *restoreRun) writeVersions(ctx context.Context, cl *client.Client, plan restore.Plan) error {
	entries, err := r.File.Stored(plan.Writes, plan.Tokens.Records)
	if err != nil {
		return cli.Failed("Error restoring the tokens", err)
	}

	progress := progressLog{out: r.Stderr}
	done := 0
	var newer []string
	for batch := range importer.Batches(entries) {
		resp, err := cl.KVRestore(ctx, api.KVRestoreRequest{Entries: batch, Complete: r.File.Complete()})
		if err != nil {
			return cli.Failed(fmt.Sprintf("Error after %d of %d records", done, len(entries)), err)
		}
		newer = append(newer, resp.Newer...)
		done += len(batch)
		if done < len(entries) {
			progress.printf("Wrote %d of %d records\n", done, len(entries))
		}
	}

	if len(newer) > 0 {
		r.WarnAbout([]string{"the agent has newer versions of these keys, which stay: " + phrase.Quoted(newer)})
	}
	return nil
}

// writeTombstones lets a rebuilt store remember the deletions of the backup. Otherwise a host that
// has missed them would bring their keys back.
func (r *restoreRun) writeTombstones(ctx context.Context, cl *client.Client) error {
	for batch := range importer.Batches(r.Selection.Of(r.File.Deletions())) {
		if _, err := cl.KVRestore(ctx, api.KVRestoreRequest{Deletions: batch, Complete: r.File.Complete()}); err != nil {
			return err
		}
	}
	return nil
}

// readBackup reads a backup as readInput does, and parses it.
func readBackup(c *cli.Env, arg string) (*backup.File, error) {
	text, err := readInput(c, arg)
	if err != nil {
		return nil, err
	}
	f, err := backup.Parse(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", cli.InputName(arg), err)
	}
	return f, nil
}
