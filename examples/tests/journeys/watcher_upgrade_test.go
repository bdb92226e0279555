//go:build long

package journeys

import "testing"

// earlierProject has labels to which 0.11.0 has applied other rules. Each port answers with its number.
const earlierProject = `name: old
x-all: &all
  image: ports
  restart: unless-stopped
services:
  udp:
    <<: *all
    ports: ["8080", "53/udp"]
    labels: [SERVICE_NAME=udp, SERVICE_TAGS=route=udp.example.com, "SERVICE_RUN=${RUN:-1}"]
  two:
    <<: *all
    ports: ["8080", "9090"]
    labels: [SERVICE_NAME=two, SERVICE_TAGS=route=two.example.com, "SERVICE_RUN=${RUN:-1}", "SERVICE_9090_IGNORE=${HIDE:-}"]
  sick:
    <<: *all
    image: sick
    ports: ["8080"]
    labels: [SERVICE_NAME=sick]`

const earlierImages = `docker build -q -t ports - <<'END'
FROM busybox
STOPSIGNAL SIGKILL
CMD for p in 8080 9090; do busybox mkdir -p /$p; echo port $p >/$p/index.html; busybox httpd -f -p $p -h /$p & done; wait
END
printf 'FROM ports\nLABEL SERVICE_CHECK_HTTP=/missing' | docker build -q -t sick -`

// TestLabelsThroughUpgrade takes containers that serve under the last release through the upgrade, a
// replacement, scaling, a removal and a reboot. They must keep their names and routes.
func TestLabelsThroughUpgrade(t *testing.T) {
	runJourney(t, (*cluster).labelsThroughUpgrade, lastVersion(t))
}

func (c *cluster) labelsThroughUpgrade() {
	const (
		instances = `echo "[$(gossip service ls -all | awk '/docker:/ {print $2, /critical/ ? "critical" : "passing"}' | sort | paste -sd,)]"`
		served    = "two-8080 passing,two-9090 passing,udp-8080 passing]"
		routes    = "for name in udp two; do curl -fsS -H \"Host: $name.example.com\" http://10.0.0.13/; done"
		answers   = "port 8080 port 8080"
	)
	c.needCompose2()
	if err := c.startDocker(web1); err != nil {
		c.Skip(err)
	}
	c.installCompose2(web1)
	c.startClusterOf(lastVersion(c.T), edge)
	c.follow(labelsPage, "containers on", web1)
	c.follow(labelsPage, "-routes", edge)
	c.install(web1, "compose.yaml", earlierProject)

	// Both ports of "two" claim one route, which goes to the first.
	c.run(web1, earlierImages+"\nHIDE=1 docker compose up -d")
	c.await(edge, routes, answers)
	c.run(web1, "docker compose up -d")
	c.await(edge, instances, "[sick passing,"+served)
	c.await(edge, routes, answers)

	// Each instance has its rules in "containers ls" only after the new watcher has registered it.
	c.installVersion(packageVersions(c.T, threeHosts)[0], edge, web1)
	c.await(web1, "sudo gossip containers ls | grep -cE 'keeps the label rules|from its next start'", "4")
	c.await(edge, instances, "[sick passing,"+served)
	c.await(edge, routes, answers)
	c.await(edge, "gossip status || true", "SERVICE_8080_TAGS") // it also reports the conflict about the route

	c.run(web1, "RUN=2 docker compose up -d")
	c.await(edge, "curl -fsS http://127.0.0.1:8500/v1/health/service/{udp-8080,two-8080,two-9090}?passing | grep -o '\"run\":\"2\"' | wc -l", "3")
	c.await(edge, routes, answers)

	// A new replica follows the rules of the first, and serves without it.
	c.run(web1, "RUN=2 docker compose up -d --scale udp=2")
	c.await(edge, instances, "udp-8080 passing,udp-8080 passing]")
	c.run(web1, "docker rm -f old-udp-1")
	c.await(edge, instances, "[sick passing,"+served)
	c.await(edge, routes, answers)

	// The check of the image counts from the next start.
	c.machine("reboot", web1)
	c.await(edge, instances, "[sick critical,"+served)
	c.await(edge, routes, answers)

	// The rules outlive the containers, the agent and the watcher.
	c.run(web1, "docker compose down")
	c.await(edge, instances, "[]")
	c.run(web1, "sudo systemctl restart gossip gossip-containers && docker compose up -d")
	c.await(edge, instances, "[sick critical,"+served)
	c.await(edge, routes, answers)

	// Now the containers are new, as on a new host.
	c.run(web1, "sudo gossip containers off && sudo gossip containers on")
	c.await(edge, instances, "[sick critical,two-8080 critical,two-9090 critical,udp passing]")
}
