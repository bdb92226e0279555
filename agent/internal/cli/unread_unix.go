//go:build unix

package cli

import "golang.org/x/sys/unix"

// peekPipe reports whether a pipe or socket has unread bytes, or else has ended. It does not block.
func peekPipe(fd uintptr) (unread, ended bool) {
	ready, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
	if err != nil || ready == 0 {
		return false, false
	}

	// The end also counts as ready.
	n, err := unix.IoctlGetInt(int(fd), fionread)
	unread = err == nil && n != 0
	return unread, !unread
}
