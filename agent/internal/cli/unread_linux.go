package cli

import "golang.org/x/sys/unix"

// fionread is the ioctl FIONREAD, which returns the number of unread bytes.
const fionread = unix.TIOCINQ
