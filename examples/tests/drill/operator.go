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
	// patience is how long the operator waits before, and between, runs of gossip doctor.
	patience = 7 * time.Second
	// firstCheck is how long the operator waits for the first checks after a restart.
	firstCheck = 2 * time.Second
	// maxStops ends a drill whose remedies do not help.
	maxStops = 8
)

// await waits until the agents are ready. If one is not, the operator asks for the remedy.
func (d *drill) await(hosts ...*host) {
	for _, h := range hosts {
		d.step(h, "wait for /readyz")
		for asked := time.Now(); ; time.Sleep(400 * time.Millisecond) {
			d.supervise(h)
			late := time.Now().After(d.oracle.Due())
			v := h.ns.view(false)
			if v.Ready {
				break
			}
			if late || time.Since(asked) > patience {
				if !d.consult(h) && late {
					d.showDoctor(h)
					d.stuck(h, "is not ready, and no remedy is named: %s", v.Cause)
				}
				asked = time.Now()
			}
		}
		h.arriving = false
	}
}

// verify is the check of the manual after each host: /readyz, gossip reachability, and the first checks
// of its services. A service that stays critical is left to the oracle.
func (d *drill) verify(h *host) {
	d.await(h)
	for d.try(h, "reachability").Code != 0 {
		if d.correctMistake() {
			continue
		}
		if time.Now().After(d.oracle.Due()) {
			d.stuck(h, "does not reach all members")
		}
		time.Sleep(time.Second)
	}
	for end := time.Now().Add(firstCheck); strings.Contains(d.try(h, "service", "ls").Stdout, "critical") && time.Now().Before(end); {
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
			d.worstMoment(h)
			d.verify(h)
		}
	}
}

// mistake records what the operator got wrong. It is corrected only if the product stops the operator.
func (d *drill) mistake(what string, correct func()) {
	d.step(nil, "# mistake: %s", what)
	d.correct = correct
}

// correctMistake reports whether the operator, stopped by the product, had a mistake to correct.
func (d *drill) correctMistake() bool {
	correct := d.correct
	if correct == nil {
		return false
	}
	d.correct = nil
	d.step(nil, "# the operator corrects the mistake")
	correct()
	d.repaired("correct the mistake")
	return true
}

func (d *drill) repaired(remedy string) {
	d.stops = append(d.stops, remedy)
	d.oracle.Acted(time.Now())
	if len(d.stops) > maxStops {
		d.stuck(d.edge, "and its fleet stop again after each remedy: %s", strings.Join(d.stops, ", "))
	}
}

var joinAdvice = regexp.MustCompile(`gossip join ([0-9.:]*[0-9])`)

// consult runs gossip doctor on a host. If that finds a fault, it applies the remedy, and reports
// whether there was one.
func (d *drill) consult(h *host) bool {
	r := d.run(h, nil, "gossip", "doctor")
	if r.Code == 0 {
		return false
	}
	report := r.Stdout + r.Stderr
	join := joinAdvice.FindStringSubmatch(report)
	var remedy []string
	switch {
	case d.seedless(h) && strings.Contains(report, "no answer since the start from"):
		d.step(h, "gossip doctor\n%s\n# exit code %d", strings.TrimSpace(report), r.Code)
		d.replaceDeadSeeds(h)
		return true
	case h.arriving && strings.Contains(report, "gossip cluster adopt"):
		remedy = []string{"cluster", "adopt"}
	case d.correct != nil:
	case slices.ContainsFunc(d.hosts, func(h *host) bool { return h.arriving }):
		return false // the second store is that of the other host
	// With a name or key, and if doctor offers to wait, a split has to end without the operator.
	case join != nil && d.belongs(join[1], h.cluster) && h.settings.name+h.settings.keys == "" && !strings.Contains(report, "wait for"):
		remedy = []string{"join", join[1]}
	case strings.Contains(report, "gossip cluster merge"):
		remedy = []string{"cluster", "merge", "-yes"}
	default:
		return false
	}
	d.step(h, "gossip doctor\n%s\n# exit code %d", strings.TrimSpace(report), r.Code)
	if remedy == nil {
		return d.correctMistake()
	}
	if remedy[0] == "cluster" {
		d.checkConflict(h)
	}
	if d.try(h, remedy...).Code != 0 {
		return false
	}
	d.repaired(strings.Join(remedy[:2], " "))
	return true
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
			d.stuck(h, "refuses `gossip kv ls` without naming %q: %s", word, r.Stderr+r.Stdout)
		}
	}
	if len(h.ns.lookUpWeb()) == 0 {
		d.judge(&oracle.Finding{
			Kind: oracle.FailedRequest,
			Host: h.id,
			Text: "has no address for web in DNS during a conflict",
		})
	}
}

