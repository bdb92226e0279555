package journeys

import (
	"fmt"
	"os/exec"
	"strconv"
	"strings"
)

// consulServices are those of the two hosts that call each other. edge is Consul's server.
var consulServices = map[string]string{web1: "web", web2: "api"}

// setUpConsul has the settings of Consul's own guide for systemd-resolved. $1 is further options.
const setUpConsul = `sudo mkdir -p /etc/consul.d /etc/systemd/resolved.conf.d
sudo tee /etc/consul.d/consul.hcl <<END
data_dir = "/var/lib/consul"
bind_addr = "$(getent hosts $(hostname) | cut -d' ' -f1)"
retry_join = ["10.0.0.13"]
retry_interval = "1s"
disable_update_check = true
END
printf '[Service]\nExecStart=consul agent -config-dir /etc/consul.d %s\n[Install]\nWantedBy=multi-user.target\n' "$1" |
	sudo tee /etc/systemd/system/consul.service
printf '[Resolve]\nDNS=\nDNS=127.0.0.1:8600\nDNSSEC=false\nDomains=~consul\n' | sudo tee /etc/systemd/resolved.conf.d/consul.conf
sudo systemctl restart systemd-resolved
sudo systemctl enable --now consul`

// callByName records each request in a file. It looks up the name each time.
const callByName = `#!/bin/sh
while sleep 0.1; do
	if answer=$(curl -fsS -m 2 http://$1:8080/ 2>&1); then echo ok; else echo "failed at $(date +%T.%N): $answer"; fi
done >>/var/tmp/calls-$1`

// moveFromConsul follows that page with a real Consul. No request of the two services may fail.
func (c *cluster) moveFromConsul() {
	c.startConsul()
	c.startCalls("service.consul")
	c.startCalls("service.dc1.consul")

	c.enter(fromConsul, "beside-consul.hcl", web1, web2)
	for host, service := range consulServices {
		c.run(host, c.adapt(fromConsul, "agent -check", "web.hcl", service+".hcl"))
	}
	c.secret = invitation.FindString(c.enter(fromConsul, "gossip init", web1))
	c.enter(fromConsul, "gossip join", web2)
	c.observe(fromConsul, "service ls", web1)
	c.startCalls("service.gossip")

	c.enter(fromConsul, "kv import", web1)
	c.await(web2, `sudo env CONSUL_HTTP_ADDR=127.0.0.1:18500 "$(command -v consul)" kv get app/color`, "blue")

	c.switchAndGoBack()
	c.enter(fromConsul, "resolvectl domain", web1, web2)
	for _, host := range []string{web1, web2, edge} {
		c.enter(fromConsul, "disable --now consul", host)
		c.callsSucceed()
	}

	// The other host loses its only server meanwhile.
	c.run(web2, "sudo systemctl stop 'call-*'")
	c.machine("reboot", web1)
	c.await(web1, "curl -fsS http://api.service.consul:8080/ http://api.service.gossip:8080/", "web-2 web-2")
	c.await(web1, "gossip status", "")
}

func (c *cluster) startConsul() {
	program, err := exec.LookPath("consul")
	if err != nil {
		program = c.cached("consul")
	}
	if program == "" {
		c.Skip("there is no Consul: .ci/deps installs it with micromamba")
	}
	for host, service := range consulServices {
		c.install(host, "/usr/local/bin/call", callByName)
		c.run(host, "sudo mkdir /etc/consul.d")
		c.install(host, "/etc/consul.d/"+service+".hcl", fmt.Sprintf(`service {
			name = %q
			port = 8080
			check {
				http     = "http://localhost:8080/health"
				interval = "2s"
			}
		}`, service))
	}
	for host, options := range map[string]string{edge: "-server -bootstrap", web1: "", web2: ""} {
		c.upload(host, program, "/usr/local/bin/consul")
		c.run(host, "set -- '"+options+"'\n"+setUpConsul)
	}
	c.await(web1, "consul kv put app/color blue", "")
}

// startCalls lets each service call the other by its name in a domain, as soon as that name works.
func (c *cluster) startCalls(domain string) {
	for host, calls := range map[string]string{web1: "api.", web2: "web."} {
		c.await(host, "curl -fsS http://"+calls+domain+":8080/", "web-")
		c.run(host, "sudo systemd-run -u call-"+domain+" call "+calls+domain)
	}
}

// switchAndGoBack finds out which agent answers, by a service that only gossip has.
func (c *cluster) switchAndGoBack() {
	const askedGossip = "getent hosts new.service.consul && getent hosts new.service.dc1.consul"
	c.run(web2, "sudo gossip service init new -port 8080")
	defer c.run(web2, "sudo gossip service init new -remove")
	c.await(web1, "getent hosts new.service.gossip", "10.0.0.12")
	c.run(web1, "! ("+askedGossip+")")

	c.enter(fromConsul, "resolvectl domain", web1)
	c.run(web1, askedGossip)
	c.callsSucceed()
	c.run(web1, "sudo rm /etc/systemd/system/gossip-dns.service.d/consul.conf; sudo resolvectl domain gossip '~gossip'")
	c.run(web1, "! ("+askedGossip+")")
}

// callsSucceed waits for about three more seconds of requests, and checks all so far.
func (c *cluster) callsSucceed() {
	c.Helper()
	const count, more = "cat /var/tmp/calls-* | wc -l", 75
	for host := range consulServices {
		before, err := strconv.Atoi(c.run(host, count))
		check(c.T, err)
		c.await(host, fmt.Sprintf("[ $(%s) -ge %d ]", count, before+more), "")
		if failed := c.run(host, "grep -vx ok /var/tmp/calls-* || true"); strings.TrimSpace(failed) != "" {
			c.Fatalf("on %s:\n%s", host, failed)
		}
		c.Logf("%s: %d requests, none has failed", host, before+more)
	}
}
