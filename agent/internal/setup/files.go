package setup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/gossip/gossip/agent/x/safefile"
)

// This file changes the files of a host so that a failed command can undo that.

// errUndo means that a failed run has left changes.
var errUndo = errors.New("the changes could not be undone")

// undoLog lets a failed command leave the host as it was. Each change appends a function that
// reverses it.
type undoLog []func() error

// undo reverses the changes, the last one first. It returns cause, with errUndo if a step fails.
func (log undoLog) undo(cause error) error {
	var failures error
	for _, step := range slices.Backward(log) {
		failures = errors.Join(failures, step())
	}
	if failures != nil {
		return fmt.Errorf("%w; %w: %w", cause, errUndo, failures)
	}
	return cause
}

// write changes all files or none.
func (h host) write(files []file) (log undoLog, err error) {
	agent := agentOwner(h.paths.dataDir)
	for _, f := range files {
		if err := log.change(f, agent, h.paths.dataDir); err != nil {
			return nil, log.undo(WithSudo(err))
		}
	}
	return log, nil
}

// change writes a file, or removes it if f.data is nil, and logs how to undo that. agent becomes
// the owner of a secret file, and of dataDir if that must be created.
func (log *undoLog) change(f file, agent owner, dataDir string) error {
	// Find out how to restore the present state.
	info, err := os.Lstat(f.path)
	var restore func() error
	switch {
	case errors.Is(err, fs.ErrNotExist) && f.data == nil:
		return nil // there is nothing to remove
	case errors.Is(err, fs.ErrNotExist):
		if err := log.makeDir(filepath.Dir(f.path), agent, dataDir); err != nil {
			return err
		}
		restore = func() error { return remove(f.path) }
	case err != nil:
		return err
	case !info.Mode().IsRegular():
		return notRegular(f.path)
	default:
		old, err := os.ReadFile(f.path)
		if err != nil {
			return err
		}
		restore = func() error { return replace(f.path, old, info.Mode().Perm(), ownerOf(info)) }
	}

	switch {
	case f.data == nil:
		err = remove(f.path)
	case f.secret:
		err = replace(f.path, f.data, 0o600, agent)
	case f.rootMode != 0:
		err = replace(f.path, f.data, f.rootMode, owner{uid: 0, gid: 0, known: true})
	case info != nil: // an existing file keeps its mode and owner
		err = replace(f.path, f.data, info.Mode().Perm(), ownerOf(info))
	default:
		err = replace(f.path, f.data, 0o644, owner{})
	}
	if err == nil {
		*log = append(*log, restore)
	}
	return err
}

// makeDir creates a directory and its parents, and logs how to undo that. dataDir gets the mode 700
// and the owner agent. All others get 755, whatever the umask is.
func (log *undoLog) makeDir(dir string, agent owner, dataDir string) error {
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) || dir == filepath.Dir(dir) {
		return err
	}
	if err := log.makeDir(filepath.Dir(dir), agent, dataDir); err != nil {
		return err
	}

	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	*log = append(*log, func() error { return os.Remove(dir) })

	if dir != filepath.Clean(dataDir) {
		return errors.Join(os.Chmod(dir, 0o755), safefile.SyncDir(dir)) //nolint:gosec // the agent has another user
	}
	if agent.known {
		if err := os.Lchown(dir, agent.uid, agent.gid); err != nil {
			return err
		}
	}
	return safefile.SyncDir(dir)
}

// replace writes a file atomically; as root, it also sets the owner. It follows links in the parent
// directories, but refuses a link at path: the user of the agent could have put it there for root.
func replace(path string, data []byte, mode fs.FileMode, o owner) error {
	dir, err := filepath.EvalSymlinks(filepath.Dir(path))
	if err != nil {
		return err
	}
	path = filepath.Join(dir, filepath.Base(path))

	opts := safefile.Options{Mode: mode}
	if o.known && os.Geteuid() == 0 {
		opts.Chown = func(f *os.File) error { return f.Chown(o.uid, o.gid) }
	}

	safefile.RemoveLeftovers(path)
	staged, err := safefile.Stage(path, data, opts)
	if err != nil {
		return err
	}
	defer staged.Discard()
	if staged.Target() != path { // Stage has followed a link
		return notRegular(path)
	}
	if err := staged.Rename(); err != nil {
		return err
	}
	return safefile.SyncDir(path)
}

func notRegular(path string) error {
	return fmt.Errorf("%s must be replaced, but it is a link or no regular file; remove it", path)
}

func remove(path string) error {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return safefile.SyncDir(path)
}

// removeNew returns a function that removes what is added to a directory from now on.
func removeNew(dir string) func() error {
	before, beforeErr := os.ReadDir(dir)
	return func() error {
		after, err := os.ReadDir(dir)
		if beforeErr != nil {
			return nil //nolint:nilerr // nothing is known to be new
		}
		for _, e := range after {
			if !slices.ContainsFunc(before, func(old fs.DirEntry) bool { return old.Name() == e.Name() }) {
				err = errors.Join(err, os.RemoveAll(filepath.Join(dir, e.Name())))
			}
		}
		return err
	}
}

// owner is the user and group of a file. The zero value stands for this process.
type owner struct {
	uid, gid int
	known    bool
}
