//go:build long

package journeys

import (
	"encoding/json"
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/examples/tests/internal/hosts"
)

const (
	caller           = "app"
	web4, web5, web6 = "web-4", "web-5", "web-6"

	sharedHTTP, sharedGRPC = "http://10.0.0.100:8080/", "10.0.0.100:9000"
	localHTTP              = "http://127.0.0.1:8080/"
)

var (
	sharedBalancers = []string{edge, edge2}
	firstServers    = []string{web1, web2, web3}
	laterServers    = []string{web4, web5, web6}

	namesCaller = regexp.MustCompile(`\b` + caller + `\b`)
)

// serverUnits replaces the web server of a host by the programs api and orders.
const serverUnits = `sudo systemctl stop web || true
cd /etc/systemd/system; sudo rm -f multi-user.target.wants/web.service
unit() { printf '[Service]\nExecStart=calls %s\n[Install]\nWantedBy=multi-user.target\n' "$2" | sudo tee $1.service; }
unit api serve-http
unit orders 'serve-grpc :9000'
sudo systemctl enable --now api orders`

// shopUnit calls the service in both ways, and continues for five seconds when it is stopped.
const shopUnit = `[Service]
ExecStart=sh -c 'sleep infinity | calls http ` + sharedHTTP + ` & sleep infinity | calls http ` + localHTTP + `'
ExecStop=sleep 5
StandardOutput=append:/var/log/shop.json`

// TestCalls follows the guide's page on calling a service, with default clients, gRPC, and long
// sessions to databases. Its clients in Java and Node run from this machine, in a host's network.
func TestCalls(t *testing.T) {
	t.Cleanup(func() { manual.noteSkip(t) })
	needRoot(t, "java", "javac", "node", "nsenter")
	check(t, buildProgram("./calls"))
	runJourney(t, (*cluster).callsJourney)
}

// calls follows the guide's page on calling a service, under clients with default settings.
type calls struct {
	*cluster
	clients map[string]*load // by language and address
	workers string           // the processes of HAProxy on the shared load balancers
}

// callsJourney changes the instances of an HTTP and a gRPC service. The long sessions take three
// minutes, so they run beside these steps.
func (c *cluster) callsJourney() {
	j := &calls{cluster: c, clients: map[string]*load{}}
	s := &sessions{calls: j}
	for _, step := range []struct {
		name string
		run  func()
	}{
		{"hosts", j.setUpHosts}, {"services", j.setUpServices}, {"databases", s.setUp}, {"sessions", s.open},
		{"clients", j.startClients}, {"drain", j.drain}, {"update", j.update}, {"troubles of db", s.troubles},
		{"reboot", j.reboot}, {"silent host", j.silentHost}, {"replacement", j.replacement},
		{"stopping caller", j.stoppingCaller}, {"dead caller", j.deadCaller},
		{"sessions survive", s.survive}, {"dead db", s.deadServer}, {"idle stream", s.idleStream},
		{"no reload", j.noReload}, {"removal", j.removal},
	} {
		start := time.Now()
		step.run()
		c.Logf("%s: %.1f s", step.name, time.Since(start).Seconds())
	}
}

// atOnce runs a script on several hosts.
func (j *calls) atOnce(script string, names ...string) {
	j.Helper()
	j.executed = append(j.executed, script)
	check(j.T, hosts.OnEach(names, func(host string) (string, error) {
		return expect(j.command(j.Context(), host, script), "")
	}))
}

func (j *calls) setUpHosts() {
	further := slices.Concat([]string{web3, db, caller}, laterServers)
	j.machines("start", append([]string{edge2}, further...)...)
	j.startCluster(func() {})
	j.follow(threeHosts, "install -y haproxy", edge2)
	j.atOnce(j.script(threeHosts, "-y ./gossip_"), further...)
	j.join(edge2, web3, db, caller)
	j.follow(recipes, "vrrp_script", sharedBalancers...)

	servers := slices.Concat(firstServers, laterServers)
	for _, host := range append([]string{caller, outside, edge2}, servers...) {
		j.upload(host, filepath.Join(workDir, "calls"), "/usr/local/bin/calls")
	}
	j.atOnce(serverUnits, servers...)
}

func (j *calls) join(hosts ...string) {
	j.atOnce(j.adapt(threeHosts, "\nsudo gossip join", "gossip1-...", j.secret), hosts...)
}

func (j *calls) publish(hosts ...string) {
	j.atOnce(j.script(callAService, "service init api"), hosts...)
	j.atOnce(j.script(callAService, "orders.hcl"), hosts...)
}

