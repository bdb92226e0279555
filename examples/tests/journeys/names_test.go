//go:build long

package journeys

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// bootLimit is how long Docker waits for names.
const bootLimit = 30 * time.Second

// lookupProgram logs a lookup of $1 to the file $2, five times a second. After SIGTERM it makes 15
// more, like a worker that finishes its job.
const lookupProgram = `#!/bin/sh
look() {
	if busybox nslookup -type=a "$name" 2>&1 | busybox grep -q 'Address: 10\.0\.0\.'; then echo "$1 ok"; else echo "$1 failed"; fi
	busybox sleep 0.2
}
name=$1
exec >>"$2"
trap 'for _ in $(busybox seq 15); do look stopping; done; exit' TERM
while :; do look running; done`

const lookupsAfterSIGTERM = 15

// lookupUnit is a service of which gossip knows nothing.
const lookupUnit = `sudo tee /etc/systemd/system/lookups.service <<END
[Unit]
After=nss-lookup.target
[Service]
ExecStart=/srv/lookups web-1.node.gossip /srv/unit.log
KillMode=mixed
[Install]
WantedBy=multi-user.target
END
sudo systemctl enable --now lookups`

// mockVPN has the order of Debian's unit. From each boot on, the cluster is reached only through it.
const mockVPN = `sudo tee /lib/systemd/system/wg-quick@.service <<END
[Unit]
After=network-online.target nss-lookup.target
Wants=network-online.target nss-lookup.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=-nft delete table inet tunnel
END
sudo tee /etc/systemd/system/no-tunnel.service <<END
[Unit]
Before=gossip.service wg-quick@mesh.service
[Service]
Type=oneshot
ExecStart=nft 'add table inet tunnel; add chain inet tunnel in { type filter hook input priority 0; }; \\
  add rule inet tunnel in iifname eth0 th sport 7946 drop; add rule inet tunnel in iifname eth0 th dport 7946 drop'
END
sudo systemctl add-wants multi-user.target wg-quick@mesh no-tunnel; sudo systemctl start wg-quick@mesh`

// TestNames looks up names while a host boots, shuts down or has no agent.
func TestNames(t *testing.T) { runJourney(t, (*cluster).namesJourney) }

// namesJourney looks up names on web-2 while it boots, shuts down, or has no agent.
func (c *cluster) namesJourney() {
	c.startClusterOf(packageVersions(c.T, threeHosts)[0], web2, edge)
	c.addWeb(web1, web2)
	c.startDockerOn(web2)
	c.startLookups(web2, "web-1.node.gossip")
	c.run(web2, lookupUnit)

	for _, next := range []step{
		{"without gossip-names", c.namesEndEarly},
		{"with gossip-names", c.namesOutlastServices},
		{"VPN", c.bootThroughVPN},
		{"moved port", c.movedDNSPort},
		{"only tags", c.agentOfTagsStopsAtOnce},
		{"agent after Docker", c.agentAfterDocker},
		{"local DNS server", c.localDNSServer},
		{"fixed address", c.fixedAddress},
		{"broken agent", c.bootWithBrokenAgent},
		{"no cluster", c.bootWithoutCluster},
	} {
		c.Log("step:", next.name)
		next.run()
	}
}

// startLookups runs lookupProgram in a container, on a network like those of Compose.
func (c *cluster) startLookups(host, name string) {
	c.Helper()
	c.install(host, "/srv/lookups", lookupProgram)
	c.run(host, `tar -C / -c bin/busybox | docker import - lookups; docker network create lookups
		docker run -d --name lookups --network lookups --restart always --stop-timeout 60 -v /srv:/srv lookups \
			/bin/busybox sh /srv/lookups `+name+" /srv/container.log")
	c.await(host, "cat /srv/container.log", "running ok")
}

// takeLookups waits until the lookups of "container" or "unit" work, and returns their log since the
// last call.
func (c *cluster) takeLookups(host, source string) string {
	c.Helper()
	file := "/srv/" + source + ".log"
	c.await(host, "tail -n 1 "+file, "running ok")
	log := c.run(host, "cat "+file+"; sudo truncate -s 0 "+file)
	c.Logf("%s on %s: of %d lookups, %d failed during the stop, and %d at other times", source, host,
		strings.Count(log, "\n")+1, strings.Count(log, "stopping failed"), strings.Count(log, "running failed"))
	return log
}

// keptNames checks that the lookups have passed through one reboot, and that none has failed.
func (c *cluster) keptNames(host, source string) {
	c.Helper()
	log := c.takeLookups(host, source)
	if strings.Contains(log, "failed") || strings.Count(log, "stopping ok") != lookupsAfterSIGTERM {
		c.Errorf("the %s on %s has not had names throughout the reboot", source, host)
	}
}

