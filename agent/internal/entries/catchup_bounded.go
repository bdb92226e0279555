package entries

import (
	"context"
	"time"

	"github.com/gossip/gossip/agent/internal/entries/kvhandler"
)

// This file has the CatchUp of a host without the setting await_entry_handlers. Its operator has not
// chosen to trade traffic for current entries. So it waits only for the first attempt of each handler,
// at most for attemptWait: one bad entry must not keep all new hosts out of traffic.

// NewBoundedCatchUp is NewCatchUp for such a host. Only a new host starts with the hold.
//
// Any other host may still get requests, as the last instance of a service does without its agent.
// After an absence, it is held only once it turns out to have missed an entry, and only while other
// hosts offer its services. After a mere restart, it handles changes under traffic, as all running
// hosts do.
func (s *Store) NewBoundedCatchUp(traffic Traffic, isNew bool) *CatchUp {
	c := s.newCatchUp(traffic)
	c.bounded = true
	lastTraffic, found := c.loadLastRun()
	wasHeld := found && lastTraffic.Equal(heldTime)
	wasAbsent := found && time.Since(lastTraffic).Abs() > restartTime

	switch {
	case isNew || wasHeld:
		c.holdAtStart()
	case wasAbsent:
		c.attemptDeadline = time.Now().Add(attemptWait)
	}
	return c
}

// awaitAttempts waits until the store is ready and the handlers have made their first attempts, or
// until the deadline. During a conflict of stores no handler runs, and services are not affected, so
// that ends the wait, too. It reports false if ctx ends first.
func (c *CatchUp) awaitAttempts(ctx context.Context) bool {
	for time.Now().Before(c.attemptDeadline) && c.store.Conflict() == nil {
		snap, members := c.store.cfg.View.Watch()
		results := c.store.handlers.Changed()
		ready := c.store.Ready() == nil // before the entries are read, as in await

		// A host that has missed nothing must get traffic as soon as it is ready, without a pause.
		if !ready && c.heldAtStart {
			select {
			case <-members:
			case <-time.After(heartbeat):
			case <-ctx.Done():
				return false
			}
			continue
		}

		if open := c.unattemptedEntries(); len(open) > 0 {
			if !c.heldAtStart && snap.HasLastInstance() {
				return true // an old configuration is better than no instance
			}
			if c.reason == "" {
				c.save() // a restart must not end the hold
			}
			c.holdFor(open, snap)
		} else if ready {
			return true
		}

		if !awaitChange(ctx, members, results) {
			return false
		}
	}
	return true
}

// unattemptedEntries returns the entries whose first attempt the host waits for. An entry that the
// host had before this start never takes its traffic away. Neither does a handler that is not due: the
// running hosts serve during their splay, too.
func (c *CatchUp) unattemptedEntries() (list []kvhandler.Open) {
	for _, o := range c.store.handlers.Open() {
		missed := !c.store.Get(o.Key).Stamp().Matches(c.had[o.Key])
		if o.Attempted || o.Failed || (!missed && !c.heldAtStart) {
			continue
		}
		if serves := c.reason == ""; serves && o.Splayed {
			continue
		}

		// The wait of a single service has no limit, so only ask whether there is one.
		if !c.traffic.HoldAlone(o.Key, false /* missed */) {
			list = append(list, o)
		}
	}
	return list
}
