//go:build long

package journeys

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

const (
	agentRun      = "systemctl show -P InvocationID gossip"
	watchdogLimit = "systemctl show -P WatchdogUSec gossip"
	signalAgent   = "sudo systemctl kill --kill-who=main gossip -s "
	agentReady    = "curl -fsS -m 2 http://127.0.0.1:8500/readyz"
)

// hangs has the part that is blocked on each host.
var hangs = map[string]string{web1: "store", web2: "registry", web3: "view", edge: "catalog", edge2: "core", db: "DNS zone"}

func TestHangs(t *testing.T) {
	t.Cleanup(func() { manual.noteSkip(t) })
	needRoot(t, "mmdebstrap", "strace")
	blockable := buildBlockable(t)
	runJourney(t, func(c *cluster) {
		c.needCompose2()
		for host := range hangs {
			c.machine("start", host)
			c.run(host, "sudo dpkg -i gossip_"+packageVersions(t, threeHosts)[0]+"_amd64.deb; cp /usr/bin/gossip shipped")
			c.upload(host, blockable, "/usr/bin/gossip")
		}
		c.secret = invitation.FindString(c.run(web1, c.script(threeHosts, "gossip init")))
		(&journey{cluster: c}).join(web2, web3, edge, edge2, db)
		c.addWeb(web2, web3)
		c.blockedParts()
		c.frozenOrOnlySlow()
	})
}

// buildBlockable builds an agent that blocks the part in /run/block when it gets SIGUSR2.
func buildBlockable(t *testing.T) string {
	const trigger = `package node
import ("os"; "os/signal"; "syscall"; "time")
func (a *Agent) startWatchdog(began time.Time) {
	a.startShippedWatchdog(began)
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGUSR2)
	go func() {
		<-signals
		part, _ := os.ReadFile("/run/block")
		blockPart(a, string(part), func() { select {} })
	}()
}`
	dir := t.TempDir()
	write := func(name, text string) string {
		check(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
		return filepath.Join(dir, name)
	}
	shipped, err := os.ReadFile(root + "/agent/internal/node/watchdog.go")
	check(t, err)
	overlay, err := json.Marshal(map[string]map[string]string{"Replace": {
		"agent/internal/node/watchdog.go":  write("watchdog.go", strings.ReplaceAll(string(shipped), "startWatchdog", "startShippedWatchdog")),
		"agent/internal/node/trigger.go":   write("trigger.go", trigger),
		"agent/internal/node/blockpart.go": "agent/internal/node/blockpart_test.go",
	}})
	check(t, err)
	_, err = output("env", "CGO_ENABLED=0", "go", "build", "-trimpath", "-overlay", write("overlay", string(overlay)), "-o", dir, "./agent/cmd/gossip")
	check(t, err)
	return filepath.Join(dir, "gossip")
}

// awaitWithin is await with a limit. It logs how long the wait took.
func (c *cluster) awaitWithin(since time.Time, limit time.Duration, host, script, want string) {
	c.Helper()
	pollUntil(c.T, since.Add(limit), func() error {
		_, err := c.try(host, "("+script+") || { sleep 0.5; false; }", want)
		return err
	})
	c.Logf("%s, after %.0f s: %s", host, time.Since(since).Seconds(), want)
}

// blockedParts stops a web server while each agent hangs in another part.
func (c *cluster) blockedParts() {
	const resolve = "gossip resolve web.service"
	since, runs := map[string]time.Time{}, map[string]string{}
	for host := range hangs {
		c.await(host, resolve+" | grep -c 10.0.0", "2")
		c.run(host, "sudo install shipped /usr/bin/gossip") // for the next run
		runs[host] = c.run(host, agentRun)
	}
	for host, part := range hangs {
		c.run(host, "printf '"+part+"' | sudo tee /run/block; "+signalAgent+"USR2")
		since[host] = time.Now()
	}
	c.run(web2, "sudo systemctl stop web")
	for host, part := range hangs {
		c.awaitWithin(since[host], 30*time.Second, host, "! curl -s --fail-with-body -m 2 http://127.0.0.1:8500/readyz", "hangs: its "+part)
	}
	for host := range hangs { // at once, because each may wait for its timeout
		c.run(host, "(gossip status || echo code $?) >status 2>&1 &")
	}
	c.await(web2, resolve, "10.0.0.12") // the wrong answer
	report := c.script("reference/agent/troubleshooting", "doctor -report") + "\nsudo grep -E 'hangs|blockPart' gossip-report.txt"
	c.await(web1, report, "not read: Error asking agent: this agent hangs")
	for host := range hangs {
		c.awaitWithin(since[host], 2*time.Minute, host,
			fmt.Sprintf("[ $(%s) != %s ] && %s >answer && ! grep 10.0.0.12 answer && cat answer", agentRun, runs[host], resolve), "10.0.0.14")
	}
	c.run(web2, "sudo systemctl start web")
	for host, part := range hangs {
		c.await(host, "grep 'code 1' status && cat status", "hangs: its "+part)
		c.await(host, "gossip status", "crashed or hung")
		c.await(host, report, "node.blockPart")
	}
	c.await(edge, "sudo cat gossip-report.txt", "==> Exiting, because this agent hangs")

	c.run(edge, "sudo gossip kv put -wait color blue")
	c.follow("reference/agent/troubleshooting", "gossip-crashed", edge)
	c.await(edge, "sudo gossip kv get color", "blue")
}

// blockDisk holds each system call with which the agent of a host saves. release fails the test if there was none.
func (c *cluster) blockDisk(host string) (release func()) {
	const calls = "/^(f(data)?sync|pwrite64|ftruncate|rename.*|unlinkat|utimensat)$"
	processes, err := os.ReadFile(filepath.Join(c.dir, ".cgroup", host, "system.slice/gossip.service/cgroup.procs"))
	check(c.T, err)
	pid := strings.Fields(string(processes))[0]
	var held strings.Builder
	cmd := exec.CommandContext(c.Context(), "strace", "-f", "-p", pid, "-e", "trace="+calls, "-e", "inject="+calls+":delay_enter=600s")
	cmd.Stderr = &held
	check(c.T, cmd.Start())
	poll(c.T, func() error {
		_, err := output("grep", `TracerPid:\s[1-9]`, "/proc/"+pid+"/status")
		return err
	})
	return func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if !strings.Contains(held.String(), "pwrite64(") {
			c.Errorf("no write of %s was held:\n%s", host, &held)
		}
	}
}

