package main

import (
	"net/http"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/gossip/gossip/examples/tests/internal/oracle"
)

// quickDrains is for procedures that need many drains, or a certain number of hosts.
func quickDrains(f *fleet) { f.sticky, f.longRequest = false, min(f.longRequest, 4*time.Second) }

// allHandlers is for procedures that count on the waves of the plan.
func allHandlers(f *fleet) { f.noHandler = false }

func threeWebs(f *fleet) { quickDrains(f); allHandlers(f); f.webs = 3 }

func twoWebs(f *fleet) { quickDrains(f); allHandlers(f); f.webs = 2 }

func sticky(f *fleet) { f.sticky, f.webs = true, 2 }

func withStandbys(f *fleet) { threeWebs(f); f.standby, f.green = true, false }

func withStaging(f *fleet) { f.staging = true }

func withoutKey(f *fleet) { f.noKey = true }

func pausing(f *fleet) { f.pauses = true }

func protecting(f *fleet) { f.protected = true }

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

func forFewRequests(f *fleet) {
	allHandlers(f)
	f.webs, f.quiet, f.standby, f.sticky, f.longRequest = 4, true, false, false, 0
}

var uncountedWarning = regexp.MustCompile(`max-errors cannot judge|the error rate will not be tested`)

// deployQuiet has no member with the 20 requests that -max-errors needs, but all together have them.
// nginx counts none, and the operator must learn that before the start.
func deployQuiet(d *drill) {
	r := d.newRelease(failsAll)
	d.options = []option{simpleOption("watch", "15s")}
	if d.fleet.way != byDeploy || d.fleet.nginx || d.chance(2) {
		d.options = append(d.options, simpleOption("max-errors", "5%"))
	}
	if !d.fleet.nginx {
		d.reach = d.fleet.webs
		d.deploy(r)
		return
	}
	if d.wait(d.begin(r, "-dry-run")); !uncountedWarning.MatchString(d.printed) {
		d.judge(&oracle.Finding{Kind: oracle.FalseReport, Host: "the plan", Text: "does not say that no load balancer counts errors"})
	}
	d.oracle.Aborted()
}

func forDatabase(f *fleet) {
	quickDrains(f)
	allHandlers(f)
	f.webs, f.interval = max(3, f.webs), time.Second // so that all checks see the failure
	f.checkWarns = f.checkWarns && f.newID           // a script each second costs too much
	f.standby = false
}

func deployDatabase(d *drill) {
	const lasts = 2 * time.Second
	r := d.newRelease(sound)
	p := d.begin(r)
	d.untilHandler(p, r)
	d.until(p, "the last watch begins", func() bool { return d.status().Updated == d.fleet.webs })
	d.pause(time.Duration(1+d.random.IntN(4)) * time.Second)
	d.step(nil, "# the database of all hosts fails for %s", lasts)
	d.oracle.Outage(time.Now(), lasts)
	d.oracle.Obstacle("health")
	d.change(func() { d.apps.dbDown = true })
	time.Sleep(lasts)
	d.change(func() { d.apps.dbDown = false })
	d.conclude(p)
}

func forTimeout(f *fleet) {
	twoWebs(f)
	f.sudo, f.stubborn, f.slowHandler = true, f.careless, false
}

func deployTimeout(d *drill) {
	r := d.newRelease(sound)
	r.download = 14 * time.Second
	d.step(nil, "# its download takes %s", r.download)
	d.options = []option{simpleOption("timeout", "6s")}
	d.oracle.Obstacle("handler", "time")
	d.deploy(r)
}

func deployStandby(d *drill) {
	if d.chance(2) {
		d.step(nil, "# the primary hands its role over when it restarts")
		d.change(func() { d.apps.movesRole = true })
		d.options = []option{{"-ignore-check=role", `ignore_checks = ["role"]`}}
	}
	deployGood(d)
}

func withFailover(f *fleet) { twoWebs(f); f.failover = true }

func deployFailover(d *drill) {
	if d.fleet.way == byUpdate || d.sometimes(2) {
		deployGood(d)
		return
	}
	d.deploy(d.newRelease(breaksInUse))
	d.repair()
}

func forFix(f *fleet) { withFailover(f); f.interval, f.checkWarns = 5*time.Second, false }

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

func forScalingOut(f *fleet) {
	twoWebs(f)
	f.autoscaling, f.slowHandler, f.nested, f.storage = true, true, false, persistent
}

// deployScaleOut adds a host, whose first install can take longer than the rollout allows a member.
func deployScaleOut(d *drill) {
	r := d.newRelease(sound)
	if !d.sometimes(2) {
		d.original.download, d.options = 55*time.Second, []option{simpleOption("timeout", "20s")}
		d.step(nil, "# a new host needs %s to download %s", d.original.download, d.original.name)
	}
	p := d.begin(r)
	if d.chance(2) {
		d.untilHandler(p, r)
	} else {
		d.untilWatch(p, r)
	}
	d.step(nil, "# the image of the new host has %s", d.outdated.name)
	d.original = d.outdated
	d.boot(d.newHosts(d.prod, 1)...)
	d.conclude(p)
}

