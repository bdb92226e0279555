package main

import (
	"sync"
	"time"
)

const (
	// upgradeSpread is the time within which the agents return from an upgrade of their package.
	upgradeSpread = 6 * time.Second
	// syncSettle is how long gossip-lbsync removes no failed server after it has connected to its agent.
	syncSettle = 10 * time.Second
)

// restartKind is a reason for which all agents restart. Its text completes "all hosts ...".
type restartKind string

const (
	plainRestart   restartKind = "restart their agents"
	packageUpgrade restartKind = "upgrade their packages"
)

// tenHosts is the recommended set-up, with enough requests to judge the share of each host.
func tenHosts(f *fleet) {
	*f = fleet{webs: 9, seeds: f.seeds, storage: persistent, writes: f.writes, shares: true}
	invited(f)
}

// restartAtOnce restarts all agents twice, as configuration management does on all hosts in parallel.
// The upgrade comes first in the fixed drills, so that no removal has used up max_removal before it.
func restartAtOnce(d *drill) {
	fixed := d.seed <= 2
	kinds := []restartKind{packageUpgrade, plainRestart}
	if d.chance(3) && !fixed {
		kinds = []restartKind{plainRestart, packageUpgrade}
	}

	d.oracle.Shares()
	for i, kind := range kinds {
		if i > 0 {
			d.pause(syncSettle)
		}
		// gossip-lbsync removes no server for a while after it has reconnected to its agent (the
		// setting "settle"). If edge restarts last, its agent sees the others fail before that
		// protection begins. The fixed drills always take this harder case.
		lateEdge := d.chance(2) || fixed
		d.restartAll(kind, lateEdge)
		d.disturb(d.edge)
		d.awaitReady(d.members(d.prod)...)
		d.settle()
	}
}

// restartAll stops all agents at the same time, and starts each when it has ended. In an upgrade, they
// return one by one, and gossip-lbsync restarts after its agent. With lateEdge, edge begins its
// upgrade only after upgradeSpread.
func (d *drill) restartAll(kind restartKind, lateEdge bool) {
	d.step(nil, "# all hosts %s", kind)
	upgrade := kind == packageUpgrade
	for _, h := range d.members(d.prod) {
		h.stopWatching() // a poll in progress must not delay a stop
	}

	var done sync.WaitGroup
	for _, h := range d.members(d.prod) {
		var before, down time.Duration
		if upgrade {
			down = time.Duration(d.random.Int64N(int64(upgradeSpread)))
		}
		if upgrade && lateEdge && h == d.edge {
			before = upgradeSpread
			down = 0
		}
		done.Go(func() {
			time.Sleep(before)
			d.stop(h)
			time.Sleep(down)
			d.start(h)
			if upgrade && h == d.edge {
				d.restartSync()
			}
		})
	}
	done.Wait()
}
