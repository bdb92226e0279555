//go:build unix

package safefile

import (
	"io/fs"
	"os"
	"syscall"
)

// keepOwner lets a program still read its file after root has replaced it. Other users cannot give a
// file away, but may be able to keep its group.
func keepOwner(f *os.File, old fs.FileInfo) error {
	stat, ok := old.Sys().(*syscall.Stat_t)
	if !ok {
		return nil
	}
	err := f.Chown(int(stat.Uid), int(stat.Gid))
	if err != nil && unlessImpossible(err) == nil {
		err = f.Chown(-1, int(stat.Gid))
	}
	return unlessImpossible(err)
}
