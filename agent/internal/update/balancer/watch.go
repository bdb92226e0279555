package balancer

import (
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/system/life"
)

// This file keeps the problems in the entries of this agent current.

const (
	// reportInterval is the time between two questions for the problems of a load balancer. It detects
	// a stopped load balancer, and a gossip-lbsync that hangs.
	reportInterval = 2 * time.Second
	reportLife     = 3 * reportInterval
	maxProblems    = 16 // of one gossip-lbsync
	maxAffected    = 16 // services that a problem names
)

// Watch publishes the persistent problems of the load balancers of this agent until the group ends.
// An agent without load balancers has no goroutine and no timer for it.
func (b *Balancers) Watch(g *life.Group) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.group = g
	b.wake()
}

// wake starts the goroutine of Watch, unless it runs. The caller holds mu.
func (b *Balancers) wake() {
	if g := b.group; g != nil && !b.watching {
		b.watching = g.Go(func() {
			for b.publishProblems() {
				if life.Sleep(g, reportInterval) != nil {
					return
				}
			}
		})
	}
}

// publishProblems writes the entries whose problems have changed, and asks for the next reports. It
// returns false if this agent has no load balancer. The next call repeats a write that has failed.
func (b *Balancers) publishProblems() bool {
	b.mu.Lock()
	defer b.mu.Unlock()

	now := time.Now()
	next := map[string]episodes{}
	for _, key := range b.localKeys(api.BalancerQuestion{}) {
		// If the process has not connected since the start of the agent, only its entry is known.
		a := announcementOf(b.cfg.Store.Get(key))
		l := b.local[key]
		if l != nil {
			a = l.announcement
			l.askForReport()
		}

		// Only problems that persist are published, so each is tracked as an episode. After a restart
		// of the agent, the episodes begin with the problems that the entry already has.
		known, ok := b.episodes[key]
		if !ok {
			known = resume(a.Problems, now)
		}
		present := l.problems(a.Problems, now)
		next[key] = known.observe(present, now)
		a.Problems = next[key].persistent()
		a.InCluster = !b.leaving
		a.ShutDown = b.shutsDown(key)

		if l != nil {
			l.announcement = a
		}
		_ = b.write(key, a)
	}

	b.episodes = next
	b.watching = len(next) > 0
	return b.watching
}

func (l *local) askForReport() {
	if l.Reports {
		l.pass(api.BalancerQuestion{ID: l.reportID, Report: true})
	}
}

// problems returns the present problems of a load balancer: normally the last report of its process.
// If the process is disconnected or does not report, that silence is the problem. l is nil if the
// process has not connected since the start of the agent. published has the problems in its entry.
func (l *local) problems(published []api.BalancerProblem, now time.Time) []api.BalancerProblem {
	silence := api.BalancerProblem{Level: api.LevelFault}
	switch {
	case l == nil || l.questions == nil:
		silence.Code = codeAbsent
		silence.Text = "gossip-lbsync is not connected to its agent, so the load balancer follows no changes"
		silence.Remedy = "start gossip-lbsync, and read its log if that fails"
	case !l.Reports: // a program of the user need not report
		return nil
	case now.Sub(l.reported) > reportLife:
		silence.Code = codeSilent
		silence.Text = "gossip-lbsync does not answer its agent, so the load balancer may follow no changes"
		silence.Remedy = "restart gossip-lbsync"
	default:
		return l.report
	}

	// The silence is published only after it has lasted. Until then, keep the earlier problems.
	if slices.ContainsFunc(published, func(p api.BalancerProblem) bool { return subjectOf(p) == subjectOf(silence) }) {
		return []api.BalancerProblem{silence}
	}
	return append([]api.BalancerProblem{silence}, published...)
}

// bounded returns a report that is fit for an entry: with short, printable texts, and at most
// maxProblems problems, faults first. It drops a list of services that is too long or invalid.
func bounded(report []api.BalancerProblem) (list []api.BalancerProblem) {
	for _, level := range []api.Level{api.LevelFault, api.LevelWarn, api.LevelOK} {
		for _, p := range report {
			if p.Level != level || len(list) == maxProblems {
				continue
			}
			kept := api.BalancerProblem{
				Target: printable(p.Target),
				Level:  level,
				Text:   printable(p.Text),
				Remedy: printable(p.Remedy),
				Code:   printable(p.Code),
				Node:   printable(p.Node),
			}
			invalid := func(name string) bool { return !validService(name) }
			if len(p.Services) <= maxAffected && !slices.ContainsFunc(p.Services, invalid) {
				kept.Services = set(p.Services)
			}
			list = append(list, kept)
		}
	}
	return list
}
