package journeys

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// app is one small service with the mock server.
type app struct {
	*cluster
	name  string
	port  int // on its hosts, and on edge
	hosts []string
	load  *load
}

// appCase is a case that the shop cannot show, with a service of its own.
type appCase struct {
	name, service string
	hosts         []string
	run           func(*app)
}

// The cases of one cluster take turns: a deploy pauses if another service of its hosts becomes critical.
var (
	requestCases = []appCase{
		{"hanging release", "search", []string{web1, web2}, (*app).hangingRelease},
		{"last host", "gallery", []string{web2}, (*app).lastHost},
	}
	workerCases = []appCase{
		{"container", "mailer", []string{web1, web2}, (*app).workerInContainer},
		{"unit", "indexer", []string{web1, web2}, (*app).workerInUnit},
	}
	longRequestCases = []appCase{
		{"long polls", "feed", []string{web1, web2}, (*app).longPolls},
		{"odd containers and WebSockets", "chat", []string{web1, web2}, (*app).oddContainers},
	}
	projectCases = []appCase{
		{"undo with a full disk", "blog", []string{web1, web2, web3}, (*app).undoWithFullDisk},
		{"running project", "billing", []string{web1}, (*app).runningProject},
		{"old migration", "ledger", []string{web2}, (*app).oldMigration},
		{"corrected tag", "quotes", []string{web1}, (*app).correctedTag},
	}
	installCases = []appCase{{"interruptions", "wiki", []string{web1}, (*app).interruptedInstalls}}
)

// apps returns a journey that runs each case as a test of its own.
func apps(cases []appCase) func(*cluster) {
	return func(c *cluster) {
		c.needCompose2()
		c.startCluster(func() {})
		c.follow(production, "usermod", allHosts...)
		j, parent := &journey{cluster: c, members: slices.Clone(allHosts)}, c.T
		var hosts []string
		for _, test := range cases {
			hosts = append(hosts, test.hosts...)
		}
		if slices.Contains(hosts, web3) {
			c.machine("start", web3)
			c.follow(threeHosts, "-y ./gossip_", web3)
			j.join(web3)
		}
		c.provideImages(slices.Compact(slices.Sorted(slices.Values(hosts)))...)
		for i, test := range cases {
			parent.Run(test.name, func(t *testing.T) {
				c.T = t
				test.run(&app{cluster: c, name: test.service, port: 8080 + i, hosts: test.hosts})
				j.green()
			})
			c.T = parent
		}
	}
}

// work is a worker. That of the release "crashes" fails after 15 s.
const work = `#!/bin/sh
[ $VERSION != crashes ] || { busybox sleep 15; echo the queue has an unknown job; exit 1; }
exec busybox sleep 3600`

// appImages makes the releases of the image app. Each answers with its name.
const appImages = `mkdir -p app/bin; cp /bin/busybox /usr/local/bin/{traffic,work} app/bin; ln -s busybox app/bin/sh
printf '#!/bin/sh\necho $VERSION >/health; echo $VERSION >/index.html; exec traffic serve /\n' >app/bin/serve; chmod +x app/bin/serve
base=$(docker create $(tar -C app -c . | docker import -) serve)
for release in v1 v2 v3 hangs crashes; do docker commit -c "ENV VERSION=$release" $base app:$release; done
docker rm $base`

func (c *cluster) provideImages(hosts ...string) {
	c.Helper()
	for _, host := range hosts {
		c.startDockerOn(host)
		c.installCompose2(host)
		c.upload(host, filepath.Join(workDir, "traffic"), "/usr/local/bin/traffic")
		c.install(host, "/usr/local/bin/work", work)
		c.run(host, "sudo systemctl stop web\n"+appImages)
	}
}

// Services of Compose files. Further settings can follow each.
const (
	webService = `
  web:
    image: app:${RELEASE}
    hostname: {host}
    ports: ["{port}:8080"]
    restart: unless-stopped`
	workerService = `
  worker:
    image: app:${RELEASE}
    command: work
    stop_signal: SIGKILL
    restart: unless-stopped`
)

