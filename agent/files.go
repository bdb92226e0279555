package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/gossip/gossip/agent/filelock"
)

// lockFiles makes sure that no other agent writes the files that this agent keeps up to date. The keyring file is not among
// them: agents that share one write the same keys.
func (a *Agent) lockFiles() error {
	for _, file := range []struct{ setting, path string }{
		{"snapshot_path", a.cfg.SnapshotPath},
		{"tags_file", a.cfg.TagsFile},
	} {
		if file.path == "" {
			continue
		}
		lock, err := filelock.Acquire(file.path, a.owner())
		if held := (*filelock.HeldError)(nil); errors.As(err, &held) {
			return fmt.Errorf("%s: %w; stop that agent, or set another file for this one", file.setting, err)
		}
		if errors.Is(err, fs.ErrNotExist) {
			continue // opening the file reports the missing folder
		}
		if err != nil { // for example a folder that only root can write to
			a.log.Warn("another agent that uses the same file would not be noticed", "setting", file.setting, "err", err)
			continue
		}
		a.life.OnStop("lock of "+file.setting, func(context.Context) error { return lock.Release() })
	}
	return nil
}

// owner identifies this agent in the lock of a file.
func (a *Agent) owner() string {
	return fmt.Sprintf("agent %s (process %d)", a.cfg.NodeName, os.Getpid())
}

// openDataDir creates and locks this agent's directory in data_dir. It fails if another agent uses the
// directory. After other errors, the agent runs without it.
func (a *Agent) openDataDir() error {
	if a.cfg.DataDir == "" {
		return nil
	}
	dir := a.cfg.NodeDir()
	err := os.MkdirAll(dir, 0o700)
	if err == nil {
		var lock *filelock.Lock
		if lock, err = filelock.Acquire(filepath.Join(dir, "snapshot"), a.owner()); err == nil {
			a.life.OnStop("lock of data_dir", func(context.Context) error { return lock.Release() })
			a.dataDir = dir
			return nil
		}
	}
	if _, held := errors.AsType[*filelock.HeldError](err); held {
		return fmt.Errorf("data_dir: %w; stop that agent, or set another node name or data_dir for this one", err)
	}
	a.log.Warn("this agent will forget its cluster and its entries at a restart; set data_dir to a directory that it can write to",
		"data_dir", a.cfg.DataDir, "err", err)
	return nil
}
