package main

import (
	"fmt"
	"os"
	"strconv"
	"time"

	"github.com/gossip/gossip/agent/subprocess"
)

// supervised reports whether this is the main process of a unit. A process that has only inherited
// NOTIFY_SOCKET would not be restarted.
func (c *cli) supervised() bool {
	pid := c.getenv("SYSTEMD_EXEC_PID") // since systemd 248
	return c.getenv("NOTIFY_SOCKET") != "" && (pid == strconv.Itoa(os.Getpid()) || pid == "" && os.Getppid() == 1)
}

// setWatchdog sets the limit of systemd's watchdog for this run; 0 turns it off. WatchdogSec in the
// unit would kill an earlier version after a downgrade.
func (p *process) setWatchdog(limit time.Duration) {
	if p.notifier == nil {
		return
	}
	if err := p.notifier(fmt.Sprint("WATCHDOG_USEC=", limit.Microseconds())); err != nil {
		p.complain("%w", err)
	}
}

// exitHung does not stop the agent, which would wait for the blocked part.
func (p *process) exitHung(hang error) {
	time.AfterFunc(logWait, func() { os.Exit(1) })
	p.complain("Exiting, because %w", hang)
	subprocess.Abandon()
	os.Exit(1)
}
