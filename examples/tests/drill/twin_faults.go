package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"time"

	"github.com/gossip/gossip/examples/internal/harness"
	"github.com/gossip/gossip/examples/internal/load"
	"github.com/gossip/gossip/examples/tests/internal/static"
)

const (
	// faultTime outlasts the timeout of a check, the detection of a failed member, and failed_grace.
	faultTime = 22 * time.Second
	briefTime = 4 * time.Second
	// beyondHold outlasts dns_stale_limit. A shorter limit is no substitute: one that is set has other rules.
	beyondHold = static.Hold + 40*time.Second
)

// fault is something that happens to both sides of a twin.
type fault struct {
	name   string
	effect static.Effect
	on     func(t *twin, chosen *machine) []*machine // selects the hosts that it hits
	begin  func(*twin, []*machine) (end func())

	lasts   time.Duration // default: faultTime
	rows    []static.Row  // default: all
	prepare func(*twin)   // runs before the hosts boot
	// leadIn runs before begin. The effect does not apply to it yet, and so excuses no request.
	leadIn   func(*twin, *machine)
	lossless bool // without a second fault, no request of a redundant row may fail
	backlog  bool // at its end, the servers must answer all requests of its time at once
}

func (f fault) duration() time.Duration { return cmp.Or(f.lasts, faultTime) }

func oneHost(_ *twin, m *machine) []*machine    { return []*machine{m} }
func theEdge(t *twin, _ *machine) []*machine    { return []*machine{t.front} }
func allServers(t *twin, _ *machine) []*machine { return t.machines }
func allHosts(t *twin, _ *machine) []*machine   { return append(slices.Clone(t.machines), t.front) }

var losePower = cause(unplugged, serversDown, agentKilled)

// shortFaults run alone and in pairs.
var shortFaults = []fault{
	{name: "delay-edge", effect: static.Delay, on: theEdge, begin: delay(time.Second, 0)},
	{name: "delay-one", effect: static.Delay, on: oneHost, begin: delay(time.Second, 0)},
	{name: "full-link", effect: static.Delay, on: theEdge, begin: delay(400*time.Millisecond, 400*time.Millisecond)},
	{name: "loss", effect: static.PacketLoss, on: theEdge, begin: filter("numgen random mod 10 0 drop")},
	{name: "port-one", effect: static.PortClosed, on: oneHost, begin: closeGossipPort},
	{name: "port-edge", effect: static.PortClosed, on: theEdge, begin: closeGossipPort},
	{name: "partition-one", effect: static.Unreachable, on: oneHost, begin: filter("drop")},
	{name: "partition-edge", effect: static.Unreachable, on: theEdge, begin: filter("drop")},
	{name: "power-one", effect: static.Unreachable, on: oneHost, begin: losePower},
	{name: "power-all", effect: static.Unreachable, on: allServers, begin: losePower},

	{name: "overload", effect: static.Slow, on: allServers, begin: burst},
	{name: "pause-brief", effect: static.Slow, on: allServers, begin: cause(serversPaused), lasts: briefTime},
	{name: "pause-one", effect: static.Slow, on: oneHost, begin: cause(serversPaused), backlog: true},
	{name: "pause-all", effect: static.Slow, on: allServers, begin: cause(serversPaused), backlog: true},
	{name: "hang-one", effect: static.Down, on: oneHost, begin: cause(serversHung)},
	{name: "hang-all", effect: static.Down, on: allServers, begin: cause(serversHung)},
	{name: "crash-one", effect: static.Down, on: oneHost, begin: cause(serversDown)},
	{name: "crash-all", effect: static.Down, on: allServers, begin: cause(serversDown)},
	{name: "new-primary", effect: static.NewPrimary, on: allServers, begin: changePrimary},

	{name: "agents-restart", effect: static.NoAgent, on: allHosts, begin: cause(agentStopped), lasts: briefTime},
	{name: "agent-stop", effect: static.NoAgent, on: oneHost, begin: cause(agentStopped)},
	{name: "agent-kill", effect: static.NoAgent, on: oneHost, begin: cause(agentKilled)},
	{name: "agent-freeze", effect: static.NoAgent, on: oneHost, begin: cause(agentFrozen)},
	{name: "agents-stop", effect: static.NoAgent, on: allServers, begin: cause(agentStopped)},
	{name: "agents-kill", effect: static.NoAgent, on: allHosts, begin: cause(agentKilled)},
	{name: "agents-freeze", effect: static.NoAgent, on: allServers, begin: cause(agentFrozen)},
	{name: "edge-agent-stop", effect: static.NoAgent, on: theEdge, begin: cause(agentStopped)},
	{name: "edge-agent-freeze", effect: static.NoAgent, on: theEdge, begin: cause(agentFrozen)},
	{name: "lbsync-stop", effect: static.NoSync, on: theEdge, begin: cause(syncStopped)},
	{name: "lbsync-kill", effect: static.NoSync, on: theEdge, begin: cause(syncKilled), lasts: briefTime},
	{name: "lbsync-freeze", effect: static.NoSync, on: theEdge, begin: cause(syncFrozen)},
	{name: "full-disk", effect: static.FullDisk, on: allHosts, begin: fillDisks, prepare: mountDisks},
	{name: "clock-edge", effect: static.ClockJump, on: theEdge, begin: jumpClock(48 * time.Hour)},
	{name: "clock-one", effect: static.ClockJump, on: oneHost, begin: jumpClock(-48 * time.Hour)},
}