const initApp = "sudo gossip service init {name} -port {port} -check /health -compose /srv/{name}/compose.yaml"

// on runs a script in the folder of the service. It fills in {name}, {port} and {host}.
func (a *app) on(host, script string) string {
	a.Helper()
	fill := strings.NewReplacer("{name}", a.name, "{port}", fmt.Sprint(a.port), "{host}", host)
	return a.runLong(host, fill.Replace("[ -d /srv/{name} ] || sudo mkdir /srv/{name}; cd /srv/{name}\n"+script))
}

func (a *app) onAll(script string) {
	a.Helper()
	for _, host := range a.hosts {
		a.on(host, script)
	}
}

func (a *app) write(file, services string) {
	a.Helper()
	a.onAll("sudo tee " + file + " <<'END'\nservices:" + services + "\nEND")
}

// setUp deploys v1 of a Compose file.
func (a *app) setUp(services string) {
	a.Helper()
	a.write("compose.yaml", services)
	a.onAll(initApp)
	a.deploy(0, "v1 -watch 1s")
}

// skipSmokeTest leaves it to the counted requests to show that pages fail.
func (a *app) skipSmokeTest() {
	a.Helper()
	a.onAll(initApp + " -smoke /health")
}

func (a *app) deploy(code int, arguments string, words ...string) string {
	a.Helper()
	return a.ends(code, "sudo gossip deploy "+a.name+" "+arguments, words...)
}

func (a *app) url() string { return fmt.Sprintf("http://10.0.0.13:%d/", a.port) }

const initHAProxy = "sudo gossip-lbsync init haproxy -service {name} -listen :{port}"

// balance puts HAProxy in front, and starts a light load with a query of "traffic load".
func (a *app) balance(query string) {
	a.Helper()
	a.on(edge, initHAProxy)
	for _, host := range a.hosts {
		a.await(outside, "curl -fsSi "+a.url(), host)
	}
	a.load = a.startLoadEvery(lightInterval, a.url()+query)
}

// serves checks that no request has failed, and that each host now answers with a release.
func (a *app) serves(release string) {
	a.Helper()
	since := time.Now()
	poll(a.T, func() error {
		list := a.load.until(time.Now().Add(time.Second))
		a.noneFailed(list)
		servers := map[string]bool{}
		for _, r := range list.after(since) {
			if servers[r.Server] = true; r.Error == "" && r.Body != release {
				a.Fatalf("%s is from %s, want %s", r, r.Body, release)
			}
		}
		if got := slices.Sorted(maps.Keys(servers)); !slices.Equal(got, a.hosts) {
			return fmt.Errorf("HAProxy uses %q", got)
		}
		return nil
	})
}

// answers asks hosts directly for their release.
func (a *app) answers(release string, hosts ...string) {
	a.Helper()
	for _, host := range hosts {
		if got := a.run(host, fmt.Sprintf("curl -fsS http://%s:%d/", host, a.port)); got != release {
			a.Errorf("%s answers with %s, want %s", host, got, release)
		}
	}
}

// contains checks that exactly these Compose services run on each host, all with a release.
func (a *app) contains(release string, services ...string) {
	a.Helper()
	want := strings.Join(services, " app:"+release+"\n") + " app:" + release
	for _, host := range a.hosts {
		if got := a.run(host, dockerPS(a.name)+` --format '{{.Label "com.docker.compose.service"}} {{.Image}}' | sort`); got != want {
			a.Errorf("%s runs:\n%s\nwant:\n%s", host, got, want)
		}
	}
}

// runs checks that the containers, the clients and gossip agree on a release.
func (a *app) runs(release string, services ...string) {
	a.Helper()
	since := time.Now()
	a.contains(release, services...)
	if a.load != nil {
		a.serves(release)
	}
	a.lists(a.name, "ready", release, a.hosts...)
	a.reportsNothing(since, edge, a.name)
}
