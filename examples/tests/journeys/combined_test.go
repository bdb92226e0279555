//go:build long

package journeys

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// slowStop outlasts the two minutes for which a removed cache stays on its ring.
const slowStop = 140 * time.Second

// durableRedis confirms a write only when it is on the disk.
const durableRedis = `printf '%s\n' 'bind 0.0.0.0' 'protected-mode no' 'appendonly yes' 'appendfsync always' |
	sudo tee -a /etc/redis/redis.conf
sudo systemctl enable --now redis-server
sudo gossip service init redis -port 6379`

// mailer finishes its job after SIGTERM. At the end of each, it finds another host by name.
const mailer = `#!/bin/sh
trap 'stop=1' TERM
while [ -z "$stop" ]; do
	sleep 3
	if getent hosts edge.node.gossip >/dev/null; then echo sent; else echo lost; fi >>/srv/mails
done`

const mailerUnit = `sudo tee /etc/systemd/system/mailer.service <<END
[Unit]
After=nss-lookup.target
[Service]
ExecStart=/usr/local/bin/mailer
KillMode=mixed
[Install]
WantedBy=multi-user.target
END
sudo systemctl enable --now mailer
sudo gossip service init mailer -worker -run /usr/local/bin/install-mailer -unit mailer`

// writer stores new keys through twemproxy, and logs those that Redis has confirmed.
const writer = `#!/bin/sh
for n in $(seq 100000); do
	[ "$(redis-cli -p 22121 set key-$n $n 2>&1)" != OK ] || echo $n >>/srv/confirmed
	sleep 0.2
done`

// TestCombinedRecipes reboots hosts that have monitoring, files, a worker and Redis, one of them
// slowly.
func TestCombinedRecipes(t *testing.T) { runJourney(t, (*cluster).combinedRecipes) }

// combinedRecipes follows the guide for monitoring, files, a worker and a Redis on both web hosts, and
// reboots them with its loop. web-2 shuts down slowly.
func (c *cluster) combinedRecipes() {
	hosts := []string{web1, web2}
	c.startCluster(func() {})
	c.prepareCI()
	site := pipeline{c, "site", ".", "pages", "/srv/site"}
	site.createToken()
	site.run("gossip service keygen site; mkdir pages; touch pages/health")
	for _, host := range hosts {
		c.combineOn(host)
	}
	site.deploy("v1", "echo v1 >index.html")
	c.run(edge, "sudo gossip deploy mailer v1 -watch 1s")

	c.run(edge, "sudo gossip-lbsync init haproxy -service site -listen :80")
	c.run(edge, "sudo systemctl enable nutcracker\n"+c.adapt(recipes, `target "twemproxy"`,
		`source "gossip" {}`, "", `"memcached"`, `"redis"`, `pool "mc" {`, "pool \"redis\" {\nredis = true", `"400"`, `"2500"`))
	c.await(edge, "redis-cli -p 22121 set first 1", "OK")
	c.await(outside, "curl -fsS http://edge/", "v1")
	proxy := c.unchanged("systemctl show -p InvocationID nutcracker", edge)

	c.install(edge, "/usr/local/bin/writer", writer)
	c.run(edge, "sudo systemd-run -u writer /usr/local/bin/writer")
	c.run(web2, fmt.Sprintf("sudo systemd-run -u slow -r -p TimeoutStopSec=300 -p ExecStop='/bin/sleep %.0f' true", slowStop.Seconds()))
	requests := c.startLoadEvery(lightInterval, "http://edge/?slow")

	start := time.Now()
	c.runLong(outside, c.script(recipes, "/run/rebooting"))
	if took := time.Since(start); took < slowStop {
		c.Errorf("the reboots took only %v", took)
	}
	c.noneFailed(requests.stop())

	proxy()
	c.run(edge, "sudo systemctl stop writer")
	lost := c.run(edge, `for n in $(cat /srv/confirmed); do [ "$(redis-cli -p 22121 get key-$n)" = $n ] || echo $n; done`)
	c.Logf("%s writes were confirmed", c.run(edge, "wc -l </srv/confirmed"))
	if lost != "" {
		c.Errorf("these confirmed writes are lost: %s", strings.Fields(lost))
	}
	for _, host := range hosts {
		c.await(host, "! grep lost /srv/mails && grep sent /srv/mails", "sent")
		c.await(host, "redis-cli randomkey", "key-")
	}
	c.await(web1, "curl -fsS http://127.0.0.1:8500/v1/gossip/targets?service=gossip", "10.0.0.12:8500")
	c.await(edge, "gossip status", "Nothing needs attention")
}

func (c *cluster) combineOn(host string) {
	c.follow(recipes, "metrics.hcl", host)
	c.await(host, "curl -fsS http://127.0.0.1:8500/readyz", "")
	c.run(host, durableRedis)

	c.upload(host, filepath.Join(workDir, "traffic"), "/usr/local/bin/traffic")
	c.run(host, routineUnits+`
		sudo systemctl enable site
		ssh outside cat site.host-key | sudo gossip service init site -port 8081 -check /health -dir /srv/site -unit site -key-file -`)

	c.install(host, "/usr/local/bin/mailer", mailer)
	c.install(host, "/usr/local/bin/install-mailer", "#!/bin/sh\nsystemctl restart mailer")
	c.run(host, mailerUnit)
}
