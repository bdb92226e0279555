package check

import (
	"context"
	"errors"

	"github.com/gossip/gossip/agent/internal/system/proctree"
	"github.com/gossip/gossip/agent/service"
)

// A process check needs no interval: the kernel wakes the agent when the process ends. That is before
// Docker frees the port of a container, so no other program can pass the checks in its place.
//
// Docker reuses ports, so after a missed event or a power cut, the check of a port passes for
// another container. A short TTL would leave a gap, and turn a dead watcher into an outage.

// observeProcess gives a process check its result, and begins to wait for the end of the process. A new
// check gets its result at once, so that a saved one never stands in for it. The caller holds mu.
func (r *Runner) observeProcess(c *check) {
	if c.stopWaiting == nil && c.processErr == nil {
		handle, err := proctree.Open(c.def.Process)
		if shortage(err) {
			r.skip(c, err.Error())
			return
		}
		c.processErr = err
		if err == nil {
			r.awaitExit(c, handle)
		}
	}

	switch {
	case c.processErr == nil:
		r.set(c, service.Passing, "the process runs")
	case errors.Is(c.processErr, proctree.ErrHidden):
		r.set(c, service.Critical, "the agent cannot see the process; it must run on Linux, without hidepid or ProtectProc")
	default:
		r.set(c, service.Critical, c.processErr.Error())
	}
}

// awaitExit makes a check critical when its process ends. The caller holds mu.
func (r *Runner) awaitExit(c *check, handle *proctree.Handle) {
	ctx, cancel := context.WithCancel(r.life)
	c.stopWaiting = cancel
	r.running.Go(func() {
		defer cancel()
		if ended := handle.Wait(ctx); !ended {
			return
		}

		r.mu.Lock()
		defer r.mu.Unlock()
		if !c.removed {
			c.processErr = proctree.ErrEnded
			r.observeProcess(c)
		}
	})
}