func deployScaleIn(d *drill) {
	d.operator = d.edge
	r := d.newRelease(sound)
	moment := pick(d.random, "admitted", "updated", "waiting")
	if moment == "admitted" {
		r.download = 8 * time.Second
	}
	p := d.begin(r)
	var h *host
	if moment == "admitted" {
		h = d.untilHandler(p, r)
	} else {
		if h = d.untilWatch(p, r); moment == "waiting" {
			h = d.pick(without(d.webs(), h))
		}
		d.gossip(h, "service", "drain", d.instanceID(h), "on", "-wait")
	}
	if moment == "updated" {
		d.step(h, "stop the web server")
		d.change(func() { _ = h.app.server.Close() })
		d.pause(6 * time.Second)
	}
	d.retire(true, h)
	d.conclude(p)
}

// deployBlip lets one run of a check fail on the first updated host.
func deployBlip(d *drill) {
	r := d.newRelease(sound)
	p := d.begin(r)
	h := d.untilWatch(p, r)
	d.step(h, "# the next run of the check of web fails")
	d.change(func() { h.app.blip = true })
	d.conclude(p)
}

// deployShutdown powers a host off in the order of the package: pre-stop, the services, the agent.
func deployShutdown(d *drill) {
	r := d.newRelease(sound)
	if d.operator = d.edge; d.chance(2) { // this host drives the rollout, and is the first in it
		d.operator = d.hosts[0]
	}
	p := d.begin(r)
	h := d.untilWatch(p, r)
	if d.sometimes(3) {
		h = d.pick(without(d.webs(), h))
	}
	if d.offers("pre-stop", "service") {
		d.gossip(h, "service", "pre-stop")
	} else {
		d.oracle.Broke(h.id, time.Now())
	}
	d.step(h, "stop the web server")
	d.change(func() { _ = h.app.server.Close() })
	d.pause(6 * time.Second)
	if h == d.operator { // the command ends with its host, and CI repeats it
		p.Kill()
		d.operator = d.edge
		p = d.begin(r)
	}
	d.stop(h)
	d.powerOff(h)
	d.conclude(p)
}

func forShutdown(f *fleet) { threeWebs(f); f.interval = 5 * time.Second }

// deployOneHost tries a release on one host. The others would get it all at once, without a drain.
func deployOneHost(d *drill) {
	r, h := d.newRelease(sound), d.pick(d.webs())
	d.options, d.unselected = []option{{"-node=" + h.name, "names = " + toJSON([]string{h.name})}}, without(d.webs(), h)
	d.oracle.Obstacle("force")
	if !d.deploy(r) {
		d.oracle.Aborted()
		d.pause(oracle.Change)
		d.repaired("select all hosts")
		d.options, d.unselected = nil, nil
		d.deploy(r)
	}
}

// deployInMaintenance leaves out a host whose disk is full. It gets no traffic until it has the release.
func deployInMaintenance(d *drill) {
	h := d.pick(d.webs())
	d.oracle.Drains(h.id, true, time.Now())
	d.gossip(h, "service", "maintenance", "web", "on")
	d.pause(oracle.Change)
	d.step(h, "# the disk is full")
	d.change(func() { h.app.diskFull = true })
	d.deployWithout(h)
	end := []string{"service", "maintenance", "web", "off"}
	d.requireFailure(d.background(h, end...), h.id+" lacks the release")
	d.step(h, "# the disk has space again")
	d.change(func() { h.app.diskFull = false })
	for due := time.Now().Add(commandLimit); d.try(h, end...).Code != 0; time.Sleep(patience) {
		if time.Now().After(due) {
			d.stuck(h, "cannot end its maintenance")
		}
	}
	d.oracle.Drains(h.id, false, time.Now())
	d.oracle.Acted(time.Now())
}

// deployWhileOff starts a host with the old release after a deploy.
func deployWhileOff(d *drill) {
	d.operator = d.edge
	h := d.pick(d.webs())
	d.retire(d.chance(2), h)
	d.awaitLoss(d.edge, h.name)
	d.pause(oracle.Change)
	d.deploy(d.newRelease(sound))
	d.boot(h)
	d.await(h)
}

// deployWithout deploys a good release, and requires that the output names a host that is left out.
func (d *drill) deployWithout(h *host) {
	r := d.newRelease(sound)
	d.unselected = []*host{h}
	if d.deploy(r); !strings.Contains(d.printed, h.name) {
		d.judge(&oracle.Finding{Kind: oracle.FalseReport, Host: h.id, Text: "is left out, and the output does not name it"})
	}
	d.unselected = nil
	d.announce(r) // the host must end with it, too
}

