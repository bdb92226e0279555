package main

import (
	"os"
	"strings"
	"time"

	"github.com/gossip/gossip/examples/tests/internal/oracle"
)

// quickDrains is for procedures that need many drains, or a certain number of hosts.
func quickDrains(f *fleet) {
	f.sticky = false
	f.longRequest = min(f.longRequest, 4*time.Second)
}

// allHandlers is for procedures that count on the waves of the plan.
func allHandlers(f *fleet) { f.noHandler = false }

func threeWebs(f *fleet) {
	quickDrains(f)
	allHandlers(f)
	f.webs = 3
}

func twoWebs(f *fleet) {
	quickDrains(f)
	allHandlers(f)
	f.webs = 2
}

func sticky(f *fleet) {
	f.sticky = true
	f.webs = 2
}

func withStaging(f *fleet) { f.staging = true }

// repair follows the failure of a bad release that is not undone: the operator deploys the old one.
func (d *drill) repair() {
	if !d.fleet.undoes() {
		d.healthyFor = "0s" // the old release is known to work
		d.deploy(d.original)
		d.repaired("deploy the old release")
	}
}

func deployGood(d *drill) { d.deploy(d.newRelease(sound)) }

func deployBad(d *drill) {
	r := d.newRelease(pick(d.random, dead, dead, dead, stalled, fillsDisk))
	if d.fleet.standby && d.fleet.webs > 2 && !d.fleet.noHandler && d.chance(2) {
		r.worksOn = d.hosts[0]
		d.step(nil, "# it works on the host of the primary")
	}
	d.deploy(r)
	d.repair()
}

func deployLate(d *drill) {
	r := d.newRelease(pick(d.random, breaksLater, breaksInUse))
	d.deploy(r)
	d.repair()
}

// deployLagging breaks the first wave of rolling-deploy while it deploys the second.
func deployLagging(d *drill) {
	d.reach, d.healthyFor = 2, pick(d.random, "", "0s")
	d.deploy(d.newRelease(breaksNext))
	d.reach = 0
	d.repair()
}

func forErrors(f *fleet) {
	threeWebs(f)
	f.busy, f.standby, f.longRequest = true, false, 0 // -max-errors requires -service
}

func deployErrors(d *drill) {
	if d.fleet.way != byDeploy || d.sometimes(2) { // it is the default of gossip deploy
		d.options = []option{simpleOption("max-errors", "5%")}
	}
	flaw := failsHalf
	if d.fleet.keepAlive { // HAProxy then passes a closed connection on to the client, without an answer
		flaw = dropsPosts
	}
	d.deploy(d.newRelease(flaw))
	if d.sometimes(3) {
		d.deploy(d.newRelease(sound))
	}
}

func forTimeout(f *fleet) {
	twoWebs(f)
	f.sudo = true
	f.stubborn = f.careless
	f.slowHandler = false
}

func deployTimeout(d *drill) {
	r := d.newRelease(sound)
	r.download = 14 * time.Second
	d.step(nil, "# its download takes %s", r.download)
	d.options = []option{simpleOption("timeout", "6s")}
	d.oracle.Obstacle("handler", "time")
	d.deploy(r)
}

func withFailover(f *fleet) {
	twoWebs(f)
	f.failover = true
}

func deployFailover(d *drill) {
	if d.fleet.way == byUpdate || d.sometimes(2) {
		deployGood(d)
		return
	}
	d.deploy(d.newRelease(breaksInUse))
	d.repair()
}

func forFix(f *fleet) {
	withFailover(f)
	f.interval = 5 * time.Second
	f.checkWarns = false
}

// deployFix repairs a service that is broken on all hosts, while the other site has its traffic.
func deployFix(d *drill) {
	d.step(nil, "# the release breaks on all hosts")
	d.oracle.Outage(time.Now(), d.fleet.interval)
	for _, h := range d.webs() {
		d.change(func() { h.app.broken = true })
	}
	d.pause(d.fleet.interval + oracle.Change)
	deployGood(d)
}

func deployWithoutEdgeAgent(d *drill) {
	d.operator = d.pick(d.webs())
	d.stop(d.edge)
	d.pause(oracle.Change)
	r := d.newRelease(sound)
	d.oracle.Obstacle(d.edge.name)
	deployed := d.deploy(r)
	d.start(d.edge)
	d.await(d.edge)
	if !deployed {
		d.repaired("start the agent of the load balancer")
		d.pause(oracle.Change)
		d.resume(r)
	}
}

func deployWithoutEdge(d *drill) {
	d.operator = d.pick(d.webs())
	d.powerOff(d.edge)
	d.killBalancer()
	d.pause(oracle.Change)
	r := d.newRelease(sound)
	d.oracle.Obstacle(d.edge.name)
	if !d.deploy(r) {
		d.repaired("override the stop")
		d.forced = true
		for _, h := range d.webs() {
			d.writeHandler(h)
		}
		d.resume(r)
	}
	d.boot(d.edge)
	d.await(d.edge)
	d.startBalancer()
}

func deployInterrupt(d *drill) {
	if d.fleet.way == byEntry {
		d.deploy(d.original)
		d.imported = true
	}
	r := d.newRelease(sound)
	p := d.begin(r)
	if d.fleet.way == byModule || d.chance(2) {
		d.untilHandler(p, r)
	} else {
		d.untilWatch(p, r)
	}
	d.step(d.operator, "press Ctrl-C")
	d.must(p.Signal(os.Interrupt))
	d.oracle.Obstacle("")
	d.conclude(p)
	if d.fleet.way != byRollout && !d.sometimes(3) {
		d.revert()
	} else {
		d.deploy(r)
	}
}

// revert applies the old release while the rollout of another one has not ended.
func (d *drill) revert() {
	d.healthyFor = "0s"
	if d.fleet.way == byEntry {
		d.oracle.Obstacle("rollout")
	}
	if !d.deploy(d.original) {
		if d.status().unfinished() {
			d.abort()
		}
		d.repaired("rollout abort")
		d.deploy(d.original)
	}
}

// deployRestore restores deleted keys from a backup that also has the release, and repeats the first
// step of rollouts.md.
func deployRestore(d *drill) {
	backup := d.backUp(d.edge).path
	current := d.original
	args := []string{"kv", "import", backup}
	if d.fleet.protected && d.chance(2) {
		current = d.newRelease(sound)
		d.deploy(current)
		if d.offers("-skip-protected", "kv", "import") {
			args = append(args, "-skip-protected")
		}
	}
	const key = "app/flag"
	value := strings.TrimSpace(d.gossip(d.edge, "kv", "get", key))
	d.remove(d.edge, key)
	d.settle()
	steps := []func(){
		func() {
			report := d.oracle.Write(d.prod.id, key, value, time.Now())
			d.gossip(d.operator, args...)
			report(oracle.Confirmed)
		},
	}
	if d.fleet.protected {
		steps = append(steps, func() { d.gossip(d.operator, "kv", "put", d.fleet.key(), current.name) })
	}
	for _, i := range d.random.Perm(len(steps)) {
		steps[i]()
	}
}
