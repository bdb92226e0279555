//go:build !windows

// Package errno has the errors of sockets. Package syscall has these names on Windows too, but with
// values that Windows never returns.
package errno

import (
	"errors"
	"syscall"
	"time"
)

// Errors of sockets.
//
//nolint:errname // the name of the package says it
const (
	AddrInUse        = syscall.EADDRINUSE
	AddrNotAvailable = syscall.EADDRNOTAVAIL
	ConnRefused      = syscall.ECONNREFUSED
	ConnReset        = syscall.ECONNRESET
	HostUnreachable  = syscall.EHOSTUNREACH
	MsgSize          = syscall.EMSGSIZE
	NetUnreachable   = syscall.ENETUNREACH
)

// IsAddrTaken reports whether a bind has failed because another program has the address.
func IsAddrTaken(err error) bool { return errors.Is(err, AddrInUse) }

// RefusalWait is the shortest time limit with which a connection to another host can end with
// ConnRefused. This system reports a refusal as soon as it arrives.
const RefusalWait time.Duration = 0

// Shortages are the errors of a process that lacks descriptors, processes or memory.
var Shortages = []error{syscall.EMFILE, syscall.ENFILE, syscall.EAGAIN, syscall.ENOMEM, syscall.ENOBUFS}
