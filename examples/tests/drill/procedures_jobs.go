package main

import (
	"fmt"
	"os"
	"time"

	"github.com/gossip/gossip/examples/tests/internal/oracle"
)

// keptRollouts is the number of ended rollouts that the agents keep, of all keys together.
const keptRollouts = 20

// deployOvertake starts the job of a newer release while an older one runs, or after CI has cancelled it.
func deployOvertake(d *drill) {
	older := d.newRelease(sound)
	p := d.begin(older)
	if d.chance(2) {
		d.untilHandler(p, older)
	} else {
		d.untilWatch(p, older)
	}
	if d.sometimes(2) {
		d.step(d.operator, "cancel the job")
		d.must(p.Signal(os.Kill))
	}
	d.operator = d.pick(d.members(d.prod))
	d.deploy(d.newRelease(sound))
	d.requireFailure(p, "a newer job has replaced its release")
}

// awaitApproval deploys a release to the first wave, and returns the command that approves it.
func (d *drill) awaitApproval(r *release) []string {
	d.options, d.reach = []option{simpleOption("pause-after", "1")}, 1
	d.oracle.Obstacle("approv")
	d.deploy(r)
	return d.approval()
}

func (d *drill) approve(r *release, approval []string) {
	d.pause(5 * time.Second)
	d.reach = 0
	d.announce(r)
	d.conclude(d.background(d.operator, approval...))
}

// deployApprove approves the first wave. Before that, the approval of a replaced release arrives.
func deployApprove(d *drill) {
	r := d.newRelease(sound)
	if d.fleet.way == byEntry { // Terraform waits
		d.options, d.reach = []option{simpleOption("pause-after", "1")}, 1
		p := d.begin(r)
		d.until(p, "the rollout is paused", func() bool { return d.status().State == "paused" })
		d.approve(r, []string{"rollout", "resume", d.fleet.key()})
		d.conclude(p)
		return
	}
	late := d.awaitApproval(r)
	if d.fleet.way == byRollout {
		d.abort()
	}
	r = d.newRelease(sound)
	approval := d.awaitApproval(r)
	d.requireFailure(d.background(d.operator, late...), "the release that it approves was replaced")
	d.approve(r, approval)
}

// deployUndo undoes a release that has needed an approval, or one that many rollouts have followed.
func deployUndo(d *drill) {
	r := d.newRelease(sound)
	if d.sometimes(2) {
		d.deploy(r)
	} else {
		d.approve(r, d.awaitApproval(r))
	}
	for i := 0; i <= keptRollouts && (i > 0 || !d.sometimes(2)); i++ {
		d.gossip(d.edge, "rollout", "start", fmt.Sprint("config/", i), "on", "-node", d.edge.name, "-watch=0s", "-no-drain")
	}
	d.undo(d.original)
}

func forOutage(f *fleet) {
	quickDrains(f)
	allHandlers(f)
	f.webs, f.interval, f.checkWarns, f.newID = min(f.webs, 3), 5*time.Second, false, false
}

// deployOutage undoes a release that has broken on all hosts. The old one starts slowly.
func deployOutage(d *drill) {
	d.deploy(d.newRelease(sound))
	d.change(func() {
		d.original.warmUp = 40 * time.Second
		d.step(nil, "# %s needs %s to start", d.original.name, d.original.warmUp)
		for _, a := range d.apps.all {
			d.breakApp(a)
		}
	})
	d.pause(d.fleet.interval + oracle.Change)
	d.undo(d.original)
}
