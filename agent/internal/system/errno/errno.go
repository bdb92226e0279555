//go:build !windows

// Package errno has the errors of sockets. Package syscall has these names on Windows too, but with
// values that Windows never returns.
package errno

import "syscall"

// Errors of sockets.
//
//nolint:errname // the name of the package says it
const (
	AddrInUse        = syscall.EADDRINUSE
	AddrNotAvailable = syscall.EADDRNOTAVAIL
	ConnRefused      = syscall.ECONNREFUSED
	ConnReset        = syscall.ECONNRESET
	MsgSize          = syscall.EMSGSIZE
)

// Shortages are the errors of a process that lacks descriptors, processes or memory.
var Shortages = []error{syscall.EMFILE, syscall.ENFILE, syscall.EAGAIN, syscall.ENOMEM, syscall.ENOBUFS}
