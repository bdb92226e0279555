package cluster

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/go-metrics"

	"github.com/gossip/gossip/agent/internal/cluster/contact"
	"github.com/gossip/gossip/agent/internal/cluster/gossip"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/view/ready"
)

const (
	// seedDial is the time limit for a connection to an address that is no member. The next attempt of an
	// agent that is not ready is due then.
	seedDial = 5 * time.Second
	// rejoinTurn limits the wait for an earlier contact, whose agent may hang.
	rejoinTurn = 3 * time.Second
	// findPause merges a burst of joins, which would cost a pass over the members for each.
	findPause = 100 * time.Millisecond
)

// find is the loop that contacts seeds, members of the last run, and lost members, whenever c.plan
// says that they are due. It runs until the agent leaves or stops.
//
// withheld means that the agent has new seeds and may have moved to another cluster. The members of
// the last run then enter the plan only after the store has ruled that out.
//
// contact/plan.go decides whom it contacts, and when.
func (c *Cluster) find(withheld bool) {
	savedPlanned := false
	var turn chan struct{} // if not nil, contacts with saved members take turns; see rejoin
	for c.life.Err() == nil {
		_, changed := c.view.WatchRoster()
		if withheld {
			withheld = c.withholds()
		}
		if !withheld && !savedPlanned {
			turn = c.planSaved()
			savedPlanned = true
		}

		// Start the contacts that are due.
		facts := c.contactFacts()
		c.mu.Lock()
		due, next := c.plan.Due(time.Now(), facts)
		savedTried := savedPlanned && !c.plan.Rejoining()
		c.mu.Unlock()
		if len(due) > 0 && c.checkAlive() != nil {
			return
		}
		for _, row := range due {
			c.life.Go(func() { c.contact(row, turn) })
		}

		// Record once that the members of the last run have been tried.
		if search := c.Search(); savedTried && !search.Contacted {
			expectedMembers := !search.WaitUntil.IsZero()
			if expectedMembers && c.gossip.NumAlive() <= 1 {
				c.log.Warn("Failed to re-join any previously known node")
			}
			c.updateSearch(func(s *ready.Search) { s.Contacted = true })
		}

		// Wait until the members or the plan change, or the next contact is due.
		var timeout <-chan time.Time
		if !next.IsZero() {
			timeout = time.After(time.Until(next))
		}
		select {
		case <-changed:
			c.await(c.replanned, findPause)
		case <-c.replanned:
		case <-timeout:
		case <-c.life.Done():
		}
	}
}

// replan changes the plan, and makes find read it.
func (c *Cluster) replan(change func(*contact.Plan)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change(&c.plan)
	wake(c.replanned)
}

// contactFacts returns what the plan must know about the members and the seeds at this moment.
func (c *Cluster) contactFacts() contact.Facts {
	snap := c.view.Roster()
	live := sync.OnceValue(func() map[netip.AddrPort]bool { return liveAddrs(snap) })
	return contact.Facts{
		Members:   snap,
		MassStart: c.gossip.InMassStart(),
		Seed:      func(text string) contact.SeedState { return c.seeds.state(text, live(), config.Invited(c.cfg)) },
	}
}

// contact carries out one row of the contact plan, which names seeds or a member. It reports the
// result to the plan and the log, and stops the agent when retry_join has used up its attempts.
// turn is the semaphore, or nil, with which contacts with members of the last run take turns.
func (c *Cluster) contact(row *contact.Row, turn chan struct{}) {
	var joined int
	var err error
	switch row.Source {
	case contact.Retry:
		joined, err = c.joinAndWait(c.life, row.Names, c.cfg.ReplayOnJoin, automaticJoin, nil)
	case contact.Saved:
		err = c.rejoin(row.Names[0], row.Addr, turn)
	case contact.Seed:
		c.contactSeed(row.Names[0])
	case contact.Lost:
		err = c.gossip.Rejoin(c.life, row.Names[0], row.Addr.String())
	}
	if c.life.Err() != nil {
		return
	}

	// Record the result in the plan.
	newFailure := false
	failures := 0
	facts := c.contactFacts()
	c.replan(func(p *contact.Plan) {
		answered := err == nil
		refused := errors.Is(err, gossip.ErrRefused)
		newFailure = p.Done(time.Now(), row, answered, refused, facts)
		failures = row.Failures
	})

	// Log the result. For the other two sources, rejoin and contactSeed have done that.
	if row.Source == contact.Lost {
		c.logLostContact(row, newFailure, err)
	}
	if row.Source == contact.Retry {
		c.finishRetryJoin(row.Names, joined, failures, newFailure, err)
	}
}

