package cluster

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/cluster/reach"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/system/strain"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/view/trust"
)

// The time between two polls, in probe intervals.
const (
	undecidedPollPause = 1 // while it is unclear whether this agent reaches its cluster
	isolatedPollPause  = 5 // once it is clear that most members do not answer
)

// clearMajority is a ratio of live members to lost ones. Above it, a poll needs only a few answers.
const clearMajority = 3

// maxHoldPause is the longest pause after a round of decideHolds. It merges the results of many
// ports into one round, because each round reads all instances.
const maxHoldPause = 100 * time.Millisecond

// holdPauseFactor makes the pause after a decision of trust.LastInstanceHolds this many times as
// long as the decision took. A fixed pause would delay the removal of each failed instance.
const holdPauseFactor = 4

// pollMembers finds out after each failure whether this agent still reaches its cluster, or is
// itself isolated. A poll asks a sample of the members for a sign of life. Polls are repeated while
// there are open losses, which are failures that are not explained yet. It runs until the cluster
// stops.
func (c *Cluster) pollMembers() {
	var running sync.WaitGroup
	defer running.Wait()
	tracker := c.trustTracker

	var pause time.Duration // 0 waits for the next failure
	for c.await(tracker.poll, pause) {
		began := time.Now()
		c.view.Reassess() // waits for the snapshot with the failure
		snap := c.view.Roster()
		losses := tracker.lossStatus()
		pause = undecidedPollPause * c.gossip.ProbeInterval()
		if losses.Lost == 0 && !losses.Unheard { // no loss is open, and members answer
			pause = 0
			continue
		}
		if !c.Search().Synced { // members are missing because the agent has just started
			continue
		}

		massStart := c.gossip.InMassStart()
		if shouldPoll(snap, losses, massStart) {
			poll := reach.Poll(c.life, snap, losses.Lost, &running, c.answers)
			tracker.with(func(t *trust.Tracker) { t.Polled(began, poll) })
			c.view.Reassess()
			losses = tracker.lossStatus()
			if poll.Outcome() == trust.Majority { // this agent reaches its cluster
				continue
			}
		}

		// The agent may be isolated: either most members do not answer, or no member answers
		// although none has been marked as failed yet.
		if losses.MajorityLost || losses.Lost == 0 {
			pause = isolatedPollPause * c.gossip.ProbeInterval()
			wake(tracker.holds)
			c.sweepIfUseful(losses, massStart)
		}

		// Further failures start the next poll one probe interval after this one at the earliest.
		if life.Sleep(c.life, time.Until(began.Add(c.gossip.ProbeInterval()))) != nil {
			return
		}
	}
}

// shouldPoll reports whether the open losses call for a poll.
//
// In a mass start, many members join at once and answer late, so most can seem lost. A poll with a
// close result asks nearly all members, and every agent would do that. So the agent then polls only
// if live members clearly outnumber lost ones, because a few answers decide such a poll.
func shouldPoll(snap *view.Snapshot, losses trust.OpenLosses, massStart bool) bool {
	if losses.Lost == 0 {
		return false
	}
	if massStart && losses.MajorityLost {
		live := snap.Count(view.StatusAlive) + snap.Count(view.StatusLeaving)
		return clearMajority*losses.Lost < live
	}
	return true
}

// sweepIfUseful contacts the members, and marks the silent ones as failed at once.
func (c *Cluster) sweepIfUseful(losses trust.OpenLosses, massStart bool) {
	_, _, siteUp := c.hooks.Sites()
	if massStart { // the sweeps would connect each member to all others
		return
	}
	if losses.Unheard && !siteUp { // no member or site answers, so all instances keep their traffic anyway
		return
	}
	c.detector.Sweep(c.life)
}

// answers reports whether a member gives a sign of life. If a ping fails, a TCP connection
// distinguishes a silent member from a slow one. After a failure, all agents ask at once. If slow
// members counted as silent, each agent would go on to ask all others, and busy hosts would not
// recover from that (TestSlowMembersDelayNoCrash).
func (c *Cluster) answers(m *view.Member) bool {
	g := c.gossip
	addr := m.AddrPort()
	if !g.InMassStart() && g.Ping(m.Name, addr) { // in a mass start, many members do not know this agent yet
		return true
	}

	if g.ConnectAndReport(addr, time.Duration(g.Slowdown())*g.ProbeTimeout()) != nil {
		return false
	}
	if g.Slowdown() > 1 { // while this agent is short of processor time, the connection is enough
		return true
	}
	return m.RunsGossip() && c.peers.AnswersStream(c.life, m.Name, strain.MaxSlowdown*g.ProbeTimeout())
}

