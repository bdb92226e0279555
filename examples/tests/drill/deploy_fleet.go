package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/examples/tests/internal/oracle"
)

// way is a supported way to deploy.
type way string

const (
	byDeploy  way = "gossip deploy"
	byRollout way = "rollout"
	byUpdate  way = "service update"
	byEntry   way = "gossip_entry"
	byModule  way = "rolling-deploy"
)

func (w way) usesKey() bool       { return w == byDeploy || w == byRollout || w == byEntry }
func (w way) usesTerraform() bool { return w == byEntry || w == byModule }

// deployFleet has the traits of a fleet that matter to deploys. It is empty in other drills.
type deployFleet struct {
	way            way
	protected      bool          // the key of the release is protected
	api            bool          // each host has a second service
	standby        bool          // each host has db, which is critical except on the primary
	green          bool          // each host has a second instance of web, which is stopped
	newID          bool          // the web server registers itself, with a new ID at each start
	nodeWarns      bool          // the check of the node warns from the start
	checkWarns     bool          // a failure of the check of web is a warning
	interval       time.Duration // of all checks
	slowHandler    bool          // the download of a release takes 4 s
	noHandler      bool          // the first host has no deploy handler
	sudo           bool          // the agent is not root, and its handler uses sudo
	ignoresSIGTERM bool          // the handler ignores SIGTERM
	nested         bool          // the entry handler calls service update
	staging        bool          // the third host has another role, and the same handler
	autoscaling    bool          // hosts get no traffic until their handlers are done
	sticky         bool          // the load balancer has sticky sessions
	longRequest    time.Duration // one more user sends requests of this length; 0 means none
	busy           bool          // enough requests to judge the errors of one host
	keepAlive      bool          // clients keep their connections
	failover       bool          // web fails over to a second site
}

// chooseDeployFleet draws the traits of deploys, and adjusts the rest of the fleet to them. ways
// are the ways to deploy that the procedure applies to.
func chooseDeployFleet(r *rand.Rand, f *fleet, ways []way, seed uint64) {
	chance := func(n int) bool { return r.IntN(n) == 0 }
	f.deployFleet = deployFleet{
		way:         pick(r, ways...),
		protected:   chance(2),
		api:         chance(3),
		standby:     chance(3),
		green:       chance(5),
		newID:       chance(6),
		nodeWarns:   chance(3),
		checkWarns:  chance(3),
		interval:    pick(r, 5*time.Second, 5*time.Second, time.Minute),
		slowHandler: chance(4),
		noHandler:   chance(6),
		sudo:        chance(4),
		nested:      chance(8),
		sticky:      chance(10),
		longRequest: pick(r, 0, 0, 0, 0, 4*time.Second, 4*time.Second, 20*time.Second),
	}

	if seed >= 1 && seed <= uint64(len(ways)) {
		// The first seeds take the ways in their order, so that the fixed seeds cover them.
		f.way = ways[seed-1]
	} else {
		// The recommended way gets most of the other seeds.
		recommended := newRandom(spec{procedure: "way", seed: seed}).IntN(2) == 0
		if recommended && slices.Contains(ways, byDeploy) {
			f.way = byDeploy
		}
	}

	f.webs = pick(r, 2, 3, 3, 4)
	if f.way == byModule {
		f.webs = min(f.webs, 3) // one host in each wave
	}
	if f.sticky || f.longRequest > 10*time.Second {
		f.webs = 2 // each drain takes long
	}

	// Drills of deploys do not use these traits.
	f.tokens = false
	f.tls = false
	f.bootWrites = false
}

// reconcile removes traits that contradict others.
func (f *fleet) reconcile() {
	if f.way == byDeploy { // as gossip service init leaves a host
		invited(f)
		f.autoscaling = true
		f.noHandler = false
		f.nested = false
		f.green = false
		f.newID = false
	}

	f.nginx = f.nginx && !f.sticky && !f.busy
	f.green = f.green && !f.newID
	f.nested = f.nested && f.way.usesKey() && !f.newID
	f.noHandler = f.noHandler && f.way.usesKey()
	f.protected = f.protected && f.way.usesKey()
	f.sudo = f.sudo && f.way != byUpdate
}

// key returns the key that has the release.
func (f deployFleet) key() string {
	if f.way == byDeploy {
		return "deploy/web/release"
	}
	return "release/web"
}

// undoes reports whether a failed deploy is expected to roll back by itself.
func (f deployFleet) undoes() bool { return f.way.usesKey() }

func (f deployFleet) traits() []trait {
	return []trait{
		{f.way != "", "deploys by " + string(f.way)}, {f.protected, "a protected key"},
		{f.api, "two services on a host"}, {f.standby, "a primary with standbys"}, {f.green, "a stopped second instance"},
		{f.newID, "a new ID at each start"}, {f.nodeWarns, "a node check that warns"},
		{f.checkWarns, "a check whose failure is a warning"}, {f.interval > 0, "checks every " + f.interval.String()},
		{f.slowHandler, "slow handlers"}, {f.noHandler, "a host without a handler"}, {f.sudo, "sudo"},
		{f.ignoresSIGTERM, "a handler that ignores SIGTERM"}, {f.nested, "a handler that calls service update"},
		{f.keepAlive, "kept connections"},
		{f.staging, "a host of another role"}, {f.sticky, "sticky sessions"},
		{f.longRequest > 0, "requests of " + f.longRequest.String()}, {f.failover, "a failover rule"},
	}
}

