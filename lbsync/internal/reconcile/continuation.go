package reconcile

import (
	"context"
	"maps"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/lbsync/internal/apply"
	"github.com/gossip/gossip/lbsync/internal/source"
)

// A new table of routes replaces the loop as often as once a second. This file lets the new loop
// continue the old one, whose settings are the same. Otherwise frequent new routes would restart
// drain.timeout, the times of held removals, and the counters that a deploy watches. They would
// also interrupt a slow check, read all backends again, and load a template that is being edited.

// maxPassWait limits AwaitPasses, so that a target that hangs delays no other for long.
const maxPassWait = 3 * time.Second

// AwaitPasses waits until no target with found services is in a pass. Its next pass could not start
// earlier anyway, and between two passes it reads the counters for a deploy.
func (l *Loop) AwaitPasses(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, maxPassWait)
	defer cancel()
	busy := func(w *worker) bool { return w.passing.Load() && (w.Config().FollowsAll || w == l.routeWorker()) }
	for tick := time.Tick(10 * time.Millisecond); ctx.Err() == nil && slices.ContainsFunc(l.workers, busy); {
		<-tick
	}
}

// WillContinue must be called before the context of Run ends, if a loop with Options.Continues
// follows. The connection over which the agent asks then stays open.
func (l *Loop) WillContinue() { close(l.continued) }

func (l *Loop) isContinued() bool {
	select {
	case <-l.continued:
		return true
	default:
		return false
	}
}

// passContext returns the context for passes and reads. It ends with ctx, unless another loop
// continues this one. Otherwise frequent new routes would interrupt each slow check.
func (l *Loop) passContext(ctx context.Context) (context.Context, context.CancelFunc) {
	passes, cancel := context.WithCancel(context.WithoutCancel(ctx))
	context.AfterFunc(ctx, func() {
		if !l.isContinued() {
			cancel()
		}
	})
	if ctx.Err() != nil && !l.isContinued() {
		cancel() // AfterFunc does that only later
	}
	return passes, cancel
}

// takeOver copies the state of a loop that has stopped. That loop stays readable, because its last
// passes and answers may still run.
func (l *Loop) takeOver(old *Loop) {
	old.mu.Lock()
	defer old.mu.Unlock()

	l.announcer = old.announcer
	l.suspects = old.suspects
	l.suspects.Notify(l.wake)
	l.decider.Continue(old.decider)
	l.hosts.Continue(old.hosts)
	l.shared.continueFrom(old.shared)
	l.overrides = old.overrides
	l.common = old.common
	l.failures = old.failures
	l.view = old.view
	l.refusal = old.refusal
	l.saver.failed = old.saver.failures()
	l.changes.last = maps.Clone(old.changes.last)
	l.accepted = maps.Clone(old.accepted)
	l.unreachable = maps.Clone(old.unreachable)

	for _, s := range l.cfg.Services {
		if published := source.Published(s); old.responses[published] != nil {
			l.responses[published] = maps.Clone(old.responses[published])
		}
	}
	for id, q := range old.questions {
		open := l.question(id, q.last)
		open.first = q.first
		maps.Copy(open.gens, q.gens)
		maps.Copy(open.removed, q.removed)
		maps.Copy(open.closed, q.closed)
	}
	for i, w := range l.workers {
		w.takeOver(old.workers[i])
	}
}

// takeOver copies what the loop reports about a target. The caller holds the mu of the old loop.
func (w *worker) takeOver(old *worker) {
	w.previous = old
	old.replaced = true

	w.counted = old.counted
	w.sample = sample{err: old.sample.err, instance: old.sample.instance}
	if old.sample.services != nil {
		w.sample.services = map[string]serviceSample{}
	}
	for _, s := range w.services {
		if last, ok := old.sample.services[s.Name]; ok {
			w.sample.services[s.Name] = last
		}
		if r := old.recent[s.Name]; r != nil {
			w.recent[s.Name] = &recent{Window: r.Clone(), last: r.last, unconnected: r.unconnected}
		}
	}
	w.observer = old.observer

	old.mu.Lock()
	defer old.mu.Unlock()
	w.status = old.status
	w.refused = old.refused
	w.seen = old.seen
}

// takeOverPasses copies what only the passes use, such as the pauses between reloads. The earlier
// worker must have ended.
func (w *worker) takeOverPasses() {
	old := w.previous
	if old == nil {
		return
	}
	w.previous = nil // or all earlier loops would stay in memory

	// Its last pass may have ended after takeOver.
	status, refused := old.lastPass()
	w.set(func(s *TargetStatus) {
		*s = status
		w.refused = refused
	})
	if found := old.loop.shared.observedOf(w.ID()); found.gens != nil {
		w.loop.shared.report(w.ID(), found)
	}

	w.reloads = old.reloads
	w.retry = old.retry
	w.retryAt = old.retryAt
	w.lastErr = old.lastErr
	w.failed = old.failed
	w.instance = old.instance
	w.appliedGens = old.appliedGens
	w.bypasses = old.bypasses
	w.changes = old.changes
	w.schedule = old.schedule
	if u, ok := w.Updater.(*apply.Updater); ok {
		u.Continue(old.Updater.(*apply.Updater))
	}
}

func (b *sharedState) continueFrom(old *sharedState) {
	old.mu.Lock()
	defer old.mu.Unlock()
	b.common = old.common
	b.commonGen = old.commonGen
	b.resyncs = old.resyncs
	b.targets = maps.Clone(old.targets)
	b.urgent = maps.Clone(old.urgent)
}

// announcer is the connection over which the agent asks. It can outlast a loop.
type announcer struct {
	request api.BalancerRequest
	loop    atomic.Pointer[Loop] // that answers
	stop    func()
}

// announce answers the agent until ctx ends. It keeps the connection of the loop that l continues if
// the announcement is the same: while there is none, updates must wait.
func (l *Loop) announce(ctx context.Context) {
	// Without the table, the announcement would lack the routed services, and updates would skip their
	// drains. So the agent keeps the one of the last run.
	if l.cfg.Table.Lost {
		return
	}

	request := l.announcement()
	a := l.announcer
	if a != nil && !reflect.DeepEqual(a.request, request) {
		a.stop()
		a = nil
	}
	if a == nil {
		a = startAnnouncer(context.WithoutCancel(ctx), l, request)
	}
	a.loop.Store(l)
	l.announcer = a

	<-ctx.Done()
	if !l.isContinued() {
		a.stop()
	}
}

func startAnnouncer(ctx context.Context, l *Loop, request api.BalancerRequest) *announcer {
	a := &announcer{request: request}
	a.loop.Store(l)
	answer := func(q api.BalancerQuestion) api.BalancerAnswer { return a.loop.Load().Answer(q) }
	refused := func(err error) { a.loop.Load().setRefusal(err) }
	agent, log := l.cfg.Source, l.log

	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { source.ServeUpdates(ctx, agent, request, answer, refused, log) })
	a.stop = func() {
		cancel()
		running.Wait()
	}
	return a
}
