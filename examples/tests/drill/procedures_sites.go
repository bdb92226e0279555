package main

import (
	"time"

	"github.com/gossip/gossip/examples/tests/internal/oracle"
)

// withSite gives a fleet HAProxy, for which the time of a failover is stated.
func withSite(f *fleet) {
	f.failover = true
	f.nginx = false
}

func smallSite(f *fleet) {
	withSite(f)
	small(f)
	f.restarts = false
}

func overlapping(f *fleet) {
	smallSite(f)
	f.overlap = true
	f.seeds = byAddress
}

// useSite starts the other site with this number of hosts, links it, and sets a rule: web fails
// over if prod has fewer healthy instances than minimum.
func (d *drill) useSite(hosts, minimum int) {
	d.foundSite(hosts)
	d.link("web")
	d.awaitCopy()
	d.setRule(minimum)
	d.verifyRule(minimum)
}

// verifyRule checks the rule as the manual asks. A mistake of the operator must show now, and not
// in the next failover.
func (d *drill) verifyRule(minimum int) {
	d.checkSites()
	d.minimum = minimum
	d.oracle.Rule(minimum, time.Now())
	d.pause(margin) // the load balancer checks its new backups
}

// checkSites runs the checks of the manual on edge until they pass: gossip failover check and
// gossip doctor.
func (d *drill) checkSites() {
	passes := func() bool {
		if d.try(d.edge, "failover", "check").Code != 0 {
			return false
		}
		// A host that is off may be a finding of doctor, but not a fault.
		return d.try(d.edge, "doctor").Code == 0
	}

	// If the operator has made a mistake, the checks must first fail. Then it is corrected.
	if d.undoMistake != nil {
		due := time.Now().Add(oracle.Change)
		for passes() {
			if time.Now().After(due) {
				d.failOn(&oracle.Finding{
					Kind: oracle.FalseReport,
					Host: d.edge.id,
					Text: "finds no fault, although its failover rule cannot work",
				})
			}
			time.Sleep(2 * time.Second)
		}
		d.correctMistake()
	}

	for !passes() {
		if time.Now().After(d.oracle.Due()) {
			d.failStuck(d.edge, "finds a fault in a failover that should work")
		}
		time.Sleep(2 * time.Second)
	}
}

// drainSite turns the drain of all local instances "on" or "off", and watches the traffic move.
func (d *drill) drainSite(state string) {
	for _, h := range d.webs() {
		d.oracle.Drains(h.id, state == "on", time.Now())
		d.gossip(h, "service", "drain", "web", state)
	}
	d.watchUntil(d.oracle.RuleDue())
}

// failOverFrom switches local hosts off, at once or one by one.
func (d *drill) failOverFrom(hosts []*host) {
	d.watchUntil(d.oracle.RuleDue().Add(-margin))
	if d.chanceUnlessFixed(2) {
		d.loseOneByOne(hosts...)
	} else {
		d.lose(hosts...)
	}
	d.watchUntil(d.oracle.RuleDue().Add(margin))
	d.maybeRestartOne([]*host{d.edge})
	d.removeLost(hosts...)
}

func allOrMost(f *fleet) {
	withSite(f)
	f.webs /= 2
}

func loseAllInstances(d *drill) {
	d.useSite(2, 1)
	d.failOverFrom(d.shuffled(d.webs()))
}

func fourWebs(f *fleet) {
	withSite(f)
	large(f)
}

func loseBelowMinimum(d *drill) {
	d.useSite(2, 2)
	d.failOverFrom(d.majority())
}

// loseInOtherSite cuts the power of most hosts of the site that has the traffic. Its exporting agent survives.
func loseInOtherSite(d *drill) {
	d.useSite(pick(d.random, 3, 3, 5), 1)
	d.drainSite("on")
	hosts := d.members(d.gateway.cluster)
	hosts = d.shuffled(without(hosts, d.gateway))[:len(hosts)/2+1]
	if d.chanceUnlessFixed(3) {
		d.loseOneByOne(hosts...)
	} else {
		d.lose(hosts...)
	}
	d.waitOutLoss(time.Now(), d.oracle.RuleDue())
	d.removeLost(hosts...)
}

