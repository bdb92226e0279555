package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/examples/tests/internal/oracle"
)

const (
	// doctorInterval is how long the operator waits before, and between, runs of gossip doctor.
	doctorInterval = 7 * time.Second
	// firstCheck is how long the operator waits for the first checks after a restart.
	firstCheck = 2 * time.Second
	// maxRemedies ends a drill whose remedies do not help.
	maxRemedies = 8
)

// awaitReady waits until the agents are ready. While one is not, the operator asks gossip doctor
// for a remedy from time to time. The drill fails if the oracle's deadline has passed, and there is
// none.
func (d *drill) awaitReady(hosts ...*host) {
	for _, h := range hosts {
		d.step(h, "wait for /readyz")
		asked := time.Now()
		for {
			d.supervise(h)
			late := time.Now().After(d.oracle.Due())
			v := h.ns.view(entriesOnly)
			if v.Ready {
				break
			}

			if late || time.Since(asked) > doctorInterval {
				remedied := d.consultDoctor(h)
				if !remedied && late {
					d.showDoctor(h)
					d.failStuck(h, "is not ready, and no remedy is named: %s", v.Cause)
				}
				asked = time.Now()
			}
			time.Sleep(400 * time.Millisecond)
		}
		h.arriving = false
	}
}

// verify is the check of the manual after each host: /readyz, gossip reachability, and the first checks
// of its services. A service that stays critical is left to the oracle.
func (d *drill) verify(h *host) {
	d.awaitReady(h)
	for d.try(h, "reachability").Code != 0 {
		if corrected := d.correctMistake(); corrected {
			continue
		}
		if time.Now().After(d.oracle.Due()) {
			d.failStuck(h, "does not reach all members")
		}
		time.Sleep(time.Second)
	}

	end := time.Now().Add(firstCheck)
	for {
		services := d.try(h, "service", "ls").Stdout
		if !strings.Contains(services, "critical") || !time.Now().Before(end) {
			break
		}
		time.Sleep(firstCheck / 10)
	}

	if d.fleet.pace > 0 {
		d.pause(d.fleet.pace)
	}
}

// roll gives the hosts the settings of their cluster, one host at a time.
func (d *drill) roll(hosts []*host) {
	for _, h := range hosts {
		if h.settings != h.cluster.settings {
			d.restart(h)
			d.disturb(h)
			d.verify(h)
		}
	}
}

// mistake records what the operator got wrong. It is corrected only if the product stops the operator.
func (d *drill) mistake(what string, correct func()) {
	d.step(nil, "# mistake: %s", what)
	d.undoMistake = correct
}

// correctMistake is called when the product has stopped the operator. It corrects the operator's
// mistake, and reports whether there was one.
func (d *drill) correctMistake() bool {
	correct := d.undoMistake
	if correct == nil {
		return false
	}
	d.undoMistake = nil
	d.step(nil, "# the operator corrects the mistake")
	correct()
	d.recordRemedy("correct the mistake")
	return true
}

// recordRemedy records that the operator has applied a remedy, which starts the oracle's bounds
// again.
func (d *drill) recordRemedy(remedy string) {
	d.remedies = append(d.remedies, remedy)
	d.oracle.Acted(time.Now())
	if len(d.remedies) > maxRemedies {
		d.failStuck(d.edge, "and its fleet stop again after each remedy: %s", strings.Join(d.remedies, ", "))
	}
}

var joinAdvice = regexp.MustCompile(`gossip join -force ([0-9.:]*[0-9])`)

// consultDoctor runs gossip doctor on a host. If that finds a fault, it applies the remedy, and
// reports whether there was one.
func (d *drill) consultDoctor(h *host) bool {
	r := d.run(h, nil, "gossip", "doctor")
	if r.Code == 0 {
		return false
	}
	report := r.Stdout + r.Stderr
	printReport := func() { d.step(h, "gossip doctor\n%s\n# exit code %d", strings.TrimSpace(report), r.Code) }
	joinAddr := d.advisedJoin(h, report)

	var remedy []string // arguments of gossip
	switch {
	case d.seedless(h) && strings.Contains(report, "no answer since the start from"):
		// The agent has forgotten its members, and no other seed has power.
		printReport()
		d.replaceDeadSeeds(h)
		return true
	case h.arriving && strings.Contains(report, "gossip cluster adopt"):
		// The host has moved, and still has the entries of its former cluster.
		remedy = []string{"cluster", "adopt"}
	case d.undoMistake != nil:
		// The operator has made a mistake, and the product has reported a fault.
		printReport()
		return d.correctMistake()
	case slices.ContainsFunc(d.hosts, func(h *host) bool { return h.arriving }):
		// Some host has just moved between clusters, and may have brought its old entries. The remedy
		// belongs on that host, so do nothing here.
		return false
	case joinAddr != "":
		remedy = []string{"join", joinAddr, "-force"}
	case strings.Contains(report, "gossip cluster merge"):
		remedy = []string{"cluster", "merge", "-yes"}
	default:
		return false
	}

	printReport()
	if remedy[0] == "cluster" { // adopt and merge end a conflict between two stores
		d.checkConflict(h)
	}
	if d.try(h, remedy...).Code != 0 {
		return false
	}
	d.recordRemedy(strings.Join(remedy[:2], " "))
	return true
}

