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

// tenHosts is the recommended set-up, with enough requests to judge the share of each host.
func tenHosts(f *fleet) {
	*f = fleet{webs: 9, seeds: f.seeds, storage: persistent, writes: f.writes, shares: true}
	invited(f)
}

// restartAtOnce restarts all agents twice, as configuration management does on all hosts in parallel.
// The upgrade comes first in the fixed drills, so that no removal has used up max_removal before it.
func restartAtOnce(d *drill) {
	fixed := d.seed <= 2
	upgrades := []bool{true, false}
	if d.chance(3) && !fixed {
		upgrades = []bool{false, true}
	}
	d.oracle.Shares()
	for i, upgrade := range upgrades {
		if i > 0 {
			d.pause(syncSettle)
		}
		// An agent that restarts late has seen the others fail, so settle does not protect their servers.
		d.restartAll(upgrade, d.chance(2) || fixed)
		d.worstMoment(d.edge)
		d.await(d.members(d.prod)...)
		d.settle()
	}
}

// restartAll stops all agents at the same time, and starts each when it has ended. In an upgrade, they
// return one by one, and gossip-lbsync restarts after its agent.
func (d *drill) restartAll(upgrade, lateEdge bool) {
	d.step(nil, "# all hosts %s", map[bool]string{
		false: "restart their agents",
		true:  "upgrade their packages",
	}[upgrade])
	for _, h := range d.members(d.prod) {
		h.stopWatching() // a look in progress must not delay a stop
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
