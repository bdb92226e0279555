package check

import (
	"errors"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/errno"
)

// Trouble of the agent says nothing about a service. A run that the agent cannot start is no result,
// and time in which the agent does not run counts neither for a timeout nor for a TTL.

const (
	// notStarted is the status of an outcome that is no result.
	notStarted service.Status = "not started"
	// startRetry is the longest wait after such an outcome.
	startRetry = 5 * time.Second
)

// shortage reports whether an error means that the agent lacks descriptors, processes or memory.
func shortage(err error) bool {
	lookup, _ := errors.AsType[*net.DNSError](err) // has only the text of its cause
	return slices.ContainsFunc(errno.Shortages, func(lack error) bool {
		return errors.Is(err, lack) || (lookup != nil && strings.HasSuffix(lookup.Err, lack.Error()))
	})
}

// skip keeps the status of a check that could not start. The caller holds mu.
func (r *Runner) skip(c *check, why string) {
	first := c.result.Obstacle == ""
	c.result.Obstacle = Shorten(clean(why), maxLogged)
	c.result.Skipped = time.Now()
	c.result.Output = c.limitOutput("the agent lacks the resources for this check, and keeps its last status: " + why)
	if first {
		r.cfg.Log.Warn("cannot start a health check; it keeps its status", "check", c.def.ID, "err", c.result.Obstacle)
		r.report(c)
	}
	c.timer.Reset(min(c.def.Interval, startRetry))
}

// Paused notes that the agent did not run for the given time until now. TTLs end that much later.
func (r *Runner) Paused(lost time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range r.checks {
		if c.def.Type == definition.TypeTTL {
			c.lost += min(lost, time.Since(c.timerSet))
		}
	}
}

// deadline expires a ttl check whose time is up, unless the agent has lost a part of that time: a
// report may wait in a socket. The caller holds mu.
func (r *Runner) deadline(c *check) {
	late := time.Since(c.expires)
	if late < 0 { // a report came at the last moment
		return
	}
	if more := c.extensions.Grant(max(late, c.lost), c.def.TTL); more > 0 {
		c.countDown(more)
	} else {
		r.expire(c)
	}
}
