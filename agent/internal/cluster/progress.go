package cluster

import (
	"context"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/internal/view"
)

const (
	rejoinLimit  = 5 * time.Minute
	rejoinGrace  = 500 * time.Millisecond
	survivorWait = time.Second
)

// joinProgress is how far an agent is in finding its cluster. It is a pure state machine.
type joinProgress struct {
	waitUntil time.Time // how long to wait for members of the last run; zero if there are none
	seeded    bool      // the joins of the configuration are done, even if they reached this agent only
	contacted bool      // the members of the last run have been tried
	resumedAt time.Time // the start of a survivor; see Cluster.survived
	withheld  bool      // they are not tried yet, because the host may have moved
	refused   bool      // a seed has another name or key, so a cluster runs there
	metAt     time.Time // when state was first exchanged with another member, whichever began
	joinedAt  time.Time // when the latest join began
	joins     int       // in progress
	synced    bool      // the list of members is complete enough to answer from; never reverts
}

// joinInput is what can happen to a joinProgress.
type joinInput uint8

const (
	timePassed joinInput = iota
	seedsTried
	savedTried
	savedWithheld
	savedReleased
	survivorResumed
	seedRefuses
	noSeedRefuses
	memberMet
	joinBegan
	joinEnded
	founded
)

func newJoinProgress(hasSeeds bool) joinProgress {
	return joinProgress{seeded: !hasSeeds, synced: !hasSeeds}
}

// expecting returns the initial state of an agent that had members in its last run.
func (p joinProgress) expecting(until time.Time) joinProgress {
	p.waitUntil, p.synced = until, false
	return p
}

func (p joinProgress) met() bool { return !p.metAt.IsZero() }

func (p joinProgress) resumed() bool { return !p.resumedAt.IsZero() }

// isJoining reports whether members that appear are found by this agent, so that it needs their entries.
func (p joinProgress) isJoining(now time.Time) bool {
	return p.joins > 0 || p.resumed() && (!p.met() || now.Sub(p.metAt) < rejoinGrace)
}

// missing returns what an agent that is not synced waits for.
func (p joinProgress) missing(now time.Time) (view.Wait, string) {
	switch {
	case p.refused:
		return view.WaitAcceptance, view.RefusedText
	case p.withheld:
		return view.WaitSeeds, "its seeds have changed, and it has not compared its store with theirs"
	case p.met():
		return view.WaitSavedMembers, "it is still contacting the members of its last run"
	case now.Before(p.waitUntil), p.seeded && !p.waitUntil.IsZero():
		return view.WaitSavedMembers, "no member of its last run has answered"
	}
	return view.WaitSeeds, "no seed has answered"
}

// step returns the next state. Time alone changes it at waitUntil, rejoinGrace after metAt, and
// survivorWait after resumedAt.
func (p joinProgress) step(now time.Time, in joinInput) joinProgress {
	switch in {
	case seedsTried:
		p.seeded = true
	case savedTried:
		p.contacted = true
	case savedWithheld:
		p.withheld = true
	case savedReleased:
		if p.withheld && p.met() {
			p.metAt = now // the saved members get their rejoinGrace
		}
		p.withheld = false
	case survivorResumed:
		p.resumedAt = now
	case seedRefuses, noSeedRefuses:
		p.refused = in == seedRefuses
	case memberMet:
		if !p.met() {
			p.metAt = now
		}
	case joinBegan:
		p.joins, p.joinedAt = p.joins+1, now
	case joinEnded:
		p.joins--
	case founded:
		p.synced = true
	}
	resumes := p.resumed() && (p.contacted || now.Sub(p.resumedAt) >= survivorWait)
	found := p.met() && !p.withheld && (p.contacted || now.Sub(p.metAt) >= rejoinGrace)
	alone := (p.contacted && p.seeded || resumes) && !p.refused && !now.Before(p.waitUntil)
	p.synced = p.synced || found || alone
	return p
}

// ListMissing lists the members of the last run as failed that are not back. After a power cut no other
// member knows them, so DNS would deny their names and services.
func (c *Cluster) ListMissing(ctx context.Context) error {
	var names []string
	for _, m := range c.saved() {
		names = append(names, m.name)
	}
	if len(names) == 0 || c.progress().withheld {
		return nil
	}
	slices.Sort(names)
	c.listUnseen(names)
	return c.core.Sync(ctx)
}

func (c *Cluster) progress() joinProgress {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.joining
}

// advance applies an input to the joinProgress, and publishes the result.
func (c *Cluster) advance(in joinInput) {
	c.mu.Lock()
	was, is := c.joining, c.joining.step(time.Now(), in)
	c.joining = is
	c.mu.Unlock()
	switch {
	case is.synced != was.synced:
		if !is.met() && !is.waitUntil.IsZero() {
			c.log.Warn("none of the members from before the restart answers; DNS answers without them from now on",
				"members", len(c.saved()))
		}
		c.view.Reassess()
	case in == joinEnded, is.refused != was.refused: // the replica may have waited for it
		c.view.Reassess()
	case !is.synced && !is.metAt.Equal(was.metAt):
		c.advanceAfter(rejoinGrace)
	}
}

func (c *Cluster) advanceAfter(wait time.Duration) { c.after(wait, func() { c.advance(timePassed) }) }

// exchanged is called after an exchange of state, when its members are in the view. A peer that
// has just returned from a leave is listed as leaving until it refutes that, and no exchange follows.
func (c *Cluster) exchanged() {
	peer := func(m *view.Member) bool { return isLive(m) && m.Name != c.cfg.NodeName }
	if !c.progress().met() && slices.ContainsFunc(c.view.Load().Members, peer) {
		c.advance(memberMet)
	}
}