func (j *calls) setUpServices() {
	j.publish(firstServers...)
	j.follow(callAService, "-listen 10.0.0.100:8080", sharedBalancers...)
	for _, host := range sharedBalancers {
		initGRPC := j.script(callAService, "-mode grpc")
		j.run(host, initGRPC)
		j.prints(host, initGRPC, "Nothing to change.")
		j.run(host, "sudo gossip-lbsync init haproxy -service orders -listen 10.0.0.100:9001")
	}

	j.follow(callAService, "dns snippet", caller)
	j.run(caller, j.adapt(callAService, "dns snippet", "api", "orders", "8080", "8081")) // a second service
	j.follow(callAService, "dns snippet", caller)                                        // stoppingCaller reboots with this file
	j.await(caller, "curl -fsS "+sharedHTTP+" "+localHTTP, "web-")
}

// prints runs a script once. It must succeed, and print a text.
func (j *calls) prints(host, script, want string) {
	j.Helper()
	_, err := j.try(host, script, want)
	check(j.T, err)
}

// startClients starts all clients on the caller. Java and Node are not installed there, so they run from
// this machine, in its network.
func (j *calls) startClients() {
	netns, err := expect(hosts.Command(j.dir, "netns", caller), "")
	check(j.T, err)
	j.upload(caller, "testdata/client.py", "/usr/local/lib/client.py")
	onApp := slices.Clip(hosts.Command(j.dir, "on", caller).Args)
	inNetwork := []string{"nsenter", "--net=" + netns}
	start := func(name string, argv ...string) {
		j.clients[name] = j.startLoadOf(exec.Command(argv[0], argv[1:]...))
	}

	for _, url := range []string{sharedHTTP, localHTTP} {
		start("Go "+url, append(onApp, "calls", "http", url)...)
		start("Python "+url, append(onApp, "python3", "/usr/local/lib/client.py", url)...)
		start("Java "+url, append(inNetwork, "java", "testdata/Client.java", url)...)
		start("Node "+url, append(inNetwork, "node", "testdata/client.mjs", url)...)
	}
	start("gRPC "+sharedGRPC, append(onApp, "calls", "grpc", sharedGRPC)...)
	start("gRPC at the second port", append(onApp, "calls", "grpc", "10.0.0.100:9001")...)
	j.awaitSpread(allowance{}, firstServers)
}

// allowance is how many requests a client may lose, through the shared load balancers, and through the
// local HAProxy.
type allowance struct{ shared, local int }

func (j *calls) judge(client string, list requests, a allowance) {
	j.Helper()
	limit := a.shared
	if list[0].URL == localHTTP {
		limit = a.local
	}
	switch failed := list.where(request.failed); {
	case len(failed) > limit:
		j.Errorf("%s may lose %d requests, but has lost %s", client, limit, failed)
	case len(failed) > 0:
		j.Logf("%s has lost %s", client, failed)
	}
}

// judgeUntil judges the requests of all clients up to a time.
func (j *calls) judgeUntil(end time.Time, a allowance) {
	j.Helper()
	for _, name := range slices.Sorted(maps.Keys(j.clients)) {
		j.judge(name, j.clients[name].until(end), a)
	}
}

// awaitSpread waits until each client uses exactly these servers, and judges its requests until then.
// The number of servers must be odd: with two, round robin gives each of the four clients its own.
func (j *calls) awaitSpread(a allowance, servers []string) {
	j.Helper()
	since := time.Now()
	for _, name := range slices.Sorted(maps.Keys(j.clients)) {
		var list requests
		poll(j.T, func() error {
			list = append(list, j.clients[name].until(time.Now())...)
			return spread(list.after(since), servers)
		})
		j.judge(name, list, a)
	}
}

// spread returns an error unless the latest requests have reached all of the servers. A failure or
// another server begins the count anew.
func spread(list requests, servers []string) error {
	reached := map[string]bool{}
	for _, r := range list {
		reached[r.Server] = true
		if r.failed() || !slices.Contains(servers, r.Server) {
			clear(reached)
		}
	}
	if len(reached) < len(servers) {
		return fmt.Errorf("want requests to %q, got %v in %s", servers, reached, list)
	}
	return nil
}

// drain takes the test of the page.
func (j *calls) drain() {
	watch := "sudo timeout 3 " + j.script(callAService, "journalctl") + " -o cat --since now || [ $? = 124 ]"
	j.prints(web1, watch, "GET / ")

	j.follow(callAService, "drain api on", web1)
	j.judgeUntil(time.Now().Add(5*time.Second), allowance{}) // the time of the page
	if log := j.run(web1, watch); !strings.Contains(log, "GET /health") || strings.Contains(normalize(log)+" ", "GET / ") {
		j.Errorf("the drained instance should get only checks:\n%s", log)
	}
	j.follow(callAService, "drain api off", web1)
	j.awaitSpread(allowance{}, firstServers)
}

// updateAll restarts the instances in turn. No update may wait for the end of a drain or of a
// confirmation, which take 55 s and more.
func (j *calls) updateAll(hosts ...string) {
	j.Helper()
	for _, host := range hosts {
		for _, service := range []string{"api", "orders"} {
			out, err := j.tryFor(20*time.Second, host, "sudo gossip service update "+service+" -- systemctl restart "+service, "2 load balancers")
			check(j.T, err)
			if namesCaller.MatchString(out) {
				j.Errorf("the update names the calling host:\n%s", out)
			}
		}
	}
}

