//go:build unix

package safefile

import (
	"io/fs"
	"os"
	"syscall"
)

// keepOwner gives f the owner and group of the old file, so that a program can still read its file
// after root has replaced it. Other users cannot give a file away, but may be able to keep its group.
func keepOwner(f *os.File, old fs.FileInfo) error {
	stat, ok := old.Sys().(*syscall.Stat_t)
	if !ok {
		return nil
	}

	err := f.Chown(int(stat.Uid), int(stat.Gid))
	impossible := err != nil && unlessImpossible(err) == nil
	if impossible {
		err = f.Chown(-1, int(stat.Gid)) // only the group
	}
	return unlessImpossible(err)
}