// The handlers follow rollouts.md and the README of rolling-deploy. curl stands in for the download
// and for systemctl.
const (
	installScript = `curl -sf http://` + managerAddr + `/download/$1 || exit 1
curl -sf http://` + managerAddr + `/restart/$1
`
	entryScript = `[ "$GOSSIP_ENTRY_DELETED" = false ] || exec curl -sf http://` + managerAddr + `/deleted
INSTALL "$(cat)"
`
	// As the handler of gossip service init, this one skips the release that it has last installed.
	deployScript = `[ "$GOSSIP_ENTRY_DELETED" = false ] || exit 0
release=$(cat)
[ "$release" != "$(cat DIR/RELEASE 2>/dev/null)" ] || exit 0
rm -f DIR/RELEASE
INSTALL "$release" && echo "$release" >DIR/RELEASE
`
	eventScript = `read -r release wave || [ -n "$release" ] || exit 1
[ "$wave" = "wave=$SERF_TAG_WAVE" ] || exit 0
last=$(cat DIR/LTIME 2>/dev/null)
[ "$SERF_USER_LATE" = true ] && [ "$SERF_USER_LTIME" -le "${last:-0}" ] && exit 0
echo "$SERF_USER_LTIME" >DIR/LTIME
INSTALL "$release" && echo "$release" >DIR/RELEASE
`
)

// unprivileged starts a program as the user nobody. It keeps access to the files of the drill, but
// cannot signal the processes of root.
var unprivileged = []string{
	"setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", "--inh-caps=+dac_override", "--ambient-caps=+dac_override",
}

func (d *drill) writeScript(name, text string) string {
	path := d.write(name, "#!/bin/sh\n"+text)
	d.must(os.Chmod(path, 0o755))
	return path
}

// prepareDeploys creates what the hosts need before they boot.
func (d *drill) prepareDeploys() {
	d.apps.releases = map[string]*release{}
	d.original = d.newRelease(noFlaw)
	d.oracle.Manages(d.fleet.key(), d.original.name)
	script := installScript
	if d.fleet.ignoresSIGTERM {
		script = "trap '' TERM\n" + script
	}
	install := d.writeScript("install-web", script)
	if d.fleet.sudo {
		sudoers := d.write("sudoers", "Defaults env_reset, !fqdn, !syslog\n#65534 ALL=NOPASSWD: "+install+"\n")
		d.must(os.Chmod(sudoers, 0o440))
		d.must(replaceFile("/etc/sudoers", sudoers))
	}
}

func (d *drill) hasHandler(h *host) bool {
	return h.cluster == d.prod && (!d.fleet.noHandler || h != d.hosts[0])
}

// waveOf returns the tag wave of a host, for rolling-deploy.
func (d *drill) waveOf(h *host) string {
	switch {
	case h == d.hosts[0]:
		return "canary"
	case h == d.hosts[1] && d.fleet.webs > 2 && !d.fleet.staging:
		return "half"
	}
	return "rest"
}

func (d *drill) isStaging(h *host) bool { return d.fleet.staging && h == d.hosts[2] }

// updateArgs returns the arguments of gossip that update the web server of a host by a command.
func (d *drill) updateArgs() []string {
	args := []string{"service", "update", "web"}
	if d.fleet.green {
		args[2] = "web-blue"
	}
	if d.forced {
		args = append(args, "-force")
	}
	return append(args, "--")
}

// writeHandler writes the handler of a host, and returns its path.
func (d *drill) writeHandler(h *host) string {
	command := []string{d.stage.Path("install-web")}
	script := entryScript
	if d.fleet.sudo {
		command = append([]string{"sudo"}, command...)
	}
	switch d.fleet.way {
	case byModule:
		script = eventScript
	case byDeploy:
		script = deployScript
	}

	// The handler of rolling-deploy installs through service update. A nested entry handler does so
	// only once the load balancer runs: while the fleet is set up, there is no traffic to protect.
	nested := d.fleet.nested && d.balancer.proxy != nil
	if d.fleet.way == byModule || nested {
		command = slices.Concat([]string{d.stage.Program("gossip")}, d.updateArgs(), command)
	}

	fill := strings.NewReplacer("INSTALL", strings.Join(command, " "), "DIR/", d.path(h, "")+"/")
	return d.writeScript(h.id+"/deploy", fill.Replace(script))
}

func (d *drill) httpCheck(name, url string) map[string]any {
	return map[string]any{"name": name, "http": "http://" + url, "interval": d.fleet.interval.String()}
}

func (d *drill) instanceID(h *host) string {
	switch {
	case d.fleet.newID:
		return fmt.Sprint("web-", locked(d, func() int { return h.app.starts }), "x")
	case d.fleet.green:
		return "web-blue"
	}
	return "web"
}