// longFaults outlast the long timers, or need a set-up of their own.
var longFaults = withDefaultRows(basicRows, []fault{
	{name: "agent-stop-long", effect: static.NoAgent, on: oneHost, begin: cause(agentStopped), lasts: beyondHold},
	{name: "agent-kill-long", effect: static.NoAgent, on: oneHost, begin: cause(agentKilled), lasts: beyondHold},
	{name: "agent-freeze-long", effect: static.NoAgent | static.NoProof, on: oneHost, begin: cause(agentFrozen), lasts: beyondHold},
	{name: "agents-stop-long", effect: static.NoAgent | static.NoProof, on: allServers, begin: cause(agentStopped), lasts: beyondHold},
	{name: "edge-agent-stop-long", effect: static.NoAgent, on: theEdge, begin: cause(agentStopped), lasts: beyondHold},
	{name: "lbsync-freeze-long", effect: static.NoSync, on: theEdge, begin: cause(syncFrozen), lasts: beyondHold},
	{name: "port-edge-long", effect: static.PortClosed | static.NoProof, on: theEdge, begin: closeGossipPort, lasts: beyondHold},
	{name: "crash-one-long", effect: static.Down, on: oneHost, begin: cause(serversDown), lasts: 3 * time.Minute},
	{
		name:    "agent-forgotten",
		effect:  static.NoAgent | static.Forgotten,
		on:      oneHost,
		begin:   cause(agentStopped),
		lasts:   3 * time.Minute,
		prepare: forgetEarly,
	},
	{name: "agents-kill-dns-serve", on: allHosts, begin: cause(agentKilled), prepare: useDNSServe, rows: static.Rows},
	{name: "update-long-post", on: oneHost, begin: updateDuringPosts, rows: proxyRows},
})

func withDefaultRows(rows []static.Row, faults []fault) []fault {
	for i := range faults {
		if faults[i].rows == nil {
			faults[i].rows = rows
		}
	}
	return faults
}

// delay lengthens the round trips of a host. A queue that fills and empties adds up to swing.
func delay(least, swing time.Duration) func(*twin, []*machine) func() {
	return func(t *twin, on []*machine) func() {
		m := on[0]
		if m.line == nil {
			var err error
			m.line, err = newDelayLine(m.ns, m.addr, t.recordStall)
			t.must(err)
		}
		m.line.add(least, swing)
		return func() { m.line.add(-least, -swing) }
	}
}

var closeGossipPort = filter("meta l4proto { tcp, udp } th dport 7946 drop")

// filter applies a rule of nftables to the packets between a host and the others, where they arrive.
func filter(rule string) func(*twin, []*machine) func() {
	return func(t *twin, on []*machine) func() {
		t.tables++
		return t.filterBetween(fmt.Sprint("fault", t.tables), []*host{on[0].host}, rule)
	}
}

