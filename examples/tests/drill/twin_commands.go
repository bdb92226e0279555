package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/examples/tests/internal/static"
)

// shortCommands are the routine work of the guide. They run alone and in pairs, like faults.
var shortCommands = []fault{
	{name: "drain", effect: static.TakenOut, on: oneHost, begin: takeOut("drain"), lossless: true},
	{name: "maintenance", effect: static.TakenOut, on: oneHost, begin: takeOut("maintenance"), lossless: true},
	{name: "reboot", effect: static.Unreachable | static.Shutdown, on: oneHost, leadIn: shutDown, begin: switchOff, lossless: true},
	{name: "upgrade", effect: static.NoAgent, on: allHosts, begin: upgradeInTurn, lasts: briefTime, prepare: installEarlier},
	{name: "new-key", on: oneHost, begin: replaceGossipKey, lossless: true},
}

// longCommands outlast the default of drain.timeout, or never end.
var longCommands = []fault{
	{name: "drain-long", on: oneHost, begin: takeOut("drain"), lasts: ringBound, rows: []static.Row{static.Redis}},
	{name: "maintenance-long", on: oneHost, begin: takeOut("maintenance"), lasts: ringBound, rows: []static.Row{static.Redis}},
	{name: "retire", on: oneHost, leadIn: shutDown, begin: removeForGood, rows: redundantRows, lossless: true},
}

var commandsDuringFaults = []string{
	"crash-one+drain", "overload+drain", "pause-all+maintenance", "hang-one+reboot", "agent-stop+reboot",
	"crash-one+upgrade", "overload+upgrade", "power-one+new-key",
}

// hasOneFault reports whether nothing disturbs the operator.
func (t *twin) hasOneFault() bool { return len(t.episodes) == 1 }

// operate runs a command, and reports whether it has succeeded. It may refuse only during another
// fault.
func (t *twin) operate(m *machine, args ...string) bool {
	if t.hasOneFault() {
		t.gossip(m.host, args...)
		return true
	}
	return t.try(m.host, args...).Code == 0
}

// takeOut returns a drain or a maintenance of the redundant services and the caches of a host. The
// operator of the twin takes the same servers out, but leaves the rings as they are.
func takeOut(verb string) func(*twin, []*machine) func() {
	return func(t *twin, on []*machine) func() {
		m := on[0]
		putBack := cause(outOfTwin)(t, on)
		ended := make(chan struct{})
		for _, r := range t.services() {
			if r.isRedundant() || r.isRing() {
				t.operator.Go(func() { t.keepOut(m, r, verb, ended) })
			}
		}

		return func() {
			if t.hasOneFault() {
				t.requireUnused(m, t.now()-margin)
			}
			close(ended)
			putBack()
		}
	}
}

// keepOut turns a drain or a maintenance of one instance on, and off again when ended is closed.
func (t *twin) keepOut(m *machine, r *route, verb string, ended <-chan struct{}) {
	args := []string{"service", verb, r.service, "on"}
	if verb == "drain" && !r.isRing() { // a ring keeps its server, so there is nothing to wait for
		args = append(args, "-wait", "-timeout", faultTime.String())
	}
	t.operate(m, args...)

	<-ended
	t.expect(commandLimit, fmt.Sprintf("the %s of %s is off", verb, r.service), func() bool {
		return t.operate(m, "service", verb, r.service, "off")
	})
}

// requireUnused ends the drill if a redundant server of a host has answered through gossip since a
// time.
func (t *twin) requireUnused(m *machine, since time.Duration) {
	used := func(p static.Pair) bool { return p[static.Gossip].Server == m.id }
	for _, r := range t.routes {
		if r.isRedundant() && slices.ContainsFunc(t.pairsSince(r, since), used) {
			t.failStuck(m.host, "still gets requests of the row %s", r.row)
		}
	}
}

var keepsNames = regexp.MustCompile(`(?m)^Wants=.*\bgossip-names\.service`)

// shutDown stands in for systemd at a shutdown, until the container of the jobs has stopped. Units
// without an order stop at once, so the agent outlives the jobs only with gossip-names.service.
func shutDown(t *twin, m *machine) {
	const stopTimeout = 10 * time.Second // of Docker

	m.troubles[outOfTwin]++
	t.apply(m)
	if !m.has(agentStopped, agentKilled, agentFrozen) {
		t.operate(m, "service", "pre-stop")
	}

	m.troubles[jobsStopped]++
	t.apply(m)
	finishJobs := func() {
		deadline := time.Now().Add(stopTimeout)
		for m.openJobs.Load() > 0 && time.Now().Before(deadline) {
			time.Sleep(100 * time.Millisecond)
		}
	}
	if keepsNames.MatchString(t.read("agent/packaging/gossip.service")) {
		finishJobs()
	}

	m.troubles[agentStopped]++
	t.apply(m)
	finishJobs()
}

// switchOff completes shutDown. The host boots when the fault ends.
func switchOff(t *twin, on []*machine) func() {
	m := on[0]
	m.troubles[serversDown]++ // first, so that clients see their connections close
	t.apply(m)
	m.troubles[unplugged]++
	t.apply(m)

	return func() {
		for _, tr := range []trouble{outOfTwin, jobsStopped, agentStopped, serversDown, unplugged} {
			m.troubles[tr]--
		}
		t.apply(m)
	}
}

func removeForGood(t *twin, on []*machine) func() {
	switchOff(t, on)
	return func() { t.operate(t.front, "force-leave", on[0].name) }
}

// installEarlier gives all hosts the programs of the option -earlier, if it names any.
func installEarlier(t *twin) {
	if _, err := os.Stat(filepath.Join(t.earlierBin, "gossip")); err != nil {
		return
	}
	for _, h := range t.hosts {
		h.bin = t.earlierBin
	}
}

// upgradeInTurn restarts the programs of one host after the other, as their packages do. Unlike
// systemd, it does not keep the DNS sockets open meanwhile.
func upgradeInTurn(t *twin, on []*machine) func() {
	for _, m := range on {
		m.bin = ""
		start := cause(agentStopped, syncStopped)(t, []*machine{m})
		t.restarts[m.id] = t.now()
		start()
		t.pause(2 * time.Second)
	}
	return func() {}
}

// replaceGossipKey follows the recipe of the guide, which ends at the first command that refuses.
func replaceGossipKey(t *twin, on []*machine) func() {
	m := on[0]
	old := strings.Trim(t.readKeyring(m.host), `[]"`)
	key := strings.TrimSpace(t.gossip(m.host, "keygen"))
	t.operator.Go(func() {
		if t.operate(m, "keys", "install", key) && t.operate(m, "keys", "use", key) {
			t.operate(m, "keys", "rm", old)
		}
	})
	return func() {}
}
