//go:build unix && !linux

package cli

// fionread is the ioctl FIONREAD, which returns the number of unread bytes. Package unix lacks it.
const fionread = 0x4004667f
