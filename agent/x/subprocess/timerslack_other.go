//go:build !linux

package subprocess

import "os/exec"

// RelaxTimers has an effect only on Linux.
func RelaxTimers() {}

func start(cmd *exec.Cmd) error { return cmd.Start() }
