package agentcmd

import (
	"fmt"
	"os"
	"strconv"
	"time"

	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/x/subprocess"
)

// supervised reports whether this is the main process of a unit. A process that has only inherited
// NOTIFY_SOCKET would not be restarted.
func supervised(c *cli.Env) bool {
	pid := c.Getenv("SYSTEMD_EXEC_PID") // since systemd 248
	if c.Getenv("NOTIFY_SOCKET") == "" {
		return false
	}
	if pid == "" {
		return os.Getppid() == 1
	}
	return pid == strconv.Itoa(os.Getpid())
}

// feedWatchdog restarts systemd's watchdog with a limit; 0 turns it off for the rest of this run.
func (p *process) feedWatchdog(limit time.Duration) {
	p.notifying.Lock()
	defer p.notifying.Unlock()
	if p.notifier != nil {
		_ = p.notifier(fmt.Sprintf("WATCHDOG_USEC=%d\nWATCHDOG=1", limit.Microseconds())) // the next tick tries again
	}
	if limit == 0 {
		p.notifier = nil
	}
}

// exitHung ends the process when the agent hangs. It does not stop the agent first, because that
// would wait for the blocked part.
func (p *process) exitHung(hang error) {
	// Exit even if one of the next calls blocks.
	time.AfterFunc(cli.LogWait, func() { os.Exit(1) })
	p.printError("Exiting, because %w", hang)
	subprocess.Abandon()
	os.Exit(1)
}
