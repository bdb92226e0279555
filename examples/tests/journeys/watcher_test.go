//go:build long

package journeys

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// namedServer is a web server that answers with the name of its container. It ignores HUP. After
// SIGTERM, it still serves for LINGER seconds.
const namedServer = `#!/bin/sh
busybox hostname | busybox tee /health >/index.html
trap '' HUP
trap 'busybox sleep ${LINGER:-2}; exit' TERM
traffic serve / &
wait`

const serverImages = `mkdir -p server/bin; cp /bin/busybox /usr/local/bin/{traffic,named} server/bin; ln -s busybox server/bin/sh
tar -C server -c . | docker import -c 'CMD ["named"]' -c 'ENV PATH=/bin' - server
docker commit -c 'LABEL SERVICE_NAME=db SERVICE_TAGS=primary' $(docker create --name base server) claims-db
docker rm base`

// ofShop has the options of a container that gets the load.
const ofShop = "-p 8080 -l SERVICE_NAME=shop -l SERVICE_CHECK_HTTP=/health -l SERVICE_TAGS=route=shop.example.com"

// flapping is in the JSON of an instance that is damped.
const flapping = `"flapping": true`

// spreadTime is how long after a stop signal or an exit a container may still get requests.
const spreadTime = 2 * time.Second

// watcher is the journey of all that the watcher of containers does with a real Docker. Each step
// begins and ends without containers on web-1. The container "stable" on web-2 serves meanwhile.
type watcher struct {
	*journey
	last string // the version of the last release
}

// TestWatcher has what needs a real Docker beyond TestLabels: labels, signals, crashes, reused
// ports, restarts of Docker, a downgrade, and the watcher's cost.
func TestWatcher(t *testing.T) { runJourney(t, (*cluster).watcherJourney, lastVersion(t)) }

func (c *cluster) watcherJourney() {
	c.needCompose2()
	w := watcher{&journey{cluster: c, members: allHosts}, lastVersion(c.T)}
	c.startWatchers()
	for _, host := range []string{web1, web2} {
		c.upload(host, filepath.Join(workDir, "traffic"), "/usr/local/bin/traffic")
		c.install(host, "/usr/local/bin/named", namedServer)
		c.run(host, serverImages)
	}
	c.run(web2, runServer("stable", ofShop))
	c.await(outside, "curl -fsS "+shopRoute, "stable")
	w.load = c.startLoad(shopRoute)

	steps := []step{
		{"labels", w.labels}, {"bad labels", w.badLabels}, {"health", w.health}, {"signals", w.signals},
		{"restarts", w.restarts}, {"crashes", w.crashes}, {"restarts of gossip", w.restartsOfGossip},
		{"reused port", w.reusedPort}, {"restarts of Docker", w.restartsOfDocker},
		{"rebuilt image", w.rebuiltImage}, {"private agent", w.privateAgent},
		{"off", w.off}, {"downgrade", w.downgrade}, {"cost", w.cost}, {"dynamic port", w.dynamicPort},
	}
	for i, s := range steps {
		steps[i].run = func() {
			defer w.removeAll()
			s.run()
		}
	}
	w.take(steps)
}

// runServer returns a command that starts a container, whose answer is its name.
func runServer(name, options string) string {
	return fmt.Sprintf("docker run -d --name %s --hostname %[1]s %s server", name, options)
}

// start starts a container on web-1.
func (w watcher) start(name, options string) {
	w.Helper()
	w.run(web1, runServer(name, options))
}

// removeAll removes the containers of web-1, and waits until edge lists none of them.
func (w watcher) removeAll() {
	w.Helper()
	if w.Failed() {
		out, _ := w.try(web1, "sudo gossip containers ls; gossip status", "")
		w.Log(out)
	}
	w.run(web1, `sudo systemctl start docker gossip-containers
		docker ps -aq | xargs -r docker stop -t 3; docker ps -aq | xargs -r docker rm`)
	w.await(edge, "gossip service ls -all | { ! grep ^web-1; }", "")
}

// has waits until edge lists an instance of a container with these texts.
func (w watcher) has(container string, texts ...string) {
	w.Helper()
	for _, text := range texts {
		w.await(edge, "gossip service ls -all | grep -F ' docker:"+container+":'", text)
	}
}

