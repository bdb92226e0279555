//go:build !linux

package main

import (
	"context"
	"os/exec"
)

// runAttached runs a command. When its context ends, the command is killed.
func runAttached(_ context.Context, cmd *exec.Cmd) error { return cmd.Run() }
