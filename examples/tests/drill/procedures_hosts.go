package main

import (
	"slices"

	"github.com/gossip/gossip/examples/tests/internal/oracle"
)

// addHosts starts one or two new hosts. A careless operator leaves the first with a wrong key.
func addHosts(d *drill) {
	hosts := d.newHosts(d.prod, 1+d.random.IntN(2))
	if d.fleet.careless && d.fleet.keyed {
		d.bootWithWrongKey(hosts[0])
		d.boot(hosts[1:]...)
	} else {
		d.boot(hosts...)
	}
	d.disturb(hosts[0])
	for _, h := range hosts {
		d.verify(h)
	}
}

// bootWithWrongKey starts a host that still has the key which its package has created.
func (d *drill) bootWithWrongKey(h *host) {
	if d.fleet.invited { // gossip join replaces it
		d.step(h, "install the package, which creates a key")
		d.write(h.id+"/"+invitedKeyring, d.newKeyring())
		h.settings = settings{}
		d.boot(h)
		return
	}
	wrong := h.cluster.settings
	wrong.keys = d.newKeyring()
	d.mistake(h.id+" does not get the key of the cluster", func() { d.restart(h) })
	d.powerOn(h)
	d.configure(h, wrong)
	d.start(h)
}

// retire takes hosts out of service. With a leave, they serve until the load balancer has followed.
func (d *drill) retire(leave bool, hosts ...*host) {
	if leave {
		for _, h := range hosts {
			if d.fleet.leaveOnTerminate {
				d.stop(h)
			} else {
				d.leave(h)
			}
		}
		d.pause(oracle.Change)
	}
	d.powerOff(hosts...)
}

// removeHosts removes either one web host, or all web hosts except for one seed. The hosts leave
// the cluster, or just lose power. In that case, the operator runs force-leave, unless careless.
func removeHosts(d *drill) {
	survivor := d.pick(d.prod.seeds)
	hosts := d.shuffled(without(d.webs(), survivor))
	most := d.chance(2)
	if !most {
		hosts = hosts[:1]
	}

	leave := d.chance(2)
	if !leave && d.fleet.careless {
		// Without force-leave, the survivors stay ready only if the hosts go one by one.
		d.loseOneByOne(hosts...)
	} else {
		d.retire(leave, hosts...)
	}
	d.disturb(hosts[0])
	if !leave && !d.fleet.careless {
		for _, h := range hosts {
			d.forceLeave(survivor, h.name)
		}
	}
}

// replaceHosts replaces up to three web hosts, one at a time. The seed of the drill decides whether
// the old hosts leave, and whether the new ones get their names and addresses.
func replaceHosts(d *drill) {
	hosts := d.shuffled(d.webs())
	if d.chance(2) {
		hosts = hosts[:1]
	}
	leave := d.chance(2)
	sameName := d.chance(2)
	sameAddress := d.chance(2)

	for _, old := range hosts[:min(3, len(hosts))] {
		d.retire(leave, old)
		if !leave && !d.fleet.careless { // a careless operator omits force-leave
			d.forceLeave(d.edge, old.name)
		}

		h := d.newHosts(d.prod, 1)[0]
		if sameName {
			h.name = old.name
		}
		if sameAddress {
			h.addr = old.addr
		}
		d.replaceSeed(old, h)
		d.boot(h)
		d.disturb(h)
		d.verify(h)
		d.settle() // the next host goes only when this one has taken over its requests
	}
}

// replaceSeed puts a host into the place that another one has among the seeds, if any.
func (d *drill) replaceSeed(old, h *host) {
	c := h.cluster
	if i := slices.Index(c.seeds, old); i >= 0 {
		d.publishSeeds(c, slices.Replace(slices.Clone(c.seeds), i, i+1, h)...)
	}
}

// restartHosts restarts all agents: one at a time or, if the entries survive that, after a stop of
// all.
func restartHosts(d *drill) {
	hosts := d.shuffled(d.members(d.prod))
	if d.chance(2) && d.fleet.keepsData() {
		d.stop(hosts...)
		for _, h := range hosts {
			d.start(h)
			d.disturb(h)
		}
		d.awaitReady(hosts...)
		return
	}
	for _, h := range hosts {
		d.restart(h)
		d.disturb(h)
		d.verify(h)
	}
}

// someSeeds returns all seeds of prod, or one of them.
func (d *drill) someSeeds() []*host {
	seeds := d.shuffled(d.prod.seeds)
	if d.chance(4) {
		return seeds[:1]
	}
	return seeds
}

func restartSeeds(d *drill) {
	seeds := d.someSeeds()
	// An instance without a saved result gets no traffic until its first check. So, as the manual asks,
	// the agent of one instance stays up.
	allInstances := len(without(d.webs(), seeds...)) == 0
	losesResults := d.fleet.leaveOnTerminate || d.fleet.storage != persistent
	if allInstances && losesResults {
		seeds = without(seeds, d.webs()[0])
	}
	d.restart(seeds...)
	d.disturb(seeds[0])
	for _, h := range seeds {
		d.verify(h)
	}
}

// rebuildSeeds switches one seed or all off, and boots them with empty disks.
func rebuildSeeds(d *drill) {
	seeds := d.someSeeds()
	// A leave of the last instances would leave the load balancer without a server.
	leave := d.chance(3) && len(seeds) < len(d.webs())
	d.retire(leave, seeds...)
	d.pause(oracle.Change)
	for _, h := range seeds {
		d.step(h, "empty the data directory")
		d.wipe(h)
	}
	if d.fleet.careless && d.fleet.keyed && len(seeds) == 1 {
		d.bootWithWrongKey(seeds[0])
	} else {
		d.boot(seeds...)
	}
	d.disturb(seeds[0])
	for _, h := range seeds {
		d.verify(h)
	}
}

// replaceSeeds starts new hosts in place of one seed or all, gives the other hosts the new list of
// seeds one at a time, and then retires the old seeds. A careless operator forgets one host.
func replaceSeeds(d *drill) {
	c := d.prod
	oldSeeds := d.someSeeds()
	needNewList := d.shuffled(d.members(c))
	newSeeds := d.newHosts(c, len(oldSeeds))
	newList := append(without(c.seeds, oldSeeds...), newSeeds...)
	c.seedList = "new-" + c.id

	joinOldSeeds := d.chance(4) || !d.fleet.keepsData() || d.fleet.invited
	if joinOldSeeds {
		// The new seeds boot with the old list, and get the new one later, like all other hosts.
		d.boot(newSeeds...)
		d.awaitReady(newSeeds...)
		d.publishSeeds(c, newList...)
		needNewList = append(needNewList, newSeeds...)
	} else {
		// The new seeds boot with the new list. If it has no old host, they found a cluster of
		// their own. The other hosts then bring the entries along, so they must keep their data.
		d.publishSeeds(c, newList...)
		d.boot(newSeeds...)
		d.awaitReady(newSeeds...)
	}
	for _, h := range newSeeds {
		d.disturb(h)
	}

	forgotten := d.pick(needNewList)
	if d.fleet.careless {
		d.mistake(forgotten.id+" keeps the old seeds", func() { d.restart(forgotten) })
		needNewList = without(needNewList, forgotten)
	}
	d.roll(needNewList)
	d.settle()

	const leave = true
	d.retire(leave, oldSeeds...)
}
