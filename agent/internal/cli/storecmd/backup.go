package storecmd

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"net"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/entries/backup"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	versions "github.com/gossip/gossip/agent/x/format"
	"github.com/gossip/gossip/agent/x/safefile"
	"github.com/gossip/gossip/agent/x/suggest"
	"github.com/gossip/gossip/agent/x/textfile"
)

// Backup returns the command 'gossip backup'.
// It is tested in agent/cmd/gossip/testdata/backup_restore.txtar.
func Backup() *cli.Command {
	return &cli.Command{
		Name:     "backup",
		Args:     "[options] FILE|-",
		Synopsis: "Save the entries, tokens and keys of the cluster in a file",
		Help: `Save what 'gossip restore' needs to rebuild the cluster: entries, the names of deleted keys,
protections, external services, failover rules, tokens, gossip keys, and the cluster's name and store
ID. Only its owner can read the file. With -, write to standard output, unless that is a terminal.

If the agent may lack data, the exit code is 1, and an existing file is not overwritten. The same
applies if that file has keys or tokens that the store has never had, or is from another cluster.
A token needs the level operate.

Not saved: configuration files, certificates, DNS keys, the services and tags of hosts, rollouts,
earlier values, and a freeze.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			rpc := c.RPCFlags(fs)
			stale := fs.Bool("stale", false, "save what the agent has in a new file, even if it may lack data")
			wait := fs.Duration("wait", 10*time.Second, "`TIME`: maximum time to wait for members that differ (default 10s)")
			return func(ctx context.Context, args []string) error {
				switch {
				case len(args) != 1 || args[0] == "":
					return cli.Usagef("name one file")
				case args[0] == "-" && c.Terminal:
					return cli.Usagef("a backup has secrets, and standard output is a terminal; name a file")
				}

				return rpc.With(ctx, func(cl *client.Client) error {
					f, agent, err := takeBackup(ctx, c, cl, *stale, *wait)
					if err != nil {
						return cli.Failed("Nothing was saved", err)
					}

					// The file may hold the only backup of a lost cluster. It is not replaced if the
					// store lacks some of its keys, and shows no sign of having had any of those.
					storeHasHad := func(e api.Entry) bool { return hasHistory(ctx, cl, e.Key) }
					mayReplace := func(last *backup.File) error { return f.CheckReplace(last, agent, storeHasHad) }
					if err := saveBackup(c, args[0], f, mayReplace); err != nil {
						return cli.Failed("Nothing was saved", err)
					}

					if len(f.Entries)+len(f.Tokens) == 0 {
						c.WarnAbout([]string{"the cluster has no entries and no tokens; " +
							"if it was lost and created again, keep your earlier backups"})
					}
					if args[0] == "-" {
						return nil
					}
					return c.Printf("Saved %s in %s: %s.\n", backup.Name(f.Cluster), args[0], f.Summary())
				})
			}
		},
	}
}

// describeAgent returns what a backup has besides the entries.
func describeAgent(ctx context.Context, cl *client.Client) (api.BackupResponse, error) {
	agent, err := cl.Backup(ctx, api.BackupRequest{})
	if errors.Is(err, client.ErrUnsupported) {
		err = fmt.Errorf("%w: it runs Serf", err)
	}
	return agent, err
}

// takeBackup reads a backup from the agent. It also returns the agent's description of itself.
// Unless stale is set, it first waits up to wait until all members have the same entries, and fails
// if the agent may lack data.
func takeBackup(
	ctx context.Context, c *cli.Env, cl *client.Client, stale bool, wait time.Duration,
) (*backup.File, api.BackupResponse, error) {
	agent, err := describeAgent(ctx, cl)
	if err != nil {
		return nil, agent, err
	}

	f := &backup.File{
		Time:       time.Now().UTC().Truncate(time.Second),
		Node:       agent.Node,
		Stale:      stale,
		Cluster:    agent.Cluster,
		Keys:       agent.Keys,
		FileTokens: agent.FileTokens,
	}
	if err := fillBackup(ctx, c, cl, f, agent, wait); err != nil {
		if !stale {
			err = fmt.Errorf("the agent may lack data: %w; -stale saves what it has in a new file", err)
		}
		return nil, agent, err
	}

	// Ask again: a store that was blank may have taken the ID of its cluster meanwhile.
	agent, err = describeAgent(ctx, cl)
	if err != nil {
		return nil, agent, err
	}
	f.Store = agent.Stores[0]
	f.Seeds, err = liveAddresses(ctx, cl)
	return f, agent, err
}

// fillBackup adds the entries, the tokens, their versions and the deletions to f. Unless f may be
// stale, it first checks that the agent has all data.
func fillBackup(
	ctx context.Context, c *cli.Env, cl *client.Client, f *backup.File, agent api.BackupResponse, wait time.Duration,
) (err error) {
	if !f.Stale {
		if err := awaitMembers(ctx, c, cl, wait); err != nil {
			return err
		}
		if agent.TokensFileError != "" {
			return errors.New(agent.TokensFileError)
		}
	}

	f.Entries, err = readEntries(ctx, c, cl, "", f.Stale)
	if err != nil {
		return err
	}
	f.Tokens, err = cl.TokenExport(ctx, api.TokenExportRequest{Stale: f.Stale})
	if err != nil {
		return err
	}
	if err := readVersions(ctx, cl, f); err != nil {
		return err
	}
	return readDeletions(ctx, cl, f)
}

// readDeletions adds the deleted keys and protections to a backup that has its versions.
func readDeletions(ctx context.Context, cl *client.Client, f *backup.File) error {
	var tombstones []api.Entry
	for _, prefix := range []string{"", kv.ProtectPrefix} {
		list, err := cl.KVDeletions(ctx, prefix, f.Stale)
		if err != nil {
			return err
		}
		tombstones = append(tombstones, list...)
	}
	f.SetDeletions(tombstones)
	return nil
}

// readVersions adds the versions of protections and tokens to a backup that has its entries and
// tokens.
func readVersions(ctx context.Context, cl *client.Client, f *backup.File) error {
	var reserved []api.Entry
	for _, prefix := range []string{kv.ProtectPrefix, kv.TokenPrefix} {
		for page, err := range cl.KVExport(ctx, prefix, f.Stale) {
			if err != nil {
				return err
			}
			reserved = append(reserved, page...)
		}
	}
	f.SetVersions(reserved)
	return nil
}

// savedMembers is the number of addresses at which a rebuild looks for the cluster first.
const savedMembers = 32

// liveAddresses returns the gossip addresses of up to savedMembers live members, sorted.
func liveAddresses(ctx context.Context, cl *client.Client) (addrs []string, _ error) {
	members, err := cl.Members(ctx)
	for _, m := range members {
		if m.Status == api.StatusAlive && len(addrs) < savedMembers {
			addrs = append(addrs, net.JoinHostPort(m.Addr.String(), strconv.Itoa(int(m.Port))))
		}
	}
	slices.Sort(addrs)
	return addrs, err
}

// awaitMembers waits until each live member has had the same entries as the agent at some moment of
// the call. It fails after wait, or if the agent is isolated. Members that have another store, or
// cannot save their entries, only cause a warning.
func awaitMembers(ctx context.Context, c *cli.Env, cl *client.Client, wait time.Duration) error {
	status, err := cl.KVStatus(ctx, api.KVStatusRequest{Wait: wait, Once: true})
	if err != nil {
		return err
	}
	if status.Isolated != "" {
		return errors.New(status.Isolated)
	}

	var differing, withOtherStore, unsaved []string
	for _, m := range status.Members {
		switch {
		case m.OtherStore != nil || m.Conflict != "":
			withOtherStore = append(withOtherStore, m.Name)
		case m.Status != api.KVSame && m.Status != api.KVUnknown:
			// KVUnknown is no difference: such a member runs Serf or another version of gossip.
			differing = append(differing, m.Name)
		case m.Unsaved != "":
			unsaved = append(unsaved, m.Name)
		}
	}

	if len(withOtherStore) > 0 {
		c.WarnAbout([]string{"these members have another store, see '" +
			suggest.Command("gossip doctor") + "': " + phrase.Some(withOtherStore)})
	}
	if len(unsaved) > 0 {
		c.WarnAbout([]string{"these members cannot save entries on their disks, see '" +
			suggest.Command("gossip doctor") + "': " + phrase.Some(unsaved)})
	}
	if len(differing) > 0 {
		slices.Sort(differing)
		return fmt.Errorf("after %v, these members have other entries or do not answer: %s (see '%s')",
			wait, phrase.Some(differing), suggest.Command("gossip kv verify"))
	}
	return nil
}

// hasHistory reports whether the agent is known to have a version or a tombstone of a key.
func hasHistory(ctx context.Context, cl *client.Client, key string) bool {
	history, err := cl.KVHistory(ctx, key)
	return err == nil && len(history) > 0
}

// saveBackup writes f to path, or to standard output for "-". If path has a backup already, an
// error of mayReplace keeps it.
func saveBackup(c *cli.Env, path string, f *backup.File, mayReplace func(last *backup.File) error) error {
	text, err := f.Encode()
	if err != nil {
		return err
	}
	if path == "-" {
		protectOutput(c)
		_, err := c.Stdout.Write(text)
		return err
	}
	if err := checkLastBackup(path, mayReplace); err != nil {
		return err
	}
	safefile.RemoveLeftovers(path)
	return safefile.Write(path, text, safefile.Options{Mode: 0o600})
}

// checkLastBackup returns an error if a new backup must not overwrite the file at path. If that file
// is a valid backup, mayReplace decides.
func checkLastBackup(path string, mayReplace func(*backup.File) error) error {
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case !info.Mode().IsRegular():
		return fmt.Errorf("%s is not a regular file; name a file, or - for standard output", path)
	}

	in, err := os.Open(path)
	if err != nil {
		return fmt.Errorf("cannot compare with the last backup: %w", err)
	}
	defer func() { _ = in.Close() }()
	if err := checkReplaceable(in, mayReplace); err != nil {
		return fmt.Errorf("%s stays as it is: %w; "+
			"if the cluster was lost, run '%s'; otherwise name another file",
			path, err, suggest.Command("gossip restore"))
	}
	return nil
}

// checkReplaceable reads an existing file, and returns the reason to keep it, or nil.
func checkReplaceable(in *os.File, mayReplace func(*backup.File) error) error {
	text, err := textfile.Read(in, maxImport)
	var last *backup.File
	if err == nil {
		last, err = backup.Parse(text)
	}

	switch {
	case err == nil:
		return mayReplace(last)
	case errors.As(err, new(*versions.NewerError)), errors.As(err, new(*fs.PathError)):
		return err // a newer version wrote the file, or it cannot be read, so it may be a valid backup
	default:
		return nil // the file cannot be restored, so nothing is lost with it
	}
}
