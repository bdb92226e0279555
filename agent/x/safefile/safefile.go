// Package safefile replaces files in one step. A reader, a crash or a full disk finds the old content
// or the new one, never a part.
package safefile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
)

// Options say how to replace a file. It keeps its mode, and its owner if the process may set that.
type Options struct {
	// NewMode is the mode if there is no old file. 0 means 0600.
	NewMode fs.FileMode
	// Mode, unless 0, replaces NewMode and the mode of the old file.
	Mode fs.FileMode
	// Chown, unless nil, sets another owner before the file gets its mode and content.
	Chown func(*os.File) error
	// NoSync does not wait until the content is on the disk. A power failure can then damage the file.
	NoSync bool
}

// Write replaces or creates a file. After an error, the old file is unchanged, unless only the sync
// of the folder has failed.
func Write(path string, data []byte, opts Options) error {
	s, err := Stage(path, data, opts)
	if err != nil {
		return err
	}
	if err := s.Rename(); err != nil || opts.NoSync {
		return err
	}
	return SyncDir(s.target)
}

// Create is Write for a new file. If the path exists, the error wraps fs.ErrExist.
func Create(path string, data []byte, mode fs.FileMode) error {
	if _, err := os.Lstat(path); err == nil {
		return &fs.PathError{Op: "create", Path: path, Err: fs.ErrExist}
	}
	s, err := Stage(path, data, Options{Mode: mode})
	if err != nil {
		return err
	}

	// Unlike a rename, a link fails if another process has created the file in the meantime.
	err = os.Link(s.temp, path)
	if err != nil && !errors.Is(err, fs.ErrExist) {
		err = s.Rename() // the file system has no hard links
	}
	s.Discard()
	if err != nil {
		return err
	}
	return SyncDir(path)
}

// Staged is new content in a temporary file.
type Staged struct {
	target, temp string
	done         bool
}

// Stage writes data to a temporary file beside path, so that a program can check exactly what will be
// installed. Its name begins with a dot, so patterns such as conf.d/*.conf do not match it. Call
// Rename or Discard afterwards.
func Stage(path string, data []byte, opts Options) (*Staged, error) {
	// Replace the file that a symbolic link names, and not the link.
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	} else if !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("cannot follow %s: %w", path, err)
	}
	old, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		old = nil // the file is new
	case err != nil:
		return nil, err
	case !old.Mode().IsRegular():
		return nil, fmt.Errorf("%s is not a regular file", path)
	}

	// CreateTemp uses mode 0600, so others cannot open the file before it has its owner and mode.
	f, err := os.CreateTemp(filepath.Dir(path), tempPattern(path))
	if err != nil {
		return nil, fmt.Errorf("cannot create a file in the directory of %s: %w", path, cause(err))
	}

	s := &Staged{target: path, temp: f.Name()}
	err = fill(f, data, opts, old)
	if closeErr := f.Close(); err == nil {
		err = closeErr
	}
	if err != nil {
		s.Discard()
		return nil, fmt.Errorf("cannot write %s: %w", path, cause(err))
	}
	return s, nil
}

// cause removes the name of the temporary file from an error, because it does not help users.
func cause(err error) error {
	if pathErr, ok := err.(*fs.PathError); ok { //nolint:errorlint // a wrapping error has more to report
		return pathErr.Err
	}
	return err
}

// fill gives the temporary file f its owner, its mode and its content, in this order. old describes
// the file that it will replace, and is nil if there is none.
func fill(f *os.File, data []byte, opts Options, old fs.FileInfo) (err error) {
	if old != nil {
		err = keepOwner(f, old)
	}
	if err == nil && opts.Chown != nil {
		err = opts.Chown(f)
	}
	if err != nil {
		return fmt.Errorf("cannot set the owner: %w", cause(err))
	}

	var mode fs.FileMode
	switch {
	case opts.Mode != 0:
		mode = opts.Mode
	case old != nil:
		mode = old.Mode().Perm()
	case opts.NewMode != 0:
		mode = opts.NewMode
	default:
		mode = 0o600
	}
	if err := f.Chmod(mode); err != nil && runtime.GOOS != "windows" {
		return err
	}

	if _, err := f.Write(data); err != nil {
		return err
	}
	if opts.NoSync {
		return nil
	}
	return f.Sync()
}

// Path returns the path of the temporary file.
func (s *Staged) Path() string { return s.temp }

// Target returns the file that Rename replaces. For a symbolic link, that is the file that it names.
func (s *Staged) Target() string { return s.target }

// Rename replaces the file. Until SyncDir, a power failure can bring the old one back.
func (s *Staged) Rename() error {
	if err := rename(s.temp, s.target); err != nil {
		s.Discard()
		return err
	}
	s.done = true
	return nil
}

// Discard removes the temporary file. It does nothing after Rename.
func (s *Staged) Discard() {
	if !s.done {
		s.done = true
		_ = os.Remove(s.temp)
	}
}

// Rename moves a file or folder that is complete on the disk within its folder, and calls SyncDir.
func Rename(from, to string) error {
	if err := rename(from, to); err != nil {
		return err
	}
	return SyncDir(to)
}

// SyncDir makes the creation, rename or deletion of path survive a power failure. It does nothing if
// the system or the permissions of the folder do not allow that.
func SyncDir(path string) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	dir, err := os.Open(filepath.Dir(path))
	if err == nil {
		err = errors.Join(dir.Sync(), dir.Close())
	}
	return unlessImpossible(err)
}

// unlessImpossible drops the error of an operation that this process cannot do in this file system.
func unlessImpossible(err error) error {
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, errors.ErrUnsupported) || errors.Is(err, syscall.EINVAL) {
		return nil
	}
	return err
}
