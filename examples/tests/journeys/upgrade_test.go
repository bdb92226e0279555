package journeys

import (
	"time"
)

// upgradeAndBack upgrades hosts whose files and containers differ from their last deploy, restarts
// Docker, and downgrades them. gossip must neither touch a container, nor move traffic.
func (c *cluster) upgradeAndBack() {
	c.needCompose2()
	a := &app{cluster: c, name: "forum", port: 8080, hosts: []string{web1, web2}}
	last, present := lastVersion(c.T), packageVersions(c.T, threeHosts)[0]
	c.startClusterOf(last, web2, edge)
	c.run(web1, `echo '{"live-restore": true}' | sudo tee /etc/docker/daemon.json`)
	c.provideImages(a.hosts...)
	a.setUp(webService + workerService)
	a.balance("")

	a.write("compose.yaml", webService+"\n    environment: {EDITED: later}"+workerService)
	a.on(web2, "docker stop {name}-worker-1")
	untouched := a.untouched(a.name, a.hosts...)
	c.installVersion(present, edge, web1)
	a.lists(a.name, "ready", "v1", web1)
	a.lists(a.name, "differs", "v1", web2)
	c.installVersion(present, web2)
	a.lists(a.name, "differs", "v1", web2)

	// With live-restore, the containers of web-1 run without Docker.
	since := time.Now()
	c.run(web1, "sudo systemctl stop docker.socket docker")
	a.reports(since, edge, "warn", a.name, web1, "not known")
	a.reports(since, edge, "warn", a.name, web2, "worker")
	a.keptTraffic()

	// A start of Docker closes the ports for a moment, so checks and requests can fail.
	c.run(web1, "sudo systemctl start docker")
	a.lists(a.name, "ready", "v1", web1)
	untouched()
	// On web-2, Docker itself starts the same web server again.
	containers := dockerPS(a.name) + " -a --format '{{.ID}} {{.State}}'"
	before := c.run(web2, containers)
	c.run(web2, "sudo systemctl restart docker")
	for _, host := range a.hosts {
		c.await(outside, "curl -fsSi "+a.url()+"{,,}", host)
	}
	a.lists(a.name, "differs", "v1", web2)
	c.await(web2, containers, before)
	a.load.excuse("Docker has closed the ports during its start")

	a.deploy(0, "v2 -watch 1s")
	a.runs("v2", "web", "worker")
	untouched = a.untouched(a.name, a.hosts...)
	c.installVersion(last, allHosts...)
	a.lists(a.name, "ready", "v2", a.hosts...)
	a.keptTraffic()
	untouched()
	a.deploy(0, "v3 -watch 1s")
	a.serves("v3")

	untouched = a.untouched(a.name, a.hosts...)
	c.installVersion(present, allHosts...)
	a.runs("v3", "web", "worker")
	untouched()
}

// startClusterOf starts a cluster of web-1 and other hosts, with a version of gossip.
func (c *cluster) startClusterOf(version string, others ...string) {
	c.Helper()
	c.installVersion(version, web1)
	c.installVersion(version, others...)
	c.secret = invitation.FindString(c.run(web1, c.script(threeHosts, "gossip init")))
	(&journey{cluster: c}).join(others...)
}

func (c *cluster) installVersion(version string, hosts ...string) {
	c.Helper()
	for _, host := range hosts {
		c.run(host, installCommand(version, host))
		if c.secret != "" {
			c.awaitVersion(version, host)
		}
	}
}

func installCommand(version, host string) string {
	names := "gossip"
	if host == edge {
		names += "{,-lbsync}"
	}
	return "sudo apt install -y --allow-downgrades ./" + names + "_" + version + "_amd64.deb"
}

func (c *cluster) awaitVersion(version, host string) {
	c.Helper()
	c.await(host, "curl -f http://127.0.0.1:8500/readyz http://127.0.0.1:8500/metrics", `version="v`+version+`"`)
}

// keptTraffic checks that no request has failed, and that each host has kept getting its turns.
func (a *app) keptTraffic() {
	a.Helper()
	const window = 40 // requests
	list := a.load.until(time.Now().Add(watchTime))
	a.noneFailed(list)
	for ; len(list) >= window; list = list[1:] {
		for _, host := range a.hosts {
			if len(list[:window].where(func(r request) bool { return r.Server == host })) == 0 {
				a.Fatalf("%s got none of %s", host, list[:window])
			}
		}
	}
}