func (d *drill) webService(h *host) map[string]any {
	health := d.httpCheck("health", webAddr+"/health")
	if d.fleet.checkWarns && !d.fleet.newID { // a script check cannot be registered through the HTTP API
		delete(health, "http")
		health["args"] = []string{"sh", "-c", "curl -sf http://" + webAddr + "/health || exit 1"}
	}
	return map[string]any{
		"id":     d.instanceID(h),
		"name":   "web",
		"port":   8080,
		"tags":   []string{"blue"},
		"checks": []any{health, d.httpCheck("queue", webAddr+"/queue")},
	}
}

// register registers the web server of a host with its agent, in a fleet whose servers register
// themselves.
func (d *drill) register(h *host) {
	if d.fleet.newID && h.app != nil {
		// If the agent is down or refuses, the oracle misses the instance.
		_, _, _ = h.ns.send(http.MethodPut, httpAddr, "/v1/agent/service/register", toJSON(d.webService(h)))
	}
}

// configureDeploys adds the services, checks and handlers of a web host to its settings.
func (d *drill) configureDeploys(h *host, config map[string]any) {
	f := d.fleet
	services := []any{}
	if !f.newID { // otherwise the web server registers itself
		services = append(services, d.webService(h))
	}
	addService := func(id, name string, port int, check map[string]any) {
		services = append(services, map[string]any{"id": id, "name": name, "port": port, "check": check})
	}
	if f.api {
		addService("api", "api", 9000, d.httpCheck("api", managerAddr+"/api"))
	}
	if f.standby {
		addService("db", "db", 9000, d.httpCheck("role", managerAddr+"/role"))
	}
	if f.green {
		addService("web-green", "web", 8081, d.httpCheck("green", "127.0.0.1:8081/health"))
	}

	tags := map[string]string{"role": "web", "wave": d.waveOf(h)}
	if d.isStaging(h) {
		tags["role"] = "staging"
	}
	config["services"] = services
	config["check"] = d.httpCheck("disk", managerAddr+"/disk")
	config["tags"] = tags
	if f.autoscaling {
		config["await_entry_handlers"] = true
	}

	// Add the deploy handler to the entry handler that all hosts have. service update needs none.
	switch {
	case !d.hasHandler(h):
		// This host is in the other site, or is meant to lack the deploy handler.
	case f.way.usesKey():
		config["event_handlers"] = []string{handler, "entry:" + d.fleet.key() + "=" + d.writeHandler(h)}
	case f.way == byModule:
		config["event_handlers"] = []string{
			handler,
			"user:deploy=" + d.writeHandler(h),
			"query:release=cat " + d.write(h.id+"/RELEASE", d.original.name),
		}
	}
}

// storeRelease takes the first steps of rollouts.md, before the fleet gets traffic.
func (d *drill) storeRelease() {
	d.operator = d.pick(d.members(d.prod))
	if d.fleet.way.usesKey() {
		args := []string{"kv", "put", "-wait=30s"}
		if d.fleet.protected {
			args = append(args, "-protect")
		}
		d.gossip(d.edge, append(args, d.fleet.key(), d.original.name)...)
	}
	if d.fleet.failover {
		d.linkSite()
	}
	d.awaitWebs() // programs that register themselves have no instance yet
}

// awaitWebs waits until edge has all instances, so that the load balancer starts with them.
func (d *drill) awaitWebs() {
	d.must(d.eventually(func() error {
		if addrs := d.edge.ns.lookUpWeb(); len(addrs) < d.fleet.webs {
			return fmt.Errorf("web has only %v", addrs)
		}
		return nil
	}))
}

// goLive lets handlers restart the web servers from now on.
func (d *drill) goLive() {
	d.updateApps(func() { d.apps.live = true })
	if d.fleet.nested {
		for _, h := range d.webs() {
			d.writeHandler(h)
		}
	}
}

// followRelease reads the key of the release with blocking queries, as consul-template does. They
// wait for longer than a drill lasts, so a value that does not raise the index is missed.
func (d *drill) followRelease(h *host) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	client := h.ns.client()
	client.Timeout = 0
	index := ""

	stopAsking := every(requestInterval, func() {
		url := "http://" + httpAddr + "/v1/kv/" + d.fleet.key() + "?raw&wait=10m&index=" + cmp.Or(index, "0")
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
		d.must(err)
		resp, err := client.Do(req)
		if err != nil {
			return
		}
		defer resp.Body.Close()

		value, err := io.ReadAll(resp.Body)
		if err != nil {
			return
		}
		index = resp.Header.Get("X-Consul-Index")
		d.oracle.Followed(h.id, string(value))
	})

	return func() {
		cancel()
		stopAsking()
	}
}

// checkStored shows the oracle the key of the release on all hosts.
func (d *drill) checkStored() {
	for _, h := range d.members(d.prod) {
		status, value, err := h.ns.get(httpAddr, "/v1/kv/"+d.fleet.key()+"?raw")
		if err != nil || status != http.StatusOK {
			value = oracle.Deleted
		}
		d.failOn(d.oracle.Stored(h.id, value))
	}
}