// linkSites links a second site, and fails over to it. A careless operator misspells the service in
// the token.
func linkSites(d *drill) {
	d.foundSite(2)
	if d.fleet.careless {
		d.mistake("the token is for the service wbe", func() {
			d.link("web")
			d.awaitCopy()
			d.setRule(1)
		})
		d.link("wbe")
		d.pause(margin)
	} else {
		d.link("web")
		d.awaitCopy()
	}
	d.setRule(1)
	d.verifyRule(1)
	d.drainSite("on")
}

// renameSite gives the other site a new name, and then fails over to it. A careless operator leaves
// the old name in the failover rule.
func renameSite(d *drill) {
	const siteHosts, minHealthy = 2, 1
	d.useSite(siteHosts, minHealthy)
	d.oracle.Rule(0, time.Now()) // no rule has to work during the change

	// While the hosts of the site restart, edge and the rule have both names.
	c := d.gateway.cluster
	c.site = "usa"
	d.follow(otherSite, c.site)
	if !d.fleet.careless {
		d.setRule(minHealthy)
	}

	for _, h := range d.members(c) { // first the gateway, which edge follows
		d.restart(h)
		d.verify(h)
	}
	d.awaitCopy()

	// Remove the old name: first from the rule, which setRule takes from d.followed, then from
	// edge.
	d.followed = []string{c.site}
	if d.fleet.careless {
		d.mistake("the rule keeps the old name", func() { d.setRule(minHealthy) })
	} else {
		d.setRule(minHealthy)
	}
	d.follow(c.site)
	d.verifyRule(minHealthy)
	d.drainSite("on")
}

// removeSite deletes the failover rule and the link to the other site, whose instances must then
// disappear from DNS. A careless operator keeps the rule.
func removeSite(d *drill) {
	const siteHosts, minHealthy = 2, 1
	d.useSite(siteHosts, minHealthy)
	d.oracle.Rule(0, time.Now()) // no rule has to work from here on

	deleteRule := func() { d.gossip(d.edge, "failover", "delete", "web") }
	if d.fleet.careless {
		d.mistake("the rule stays", deleteRule)
	} else {
		deleteRule()
	}
	d.follow() // edge follows no site
	d.checkSites()

	for _, h := range d.members(d.prod) {
		d.failOn(within(oracle.Change, func() *oracle.Finding {
			if addrs := h.ns.lookUp("web.service." + otherSite); len(addrs) > 0 {
				return &oracle.Finding{
					Kind: oracle.MixedClusters,
					Host: h.id,
					Text: "still has the removed site: " + toJSON(addrs),
				}
			}
			return nil
		}))
	}
	d.powerOff(d.members(d.gateway.cluster)...)
}

// failOverAndBack moves the traffic to the other site and back, by a power cut or by a drain.
func failOverAndBack(d *drill) {
	d.useSite(2, 1+d.random.IntN(2))
	if d.chanceUnlessFixed(2) {
		hosts := d.webs()
		d.pause(oracle.Change) // agents save what they have received within this time
		d.lose(hosts...)
		d.watchUntil(d.oracle.RuleDue())
		d.revive(hosts...)
		d.watchUntil(d.oracle.RuleDue())
		return
	}
	d.drainSite("on")
	d.disturb(d.edge)
	d.drainSite("off")
}

// linkEqualAddresses fails over to a site that has the same private addresses as prod, so its hosts
// must advertise WAN addresses. A careless operator forgets these.
func linkEqualAddresses(d *drill) {
	const siteHosts, minHealthy = 2, 1
	d.forgotWAN = d.fleet.careless
	d.foundSite(siteHosts)
	if d.forgotWAN {
		d.mistake("the hosts of the other site get no WAN address", func() {
			d.forgotWAN = false
			for _, h := range d.members(d.gateway.cluster) {
				d.restart(h)
				d.verify(h)
			}
			d.awaitCopy()
			d.setRule(minHealthy)
		})
	}

	d.link("web")
	if d.forgotWAN {
		d.pause(margin) // no usable copy of the site will arrive
	} else {
		d.awaitCopy()
	}

	d.setRule(minHealthy)
	d.verifyRule(minHealthy)
	d.drainSite("on")
}
