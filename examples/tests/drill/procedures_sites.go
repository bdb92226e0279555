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

// useSite starts the other site, links it, and sets a rule.
func (d *drill) useSite(hosts, minimum int) {
	d.foundSite(hosts)
	d.link("web")
	d.awaitCopy()
	d.setRule(minimum)
	d.trustRule(minimum)
}

// trustRule checks the rule as the manual asks. A mistake of the operator must show now, and not
// in the next failover.
func (d *drill) trustRule(minimum int) {
	d.checkSites()
	d.minimum = minimum
	d.oracle.Rule(minimum, time.Now())
	d.pause(margin) // the load balancer checks its new backups
}

// checkSites runs the checks of the manual on edge until they pass.
func (d *drill) checkSites() {
	passes := func() bool {
		if d.offers("failover check", "failover") && d.try(d.edge, "failover", "check").Code != 0 {
			return false
		}
		// A host that is off may be a finding of doctor, but not a fault.
		return d.try(d.edge, "doctor").Code == 0
	}
	if d.correct != nil {
		for due := time.Now().Add(oracle.Change); passes(); time.Sleep(2 * time.Second) {
			if time.Now().After(due) {
				d.judge(&oracle.Finding{
					Kind: oracle.FalseReport,
					Host: d.edge.id,
					Text: "finds no fault, although its failover rule cannot work",
				})
			}
		}
		d.correctMistake()
	}
	for ; !passes(); time.Sleep(2 * time.Second) {
		if time.Now().After(d.oracle.Due()) {
			d.stuck(d.edge, "finds a fault in a failover that should work")
		}
	}
}

// drainSite drains all local instances, or ends that, and watches the traffic move.
func (d *drill) drainSite(on bool) {
	for _, h := range d.webs() {
		d.oracle.Drains(h.id, on, time.Now())
		d.gossip(h, "service", "drain", "web", map[bool]string{true: "on", false: "off"}[on])
	}
	d.observe(d.oracle.RuleDue())
}

// failOverFrom switches local hosts off, at once or one by one.
func (d *drill) failOverFrom(hosts []*host) {
	d.observe(d.oracle.RuleDue().Add(-margin))
	if d.sometimes(2) {
		d.loseOneByOne(hosts...)
	} else {
		d.lose(hosts...)
	}
	d.observe(d.oracle.RuleDue().Add(margin))
	d.meanwhile([]*host{d.edge})
	d.giveUp(hosts...)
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
	d.failOverFrom(d.most())
}

// loseInOtherSite cuts the power of most hosts of the site that has the traffic. Its exporting agent survives.
func loseInOtherSite(d *drill) {
	d.useSite(pick(d.random, 3, 3, 5), 1)
	d.drainSite(true)
	hosts := d.members(d.gateway.cluster)
	hosts = d.shuffled(without(hosts, d.gateway))[:len(hosts)/2+1]
	if d.sometimes(3) {
		d.loseOneByOne(hosts...)
	} else {
		d.lose(hosts...)
	}
	d.endure(time.Now(), d.oracle.RuleDue())
	d.giveUp(hosts...)
}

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
	d.trustRule(1)
	d.drainSite(true)
}

func renameSite(d *drill) {
	d.useSite(2, 1)
	d.oracle.Rule(0, time.Now())
	c := d.gateway.cluster
	c.site = "usa"
	d.follow(otherSite, c.site)
	if !d.fleet.careless {
		d.setRule(1)
	}
	for _, h := range d.members(c) { // the exporting agent is the first
		d.restart(h)
		d.verify(h)
	}
	d.awaitCopy()
	d.followed = []string{c.site}
	if d.fleet.careless {
		d.mistake("the rule keeps the old name", func() { d.setRule(1) })
	} else {
		d.setRule(1)
	}
	d.follow(c.site)
	d.trustRule(1)
	d.drainSite(true)
}

func removeSite(d *drill) {
	d.useSite(2, 1)
	d.oracle.Rule(0, time.Now())
	deleteRule := func() { d.gossip(d.edge, "failover", "delete", "web") }
	if d.fleet.careless {
		d.mistake("the rule stays", deleteRule)
	} else {
		deleteRule()
	}
	d.follow()
	d.checkSites()
	for _, h := range d.members(d.prod) {
		d.judge(within(oracle.Change, func() *oracle.Finding {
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

func failOverAndBack(d *drill) {
	d.useSite(2, 1+d.random.IntN(2))
	if d.sometimes(2) {
		hosts := d.webs()
		d.pause(oracle.Change) // agents save what they have received within this time
		d.lose(hosts...)
		d.observe(d.oracle.RuleDue())
		d.revive(hosts...)
		d.observe(d.oracle.RuleDue())
		return
	}
	d.drainSite(true)
	d.worstMoment(d.edge)
	d.drainSite(false)
}

func linkEqualAddresses(d *drill) {
	d.forgotWAN = d.fleet.careless
	d.foundSite(2)
	if d.forgotWAN {
		d.mistake("the hosts of the other site get no WAN address", func() {
			d.forgotWAN = false
			for _, h := range d.members(d.gateway.cluster) {
				d.restart(h)
				d.verify(h)
			}
			d.awaitCopy()
			d.setRule(1)
		})
	}
	d.link("web")
	if d.forgotWAN {
		d.pause(margin)
	} else {
		d.awaitCopy()
	}
	d.setRule(1)
	d.trustRule(1)
	d.drainSite(true)
}
