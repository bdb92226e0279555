//go:build unix

package proctree

import (
	"errors"
	"os/exec"
	"syscall"
)

// Detach makes a command the leader of a process group.
func Detach(cmd *exec.Cmd) { cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} }

func terminate(group int) { _ = syscall.Kill(-group, syscall.SIGTERM) }

func kill(group int) { _ = syscall.Kill(-group, syscall.SIGKILL) }

// populated reports whether a group has members, also zombies and those of other users.
func populated(group int) bool { return !errors.Is(syscall.Kill(-group, 0), syscall.ESRCH) }

func ownGroup() int {
	group, _ := syscall.Getpgid(0)
	return group
}