// dockerDelay returns how long Docker has waited for names at the last boot.
func (c *cluster) dockerDelay(host string) time.Duration {
	c.Helper()
	c.run(host, "systemctl is-active docker")
	delay, err := time.ParseDuration(c.run(host, `at() { systemctl show -P $1TimestampMonotonic docker; }
		echo $(($(at ExecMainStart) - $(at InactiveExit)))us`))
	check(c.T, err)
	c.Logf("Docker on %s has waited %.1f s", host, delay.Seconds())
	return delay
}

// rebootWithin reboots web-2, whose Docker must not wait longer than the limit.
func (c *cluster) rebootWithin(limit time.Duration) {
	c.Helper()
	c.machine("reboot", web2)
	if c.dockerDelay(web2) > limit {
		c.Errorf("Docker has waited more than %v", limit)
	}
	c.run(web2, "sudo journalctl -t systemd | { ! grep 'ordering cycle'; }")
}

// loggedInOrder checks that the last line of the journal with the first text precedes the last with
// the second.
func (c *cluster) loggedInOrder(host, first, second string) {
	c.Helper()
	log := c.run(host, fmt.Sprintf("sudo journalctl -o cat | grep -e '^%s' -e '^%s'", first, second))
	if i := strings.LastIndex(log, first); i < 0 || i > strings.LastIndex(log, second) {
		c.Errorf("on %s, want %q before %q:\n%s", host, first, second, log)
	}
}

// namesEndEarly shows that the lookups notice the fault.
func (c *cluster) namesEndEarly() {
	c.run(web2, "sudo systemctl mask --now gossip-names")
	c.rebootWithin(bootLimit / 2)
	for _, source := range []string{"container", "unit"} {
		if !strings.Contains(c.takeLookups(web2, source), "stopping failed") {
			c.Errorf("without gossip-names.service, no lookup of the %s has failed", source)
		}
	}
}

func (c *cluster) namesOutlastServices() {
	const docker = "systemctl show -p InvocationID docker"
	before := c.run(web2, docker)
	c.run(web2, "sudo systemctl unmask gossip-names; sudo apt install -y --reinstall ./gossip_"+packageVersions(c.T, threeHosts)[0]+"_amd64.deb")
	c.await(web2, docker, before)
	c.await(web2, "curl -f http://127.0.0.1:8500/readyz", "")
	c.run(web2, "gossip dns check 2>&1 | { ! grep warning; }")
	// The defined service hides the first tag. The second names the agent itself.
	c.run(web2, "sudo gossip tags set role=web svc:gossip=8500")

	c.rebootWithin(bootLimit / 2)
	c.keptNames(web2, "container")
	c.keptNames(web2, "unit")
	c.loggedInOrder(web2, "The host can shut down", "Stopping docker.service")
	c.loggedInOrder(web2, "The host can shut down", "Stopping web.service")
}

// bootThroughVPN first shows the fault that the recipe for WireGuard repairs.
func (c *cluster) bootThroughVPN() {
	c.run(web2, mockVPN)
	c.machine("reboot", web2)
	if c.dockerDelay(web2) < bootLimit/2 {
		c.Error("the boot has not waited for the tunnel")
	}
	c.takeLookups(web2, "container")
	c.takeLookups(web2, "unit")

	c.run(web2, c.block("docs/reference/dns/agent-down.md", "wg-quick@"))
	c.rebootWithin(bootLimit / 2)
	c.keptNames(web2, "container")
	c.keptNames(web2, "unit")
	c.loggedInOrder(web2, "Stopped lookups.service", "Stopped wg-quick@")
	c.run(web2, "sudo rm /etc/systemd/system/multi-user.target.wants/no-tunnel.service")
}

// movedDNSPort changes the port of the agent, as in the move from Consul.
func (c *cluster) movedDNSPort() {
	const resolves = "gossip status && sudo resolvectl flush-caches && getent hosts web-1.node.gossip"
	changes := []string{`echo 'dns_addr = "127.0.0.1:18600"' | sudo tee`, "sudo rm"}
	for _, change := range changes {
		c.run(edge, change+" /etc/gossip/agent.d/port.hcl; sudo systemctl restart gossip")
		c.await(edge, resolves, "10.0.0.11")
		c.run(edge, "sudo systemctl restart systemd-resolved")
		c.await(edge, resolves, "10.0.0.11")
	}

	// Without the unit that follows, status fails, and names the remedy.
	c.run(edge, "sudo systemctl mask gossip-dns-follow")
	for _, change := range changes {
		c.run(edge, change+" /etc/gossip/agent.d/port.hcl; sudo systemctl restart gossip")
		c.await(edge, "! gossip status", "sudo gossip dns follow")
		c.run(edge, "sudo gossip dns follow")
		c.await(edge, resolves, "10.0.0.11")
	}
	c.run(edge, "sudo systemctl unmask gossip-dns-follow")
}