// deployLastHost takes the canary out of traffic, so that only the next host serves.
func deployLastHost(d *drill) {
	r := d.newRelease(sound)
	p := d.begin(r)
	h := d.untilWatch(p, r)
	d.gossip(h, "service", "drain", d.instanceID(h), "on", "-wait")
	d.oracle.Obstacle("last", "only")
	deployed := d.conclude(p)
	d.gossip(h, "service", "drain", d.instanceID(h), "off", "-wait")
	if !deployed {
		d.repaired("end the drain")
		d.resume(r)
	}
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

// deployRevert goes back from a bad release whose rollout was left paused for inspection.
func deployRevert(d *drill) {
	d.deploy(d.original)
	d.imported = true
	d.deploy(d.newRelease(dead))
	d.revert()
}

func deployRename(d *drill) {
	d.deploy(d.original)
	d.imported, d.resource = true, "renamed"
	if !d.sometimes(3) {
		d.arguments = "  depends_on = [terraform_data.migration]\n"
		d.blocks = "resource \"terraform_data\" \"migration\" {\n  provisioner \"local-exec\" { command = \"sleep 4\" }\n}\n"
	}
	r := d.original
	if d.chance(2) {
		r = d.newRelease(sound)
	}
	d.oracle.Obstacle(d.fleet.key())
	if !d.conclude(d.begin(r, pick(d.random, "-parallelism=1", "-parallelism=10"))) {
		d.repaired("overwrite = true")
		d.arguments += "  overwrite = true\n"
		d.deploy(r)
	}
}

func deployAbort(d *drill) {
	r := d.newRelease(sound)
	downloading := !d.fleet.noKey && !d.sometimes(2)
	if downloading {
		r.download = 20 * time.Second
	}
	p := d.begin(r)
	if downloading {
		d.untilHandler(p, r)
		d.oracle.Aborted()
	} else {
		d.untilWatch(p, r)
	}
	d.abort()
	d.requireFailure(p, "its deploy was aborted")
	if d.fleet.noKey {
		d.repaired("roll the old release out")
		d.deploy(d.original)
	}
}

// deployFreeze uses a freeze as an emergency stop.
func deployFreeze(d *drill) {
	r := d.newRelease(sound)
	d.reach = 1
	p := d.begin(r)
	d.untilWatch(p, r)
	d.gossip(d.edge, "kv", "freeze")
	d.oracle.Obstacle("frozen", "freeze")
	d.conclude(p)
	d.pause(oracle.Change)
	d.gossip(d.edge, "kv", "thaw")
	d.pause(time.Second)
	d.reach = 0
	d.resume(r)
}

// deployProtected tries all ways around the gate, after a deploy or during one.
func deployProtected(d *drill) {
	old, backup := d.original.name, d.backUp(d.edge).path
	d.deploy(d.newRelease(sound))
	attempts := []func(*host){}
	for _, args := range [][]string{
		{"put", d.fleet.key(), old}, {"import", backup}, {"rollback", d.fleet.key()}, {"rm", d.fleet.key()}, {"rm", "-recursive", "release/"},
	} {
		attempts = append(attempts, func(h *host) {
			r := d.try(h, append([]string{"kv"}, args...)...)
			d.judge(d.oracle.Bypassed("`gossip kv "+args[0]+"`", r.Code == 0, r.Stdout+r.Stderr))
		})
	}
	for _, request := range [][2]string{
		{http.MethodPut, "/v1/kv/" + d.fleet.key()}, {http.MethodDelete, "/v1/kv/" + d.fleet.key()},
		{http.MethodPost, "/v1/gossip/entries/put?key=" + d.fleet.key()}, // Save on the web page
		{http.MethodPost, "/v1/gossip/entries/delete?key=" + d.fleet.key()},
	} {
		attempts = append(attempts, func(h *host) {
			status, body, err := h.ns.send(request[0], httpAddr, request[1], old)
			d.must(err)
			d.step(h, "curl -X %s -d %s 'http://%s%s'\n# status %d: %s", request[0], old, httpAddr, request[1], status, body)
			d.judge(d.oracle.Bypassed(request[0]+" "+request[1], status == http.StatusOK, body))
		})
	}
	tryAll := func() {
		for _, i := range d.random.Perm(len(attempts)) {
			attempts[i](d.pick(d.members(d.prod)))
		}
	}
	if d.chance(3) {
		r := d.newRelease(sound)
		p := d.begin(r)
		d.untilHandler(p, r)
		tryAll()
		d.conclude(p)
	} else {
		tryAll()
	}
}

// deployRestore restores deleted keys from a backup that also has the release, and repeats the first
// step of deploy.md.
func deployRestore(d *drill) {
	backup, current := d.backUp(d.edge).path, d.original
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