// explains waits until "containers ls" has a text for a container.
func (w watcher) explains(container, text string) {
	w.Helper()
	w.await(web1, "sudo gossip containers ls | grep -E '^"+container+" '", text)
}

// keepsAnswers checks that the load gets exactly these answers in each second of a period.
func (w watcher) keepsAnswers(period time.Duration, want ...string) {
	w.Helper()
	w.noneFailed(w.load.until(time.Now()))
	for end := time.Now().Add(period); time.Now().Before(end); {
		if err := w.nextAnswers(want); err != nil {
			w.Error(err)
		}
	}
}

// from returns the requests that a container has answered.
func (list requests) from(container string) requests {
	return list.where(func(r request) bool { return r.Server == container })
}

func (w watcher) labels() {
	w.installCompose2(web1)
	w.run(web1, `docker run -d --name image -p 8080 claims-db
		docker run -d --name renamed -p 8080 -l SERVICE_NAME=own claims-db
		echo 'services: {job: {image: server, ports: ["8080"], labels: [SERVICE_NAME=job]}}' >compose.yaml
		docker compose run -d --name once --service-ports job
		sudo ip addr replace fd00::11/64 dev eth0 nodad`)
	w.start("variables", "-p 8080 -e SERVICE_NAME=variables")
	w.start("ignored", "-p 8080 -l SERVICE_NAME=ignored -l SERVICE_IGNORE=true")
	w.start("meta", `-p 9001:8080 -l SERVICE_NAME=meta -l 'SERVICE_TAGS=a,b\,c' -l SERVICE_REGION=eu -e SERVICE_PASSWORD=hunter2`)
	w.start("ports", "-p 9002:8080 -p 9003:8081 -p 9004:8082 -l SERVICE_NAME=ports -l SERVICE_8082_IGNORE=true")
	w.start("host", "--network host -e PORT=9005 -l SERVICE_9005_NAME=host -l SERVICE_9005_CHECK_HTTP=/health")
	w.start("dual", "-p [::]:9006:8080 -p 0.0.0.0:9007:8080 -l SERVICE_NAME=dual")
	w.start("six", "-p [fd00::11]:9008:8080 -l SERVICE_NAME=six -l SERVICE_CHECK_HTTP=/health")
	w.start("proxied", "-p [fd00::11]:9009:8080 -p 127.0.0.1:9010:8081 -p [fd00::11]:9011:8082 -l SERVICE_NAME=proxied")

	// Nothing listens at the ports 8081 and 8082, although Docker's proxy accepts connections.
	const list = `gossip service ls -all | awk '$1 == "web-1" {print $2, $4, /passing/ ? "passing" : "critical"}' | sort | paste -sd,`
	w.await(edge, `echo "[$(`+list+`)]" | sed 's/own :[0-9]*/own/'`, "[dual :9007 passing,host :9005 passing,meta :9001 passing,"+
		"own passing,ports-8080 :9002 passing,ports-8081 :9003 critical,proxied-8080 [fd00::11]:9009 passing,"+
		"proxied-8081 127.0.0.1:9010 critical,proxied-8082 [fd00::11]:9011 critical,six [fd00::11]:9008 passing]")
	w.await(edge, "curl -fsS http://host.service.gossip:9005/ http://dual.service.gossip:9007/", "host dual")
	w.await(edge, "dig +short AAAA six.service.gossip", "fd00::11")

	catalog := w.run(edge, "curl -fsS http://127.0.0.1:8500/v1/catalog/service/{meta,own}")
	if !strings.Contains(catalog, `"region":"eu"`) || !strings.Contains(catalog, `["a","b,c"]`) ||
		strings.Contains(catalog, "hunter2") || strings.Contains(catalog, "primary") {
		w.Errorf("want the tags and meta of the containers' own labels, got %s", catalog)
	}
	w.explains("image", "labels that equal the image's do not count: SERVICE_NAME")
	w.explains("once", "docker compose run")
	w.explains("variables", "variables do not count: SERVICE_NAME")
	w.explains("ignored", "SERVICE_IGNORE")
}