// frozenOrOnlySlow freezes one agent twice, which takes over three minutes. Meanwhile the others have a
// blocked disk or a slow leave, and must not restart.
func (c *cluster) frozenOrOnlySlow() {
	a := &app{cluster: c, name: "forum", port: 8080, hosts: []string{web1}}
	c.provideImages(web1)
	a.setUp(webService + workerService)
	untouched := a.untouched(a.name, web1)

	noRestart := c.unchanged(agentRun+"; systemctl is-active gossip", web2, web3, edge, edge2, db)
	releaseWeb2, releaseWeb3 := c.blockDisk(web2), c.blockDisk(web3)
	c.run(web2, `for change in 'kv put disk slow' 'tags -set disk=slow' 'service register -name slow -port 1' 'event slow'; do
		gossip $change >/dev/null 2>&1 & done`)
	c.await(web3, "sudo gossip kv get disk", "slow")
	c.run(web3, "gossip leave >/dev/null 2>&1 &")
	// edge is starved: it misses a tick, runs for a moment, and then waits for longer than a frozen agent may.
	c.run(edge, signalAgent+"STOP; sleep 11; "+signalAgent+"CONT")
	c.await(edge, watchdogLimit, "10min")
	c.run(edge, signalAgent+"STOP")
	began := time.Now()

	// In a frozen control group, the process does not even get SIGABRT.
	const freeze = `cd /sys/fs/cgroup/system.slice/gossip.service; sudo mkdir frozen
		systemctl show -P MainPID gossip | sudo tee frozen/cgroup.procs; echo 1 | sudo tee frozen/cgroup.freeze`
	c.run(web1, "sudo rm /var/lib/gossip/web-1/stacks.txt")
	for _, script := range []string{signalAgent + "STOP", freeze} {
		c.awaitWithin(time.Now(), 2*time.Minute, web1, watchdogLimit, "1min 35s")
		c.run(web1, script)
		c.awaitWithin(time.Now(), 2*time.Minute, web1, agentReady+" && getent hosts forum.service.gossip", "10.0.0.11")
		c.run(web1, "sudo grep SIGABRT /var/lib/gossip/web-1/stacks.txt")
		c.run(web2, agentReady)
		untouched()
	}
	if took := time.Since(began); took < 3*time.Minute {
		c.Errorf("two restarts took only %v", took)
	}
	c.run(edge, signalAgent+"CONT")
	noRestart()
	releaseWeb2()
	releaseWeb3()
	c.await(web3, "! systemctl is-active gossip", "inactive")
	c.await(web2, "gossip members -status left", web3)
}
