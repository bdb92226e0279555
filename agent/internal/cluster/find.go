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

// find makes the contacts that package contact plans, until the agent leaves or stops.
func (c *Cluster) find(withheld bool) {
	var turn chan struct{}
	for planned := false; c.life.Err() == nil; {
		_, changed := c.view.WatchRoster()
		withheld = withheld && c.withholds()
		if !withheld && !planned {
			turn = c.planSaved()
			planned = true
		}
		facts := c.contactFacts()
		c.mu.Lock()
		due, next := c.plan.Due(time.Now(), facts)
		contacted := planned && !c.plan.Rejoining()
		c.mu.Unlock()
		if len(due) > 0 && c.checkAlive() != nil {
			return
		}
		for _, row := range due {
			c.life.Go(func() { c.contact(row, turn) })
		}
		if s := c.Search(); contacted && !s.Contacted {
			if !s.WaitUntil.IsZero() && c.gossip.NumAlive() <= 1 {
				c.log.Warn("Failed to re-join any previously known node")
			}
			c.advance(func(s *ready.Search) { s.Contacted = true })
		}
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

func (c *Cluster) contactFacts() contact.Facts {
	snap := c.view.Roster()
	live := sync.OnceValue(func() map[netip.AddrPort]bool { return liveAddrs(snap) })
	return contact.Facts{
		Members:   snap,
		MassStart: c.gossip.InMassStart(),
		Seed:      func(text string) contact.SeedState { return c.seeds.state(text, live(), config.Invited(c.cfg)) },
	}
}

// contact makes one contact, and reports its result to the plan and the log.
func (c *Cluster) contact(row *contact.Row, turn chan struct{}) {
	var joined int
	var err error
	switch row.Source {
	case contact.Retry:
		joined, err = c.joinAndWait(c.life, row.Names, c.cfg.ReplayOnJoin, true)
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
	news := false
	failures := 0
	facts := c.contactFacts()
	c.replan(func(p *contact.Plan) {
		news = p.Done(time.Now(), row, err == nil, errors.Is(err, gossip.ErrRefused), facts)
		failures = row.Failures
	})
	switch limit := c.cfg.RetryMaxAttempts; {
	case row.Source == contact.Lost && news:
		c.log.Warn("a missing member refuses this agent; it is contacted less often from now on", "addr", row.Addr, "member", row.Names[0], "err", err)
	case row.Source == contact.Lost:
		logSearch(c.log.With("addr", row.Addr, "member", row.Names[0]), err)
	case row.Source != contact.Retry:
	case err == nil:
		c.log.Info("join completed", "initial_agents", joined)
	case limit > 0 && failures > limit:
		c.log.Error(ErrRetryJoin.Error(), "attempts", failures)
		c.hooks.Quit(fmt.Errorf("%w: %d attempts at %s: %w; check the addresses of -retry-join, or raise -retry-max",
			ErrRetryJoin, failures, strings.Join(seedLabels(row.Names), ", "), err))
	case news:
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

// rejoin contacts a member of the last run. It sends no join intent: the other members did not see this
// agent leave. With a turn, it waits for the earlier contacts, and is left out once they have brought enough
// members: two groups that each have most members overlap. In a mass start, further exchanges would add
// to the load, and the seeds and the search for lost members connect the groups.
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
		if alive := c.gossip.NumAlive(); !c.Search().Met.IsZero() && (2*alive > len(c.saved())+1 || alive > contact.Batch && c.gossip.InMassStart()) {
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