// decideHolds decides which instances of failed members are held, which means that they keep their
// traffic although their agent does not answer. It runs until the cluster stops.
//
// Each round decides from the measurements so far, and then starts the probes of service ports and
// hosts that the decision has asked for. Their results wake the next round.
//
// The rules and their tests are in view/trust/hold_*.go.
func (c *Cluster) decideHolds() {
	tracker := c.trustTracker
	ports := reach.Ports{Dial: serviceDialer(c.place), Changed: func() { wake(tracker.holds) }}
	defer ports.Wait()
	hosts := reach.Hosts{Connect: c.gossip.Connect, Changed: ports.Changed}
	defer hosts.Wait()

	questions := make(chan survey, 1)
	answers := make(chan survey, 1)
	c.life.Go(func() { c.runSurveys(questions, answers) })

	// If only the agent of a host has stopped, its instances may be held beyond dns_stale_limit
	// (StoppedLimit). All other holds must then still end at dns_stale_limit.
	var lastInstances trust.LastInstanceHolds
	if config.StoppedLimit(c.cfg) > 0 {
		lastInstances.Limit = c.cfg.DNSStaleLimit
	}

	var repeatAfter time.Duration // 0 waits for the next failure or measurement
	for c.await(tracker.holds, repeatAfter) {
		takeSignsOfLife(answers, &lastInstances)

		// Collect the evidence.
		var recentFailures map[string]time.Time
		var lost []string
		var losses trust.OpenLosses
		tracker.with(func(t *trust.Tracker) {
			recentFailures = t.Recent(time.Now())
			lost = t.Lost()
			losses = t.OpenLosses()
		})
		c.view.Reassess() // waits for the snapshot with these failures
		began := time.Now()
		failover, ruled, siteUp := c.hooks.Sites()
		evidence := trust.Evidence{
			View:            c.view.Load(),
			Lost:            lost,
			Port:            ports.Result,
			Host:            hosts.Result,
			Failover:        failover,
			HasFailoverRule: ruled,
			Steady:          tracker.steady,
			Alone:           losses.Unheard && !siteUp,
		}

		// After an ordinary failure, instances are held only if they are most or all of their service.
		verdicts, ask := lastInstances.Decide(began, recentFailures, evidence)
		tracker.with(func(t *trust.Tracker) { t.SetLastInstanceVerdicts(recentFailures, verdicts) })

		// The cooldown before the next round grows with the time that the decision has taken.
		cooldown := min(holdPauseFactor*time.Since(began), maxHoldPause)
		if losses.MajorityLost {
			c.decideIsolationHolds(evidence)
			cooldown = maxHoldPause
		}

		// Publish the verdicts, and start the measurements for the next round.
		c.view.Reassess()
		ports.Probe(c.life)
		hosts.Probe(c.life)
		if len(ask) > 0 && len(questions) == 0 { // if the queue is full, a later round asks again
			questions <- survey{began, ask}
		}

		// If this round had something to decide, run another one even if nothing changes. The first
		// round with nothing to decide drops the results of the port probes.
		repeatAfter = 0
		if len(recentFailures) > 0 || losses.MajorityLost {
			repeatAfter = time.Second
		}
		if life.Sleep(c.life, cooldown) != nil {
			return
		}
	}
}

// NoteInstances passes the changes of instances between two views to the decision about holds. The
// assessor does not see them, because the roster leaves out most changes of services.
func (c *Cluster) NoteInstances(old, next *view.Snapshot) {
	if services := trust.Newcomers(old, next); len(services) > 0 {
		c.trustTracker.with(func(t *trust.Tracker) { t.NoteNewcomers(time.Now(), services) })
	}
}

// takeSignsOfLife records which members have answered a survey, if one has ended. It does not wait.
func takeSignsOfLife(answers <-chan survey, holds *trust.LastInstanceHolds) {
	select {
	case s := <-answers:
		for _, m := range s.members {
			holds.Answered(s.began, m)
		}
	default:
	}
}

// decideIsolationHolds is for an agent that has lost most members. Any instance of a lost member can
// then be held. That includes members of the last run, which must be listed so that the view has
// their instances.
func (c *Cluster) decideIsolationHolds(evidence trust.Evidence) {
	c.listUnseen(func(name string) bool {
		_, lost := slices.BinarySearch(evidence.Lost, name)
		return lost
	})
	verdicts := trust.DecideHolds(evidence)
	c.trustTracker.with(func(t *trust.Tracker) { t.SetVerdicts(verdicts) })
}

// survey has the members that are to be asked for a sign of life, or those that have given one.
type survey struct {
	began   time.Time
	members []*view.Member
}

// runSurveys asks the members of each survey from questions for a sign of life, and sends the
// members that gave one to answers. It has its own goroutine, because decideHolds must not wait for
// silent members.
func (c *Cluster) runSurveys(questions <-chan survey, answers chan<- survey) {
	for {
		var s survey
		select {
		case s = <-questions:
		case <-c.life.Done():
			return
		}

		silent := peer.AskAll(c.life, s.members, peer.Survey{}, func(_ context.Context, _ int, m *view.Member) bool {
			return c.answers(m)
		})
		for _, i := range slices.Backward(silent) {
			s.members = slices.Delete(s.members, i, i+1)
		}

		select {
		case answers <- s:
			wake(c.trustTracker.holds)
		case <-c.life.Done():
			return
		}
	}
}

// serviceDialer returns the function that connects to the service ports of lost members.
func serviceDialer(place Place) func(ctx context.Context, network, addr string) (net.Conn, error) {
	switch {
	case place.DialService != nil:
		return place.DialService
	case place.Transport != nil: // the addresses of a simulation are not those of the real network
		return func(context.Context, string, string) (net.Conn, error) { return nil, errors.ErrUnsupported }
	}
	return new(net.Dialer).DialContext
}