// badLabels starts containers that would take a share of the load. No label may run a command.
func (w watcher) badLabels() {
	bad := []struct{ container, label, reason string }{
		{"script", "'SERVICE_CHECK_SCRIPT=touch /tmp/ran'", "SERVICE_CHECK_SCRIPT is refused"},
		{"url", "SERVICE_CHECK_HTTP=http://10.0.0.12:8080/", "not a URL"},
		{"process", "SERVICE_gossip-process=1", "SERVICE_gossip-process is refused"},
		{"range", "SERVICE_8080-8082_IGNORE=true", "SERVICE_8080-8082_IGNORE is refused"},
		{"admin", "SERVICE_9090_NAME=admin -p 9090", "SERVICE_8080_TAGS"},
		{"name", "'SERVICE_NAME=my shop!'", "SERVICE_NAME is refused"},
	}
	for _, b := range bad {
		w.start(b.container, ofShop+" -l "+b.label)
	}
	w.start("good", ofShop)

	for _, b := range bad {
		w.has(b.container, "critical", b.reason)
		w.explains(b.container, b.reason)
	}
	w.await(edge, "! gossip status", "is refused")
	w.awaitAnswers("good", "stable")
	w.keepsAnswers(2*time.Second, "good", "stable")
}

func (w watcher) health() {
	w.start("sick", ofShop+" --health-cmd 'busybox test -e /ready' --health-interval 500ms --health-start-period 1m --health-retries 1")
	w.has("sick", "critical")
	w.explains("sick", "HEALTHCHECK has not passed")
	w.keepsAnswers(3*time.Second, "stable")

	w.run(web1, "docker exec sick busybox touch /ready")
	w.awaitAnswers("sick", "stable")
	w.run(web1, "docker exec sick busybox rm /ready")
	w.has("sick", "HEALTHCHECK fails")
	w.awaitAnswers("stable")

	w.start("paused", "-p 8080 -l SERVICE_NAME=paused")
	w.has("paused", "passing")
	w.run(web1, "docker pause paused")
	w.has("paused", "is paused")
	w.run(web1, "docker unpause paused")
	w.has("paused", "passing")
}

// signals has a container that keeps serving after its stop signal, so only the signal can end its traffic.
func (w watcher) signals() {
	w.start("slow", ofShop+" -e LINGER=600 --stop-timeout 1")
	w.awaitAnswers("slow", "stable")
	w.run(web1, "docker kill -s HUP slow")
	w.keepsAnswers(3*time.Second, "slow", "stable")

	w.run(web1, "docker kill -s TERM slow")
	signalled := time.Now()
	list := w.load.until(signalled.Add(2 * spreadTime))
	w.noneFailed(list)
	if late := list.from("slow").after(signalled.Add(spreadTime)); len(late) > 0 {
		w.Errorf("after its stop signal at %s, the container got %s", signalled.Format("15:04:05.000"), late)
	}
	w.Logf("the container got %d requests after its stop signal", len(list.from("slow").after(signalled)))

	// Docker's time limit for a stop is not known, so the signal counts until the process ends.
	w.keepsAnswers(5*time.Second, "stable")
	w.has("slow", "critical", "stop signal")
	w.run(web1, "docker restart slow")
	w.awaitAnswers("slow", "stable")
}

// restarts must not count as flapping, whether the program ends slowly or at once.
func (w watcher) restarts() {
	w.start("busy", ofShop)
	w.start("quick", "-p 8080 -l SERVICE_NAME=quick -e LINGER=0")
	w.awaitAnswers("busy", "stable")
	for range 6 {
		w.run(web1, "docker restart quick busy")
		start := time.Now()
		w.awaitAnswers("busy", "stable")
		if took := time.Since(start); took > routeTime+time.Second {
			w.Errorf("the container got requests only %.1f s after its restart", took.Seconds())
		}
	}
	w.has("quick", "passing")
	if list := w.run(edge, "gossip service ls -all -format json"); strings.Contains(list, flapping) {
		w.Errorf("an instance is damped: %s", list)
	}

	w.run(web1, "docker stop busy")
	w.has("busy", "critical", "stop signal")
	w.awaitAnswers("stable")
}

