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
		d.recordRemedy("deploy the old release")
	}
}

func deployGood(d *drill) { d.deploy(d.newRelease(noFlaw)) }

// deployBad deploys a release that makes a check worse.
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
	d.reach = 2
	d.healthyFor = pick(d.random, "", "0s")
	d.deploy(d.newRelease(breaksNext))
	d.reach = 0
	d.repair()
}

func forErrors(f *fleet) {
	threeWebs(f)
	f.busy = true
	f.standby = false // such a fleet selects its hosts by a tag, but -max-errors requires -service
	f.longRequest = 0
}

// deployErrors deploys a release that passes its checks, but fails some requests.
func deployErrors(d *drill) {
	if d.fleet.way != byDeploy || d.chanceUnlessFixed(2) { // it is the default of gossip deploy
		d.options = []option{simpleOption("max-errors", "5%")}
	}
	flaw := failsHalf
	if d.fleet.keepAlive { // HAProxy then passes a closed connection on to the client, without an answer
		flaw = dropsPosts
	}
	d.deploy(d.newRelease(flaw))
	if d.chanceUnlessFixed(3) {
		d.deploy(d.newRelease(noFlaw))
	}
}

func forTimeout(f *fleet) {
	twoWebs(f)
	f.sudo = true
	f.ignoresSIGTERM = f.careless
	f.slowHandler = false
}

func deployTimeout(d *drill) {
	r := d.newRelease(noFlaw)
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
	if d.fleet.way == byUpdate || d.chanceUnlessFixed(2) {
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
		d.updateApps(func() { h.app.broken = true })
	}
	d.pause(d.fleet.interval + oracle.Change)
	deployGood(d)
}

// deployWithoutEdgeAgent deploys while the agent of the load balancer is stopped. The deploy may
// stop if it names that host, and must then succeed after the agent has started.
func deployWithoutEdgeAgent(d *drill) {
	d.operator = d.pick(d.webs())
	d.stop(d.edge)
	d.pause(oracle.Change)
	r := d.newRelease(noFlaw)
	d.oracle.Obstacle(d.edge.name)
	deployed := d.deploy(r)
	d.start(d.edge)
	d.awaitReady(d.edge)
	if !deployed {
		d.recordRemedy("start the agent of the load balancer")
		d.pause(oracle.Change)
		d.resume(r)
	}
}

// deployWithoutEdge deploys while the load balancer has no power. The deploy may stop if it names
// that host, and the operator then overrides the stop.
func deployWithoutEdge(d *drill) {
	d.operator = d.pick(d.webs())
	d.powerOff(d.edge)
	d.killBalancer()
	d.pause(oracle.Change)
	r := d.newRelease(noFlaw)
	d.oracle.Obstacle(d.edge.name)
	if !d.deploy(r) {
		d.recordRemedy("override the stop")
		d.forced = true
		for _, h := range d.webs() {
			d.writeHandler(h)
		}
		d.resume(r)
	}
	d.boot(d.edge)
	d.awaitReady(d.edge)
	d.startBalancer()
}

// deployInterrupt presses Ctrl-C early in a deploy: while the first host runs its handler, or while
// the rollout watches the health of that host afterwards. Then the operator returns to the old
// release, or repeats the deploy. With a plain rollout, the operator always repeats it.
func deployInterrupt(d *drill) {
	if d.fleet.way == byEntry { // a first apply imports the entry into Terraform's state
		d.deploy(d.original)
		d.imported = true
	}

	r := d.newRelease(noFlaw)
	p := d.startDeploy(r)
	if d.fleet.way == byModule || d.chance(2) {
		d.untilHandler(p, r)
	} else {
		d.untilWatch(p, r)
	}

	d.step(d.operator, "press Ctrl-C")
	d.must(p.Signal(os.Interrupt))
	d.oracle.Obstacle("") // the command may fail with any output
	d.awaitDeploy(p)

	if d.fleet.way != byRollout && !d.chanceUnlessFixed(3) {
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
		d.recordRemedy("rollout abort")
		d.deploy(d.original)
	}
}

// deployRestore restores a deleted key from a backup that also has the key of the release. If that
// key is protected, the operator also writes its current value again, which is the first step of
// rollouts.md. Neither may make a host install a release.
func deployRestore(d *drill) {
	backup := d.backUp(d.edge).path
	current := d.original
	args := []string{"kv", "import", backup}
	if d.fleet.protected && d.chance(2) { // the release in the backup becomes outdated
		current = d.newRelease(noFlaw)
		d.deploy(current)
		args = append(args, "-skip-protected")
	}

	const key = "app/flag"
	value := strings.TrimSpace(d.gossip(d.edge, "kv", "get", key))
	d.remove(d.edge, key)
	d.settle()

	// The import and the write run in random order.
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
