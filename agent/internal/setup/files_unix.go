//go:build unix

package setup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"strconv"
	"syscall"
)

func ownerOf(info fs.FileInfo) owner {
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return owner{}
	}
	return owner{int(stat.Uid), int(stat.Gid), true}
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
	uid, badUser := strconv.Atoi(u.Uid)
	gid, badGroup := strconv.Atoi(u.Gid)
	return owner{uid, gid, badUser == nil && badGroup == nil}
}

// lockDir keeps two runs from mixing their keys. It creates no file.
func lockDir(dir string) (unlock func(), err error) {
	f, err := os.Open(dir)
	if err != nil {
		return func() {}, nil //nolint:nilerr // it is new, or reading the settings reports the error
	}
	if errors.Is(syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB), syscall.EWOULDBLOCK) { //nolint:gosec // a descriptor
		_ = f.Close()
		return nil, fmt.Errorf("another command is setting up %s; wait until it has ended", dir)
	}
	return func() { _ = f.Close() }, nil
}
