//go:build unix

package setup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"

	"github.com/gossip/gossip/agent/x/filelock"
)

func ownerOf(info fs.FileInfo) owner {
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return owner{}
	}
	return owner{uid: int(stat.Uid), gid: int(stat.Gid), known: true}
}

// agentOwner returns the user for whom root writes: the owner of the data directory, or else the user
// of the package.
func agentOwner(dataDir string) owner {
	if os.Geteuid() != 0 {
		return owner{}
	}
	if info, err := os.Stat(dataDir); err == nil && ownerOf(info).uid != 0 {
		return ownerOf(info)
	}

	u, err := user.Lookup(account)
	if err != nil {
		return owner{}
	}
	uid, uidErr := strconv.Atoi(u.Uid)
	gid, gidErr := strconv.Atoi(u.Gid)
	return owner{uid: uid, gid: gid, known: uidErr == nil && gidErr == nil}
}

// lockDir keeps two runs from mixing their keys. It creates no file.
func lockDir(dir string) (unlock func(), err error) { return flockDir(dir, syscall.LOCK_EX) }

// lockService keeps other commands from setting up the same service. It takes two locks: a shared
// lock on dir, which keeps out callers of lockDir, and a lock file for the service. Commands for
// other services can run meanwhile, which matters because a command may wait minutes for its turn.
func lockService(dir, name string) (unlock func(), err error) {
	unlockDir, err := flockDir(dir, syscall.LOCK_SH)
	if err != nil {
		return nil, err
	}

	path := filepath.Join(dir, ".service-"+name+".lock")
	for {
		lock, err := filelock.Open(path)
		if errors.Is(err, filelock.ErrHeld) {
			unlockDir()
			return nil, fmt.Errorf("another command is setting up %s; wait until it has ended", name)
		}
		if err != nil {
			return unlockDir, nil //nolint:nilerr // dir is new, or writing the settings reports the error
		}

		// Each run removes its lock file, so the lock counts only if the file is still at path.
		locked, _ := lock.Stat()
		present, _ := os.Stat(path)
		if os.SameFile(locked, present) {
			return func() {
				_ = os.Remove(path)
				_ = lock.Release()
				unlockDir()
			}, nil
		}
		_ = lock.Release() // the last run has just removed this file
	}
}

// flockDir locks a directory without waiting. It fails only if another process has the lock.
func flockDir(dir string, mode int) (unlock func(), err error) {
	f, err := os.Open(dir)
	if err != nil {
		return func() {}, nil //nolint:nilerr // it is new, or reading the settings reports the error
	}

	flockErr := syscall.Flock(int(f.Fd()), mode|syscall.LOCK_NB) //nolint:gosec // a descriptor
	if errors.Is(flockErr, syscall.EWOULDBLOCK) {
		_ = f.Close()
		return nil, fmt.Errorf("another command is setting up %s; wait until it has ended", dir)
	}
	return func() { _ = f.Close() }, nil
}
