//go:build unix

package filelock_test

import (
	"os"
	"syscall"
)

func lockAsOtherVersions(f *os.File) error {
	return syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
}
