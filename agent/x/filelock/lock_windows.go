package filelock

import (
	"errors"
	"os"

	"golang.org/x/sys/windows"
)

// region is one byte far behind the content. Other processes read the name of the owner from the
// file, and Windows does not allow them to read locked bytes.
func region() *windows.Overlapped { return &windows.Overlapped{OffsetHigh: 1} }

func lock(f *os.File) error {
	const flags = windows.LOCKFILE_EXCLUSIVE_LOCK | windows.LOCKFILE_FAIL_IMMEDIATELY
	err := windows.LockFileEx(windows.Handle(f.Fd()), flags, 0, 1, 0, region())
	if errors.Is(err, windows.ERROR_LOCK_VIOLATION) {
		return ErrHeld
	}
	return err
}

func unlock(f *os.File) error { return windows.UnlockFileEx(windows.Handle(f.Fd()), 0, 1, 0, region()) }
