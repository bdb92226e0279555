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

func rebuildApart(d *drill) {
	seeds := d.prod.seeds
	d.retire(d.sometimes(3), seeds...)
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

// bootApart starts hosts without data behind a firewall, and opens that after they have tried for a while.
// Other seeds than the first choose the verdict of the firewall.
func (d *drill) bootApart(hosts []*host, verdict string, meet func()) {
	if other := pick(d.random, "drop", "reject"); d.seed != 1 {
		verdict = other
	}
	d.gossip(d.edge, "service", "register", "-name=db", "-port=5432")
	for _, h := range hosts {
		d.powerOn(h)
		d.configure(h, d.prod.settings)
	}
	_, heal := d.cut(hosts, verdict, true)
	var right sync.WaitGroup
	for _, h := range hosts {
		right.Go(func() { d.awaitAnswers(h) })
	}
	d.start(hosts...)
	meet()
	d.pause(shortWatch + time.Duration(d.random.IntN(10))*time.Second)
	value := d.newValue(d.prod)
	d.oracle.Write(d.prod.id, "app/db", value, time.Now())(oracle.Refused)
	if d.try(hosts[0], "kv", "put", "app/db", value).Code == 0 {
		d.judge(&oracle.Finding{
			Kind: oracle.SplitCluster,
			Host: hosts[0].id,
			Text: "accepts a write before it has reached its cluster",
		})
	}
	heal()
	for _, h := range hosts {
		d.oracle.Reconnected(h.id, time.Now())
	}
	right.Wait()
}

// awaitAnswers asks an agent for a key and a service of other hosts, from before its start until it has both.
func (d *drill) awaitAnswers(h *host) {
	for ; ; time.Sleep(requestInterval) {
		lookups := append(h.ns.lookUpService("db"), h.ns.lookUpKey("app/only-prod"))
		for _, l := range lookups {
			d.judge(d.oracle.LookedUp(h.id, l))
		}
		if !slices.ContainsFunc(lookups, func(l oracle.Lookup) bool { return !l.Found }) {
			d.step(h, "# it has the key and the service")
			return
		}
	}
}

func forUpgrade(f *fleet) {
	f.webs = 2
	f.keyed = true
	f.earlier = true
	f.invited = false
	f.bootWrites = false
	f.newHosts = 0
}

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
		d.worstMoment(h)
		d.verify(h)
	}
	h := d.newHosts(d.prod, 1)[0]
	h.storage = persistent
	d.powerOn(h)
	d.configure(h, settings{invitation: d.invite(d.pick(hosts))})
	d.start(h)
	d.verify(h)
}