// logLostContact logs the result of a contact with a lost member. firstRefusal means that the
// member has refused this agent, and had not done so at the previous contact.
func (c *Cluster) logLostContact(row *contact.Row, firstRefusal bool, err error) {
	if firstRefusal {
		c.log.Warn("a missing member refuses this agent; it is contacted less often from now on",
			"addr", row.Addr, "member", row.Names[0], "err", err)
		return
	}
	logSearch(c.log.With("addr", row.Addr, "member", row.Names[0]), err)
}

// finishRetryJoin logs an attempt of retry_join, and stops the agent if failures exceeds
// retry_max_attempts. Only one failure in each retry_interval is counted and logged. counted means
// that this attempt is such a failure.
func (c *Cluster) finishRetryJoin(seeds []string, joined, failures int, counted bool, err error) {
	limit := c.cfg.RetryMaxAttempts
	switch {
	case err == nil:
		c.log.Info("join completed", "initial_agents", joined)
	case limit > 0 && failures > limit:
		c.log.Error(ErrRetryJoin.Error(), "attempts", failures)
		c.hooks.Quit(fmt.Errorf("%w: %d attempts at %s: %w; check the addresses of -retry-join, or raise -retry-max",
			ErrRetryJoin, failures, strings.Join(seedLabels(seeds), ", "), err))
	case counted:
		c.log.Warn("join failed, retrying", "err", err, "in", c.cfg.RetryInterval)
	}
}

// logSearch reports a contact with a lost seed or member.
func logSearch(log hclog.Logger, err error) {
	if err == nil {
		metrics.IncrCounter([]string{"gossip", "heal", "reached"}, 1)
		log.Info("reached a peer that was missing")
	} else {
		metrics.IncrCounter([]string{"gossip", "heal", "failed"}, 1)
		log.Debug("a missing peer is still not there", "err", err)
	}
}

// rejoin contacts a member of the last run. It sends no join intent, because the other members did
// not see this agent leave.
//
// In a large cluster, turn is a semaphore that makes the contacts run one after another. A contact
// is then skipped if the earlier ones have found enough members. With a nil turn, it runs at once.
func (c *Cluster) rejoin(name string, addr netip.AddrPort, turn chan struct{}) error {
	if turn != nil {
		if err := c.gossip.ConnectAndReport(addr, seedDial); err != nil { // a silent host must not hold the turn
			return err
		}
		select {
		case turn <- struct{}{}:
			defer func() { <-turn }()
		case <-time.After(rejoinTurn):
		}
		if c.foundEnoughMembers() {
			return nil
		}
	}

	c.log.Info("Attempting re-join to previously known node", "member", name, "addr", addr)
	err := c.gossip.Rejoin(c.life, name, addr.String())
	if err == nil {
		c.log.Info("Re-joined to previously known node", "member", name, "addr", addr)
	} else if c.life.Err() == nil {
		c.log.Debug("re-join failed", "member", name, "err", err)
	}
	return err
}

// foundEnoughMembers reports whether further contacts with members of the last run are unnecessary.
func (c *Cluster) foundEnoughMembers() bool {
	alive := c.gossip.NumAlive()
	if c.Search().Met.IsZero() { // no exchange of state yet
		return false
	}

	// Two groups that each have a majority of the members overlap, so they are one group.
	if 2*alive > len(c.saved())+1 {
		return true
	}

	// In a mass start, further exchanges would add to the load. The seeds and the search for lost
	// members connect the groups.
	return alive > contact.Batch && c.gossip.InMassStart()
}
func isLive(m *view.Member) bool {
	return m.Status == view.StatusAlive || m.Status == view.StatusLeaving
}

func liveAddrs(snap *view.Snapshot) map[netip.AddrPort]bool {
	live := make(map[netip.AddrPort]bool, len(snap.Members))
	for _, m := range snap.Members {
		if isLive(m) {
			live[m.AddrPort()] = true
		}
	}
	return live
}
