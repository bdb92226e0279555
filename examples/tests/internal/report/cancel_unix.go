//go:build unix

package main

import (
	"os/exec"
	"syscall"
)

// cancelWithChildren ends all processes of a command with its context. Ctrl-C would not do that:
// test2json ignores SIGINT, and its test inherits that.
func cancelWithChildren(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) }
}
