package main

import (
	"slices"
	"sync"
	"time"

	"github.com/gossip/gossip/examples/tests/internal/oracle"
)

func forCuts(f *fleet) {
	invited(f)
	f.firewall = true
	f.newHosts = 0
}

func forFounder(f *fleet) {
	forCuts(f)
	f.webs = 3
	f.oneSeed = true
	f.seeds = byAddress
}

// startApart starts two new hosts, of which the second has joined the first by its address.
func startApart(d *drill) {
	hosts := d.newHosts(d.prod, 2)
	d.bootApart(hosts, "drop", func() { d.gossip(hosts[1], "join", hosts[0].addr) })
}

// rebuildApart rebuilds all seeds with empty disks. At first, they reach only each other.
func rebuildApart(d *drill) {
	seeds := d.prod.seeds
	leave := d.chanceUnlessFixed(3)
	d.retire(leave, seeds...)
	d.pause(oracle.Change)
	for _, h := range seeds {
		d.step(h, "empty the data directory")
		d.wipe(h)
	}
	verdict := "reject"
	if d.fleet.oneSeed {
		verdict = "drop"
	}
	d.bootApart(seeds, verdict, func() {})
}

// bootApart starts hosts without data behind a firewall, and opens it after they have tried for a
// while. Until then, they must neither accept a write, nor deny a key or service of their cluster.
//
// verdict is what the firewall does, "drop" or "reject". It applies only to seed 1, which is the
// fixed drill; other seeds choose at random. afterStart is called once the agents run.
func (d *drill) bootApart(hosts []*host, verdict string, afterStart func()) {
	drawn := pick(d.random, "drop", "reject")
	if d.seed != 1 {
		verdict = drawn
	}

	d.gossip(d.edge, "service", "register", "-name=db", "-port=5432") // awaitAnswers asks for it
	for _, h := range hosts {
		d.powerOn(h)
		d.configure(h, d.prod.settings)
	}
	_, heal := d.cut(hosts, verdict, gossipPortOnly)

	var answered sync.WaitGroup
	for _, h := range hosts {
		answered.Go(func() { d.awaitAnswers(h) })
	}
	d.start(hosts...)
	afterStart()
	d.pause(shortWatch + time.Duration(d.random.IntN(10))*time.Second)

	// A write must fail while the hosts are cut off, so tell the oracle in advance that it is refused.
	value := d.newValue(d.prod)
	report := d.oracle.Write(d.prod.id, "app/db", value, time.Now())
	report(oracle.Refused)
	if d.try(hosts[0], "kv", "put", "app/db", value).Code == 0 {
		d.failOn(&oracle.Finding{
			Kind: oracle.SplitCluster,
			Host: hosts[0].id,
			Text: "accepts a write before it has reached its cluster",
		})
	}

	heal()
	for _, h := range hosts {
		d.oracle.Reconnected(h.id, time.Now())
	}
	answered.Wait()
}

// awaitAnswers asks an agent for a key and a service of other hosts, from before its start until it has both.
func (d *drill) awaitAnswers(h *host) {
	for {
		lookups := append(h.ns.lookUpService("db"), h.ns.lookUpKey("app/only-prod"))
		for _, l := range lookups {
			d.failOn(d.oracle.LookedUp(h.id, l))
		}
		if allFound(lookups) {
			d.step(h, "# it has the key and the service")
			return
		}
		time.Sleep(requestInterval)
	}
}

func allFound(lookups []oracle.Lookup) bool {
	return !slices.ContainsFunc(lookups, func(l oracle.Lookup) bool { return !l.Found })
}

func forUpgrade(f *fleet) {
	f.webs = 2
	f.keyed = true
	f.earlier = true
	f.invited = false
	f.bootWrites = false
	f.newHosts = 0
}

// upgradeAndInvite upgrades a cluster that was set up by hand from the last release, one host at a
// time. Then a new host joins with an invitation.
func upgradeAndInvite(d *drill) {
	d.fleet.earlier = false
	hosts := d.shuffled(d.members(d.prod))
	for _, h := range hosts {
		d.step(h, "install the new programs")
		h.bin = ""
		d.restart(h)
		if h == d.edge {
			d.restartSync()
		}
		d.disturb(h)
		d.verify(h)
	}

	h := d.newHosts(d.prod, 1)[0]
	h.storage = persistent
	d.powerOn(h)
	d.configure(h, settings{invitation: d.invite(d.pick(hosts))})
	d.start(h)
	d.verify(h)
}
