package journeys

import "time"

// hangingRelease passes its check, and answers nothing else. Then a host loses its container.
func (a *app) hangingRelease() {
	a.setUp(webService)
	a.skipSmokeTest()
	a.balance("")
	second := a.untouched(a.name, web2)
	a.deploy(1, "hangs", "keeps v1", "answer", "waiting for a lock")
	second()
	if len(a.load.until(time.Now()).where(request.failed)) == 0 {
		a.Error("no request has hung")
	}
	a.runs("v1", "web")

	first, since := a.untouched(a.name, web1), time.Now()
	a.on(web2, "docker rm -f {name}-web-1")
	a.reports(since, edge, "warn", a.name, web2)
	a.lists(a.name, "critical", "", web2)
	a.load.excuse("the step has killed a container")
	a.deploy(0, "v1")
	a.runs("v1", "web")
	first()
}

// longPolls has no other requests, so an updated host answers none during its watch.
func (a *app) longPolls() {
	a.setUp(webService)
	a.balance("?poll")
	a.deploy(0, "v2")
	a.runs("v2", "web")
}

// oddContainers look broken, but work. The HEALTHCHECK needs a program that the image lacks. The
// worker exits with 0, often enough to do so twice in a deploy. All clients use WebSockets.
func (a *app) oddContainers() {
	a.write("compose.yaml", webService+`
    healthcheck: {test: curl localhost:8080, interval: 10s, retries: 1}
  worker: {image: "app:${RELEASE}", command: busybox sleep 15, restart: always, stop_signal: SIGKILL}`)
	a.onAll("sudo RELEASE=v1 docker compose up -d\n" + initApp)
	a.balance("?websocket")
	for _, host := range a.hosts {
		a.await(host, dockerPS(a.name), "unhealthy")
	}
	for _, release := range []string{"v2", "v3"} { // the second replaces containers of gossip
		a.deploy(0, release)
		a.contains(release, "web", "worker")
		a.lists(a.name, "ready", release, a.hosts...)
	}
	a.serves("v3")
	a.on(web1, "[ $(docker inspect -f {{.RestartCount}} {name}-worker-1) -ge 2 ]")
	a.reports(time.Now(), edge, "warn", a.name, "HEALTHCHECK")
	for _, p := range a.problemsOf(edge, a.name) {
		if p.Level != "warn" || containsAll(p.Text, []string{"worker"}) {
			a.Errorf("status reports %q", p)
		}
	}
	a.noneFailed(a.load.stop())
}

// lastHost has a service on only one host, which leaves. Before that, its program forgets to restart
// the unit for v2, so that the old process passes the check.
func (a *app) lastHost() {
	a.installUnit(`sh -c 'echo $VERSION | tee health >index.html; PORT={port} exec traffic serve .'`,
		"[ $1 = v2 ] || systemctl restart {name}")
	a.onAll("sudo gossip service init {name} -port {port} -check /health -run /srv/{name}/install -unit {name}")
	a.deploy(0, "v1 -watch 1s")
	a.deploy(1, "v2", "keeps v1", "unit")
	a.balance("")
	a.serves("v1")
	a.deploy(1, "-retire", web2)

	since := time.Now()
	a.run(web2, "gossip leave")
	a.on(web2, "sudo systemctl stop {name}")
	a.reports(since, web1, "fault", a.name, "but no host")
	a.run(outside, "! curl -fsS "+a.url())

	since = time.Now()
	a.on(web2, "sudo systemctl start {name} gossip")
	a.await(outside, "curl -fsS "+a.url(), "v1")
	a.load.excuse("the only host had left")
	a.reportsNothing(since, web1, a.name)
	a.serves("v1")
	a.lists(a.name, "ready", "v1", web2)
}
