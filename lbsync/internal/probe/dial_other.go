//go:build !linux

package probe

import "syscall"

// delayAck does nothing, because only Linux has the option.
func delayAck(_, _ string, _ syscall.RawConn) error { return nil }