func (j *calls) update() {
	j.updateAll(firstServers...)
	j.awaitSpread(allowance{}, firstServers)

	// HAProxy counts each call as a success, whatever its status.
	const reports = "gossip why -service %[1]s; gossip service ls %[1]s; sudo gossip-lbsync why %[1]s web-1"
	j.await(edge, fmt.Sprintf(reports, "api"), "% failed")
	if out := j.run(edge, fmt.Sprintf(reports, "orders")); strings.Contains(out, "%") {
		j.Errorf("gRPC has an error rate:\n%s", out)
	}
}

func (j *calls) reboot() {
	j.machine("reboot", web2)
	j.awaitSpread(allowance{local: 1}, firstServers)
}

func (j *calls) silentHost() {
	j.machine("cut", web3)
	j.await(caller, "gossip members -status failed", web3)
	j.judgeUntil(time.Now().Add(leaveTime), allowance{shared: 3, local: 3})
	j.judgeUntil(time.Now().Add(watchTime), allowance{})
	j.machine("start", web3)
	j.awaitSpread(allowance{}, firstServers)
}

// replacement adds three hosts, and retires the earlier ones as the recipe does.
func (j *calls) replacement() {
	j.join(laterServers...)
	j.publish(laterServers...)
	j.machines("poweroff", firstServers...)
	for _, host := range firstServers {
		j.run(edge, "sudo gossip force-leave "+host)
	}
	j.awaitSpread(allowance{local: 1}, laterServers)
}

// stoppingCaller reboots the calling host, whose unit shop calls until its end.
func (j *calls) stoppingCaller() {
	for name, client := range j.clients {
		if failed := client.stop().where(request.failed); len(failed) > 0 {
			j.Errorf("%s has lost %s", name, failed)
		}
	}
	j.install(caller, "/etc/systemd/system/shop.service", shopUnit)
	j.follow(callAService, "shop.service.d", caller)
	j.await(caller, "sudo systemctl start shop; cat /var/log/shop.json", localHTTP)

	start := time.Now()
	j.machine("reboot", caller)
	var list requests
	for line := range strings.Lines(j.run(caller, "cat /var/log/shop.json")) {
		var r request
		check(j.T, json.Unmarshal([]byte(line), &r))
		list = append(list, r)
	}
	j.noneFailed(list)
	for _, url := range []string{sharedHTTP, localHTTP} {
		j.noneFailed(list.to(url).after(start.Add(4 * time.Second))) // there must be such requests
	}
	j.await(caller, "curl -fsS "+localHTTP, "web-")
}

// deadCaller updates and deploys while the calling host has no power.
func (j *calls) deadCaller() {
	for _, host := range laterServers {
		j.install(host, "/usr/local/bin/install-orders", "#!/bin/sh\nsystemctl restart orders")
		j.install(host, "/usr/local/bin/install-api", "#!/bin/sh\nsystemctl restart api")
	}
	j.atOnce(`sudo gossip service init orders -run /usr/local/bin/install-orders
		sudo gossip service init api -port 8080 -check /health -run /usr/local/bin/install-api`, laterServers...)

	j.machine("cut", caller)
	j.updateAll(web4)
	out, err := j.tryFor(45*time.Second, edge, "sudo gossip deploy api v1 -watch 1s", "Deployed")
	check(j.T, err)
	if namesCaller.MatchString(out) {
		j.Errorf("the deploy names the calling host:\n%s", out)
	}
	j.prints(edge, "sudo gossip deploy orders v1 -watch 1s", "the error rate will not be tested")
}

func (j *calls) haproxyWorkers() (list string) {
	for _, host := range sharedBalancers {
		list += host + ": " + j.run(host, "sort -n /sys/fs/cgroup/system.slice/haproxy.service/cgroup.procs | tail -n 1") + "\n"
	}
	return list
}

// noReload adds a server for TCP. Earlier steps have added servers for HTTP and gRPC.
func (j *calls) noReload() {
	j.await(outside, "redis-cli -h 10.0.0.100 ping", "PONG")
	if now := j.haproxyWorkers(); now != j.workers {
		j.Errorf("HAProxy has reloaded. Its newest processes were\n%sand are\n%s", j.workers, now)
	}
}

func (j *calls) removal() {
	j.run(edge, "sudo gossip-lbsync init haproxy -service orders -remove")
	j.run(edge, "! sudo grep orders /etc/haproxy/{haproxy,lbsync}.cfg /etc/gossip/lbsync.hcl")
	j.await(edge, "ss -Hltn sport :9000 | { ! grep .; }", "")
	j.await(outside, "curl -fsS "+sharedHTTP, "web-")
	j.await(edge, "ss -Hltn sport :8080", "10.0.0.100:8080")
}
