package proctree

import (
	"cmp"
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// openPidfd returns a file that becomes readable when a process ends, or nil.
func openPidfd(pid int) *os.File {
	fd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return nil
	}
	// With this mode, Go's poller does the waiting, and no thread is needed.
	if err := unix.SetNonblock(fd, true); err != nil {
		_ = unix.Close(fd)
		return nil
	}
	return os.NewFile(uintptr(fd), "pidfd")
}

// awaitPidfd returns nil when the process has ended, and an error if the file is closed before.
func awaitPidfd(pidfd *os.File) error {
	raw, err := pidfd.SyscallConn()
	if err != nil {
		return err
	}

	var pollErr error
	err = raw.Read(func(fd uintptr) (done bool) {
		for {
			var ready int
			ready, pollErr = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
			if !errors.Is(pollErr, unix.EINTR) {
				return ready > 0 || pollErr != nil
			}
		}
	})
	return cmp.Or(err, pollErr)
}
