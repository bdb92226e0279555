//go:build !windows

package cli

import (
	"context"
	"os"
	"runtime"

	"github.com/gossip/gossip/agent/x/subprocess"
)

// Main runs the command line as the whole process and returns the exit code.
func (c *Env) Main(args []string) int {
	// launchd is process 1. So is the parent of an orphan, but one from a terminal has the job name "0".
	if runtime.GOOS == "darwin" && os.Getppid() == 1 && os.Getenv("XPC_SERVICE_NAME") != "0" {
		c.Managed = true
	}
	return subprocess.ReapOrphans(func() int { return c.Run(context.Background(), args) })
}
