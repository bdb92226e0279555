package main

import (
	"os"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/examples/tests/internal/oracle"
)

// most returns more than half of the hosts of prod. Edge and at least one instance survive.
func (d *drill) most() []*host { return d.shuffled(d.webs())[:len(d.members(d.prod))/2+1] }

// loseGradually scales in without a leave. The operator removes no member.
func loseGradually(d *drill) {
	due := d.loseOneByOne(d.most()...)
	d.pause(oracle.Change)
	d.meanwhile(d.members(d.prod))
	d.worstMoment(d.edge)
	d.observe(due)
}

// loseSuddenly cuts the power of a rack. Later the power returns, or the operator removes its hosts.
func loseSuddenly(d *drill) {
	hosts := d.most()
	began := time.Now()
	due := d.lose(hosts...)
	d.pause(oracle.Failover)
	d.refuseRollout(d.pick(d.members(d.prod)))
	d.meanwhile(d.members(d.prod))
	d.endure(began, due)
	if d.sometimes(3) {
		d.revive(hosts...)
		return
	}
	d.giveUp(hosts...)
}

func withFirewall(f *fleet) { f.firewall = true }

func keepingServers(f *fleet) {
	f.firewall = true
	f.keeps = true
	f.nginx = false
}

// closePort closes the gossip port between most hosts and a minority with the load balancer.
func closePort(verdicts ...string) func(*drill) {
	return func(d *drill) {
		least := 2
		if d.sometimes(4) {
			least = 1
		}
		side := d.minority(true, least)
		began := time.Now()
		_, heal := d.cut(side, pick(d.random, verdicts...), true)
		d.pause(oracle.Failover)
		d.meanwhile(side)
		d.endure(began, began.Add(shortCut))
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
	if !d.plan(h) {
		d.stuck(h, "cannot run Terraform")
	}
	began := time.Now()
	due, heal := cut()
	d.pause(oracle.Failover)
	d.refuseChanges(h)
	d.meanwhile(side)
	d.worstMoment(d.pick(without(d.members(d.prod), side...)))
	d.endure(began, due)
	d.refuseChanges(h)
	heal()
}

func partition(d *drill) {
	side := d.minority(!d.sometimes(2), 2)
	d.isolate(side, func() (time.Time, func()) { return d.cut(side, "drop", false) })
}

// loseNetwork takes the interface of one host down.
func loseNetwork(d *drill) {
	side := d.minority(d.chance(2), 1)[:1]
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
func losePrimary(d *drill) {
	old := d.hosts[0]
	next := d.hosts[1]
	awaitPrimary := func(h *host) {
		for _, on := range d.members(d.prod) {
			d.judge(within(time.Until(d.oracle.Due()), func() *oracle.Finding {
				if addrs := on.ns.lookUp("db.service"); !slices.Equal(addrs, []string{h.addr}) {
					return &oracle.Finding{
						Kind: oracle.Stuck,
						Host: on.id,
						Text: "lists as the primary: " + toJSON(addrs),
					}
				}
				return nil
			}))
		}
	}
	awaitPrimary(old)
	d.pause(oracle.Change) // agents save their results within this time
	d.lose(old)
	d.step(next, "# becomes the primary")
	d.change(func() { d.apps.primary = next })
	d.pause(time.Duration(5+d.random.IntN(16)) * time.Second)
	awaitPrimary(next)
	d.oracle.Demoted(old.id)
	// An old result may show only for the moment in which the member returns.
	poll := func(h *host) (stop func()) {
		return every(20*time.Millisecond, func() {
			d.judge(d.oracle.Primaries(h.id, time.Now(), h.ns.lookUp("db.service")))
		})
	}
	defer poll(d.edge)()
	d.revive(old)
	defer poll(old)()
	d.await(old)
	d.pause(oracle.Change + margin)
	awaitPrimary(next)
}

func welcoming(f *fleet) {
	f.webs = 3
	f.welcomes = true
	f.restarts = false
}

// joinWithTag starts a new or a failed host, which changes a tag at once, as in ExecStartPost.
func joinWithTag(d *drill) {
	var h *host
	if d.sometimes(2) {
		h = d.pick(d.webs())
		d.lose(h)
		for _, other := range d.members(d.prod) {
			d.awaitLoss(other, h.name)
		}
	} else {
		h = d.newHosts(d.prod, 1)[0]
	}
	d.pause(oracle.Change) // earlier runs of the handlers end
	others := d.members(d.prod)
	for _, other := range others {
		d.must(os.WriteFile(d.path(other, "handled.joined"), nil, 0o600))
	}
	d.revive(h)
	d.gossip(h, "tags", "-set", "state=booted")
	d.await(h)
	for _, other := range others {
		d.judge(within(oracle.Change+margin, func() *oracle.Finding {
			return d.oracle.Welcomed(other.id, h.id, strings.Fields(d.read(d.path(other, "handled.joined"))))
		}))
	}
}
