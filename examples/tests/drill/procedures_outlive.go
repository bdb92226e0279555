package main

import (
	"time"

	"github.com/gossip/gossip/examples/tests/internal/oracle"
)

// forOutliving has hosts with disks. No host comes later, because the invitation then has no live seed.
func forOutliving(f *fleet) {
	invited(f)
	f.webs = 2
	f.storage = persistent
	f.newHosts = 0
	f.oneSeed = f.seeds == byAddress // the invitation that init prints
}

// outliveSeeds replaces all seeds, and gives no host a new invitation. Then each host goes away and
// returns: first one at a time, and then after all were away.
func outliveSeeds(d *drill) {
	added := d.newHosts(d.prod, 2)
	d.boot(added...)
	d.awaitReady(added...)
	d.settle()

	leave := d.chance(2)
	for _, seed := range d.shuffled(d.prod.seeds) {
		d.retire(leave, seed)
		if !leave {
			d.forceLeave(d.edge, seed.name)
		}
	}

	// Each host gets a service of its own, for which a returning agent is asked.
	hosts := d.members(d.prod)
	for _, h := range hosts {
		d.gossip(h, "service", "register", "-name=on-"+h.id, "-port=5432")
	}
	d.pause(oracle.Change)

	for _, h := range d.shuffled(hosts) {
		d.goAway(h)
		d.comeBack(h, without(hosts, h))
		d.disturb(h)
		d.verify(h)
		d.settle()
		d.pause(oracle.Change)
	}

	// Edge goes first: while its agent is away, the load balancer keeps the servers that leave.
	for _, h := range append([]*host{d.edge}, d.shuffled(d.webs())...) {
		d.goAway(h)
	}
	hosts = d.shuffled(hosts)
	for i, h := range hosts {
		d.comeBack(h, hosts[:i])
		d.pause(oracle.Change)
	}
	d.awaitReady(hosts...)
}

// goAway ends an agent with a leave, or as systemd does. In the first fixed drill, all leave.
func (d *drill) goAway(h *host) {
	if d.chanceUnlessFixed(2) {
		d.stop(h)
	} else {
		d.leave(h)
	}
}

// comeBack starts an agent, and requires that it has the services of the others within
// oracle.Rejoin. The lookups begin before its start, and it may never deny one of these services.
// So the others must have run for longer than a change takes to spread.
func (d *drill) comeBack(h *host, others []*host) {
	found := make(chan struct{})
	go func() {
		defer close(found)
		for {
			var lookups []oracle.Lookup
			for _, other := range others {
				lookups = append(lookups, h.ns.lookUpService("on-"+other.id)...)
			}
			for _, l := range lookups {
				d.failOn(d.oracle.LookedUp(h.id, l))
			}
			if allFound(lookups) {
				return
			}
			time.Sleep(requestInterval)
		}
	}()

	d.start(h)
	select {
	case <-found:
	case <-time.After(oracle.Rejoin):
		d.showDoctor(h)
		d.failOn(&oracle.Finding{
			Kind: oracle.SplitCluster,
			Host: h.id,
			Text: "lacks the services of the hosts that run",
		})
	}
}
