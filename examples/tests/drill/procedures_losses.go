package main

import (
	"os"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/examples/tests/internal/oracle"
)

// majority returns more than half of the hosts of prod. Edge and at least one instance survive.
func (d *drill) majority() []*host { return d.shuffled(d.webs())[:len(d.members(d.prod))/2+1] }

// loseGradually scales in without a leave. The operator removes no member.
func loseGradually(d *drill) {
	due := d.loseOneByOne(d.majority()...)
	d.pause(oracle.Change)
	d.maybeRestartOne(d.members(d.prod))
	d.disturb(d.edge)
	d.watchUntil(due)
}

// loseSuddenly cuts the power of a rack. Later the power returns, or the operator removes its hosts.
func loseSuddenly(d *drill) {
	hosts := d.majority()
	began := time.Now()
	due := d.lose(hosts...)
	d.pause(oracle.Failover)
	d.refuseRollout(d.pick(d.members(d.prod)))
	d.maybeRestartOne(d.members(d.prod))
	d.waitOutLoss(began, due)
	if d.chanceUnlessFixed(3) {
		d.revive(hosts...)
		return
	}
	d.removeLost(hosts...)
}

func withFirewall(f *fleet) { f.firewall = true }

func keepingServers(f *fleet) {
	f.firewall = true
	f.keepWhileUp = true
	f.nginx = false
}

// closePort closes the gossip port between most hosts and a minority with the load balancer.
func closePort(verdicts ...string) func(*drill) {
	return func(d *drill) {
		least := 2
		if d.chanceUnlessFixed(4) {
			least = 1
		}
		const withEdge = true
		side := d.minority(withEdge, least)
		began := time.Now()
		_, heal := d.cut(side, pick(d.random, verdicts...), gossipPortOnly)
		d.pause(oracle.Failover)
		d.maybeRestartOne(side)
		d.waitOutLoss(began, began.Add(shortCut))
		d.refuseRollout(d.pick(side))
		heal()
	}
}

func forPartition(f *fleet) {
	f.firewall = true
	f.plans = true
}

// forLostNetwork sets advertise if an agent restarts: without an interface that is up, it finds no
// address, exits, and names that setting.
func forLostNetwork(f *fleet) {
	f.plans = true
	f.advertises = f.restarts
}

// isolate cuts hosts off, and tries to make changes on one of them.
func (d *drill) isolate(side []*host, cut func() (due time.Time, heal func())) {
	h := d.pick(side)
	if !d.canPlan(h) {
		d.failStuck(h, "cannot run Terraform")
	}
	began := time.Now()
	due, heal := cut()
	d.pause(oracle.Failover)
	d.refuseChanges(h)
	d.maybeRestartOne(side)
	d.disturb(d.pick(without(d.members(d.prod), side...)))
	d.waitOutLoss(began, due)
	d.refuseChanges(h)
	heal()
}

func partition(d *drill) {
	withEdge := !d.chanceUnlessFixed(2)
	side := d.minority(withEdge, 2)
	d.isolate(side, func() (time.Time, func()) { return d.cut(side, "drop", allPorts) })
}

// loseNetwork takes the interface of one host down.
func loseNetwork(d *drill) {
	withEdge := d.chance(2)
	side := d.minority(withEdge, 1)[:1]
	h := side[0]
	d.isolate(side, func() (time.Time, func()) {
		due := d.oracle.Cuts(oracle.Cut{Side: ids(side)}, time.Now())
		d.step(h, "ip link set eth0 down")
		d.must(h.ns.disconnect())
		return due, func() {
			d.oracle.Heals(time.Now())
			d.step(h, "ip link set eth0 up")
			d.must(h.ns.reconnect())
		}
	})
}

func withPrimary(f *fleet) {
	f.webs = 3
	f.primary = true
	f.storage = persistent
	f.restarts = false
}

// losePrimary lets a replica take over after a power cut, and then starts the former primary again.
// No agent may list the former primary by the result that its check had before the power cut.
func losePrimary(d *drill) {
	old := d.hosts[0]
	next := d.hosts[1]
	d.awaitPrimary(old)
	d.pause(oracle.Change) // agents save their results within this time

	d.lose(old)
	d.step(next, "# becomes the primary")
	d.updateApps(func() { d.apps.primary = next })
	d.pause(time.Duration(5+d.random.IntN(16)) * time.Second)
	d.awaitPrimary(next)

	d.oracle.Demoted(old.id)
	// Poll often, because an old result may show only for the moment in which the member returns.
	poll := func(h *host) (stop func()) {
		return every(20*time.Millisecond, func() {
			d.failOn(d.oracle.Primaries(h.id, time.Now(), h.ns.lookUp("db.service")))
		})
	}
	stopPollingEdge := poll(d.edge)
	defer stopPollingEdge()
	d.revive(old)
	stopPollingOld := poll(old)
	defer stopPollingOld()

	d.awaitReady(old)
	d.pause(oracle.Change + margin)
	d.awaitPrimary(next)
}

// awaitPrimary requires that all agents list only this host for db by the oracle's deadline.
func (d *drill) awaitPrimary(primary *host) {
	for _, h := range d.members(d.prod) {
		finding := within(time.Until(d.oracle.Due()), func() *oracle.Finding {
			addrs := h.ns.lookUp("db.service")
			if slices.Equal(addrs, []string{primary.addr}) {
				return nil
			}
			return &oracle.Finding{Kind: oracle.Stuck, Host: h.id, Text: "lists as the primary: " + toJSON(addrs)}
		})
		d.failOn(finding)
	}
}

func withJoinHandlers(f *fleet) {
	f.webs = 3
	f.joinHandlers = true
	f.restarts = false
}

// joinWithTag starts a new or a failed host, which changes a tag at once, as in ExecStartPost.
// All other hosts must still run their member-join handler for it.
func joinWithTag(d *drill) {
	var h *host
	if d.chanceUnlessFixed(2) {
		h = d.pick(d.webs())
		d.lose(h)
		for _, other := range d.members(d.prod) {
			d.awaitLoss(other, h.name)
		}
	} else {
		h = d.newHosts(d.prod, 1)[0]
	}

	// Let earlier runs of the handlers end, and empty the files in which they note the members.
	d.pause(oracle.Change)
	others := d.members(d.prod)
	for _, other := range others {
		d.must(os.WriteFile(d.path(other, "handled.joined"), nil, 0o600))
	}

	d.revive(h)
	d.gossip(h, "tags", "-set", "state=booted")
	d.awaitReady(h)
	for _, other := range others {
		d.failOn(within(oracle.Change+margin, func() *oracle.Finding {
			joined := strings.Fields(d.read(d.path(other, "handled.joined")))
			return d.oracle.JoinHandlerRan(other.id, h.id, joined)
		}))
	}
}
