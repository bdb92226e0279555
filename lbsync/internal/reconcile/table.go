package reconcile

import (
	"context"
	"maps"
	"slices"

	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/record"
	"github.com/gossip/gossip/lbsync/internal/route"
	"github.com/gossip/gossip/lbsync/internal/source"
)

// This file lets the loop follow the table of routes and found services, as it follows the members.
//
// A table changes only what is derived from it: the snapshot of the configuration, and the assignment
// of each target. All that has a history stays where it is, such as waits, counters, and what an
// adapter has learned. So a new route cannot change a decision about another service, or its time.
// TestUnrelatedRoutesChangeNothing tests that.

// assignment is the part of a configuration that concerns one target. It is never modified.
type assignment struct {
	target   config.Target
	services []config.Service // that the target uses
	claims   int              // on routes; 0 if the target has no routes
}

func newAssignment(cfg *config.Config, target config.Target) *assignment {
	used := make(map[string]bool, len(target.Services))
	for _, name := range target.Services {
		used[name] = true
	}

	a := &assignment{target: target}
	a.services = slices.DeleteFunc(slices.Clone(cfg.Services), func(s config.Service) bool { return !used[s.Name] })
	if target.HasRoutes() {
		a.claims = len(cfg.Table.Claims)
	}
	return a
}

// Config returns the configuration with the table of the last decision. Do not modify it.
func (l *Loop) Config() *config.Config {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.cfg
}

// SetTable gives a table to the next decision. It first resolves the host names of new services,
// which would otherwise begin without servers.
func (l *Loop) SetTable(ctx context.Context, table route.Table) {
	next := l.Config().Expand(table)
	l.hosts.SetServices(source.Services(next))
	view, _ := l.source.Watch()
	l.resolveHosts(ctx, view)

	l.nextConfig.Store(next)
	l.wake()
}

// changeServices makes next the configuration for decisions, and returns the services that it lacks.
// The caller holds mu.
func (l *Loop) changeServices(next *config.Config) (dropped []string) {
	l.cfg = next
	dropped = l.decider.SetServices(next.Services)
	for _, name := range dropped {
		l.forgetService(name)
	}

	published := source.Services(next)
	maps.DeleteFunc(l.responses, func(name string, _ map[string]totals) bool {
		_, used := slices.BinarySearch(published, name)
		return !used
	})

	signal(l.tableChanged)
	l.log.Info("services or routes changed", "services", len(next.Services), "routes", len(next.Table.Owners))
	return dropped
}

// forgetService deletes what is kept of a dropped service. That includes its record: if the service
// returned with its old servers, other programs might have their ports. The caller holds mu.
func (l *Loop) forgetService(name string) {
	delete(l.unsaved, name)
	l.saver.save(record.Service(name), nil)
	l.changes.forget(name)
	l.metrics.Forget("service", name)
	for _, w := range l.workers {
		delete(w.sample.services, name)
		delete(w.recent, name)
	}
}

// assignTargets passes the configuration to the workers that depend on its table. The caller holds mu.
func (l *Loop) assignTargets(dropped []string) {
	for _, w := range l.workers {
		at := slices.IndexFunc(l.cfg.Targets, func(t config.Target) bool { return t.ID() == w.ID() })
		if target := l.cfg.Targets[at]; target.FollowsAll || target.HasRoutes() {
			w.assigned.Store(newAssignment(l.cfg, target))
		}
	}
	l.shared.dropServices(dropped)
}

// nextInput returns the newest input of the target, and a channel that is closed at the next change.
// It gives the updater the assignment of that input, so it must be called between two passes.
func (w *worker) nextInput() (desiredState, <-chan struct{}) {
	input, changed := w.loop.shared.watch(w)
	if input.assigned != w.taken {
		w.SetConfig(input.assigned.target)
		w.taken = input.assigned
	}
	w.updateBypassable()
	return input.withBypassOf(w.bypass.possible), changed
}