// agentOfTagsStopsAtOnce has a host whose only drain is the end of its agent.
func (c *cluster) agentOfTagsStopsAtOnce() {
	c.run(edge, "sudo gossip tags set svc:cache=11211; sudo systemd-run -u slow -r -p ExecStop='/bin/sleep 8' true")
	c.machine("reboot", edge)
	c.loggedInOrder(edge, "Stopping gossip.service", "Stopped slow.service")
}

// agentAfterDocker orders the agent by way of a unit, whose file alone has that order.
func (c *cluster) agentAfterDocker() {
	const warning = "warning: docker.service cannot resolve gossip names"
	c.run(web2, `printf '[Unit]\nAfter=docker.service\nBefore=gossip.service\n' | sudo tee -a /etc/systemd/system/web.service`)
	c.await(web2, "sudo apt install -y --reinstall ./gossip_"+packageVersions(c.T, threeHosts)[0]+"_amd64.deb", warning)
	c.await(web2, "gossip dns check >/dev/null", warning)
	c.run(web2, "sudo gossip service init jobs -worker -run /usr/bin/true -unit web -no-wait")
	c.await(web2, "gossip dns check >/dev/null", "warning: web.service cannot resolve gossip names")

	c.rebootWithin(bootLimit / 2)
	c.await(web2, "systemctl is-active gossip web", "active active")
	c.await(web2, "sudo journalctl -u docker", warning)
	c.takeLookups(web2, "container")
	c.keptNames(web2, "unit")
	c.run(web2, "sudo sed -i /^Before=/d /etc/systemd/system/web.service; sudo systemctl daemon-reload")
}

// localDNSServer follows the recipe, and then takes the agent away in three ways.
func (c *cluster) localDNSServer() {
	c.run(web2, c.block("docs/reference/dns/agent-down.md", "gossip-dns-server.service"))
	c.await(web2, "gossip dns check", "another DNS server of this cluster")
	c.run(web2, "{ gossip status || true; } | { ! grep 'the resolver asks'; }")
	c.takeLookups(web2, "container")

	// Each outage lasts for 40 lookups, and ends with one that no cache can answer.
	const outage = `lines() { wc -l </srv/container.log; }; end=$(($(lines) + 40))
		until [ $(lines) -ge $end ]; do sleep 0.2; done
		sudo resolvectl flush-caches; getent hosts web.service.gossip`
	for _, fault := range [][2]string{{"stop", "start"}, {"kill -s KILL", "start"}, {"kill -s STOP", "kill -s CONT"}} {
		c.run(web2, fmt.Sprintf("sudo systemctl %s gossip\n%s\nsudo systemctl %s gossip", fault[0], outage, fault[1]))
		c.await(web2, "gossip dns check", "")
	}
	c.Log(c.run(web2, "grep -e VmRSS -e RssAnon /proc/$(systemctl show -P MainPID gossip-dns-server)/status"))
	c.rebootWithin(bootLimit / 2)
	c.keptNames(web2, "container")
}

// fixedAddress follows the recipe for a database on web-1, whose agent then leaves for good.
func (c *cluster) fixedAddress() {
	c.run(web1, "sudo gossip service init postgres -port 8080")
	c.run(web1, strings.ReplaceAll(c.block("docs/reference/dns/agent-down.md", "register -external"), "10.0.0.16", "10.0.0.11"))
	c.await(web2, "gossip service ls -all postgres", "db-fixed")
	c.run(web1, "sudo gossip leave")
	c.await(web2, "gossip members -status left", web1)
	c.await(web2, "! getent hosts web-1.node.gossip", "")
	c.await(web2, "gossip resolve postgres.service", "10.0.0.11")
	c.await(web2, "sudo systemctl stop gossip; getent hosts postgres.service.gossip", "10.0.0.11")
}

func (c *cluster) bootWithBrokenAgent() {
	c.run(web2, "echo 'mistake = 1' | sudo tee /etc/gossip/agent.d/broken.hcl")
	c.rebootWithin(bootLimit + 5*time.Second)
	c.await(web2, "docker ps", "lookups")
	c.run(web2, "! systemctl is-active gossip")

	// While systemd repeats the start of the agent, a restart of Docker does not wait.
	c.run(web2, "docker rm -f lookups; sudo systemctl disable --now lookups; sudo systemctl stop docker; sudo systemctl start docker")
	if c.dockerDelay(web2) > bootLimit/2 {
		c.Error("Docker has waited after the boot")
	}
	c.run(web2, "sudo rm /etc/gossip/agent.d/broken.hcl")
}

func (c *cluster) bootWithoutCluster() {
	c.machine("cut", web1)
	c.machine("cut", edge)
	c.rebootWithin(bootLimit + 5*time.Second)
	c.run(web2, "systemctl is-active gossip")
}