func changePrimary(t *twin, _ []*machine) func() {
	t.primary = t.machines[1]
	t.assignRole(t.machines[0])
	t.assignRole(t.machines[1])
	return func() {}
}

// useDNSServe follows the recipe for names without an agent.
func useDNSServe(t *twin) { t.nameServer = "127.0.0.1:8601" }

// forgetEarly shortens the day after which agents forget a failed member.
func forgetEarly(t *twin) {
	for _, h := range t.hosts {
		t.write(h.id+"/"+configDir+"/forget.json", toJSON(map[string]string{"reconnect_timeout": static.Forget.String()}))
	}
}

// disks returns the directories to which the programs of gossip write.
func (t *twin) disks() (dirs []string) {
	for _, h := range t.hosts {
		dirs = append(dirs, t.path(h, "data"))
	}
	for _, name := range []string{"lbsync", "rings", "haproxy/conf.d", "nginx/conf.d"} {
		dirs = append(dirs, t.path(t.edge, name))
	}
	return dirs
}

const diskSize = 4 << 20

func mountDisks(t *twin) {
	for _, dir := range t.disks() {
		t.must(os.MkdirAll(dir, 0o755))
		mountOptions := fmt.Sprint("mode=700,size=", diskSize)
		t.must(exec.Command(t.systemProgram("mount"), "-t", "tmpfs", "-o", mountOptions, "disk", dir).Run())
	}
}

func fillDisks(t *twin, _ []*machine) func() {
	for _, dir := range t.disks() {
		if err := os.WriteFile(dir+"/filler", make([]byte, diskSize+1), 0o600); !errors.Is(err, syscall.ENOSPC) {
			t.must(errors.Join(fmt.Errorf("%s is not full", dir), err))
		}
	}
	return func() {
		for _, dir := range t.disks() {
			t.must(os.Remove(dir + "/filler"))
		}
	}
}

// jumpClock moves the wall clock of the running programs of gossip on a host, and back at the end.
func jumpClock(by time.Duration) func(*twin, []*machine) func() {
	return func(t *twin, on []*machine) func() {
		m := on[0]
		set := func(offset time.Duration) {
			if m.agent.Running() {
				t.must(setClock(m.agent, offset))
			}
			if p := t.balancer.sync; m == t.front && p != nil && p.Running() {
				t.must(setClock(p, offset))
			}
			t.apply(m) // setClock leaves the programs frozen; this thaws them
		}
		set(by)

		// Verify the jump by the Date header of the agent, unless another fault keeps it from
		// answering.
		if !m.has(agentStopped, agentKilled, agentFrozen) {
			t.expect(answerLimit, "the agent has the wrong date", func() bool {
				r := load.Request{URL: "http://" + httpAddr + "/readyz"}.Send(context.Background(), m.ns.client())
				date, err := http.ParseTime(r.Header.Get("Date"))
				return err == nil && (time.Until(date)-by).Abs() < time.Minute
			})
		}
		return func() { set(0) }
	}
}

// updateDuringPosts restarts instances with service update, while each has POSTs of 45 s. The operator
// of the twin would wait for them, so its servers keep running.
func updateDuringPosts(t *twin, on []*machine) func() {
	m := on[0]
	// For 2 s, the clients start long requests.
	t.update(func() { t.work = 45 * time.Second })
	t.pause(2 * time.Second)
	t.update(func() { t.work = 0 })

	// This server stands in for systemctl: a request for /SERVICE restarts it on gossip's side.
	t.serve(m.host, managerAddr, http.HandlerFunc(func(_ http.ResponseWriter, req *http.Request) {
		for _, w := range m.workers {
			if w.side == static.Gossip && "/"+w.route.service == req.URL.Path {
				t.step(m.host, "# %s restarts", w.route.service)
				w.stop()
				t.startWorker(m, w)
			}
		}
	}))

	var updates []*harness.Process
	for _, r := range t.routes {
		p := t.spawn(m.host, "update",
			"gossip", "service", "update", r.service, "--", "curl", "-fsS", managerAddr+"/"+r.service)
		updates = append(updates, p)
	}
	return func() {
		for _, p := range updates {
			if p.Code() != 0 {
				t.failStuck(m.host, "cannot update a service: %s", harness.LastLines(p.Log(), 4))
			}
		}
	}
}
