package journeys

import (
	"strings"
)

// setUp makes the cluster of the guide, with web servers that run without containers.
func (c *cluster) setUp() {
	c.follow("SECURITY", "nft -f", allHosts...)
	c.startCluster(c.refusals)
	c.addWeb(web1, web2)
	c.await(edge, "curl -s http://web.service.gossip:8080", "web-")
	c.enter(threeHosts, "gossip-lbsync init", edge)
	c.await(edge, "curl -fsS "+viaHAProxy, "web-")
	c.healthy()
	c.run(web2, "gossip dns check")
	for _, change := range []string{"service register -name web -port 1", "service maintenance on", "tags -set role=web", "kv put a b", "invite"} {
		c.await(edge, "! gossip "+change, "admin_group")
	}
	c.follow(production, "usermod", allHosts...)
	c.run(edge, "gossip invite")
	c.await(edge, withoutGroup+"! gossip invite", "admin_group")
}

// startCluster takes the first step of "three hosts". It calls alone when only web-1 is a member.
func (c *cluster) startCluster(alone func()) {
	c.enter(threeHosts, "-y ./gossip_", web1, web2)
	c.enter(threeHosts, "install -y haproxy", edge)
	c.secret = invitation.FindString(c.enter(threeHosts, "gossip init", web1))
	alone()
	c.run(web2, c.adapt(threeHosts, "\nsudo gossip join", "gossip1-...", c.secret))
	c.enter(threeHosts, "\nsudo gossip join", edge)
}

// addWeb publishes the web servers of hosts, without deploys.
func (c *cluster) addWeb(hosts ...string) {
	c.Helper()
	for _, host := range hosts {
		c.run(host, "sudo gossip service init web -port 8080 -check /health")
	}
}

// hostState prints all that init and join may change.
const hostState = `sudo find /etc/gossip /var/lib/gossip /etc/systemd/system -name '*.lock' -o -printf '%p %u %m\n' | sort
	sudo sha256sum /etc/gossip/agent.d/* /var/lib/gossip/keyring
	systemctl show -p MainPID -p UnitFileState gossip`

// refuses checks that a command fails with a cause, and leaves the host as it was.
func (c *cluster) refuses(host, script, cause string) {
	c.Helper()
	before := c.run(host, hostState)
	out, err := c.try(host, "! "+script, cause)
	check(c.T, err)
	if after := c.run(host, hostState); after != before || strings.Contains(out, c.secret[20:40]) {
		c.Errorf("%s\nprints the invitation, or has changed\n%s\nto\n%s", out, before, after)
	}
}

// refusals runs on web-2, which has only the package.
func (c *cluster) refusals() {
	other := func(name string) string {
		return "gossip init -no-start -config-dir " + name + " -data-dir " + name + " -seed 10.0.0.11 " + name + " | grep -o 'gossip1-.*' | sudo gossip join -"
	}
	c.refuses(web2, "gossip join "+c.secret, "use sudo")
	c.refuses(web2, "sudo gossip join "+c.secret[:len(c.secret)-9], "cut off")
	c.refuses(web2, "sudo gossip join -timeout 100ms -seed 10.0.0.13 "+c.secret, "10.0.0.13:7946: the connection is refused")
	c.refuses(web2, "sudo gossip join -timeout 100ms -node web-1 "+c.secret, "has the name")
	c.refuses(web2, other("prod"), "The key has been replaced")
	c.refuses(web2, other("stage"), "another cluster name")
	c.refuses(web2, "sudo gossip join -bind 10.0.0.12:8080 "+c.secret, "the address is taken")
	c.run(web2, "sudo ip addr add 192.168.9.9/24 dev eth0; sudo systemctl stop systemd-resolved")
	c.refuses(web2, "sudo gossip init stage", "several addresses")
	c.refuses(web2, "sudo gossip join -dns "+c.secret, "needs systemd-resolved")
	c.run(web2, "sudo ip addr del 192.168.9.9/24 dev eth0; sudo systemctl start systemd-resolved")
}

// again repeats the commands, and looks for the invitation in the logs.
func (c *cluster) again() {
	for host, script := range map[string]string{web1: "sudo gossip init -dns prod", web2: "sudo gossip join -dns " + c.secret} {
		const dns = "; systemctl show -p InvocationID gossip-dns"
		before := c.run(host, hostState+dns)
		c.await(host, script+" -format json", `"changed": false`)
		if after := c.run(host, hostState+dns); after != before {
			c.Errorf("%s has changed\n%s\nto\n%s", script, before, after)
		}
	}
	c.refuses(web2, "sudo gossip init stage", "-move")
	c.await(web1, "! cat /etc/gossip/agent.d/invitation", "Permission denied")
	c.run(web1, "sudo systemd-run --wait -u boot-script gossip init prod")
	c.await(web1, "sudo journalctl -u boot-script", "'gossip invite' prints")
	for _, host := range allHosts {
		journal := "sudo journalctl"
		if host == web2 { // it was given the invitation as an argument, which sudo logs
			journal += " | grep -v ' sudo\\['"
		}
		if strings.Contains(c.run(host, journal), c.secret[20:40]) {
			c.Errorf("the journal of %s has the invitation", host)
		}
	}
}

// rebuild sets up web-1, which has only the package. First, it is the only seed of its invitation.
func (c *cluster) rebuild() {
	c.refuses(web1, "sudo gossip join -seed 10.0.0.12 "+c.secret, "The key has been replaced")
	c.run(web1, "sudo nft add table inet cut; sudo nft add chain inet cut in '{ type filter hook input priority 0; }'; sudo nft add rule inet cut in tcp dport 7946 drop; sudo nft add rule inet cut in udp dport 7946 drop")
	c.await(edge, "gossip invite -seed 10.0.0.11 | { ! ssh web-1 sudo gossip join -timeout 1s -; }", "This host is the only seed")
	c.await(web1, "! sudo gossip kv get color", "has not joined")
	c.run(web1, "sudo nft delete table inet cut")
	c.run(edge, c.adapt(recipes, "gossip invite |", "web-3", web1, " -dns", ""))
}

// move takes web-2 to a cluster of its own, and back.
func (c *cluster) move() {
	c.run(web2, "gossip invite >invitation; sudo gossip init -move stage")
	c.await(edge, "gossip members -status left", web2)
	c.await(web2, "! sudo gossip kv get color", "no key")
	c.await(web2, "sudo grep -r color /var/lib/gossip/web-2 --include '*.json'; gossip kv put staged 1", "color")
	c.follow("reference/agent/change-hosts", "-move", web2)
	c.await(web2, "sudo gossip kv get color", "blue")
	c.await(web2, "! sudo gossip kv get staged", "no key")
	c.run(web2, "sudo sh -c 'gossip kv import $(grep -l staged /var/lib/gossip/web-2/entries-other-cluster-*)'")
	c.await(edge, "sudo gossip kv get staged", "1")
	c.healthy()
	c.follow("reference/agent/systemd", "-no-start", web2)
}

// withoutPackage sets up edge, which has only the program.
func (c *cluster) withoutPackage() {
	c.await(web1, "gossip invite | { ! ssh edge sudo gossip join -; }", "install the package")
	c.follow("reference/agent/systemd", "useradd", edge)
	c.run(web1, `sed s,/usr/bin,/usr/local/bin, /usr/lib/systemd/system/gossip.service | ssh edge sudo tee /etc/systemd/system/gossip.service
		gossip invite | ssh edge sudo gossip join -no-wait -`)
	c.await(web1, "gossip members -status alive", edge)
}
