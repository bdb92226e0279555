//go:build !windows

package subprocess

import "os/exec"

// keepQuotes does nothing: only Windows joins the arguments to one line.
func keepQuotes(*exec.Cmd) {}
