//go:build !linux

package harness

import "syscall"

// endWithTest does nothing: it requires the parent-death signal of Linux.
func endWithTest(*syscall.SysProcAttr) {}