// undamp applies the remedy for members that the procedure has restarted often enough to flap.
func (d *drill) undamp(h *host) (applied bool) {
	for line := range strings.Lines(d.run(h, nil, "gossip", "why", "web").Stdout) {
		for _, m := range d.members(h.cluster) {
			if strings.Contains(line, "flapping") && slices.Contains(strings.Fields(line), m.name) {
				applied = d.try(h, "service", "undamp", m.name).Code == 0 || applied
			}
		}
	}
	if applied {
		d.repaired("service undamp")
	}
	return applied
}

func (d *drill) showDoctor(h *host) {
	r := d.run(h, nil, "gossip", "doctor")
	d.step(h, "gossip doctor\n%s\n# exit code %d", strings.TrimSpace(r.Stdout+r.Stderr), r.Code)
}

// settle waits until the oracle finds the fleet as the operator means it to be. Meanwhile, the
// operator asks the hosts that differ for remedies.
func (d *drill) settle() {
	for asked := time.Now(); ; time.Sleep(time.Second) {
		late := time.Now().After(d.oracle.Due())
		findings := d.survey()
		if len(findings) == 0 {
			d.step(nil, "# all hosts agree")
			return
		}
		if !late && time.Since(asked) < patience {
			continue
		}
		differing := slices.DeleteFunc(slices.Clone(d.hosts), func(h *host) bool {
			return !slices.ContainsFunc(findings, func(f oracle.Finding) bool { return f.Host == h.id })
		})
		if !slices.ContainsFunc(differing, d.consult) && !slices.ContainsFunc(differing, d.undamp) && late {
			d.showDoctor(differing[0])
			for _, f := range findings[1:] {
				d.step(nil, "# %s", f)
			}
			d.judge(&findings[0])
		}
		asked = time.Now()
	}
}

// finish requires that the fleet settles, stays settled, and still spreads a write.
func (d *drill) finish(watch time.Duration) {
	d.step(nil, "# the procedure has ended")
	d.settle()
	d.pause(watch)
	for d.oracle.Excused(time.Now().Add(-3*time.Second), time.Now()) {
		time.Sleep(time.Second)
	}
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

// forget removes a member that will not return, once the host has marked it as failed.
func (d *drill) forget(h *host, name string) {
	if d.awaitLoss(h, name) == "failed" {
		d.gossip(h, "force-leave", name)
	}
}

// awaitLoss waits until a host no longer lists a member as alive, and returns its status.
func (d *drill) awaitLoss(h *host, name string) (status string) {
	if err := d.eventually(func() error {
		fields := strings.Fields(d.run(h, nil, "gossip", "members", "-name", regexp.QuoteMeta(name)).Stdout)
		status = ""
		if len(fields) > 2 {
			status = fields[2]
		}
		if status == "alive" {
			return fmt.Errorf("%s is alive", name)
		}
		return nil
	}); err != nil {
		d.judge(&oracle.Finding{Kind: oracle.MixedClusters, Host: h.id, Text: "still lists " + name + " as alive"})
	}
	return status
}

// worstMoment is called in the middle of a procedure, with the host that it has just changed. If the
// fleet is untidy in that way, a new host starts or a client writes now.
func (d *drill) worstMoment(h *host) {
	if d.fleet.newHosts > 0 && !d.chance(3) {
		d.fleet.newHosts--
		d.boot(d.newHosts(h.cluster, 1)...)
	}
	if d.fleet.writes == 0 || d.chance(3) {
		return
	}
	d.fleet.writes--
	c := h.cluster
	if h.agent == nil {
		running := slices.DeleteFunc(d.members(c), func(h *host) bool { return h.agent == nil })
		if len(running) == 0 {
			return
		}
		h = d.pick(running)
	}
	key := fmt.Sprint("app/new-", d.values)
	switch d.random.IntN(3) {
	case 0:
		d.tryWrite(h, key, d.newValue(c))
	case 1:
		d.tryWrite(h, "app/db", d.newValue(c))
	case 2:
		if d.tryWrite(h, key, d.newValue(c)) {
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
			break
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
