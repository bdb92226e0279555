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

// In probe intervals: the time between two polls before and after the loss has proved to be sudden.
const (
	doubtPause  = 1
	suddenPause = 5
)

// clearMajority is the number of live members for each lost one with which a poll needs few answers.
const clearMajority = 3

// judgePause merges the results of many ports, because each verdict reads all instances.
const judgePause = 100 * time.Millisecond

// lastRest, times the duration of a verdict of trust.Last, is the pause after it. A fixed one would delay
// the end of each failed instance.
const lastRest = 4

// pollMembers finds out after each failure whether this agent still reaches its cluster.
func (c *Cluster) pollMembers() {
	var running sync.WaitGroup
	defer running.Wait()
	j := c.trustTracker
	for pause := time.Duration(0); c.await(j.poll, pause); {
		began := time.Now()
		c.view.Reassess() // waits for the snapshot with the failure
		snap := c.view.Roster()
		doubt := j.doubt()
		outcome := trust.Undecided
		pause = doubtPause * c.gossip.ProbeInterval()
		if doubt.Lost == 0 && !doubt.Unheard {
			pause = 0
			continue
		}
		if !c.Search().Synced { // members are missing because the agent has just started
			continue
		}
		// In a mass start, members are late. A close poll or a sweep would connect each of them to all others.
		massStart := c.gossip.InMassStart()
		if doubt.Lost > 0 && (!massStart || !doubt.Sudden || clearMajority*doubt.Lost < snap.Count(view.StatusAlive)+snap.Count(view.StatusLeaving)) {
			poll := reach.Poll(c.life, snap, doubt.Lost, &running, c.answers)
			j.with(func(t *trust.Tracker) { t.Polled(began, poll) })
			c.view.Reassess()
			doubt = j.doubt()
			outcome = poll.Outcome()
		}
		if outcome == trust.Majority {
			continue
		}
		if doubt.Sudden || doubt.Lost == 0 {
			pause = suddenPause * c.gossip.ProbeInterval()
			wake(j.judge)
			if _, _, siteUp := c.hooks.Sites(); !massStart && (siteUp || !doubt.Unheard) { // else all members would be held anyway
				c.detector.Sweep(c.life)
			}
		}
		if life.Sleep(c.life, time.Until(began.Add(c.gossip.ProbeInterval()))) != nil {
			return
		}
	}
}

// answers reports whether a member answers. Its host's answer to a connection tells a silent member
// from a late one. After a failure, all agents ask at once. If late counted as silent, each would go on
// to ask all others, and busy hosts would not recover from that (TestSlowMembersDelayNoCrash).
func (c *Cluster) answers(m *view.Member) bool {
	g, addr := c.gossip, m.AddrPort()
	if !g.InMassStart() && g.Ping(m.Name, addr) { // in a mass start, many members do not know this agent yet
		return true
	}
	return g.ConnectAndReport(addr, time.Duration(g.Slowdown())*g.ProbeTimeout()) == nil &&
		(g.Slowdown() > 1 || m.RunsGossip() && c.peers.AnswersStream(c.life, m.Name, strain.MaxSlowdown*g.ProbeTimeout()))
}

// judgeLosses probes the service ports of failed members, and decides which of their instances are held:
// after a sudden loss by trust.Judge, otherwise by trust.Last.
func (c *Cluster) judgeLosses() {
	j := c.trustTracker
	ports := reach.Ports{Dial: serviceDialer(c.place), Changed: func() { wake(j.judge) }}
	defer ports.Wait()
	hosts := reach.Hosts{Connect: c.gossip.Connect, Changed: ports.Changed}
	defer hosts.Wait()
	questions := make(chan survey, 1)
	answers := make(chan survey, 1)
	c.life.Go(func() { c.askServers(questions, answers) })
	var last trust.Last
	if config.StoppedLimit(c.cfg) > 0 {
		last.Limit = c.cfg.DNSStaleLimit
	}
	for pause := time.Duration(0); c.await(j.judge, pause); {
		select {
		case s := <-answers:
			for _, m := range s.members {
				last.Answered(s.began, m)
			}
		default:
		}
		var recent map[string]time.Time
		var lost []string
		var doubt trust.Doubt
		j.with(func(t *trust.Tracker) { recent, lost, doubt = t.Recent(time.Now()), t.Lost(), t.Doubt() })
		c.view.Reassess() // waits for the snapshot with these failures
		began := time.Now()
		failover, ruled, siteUp := c.hooks.Sites()
		evidence := trust.Evidence{
			View:     c.view.Load(),
			Lost:     lost,
			Port:     ports.Result,
			Host:     hosts.Result,
			Failover: failover,
			Ruled:    ruled,
			Alone:    doubt.Unheard && !siteUp,
		}
		verdicts, ask := last.Judge(began, recent, evidence)
		j.with(func(t *trust.Tracker) { t.JudgedLast(recent, verdicts) })
		rest := min(lastRest*time.Since(began), judgePause)
		if doubt.Sudden {
			c.listUnseen(func(name string) bool {
				_, ok := slices.BinarySearch(lost, name)
				return ok
			})
			verdicts = trust.Judge(evidence)
			rest = judgePause
			j.with(func(t *trust.Tracker) { t.Judged(verdicts) })
		}
		c.view.Reassess()
		ports.Probe(c.life)
		hosts.Probe(c.life)
		if len(ask) > 0 && len(questions) == 0 { // else Last repeats the question
			questions <- survey{began, ask}
		}
		pause = 0
		if len(recent) > 0 || doubt.Sudden { // the round after the last verdict forgets the ports
			pause = time.Second
		}
		if life.Sleep(c.life, rest) != nil {
			return
		}
	}
}

// survey has the members that are to be asked for a sign of life, or those that have given one.
type survey struct {
	began   time.Time
	members []*view.Member
}

// askServers asks members for judgeLosses, which must not wait for silent ones.
func (c *Cluster) askServers(questions <-chan survey, answers chan<- survey) {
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
			wake(c.trustTracker.judge)
		case <-c.life.Done():
			return
		}
	}
}

func serviceDialer(place Place) func(ctx context.Context, network, addr string) (net.Conn, error) {
	switch {
	case place.DialService != nil:
		return place.DialService
	case place.Transport != nil: // the addresses of a simulation are not those of the real network
		return func(context.Context, string, string) (net.Conn, error) { return nil, errors.ErrUnsupported }
	}
	return new(net.Dialer).DialContext
}
