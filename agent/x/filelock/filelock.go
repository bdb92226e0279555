// Package filelock makes sure that only one process at a time uses a file that it keeps up to date.
// The lock is held by the operating system and ends with the process, so nothing has to be cleaned up
// after a crash.
//
// gofrs/flock cannot replace this package. On Windows it locks the first byte of the file, and
// released versions lock the byte at 4 GiB. In a test of its version 0.13.2 under Wine, both held
// the lock at once, whichever came first. On Unix, it would replace only two calls.
package filelock

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// suffix is appended to the name of the file. A lock on the file itself would be lost when the file is replaced.
const suffix = ".lock"

// ErrHeld means that another process, or another user in this process, has the lock.
var ErrHeld = errors.New("locked")

// HeldError means that another agent uses the file.
type HeldError struct {
	Path  string
	Owner string // as given to Acquire; empty if it is not known
}

func (e *HeldError) Error() string {
	owner := e.Owner
	if owner == "" {
		owner = "another agent"
	}
	return fmt.Sprintf("%s is in use by %s", e.Path, owner)
}

// Lock is held until Release or until the process ends.
type Lock struct{ file *os.File }

// Acquire locks the file at path, which need not exist, without waiting. owner is shown to others
// that try. If another agent has the lock, the error is a *HeldError.
func Acquire(path, owner string) (*Lock, error) {
	l, err := Open(Resolve(path) + suffix)
	if errors.Is(err, ErrHeld) {
		text, _ := os.ReadFile(Resolve(path) + suffix)
		return nil, &HeldError{Path: path, Owner: strings.TrimSpace(string(text))}
	}
	if err != nil {
		return nil, fmt.Errorf("lock %s: %w", path, err)
	}

	// The owner is only information. A full disk must not prevent the lock.
	if err := l.file.Truncate(0); err == nil {
		_, _ = l.file.WriteString(owner + "\n")
	}
	return l, nil
}

// Open creates and locks a file that is used for nothing else, without waiting.
// The error wraps ErrHeld if it is locked.
func Open(path string) (*Lock, error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return nil, err
	}
	if err := lock(f); err != nil {
		_ = f.Close()
		return nil, err
	}
	return &Lock{f}, nil
}

// Stat describes the locked file, which may have been removed.
func (l *Lock) Stat() (os.FileInfo, error) { return l.file.Stat() }

// Release gives the lock back. The lock file stays: removing it could remove the lock of the next owner.
func (l *Lock) Release() error { return errors.Join(unlock(l.file), l.file.Close()) }

// Resolve follows symbolic links, so that two names of one file have one lock.
func Resolve(path string) string {
	if target, err := filepath.EvalSymlinks(path); err == nil {
		return target
	}
	if dir, err := filepath.EvalSymlinks(filepath.Dir(path)); err == nil {
		return filepath.Join(dir, filepath.Base(path))
	}
	return path
}