// advisedJoin returns the address that a report of gossip doctor advises a host to join, or "" if
// there is no such advice or the operator does not follow it.
func (d *drill) advisedJoin(h *host, report string) string {
	match := joinAdvice.FindStringSubmatch(report)
	if match == nil || !d.belongs(match[1], h.cluster) {
		return ""
	}

	// With a name or key, or if doctor offers to wait, a split has to end without the operator.
	if h.settings.name != "" || h.settings.keys != "" || strings.Contains(report, "wait for") {
		return ""
	}
	return match[1]
}

// belongs reports whether an address, with or without a port, is that of a host of the cluster.
func (d *drill) belongs(addr string, c *cluster) bool {
	addr, _, _ = strings.Cut(addr, ":")
	return slices.ContainsFunc(d.members(c), func(h *host) bool { return h.addr == addr })
}

// checkConflict requires that DNS works in a conflict, and that a refused command names the remedies.
func (d *drill) checkConflict(h *host) {
	r := d.run(h, nil, "gossip", "kv", "ls")
	if r.Code == 0 {
		return
	}
	for _, word := range []string{"conflict", "gossip cluster adopt", "gossip cluster merge"} {
		if !strings.Contains(r.Stderr+r.Stdout, word) {
			d.failStuck(h, "refuses `gossip kv ls` without naming %q: %s", word, r.Stderr+r.Stdout)
		}
	}
	if len(h.ns.lookUpWeb()) == 0 {
		d.failOn(&oracle.Finding{
			Kind: oracle.FailedRequest,
			Host: h.id,
			Text: "has no address for web in DNS during a conflict",
		})
	}
}

// undamp applies the remedy for members that the procedure has restarted often enough to flap.
func (d *drill) undamp(h *host) (applied bool) {
	why := d.run(h, nil, "gossip", "why", "web").Stdout
	for line := range strings.Lines(why) {
		for _, m := range d.members(h.cluster) {
			if strings.Contains(line, "flapping") && slices.Contains(strings.Fields(line), m.name) {
				if r := d.try(h, "service", "undamp", m.name); r.Code == 0 {
					applied = true
				}
			}
		}
	}
	if applied {
		d.recordRemedy("service undamp")
	}
	return applied
}

func (d *drill) showDoctor(h *host) {
	r := d.run(h, nil, "gossip", "doctor")
	d.step(h, "gossip doctor\n%s\n# exit code %d", strings.TrimSpace(r.Stdout+r.Stderr), r.Code)
}

// settle waits until the oracle finds the fleet as the operator means it to be. Meanwhile, the
// operator asks the hosts that differ for remedies. The drill fails with the first finding if the
// oracle's deadline has passed, and there is no remedy.
func (d *drill) settle() {
	asked := time.Now()
	for {
		late := time.Now().After(d.oracle.Due())
		findings := d.survey()
		if len(findings) == 0 {
			d.step(nil, "# all hosts agree")
			return
		}
		if !late && time.Since(asked) < doctorInterval {
			time.Sleep(time.Second)
			continue
		}

		var differing []*host
		for _, h := range d.hosts {
			if slices.ContainsFunc(findings, func(f oracle.Finding) bool { return f.Host == h.id }) {
				differing = append(differing, h)
			}
		}
		remedied := d.applyFirstRemedy(differing)
		if !remedied && late {
			d.showDoctor(differing[0])
			for _, f := range findings[1:] {
				d.step(nil, "# %s", f)
			}
			d.failOn(&findings[0])
		}
		asked = time.Now()
		time.Sleep(time.Second)
	}
}

// applyFirstRemedy applies a remedy on one of the hosts, and reports whether it has found one. The
// remedies of gossip doctor come before that for flapping members.
func (d *drill) applyFirstRemedy(hosts []*host) bool {
	for _, h := range hosts {
		if applied := d.consultDoctor(h); applied {
			return true
		}
	}
	for _, h := range hosts {
		if applied := d.undamp(h); applied {
			return true
		}
	}
	return false
}