func (w watcher) crashes() {
	w.start("crash", "-p 8080 -l SERVICE_NAME=crash")
	w.has("crash", "passing")
	w.run(web1, "sudo kill -KILL $(docker inspect -f '{{.State.Pid}}' crash)")
	w.has("crash", "critical")
	w.explains("crash", "exited with code 137")
	w.await(edge, "! gossip status", "crash")

	// One container never gets as far as its port. The other serves for a moment each time.
	const loop = "docker run -d --restart always -p 8080 "
	w.run(web1, loop+"--name early -l SERVICE_NAME=early server busybox false")
	w.run(web1, loop+"--name late -l SERVICE_NAME=late -l SERVICE_CHECK_INTERVAL=1s server sh -c 'named & busybox sleep 2; exit 1'")
	w.has("early", "critical")
	w.await(edge, "gossip service ls -all -format json late", flapping)
	w.has("crash", "critical")
}

// restartsOfGossip must not interrupt the traffic of a container, even without a watcher.
func (w watcher) restartsOfGossip() {
	w.start("kept", ofShop)
	w.awaitAnswers("kept", "stable")
	for _, script := range []string{
		"sudo gossip containers on",
		"sudo systemctl restart gossip",
		"sudo systemctl stop gossip-containers; sudo systemctl restart gossip",
	} {
		w.run(web1, script)
		w.keepsAnswers(3*time.Second, "kept", "stable")
	}

	// The watcher has missed both events.
	w.start("missed", ofShop)
	w.run(web1, "docker rename kept moved; sudo systemctl start gossip-containers")
	w.has("moved", "passing")
	w.awaitAnswers("kept", "missed", "stable")
}

func (w watcher) restartsOfDocker() {
	w.start("back", ofShop+" --restart always")
	w.awaitAnswers("back", "stable")
	w.run(web1, "sudo systemctl restart docker")
	w.awaitAnswers("back", "stable")

	w.run(web1, `sudo mkdir -p /etc/docker; echo '{"live-restore": true}' | sudo tee /etc/docker/daemon.json
		sudo systemctl reload docker`)
	defer w.run(web1, "sudo rm /etc/docker/daemon.json; sudo systemctl reload-or-restart docker")
	w.await(web1, "docker info -f '{{.LiveRestoreEnabled}}'", "true")
	w.run(web1, "sudo systemctl stop docker")
	w.keepsAnswers(3*time.Second, "back", "stable")

	// Each connection to the socket would start Docker.
	w.await(web1, "! sudo gossip containers ls", "Docker daemon does not run")
	w.await(web1, "gossip status", "Docker daemon does not run")
	w.run(web1, "sudo gossip containers on")
	w.keepsAnswers(3*time.Second, "back", "stable")
	w.await(web1, "systemctl show -P ActiveState docker.socket docker | xargs", "active inactive")

	// The check of the port can fail for a moment while Docker starts. The other two must not.
	const failures = `sudo journalctl -u gossip | grep -cE 'check=(container|gossip-process):docker:back:.* to=critical'`
	before := w.run(web1, failures)
	w.run(web1, "sudo systemctl start docker")
	w.start("new", ofShop)
	w.awaitAnswers("back", "new", "stable")
	if w.run(web1, failures) != before {
		w.Error("the start of Docker has made a container critical that kept running")
	}
}

// isOff checks that web-1 has no instances and no watcher, while a container still runs.
func (w watcher) isOff(container string) {
	w.Helper()
	w.await(edge, "gossip service ls -all | { ! grep ^web-1; }", "")
	w.run(web1, `test ! -L /etc/systemd/system/multi-user.target.wants/gossip-containers.service
		! systemctl is-active gossip-containers`)
	w.await(web1, "docker ps", container)
	w.keepsAnswers(time.Second, "stable")
}

func (w watcher) off() {
	w.start("leaves", ofShop)
	w.awaitAnswers("leaves", "stable")
	w.await(web1, "sudo gossip containers off", "1 instance")
	w.isOff("leaves")

	w.run(web1, "sudo gossip containers on")
	w.awaitAnswers("leaves", "stable")
}

// downgrade goes back to the last version, and up again. The containers stay published.
func (w watcher) downgrade() {
	w.start("old", ofShop)
	w.awaitAnswers("old", "stable")
	for _, version := range []string{w.last, packageVersions(w.T, threeHosts)[0]} {
		w.installVersion(version, web1)
		w.await(web1, "systemctl is-active gossip-containers", "active")
		w.keepsAnswers(time.Second, "old", "stable")
	}
}
