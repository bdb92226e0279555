package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/logs"
	"github.com/gossip/gossip/agent/internal/nodedir"
	"github.com/gossip/gossip/agent/x/filelock"
	"github.com/gossip/gossip/agent/x/logqueue"
	"github.com/gossip/gossip/agent/x/safefile"
	"github.com/gossip/gossip/agent/x/suggest"
)

// configuredFile is a path together with the setting that names it. The path is "" if it is not set.
type configuredFile struct{ setting, path string }

// exclusiveFiles returns the files that this agent keeps up to date, and no other agent may write.
// The keyring file is not among them: agents that share one write the same keys.
func (a *Agent) exclusiveFiles() []configuredFile {
	return []configuredFile{
		{"snapshot_path", a.cfg.SnapshotPath},
		{"tags_file", a.cfg.TagsFile},
	}
}

// lockFiles locks the exclusive files until the agent stops, and removes the temporary files of
// interrupted saves. It fails only if another agent holds one of the locks.
func (a *Agent) lockFiles() error {
	if a.cfg.KeyringFile != "" {
		safefile.RemoveLeftovers(a.cfg.KeyringFile) // the leftovers contain keys
	}

	for _, file := range a.exclusiveFiles() {
		if file.path == "" {
			continue
		}

		lock, err := filelock.Acquire(file.path, a.owner())
		if _, ok := errors.AsType[*filelock.HeldError](err); ok {
			return fmt.Errorf("%s: %w; stop that agent, or set another file for this one", file.setting, err)
		}
		if errors.Is(err, fs.ErrNotExist) {
			continue // opening the file reports the missing folder
		}
		if err != nil { // for example a folder that only root can write to
			a.log.Warn("another agent that uses the same file would not be noticed", "setting", file.setting, "err", err)
			continue
		}

		safefile.RemoveLeftovers(file.path)
		a.life.OnStop("lock of "+file.setting, func(context.Context) error { return lock.Release() })
	}
	return nil
}

// owner identifies this agent in the lock of a file.
func (a *Agent) owner() string {
	return fmt.Sprintf("agent %s (process %d)", a.cfg.NodeName, os.Getpid())
}

// openDataDir opens and locks this agent's directory in data_dir. If the directory is unusable and
// has no data, the agent runs without it, because its answers are still right.
func (a *Agent) openDataDir() error {
	if a.cfg.DataDir == "" {
		return a.checkDataDir()
	}

	dir, err := nodedir.Open(nodedir.Config{
		Path:           a.cfg.NodeDir(),
		Node:           a.cfg.NodeName,
		NamedAfterHost: config.NamedAfterHost(a.cfg),
		Owner:          a.owner(),
		Cookies:        config.GivenCookies(a.cfg),
		Boot:           a.host.BootID(),
		Log:            a.log,
	})
	switch {
	case errors.Is(err, nodedir.ErrUnusable):
		a.log.Warn("this agent will forget its cluster and its entries at a restart; "+
			"set data_dir to a directory that it can write to",
			"data_dir", a.cfg.DataDir, "err", err)

		// With dataDirErr set, clients get an error for each change that a restart would lose. The
		// exception: the user has not chosen a data_dir, and the default directory does not exist.
		// That is usual for a user without a home, whose programs must still register their services.
		_, statErr := os.Stat(a.cfg.DataDir)
		defaultIsMissing := statErr != nil && !a.cfg.DataDirSet && a.cfg.DataDir == config.DefaultDataDir()
		if defaultIsMissing {
			a.noDefaultDir = err
		} else {
			a.dataDirErr = fmt.Errorf("data_dir: %w; repair or change it, and restart the agent", err)
		}
		return nil
	case err != nil:
		return fmt.Errorf("data_dir: %w", err)
	}

	a.life.OnStop("lock of data_dir", func(context.Context) error { return dir.Close() })
	a.dataDir = a.cfg.NodeDir()
	a.folder = dir
	return nil
}

// concealOutput keeps the output of handlers and checks out of a log that all users can read.
func (a *Agent) concealOutput() {
	if !a.host.PublicLog {
		return
	}
	if a.dataDir == "" {
		a.logs.Conceal(io.Discard, "(see '"+suggest.Command("gossip monitor")+"')")
		return
	}

	const name = "output.log"
	file := logqueue.NewOutput(logs.File(filepath.Join(a.dataDir, name)), func(text string) []byte {
		return logs.Line(logs.Format(a.cfg.LogFormat), hclog.Warn, "agent", text)
	})
	a.logs.Conceal(file, "(see "+name+" in the data directory)")
	a.life.OnStop(name, func(context.Context) error {
		file.Close(time.Second)
		return nil
	})
}

// formerNames returns the earlier node names of this agent that members may still list.
func (a *Agent) formerNames() []string {
	if a.folder == nil {
		return nil
	}
	return a.folder.FormerNames()
}

// folders returns this agent's directory in data_dir, and those beside it that no agent uses.
func (a *Agent) folders() (own string, unused []string) {
	if a.folder == nil {
		return "", nil
	}
	return a.dataDir, a.folder.Unused()
}