// finish requires that the fleet settles, stays settled, and still spreads a write.
func (d *drill) finish(watch time.Duration) {
	d.step(nil, "# the procedure has ended")
	d.settle()
	d.pause(watch)
	// Keep watching until 3 s after the last time in which requests were allowed to fail.
	for d.oracle.Excused(time.Now().Add(-3*time.Second), time.Now()) {
		time.Sleep(time.Second)
	}

	// Write one entry in each cluster, on a random host.
	d.oracle.Acted(time.Now())
	var written []*cluster
	for _, h := range d.shuffled(d.hosts) {
		if h.agent != nil && !slices.Contains(written, h.cluster) {
			written = append(written, h.cluster)
			d.put(h, "app/last")
		}
	}
	d.settle()
	if d.fleet.way.usesKey() {
		d.checkStored()
	}
}

// forceLeave removes a member that will not return, once the host has marked it as failed.
func (d *drill) forceLeave(h *host, name string) {
	if d.awaitLoss(h, name) == "failed" {
		d.gossip(h, "force-leave", name)
	}
}

// awaitLoss waits until a host no longer lists a member as alive, and returns its status.
func (d *drill) awaitLoss(h *host, name string) (status string) {
	err := d.eventually(func() error {
		r := d.run(h, nil, "gossip", "members", "-name", regexp.QuoteMeta(name))
		fields := strings.Fields(r.Stdout) // name, address, status; none for an unknown member
		status = ""
		if len(fields) > 2 {
			status = fields[2]
		}
		if status == "alive" {
			return fmt.Errorf("%s is alive", name)
		}
		return nil
	})
	if err != nil {
		d.failOn(&oracle.Finding{Kind: oracle.MixedClusters, Host: h.id, Text: "still lists " + name + " as alive"})
	}
	return status
}

// disturb adds everyday events in the middle of a procedure: a new host boots, and a client writes
// an entry. h is the host that the procedure has just changed. Each event happens in two of three
// calls, until its budget (fleet.newHosts or fleet.writes) is used up.
func (d *drill) disturb(h *host) {
	if d.fleet.newHosts > 0 && !d.chance(3) {
		d.fleet.newHosts--
		d.boot(d.newHosts(h.cluster, 1)...)
	}

	if d.fleet.writes != 0 && !d.chance(3) {
		d.fleet.writes--
		d.writeRandomEntry(h)
	}
}

// writeRandomEntry lets a client create, overwrite or delete an entry in the cluster of h. It does
// nothing if no agent of that cluster runs.
func (d *drill) writeRandomEntry(h *host) {
	c := h.cluster
	if h.agent == nil { // the agent is stopped, so the client uses another one
		var running []*host
		for _, member := range d.members(c) {
			if member.agent != nil {
				running = append(running, member)
			}
		}
		if len(running) == 0 {
			return
		}
		h = d.pick(running)
	}

	key := fmt.Sprint("app/new-", d.values)
	switch d.random.IntN(3) {
	case 0: // create a key
		d.tryWrite(h, key, d.newValue(c))
	case 1: // overwrite a key
		d.tryWrite(h, "app/db", d.newValue(c))
	case 2: // create a key, and delete it at once
		if confirmed := d.tryWrite(h, key, d.newValue(c)); confirmed {
			d.tryWrite(h, key, oracle.Deleted)
		}
	}
}

func (d *drill) newValue(c *cluster) string {
	d.values++
	return fmt.Sprintf("%s-%d", c.id, d.values)
}

// tryWrite writes or deletes an entry, and reports whether all live members have confirmed that. Like a
// boot script, it repeats a refused write for a while, so that the agent gets it as early as it allows.
func (d *drill) tryWrite(h *host, key, value string) bool {
	args := []string{"kv", "put", "-wait=3s", key, value}
	if value == oracle.Deleted {
		args = []string{"kv", "rm", "-wait=3s", key}
	}

	for range 3 {
		report := d.oracle.Write(h.cluster.id, key, value, time.Now())
		r := d.try(h, args...)
		if r.Code == 0 {
			report(oracle.Confirmed)
			return true
		}
		if !strings.Contains(r.Stderr, "nothing was changed") {
			break // the outcome stays unknown: the write may still take effect
		}
		report(oracle.Refused)
		time.Sleep(200 * time.Millisecond)
	}
	return false
}

func (d *drill) put(h *host, key string) { d.mustWrite(h, key, d.newValue(h.cluster)) }

func (d *drill) remove(h *host, key string) { d.mustWrite(h, key, oracle.Deleted) }

// mustWrite writes or deletes an entry on an agent that has no reason to refuse that.
func (d *drill) mustWrite(h *host, key, value string) {
	report := d.oracle.Write(h.cluster.id, key, value, time.Now())
	if value == oracle.Deleted {
		d.gossip(h, "kv", "rm", key)
	} else {
		d.gossip(h, "kv", "put", key, value)
	}
	report(oracle.Confirmed)
}
