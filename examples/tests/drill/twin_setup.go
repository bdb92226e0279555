package main

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/gossip/gossip/examples/tests/internal/static"
)

// The files that a team without gossip writes. Each gets a port and the lines of its servers.
const (
	staticWeb = `listen web-%[1]d
    bind :%[1]d
    option redispatch
%s`
	staticTCP = `listen tcp
    bind :%d
    mode tcp
    option redispatch
%s`
	staticPrimary = `listen primary
    bind :%d
    mode tcp
    option redispatch
    option tcp-check
    tcp-check send info\ replication\r\n
    tcp-check expect string role:master
    default-server on-marked-down shutdown-sessions
%s`
	staticSite = `    server {
        listen %d;
        location / { proxy_pass http://site; }
    }
    upstream site {
%s    }
`
	// restartRing stands for systemctl. Its arguments are the file, and the port for statistics.
	// As a daemon, twemproxy would have its own session, and so another share of the processors than its twin.
	restartRing = `if old=$(cat "$1.pid" 2>/dev/null); then
	kill "$old"
	while kill -0 "$old" 2>/dev/null; do sleep 0.02; done
fi
set -m
nutcracker -c "$1" -o "$1.log" -a 127.0.0.1 -s "$2" </dev/null >/dev/null 2>&1 &
echo $! >"$1.pid"
`
)

func (t *twin) addMachine(id string) *machine {
	h := t.newHost(t.prod, id)
	h.web = false // it gets the servers of the routes instead
	return &machine{host: h, troubles: map[trouble]int{}}
}

// build starts the hosts, their servers, and the proxies of both sides.
func (t *twin) build(c twinCase) {
	for _, r := range newRoutes() {
		if slices.Contains(c.rows, r.row) {
			t.routes = append(t.routes, r)
		}
	}

	t.prod = t.newCluster("prod")
	t.machines = []*machine{t.addMachine("web-1"), t.addMachine("web-2"), t.addMachine("web-3")}
	t.front = t.addMachine(static.Edge)
	t.edge = t.front.host
	t.primary = t.machines[0]
	for _, f := range c.faults {
		if f.prepare != nil {
			f.prepare(t)
		}
	}

	// Start the cluster, and then give the hosts their services.
	t.foundCluster(t.prod, t.hosts...)
	for _, r := range t.services() {
		for _, m := range t.instances(r) {
			definition := t.define(r, m)
			t.write(m.id+"/"+configDir+"/"+r.service+".hcl", definition)
			t.addServers(m, r)
		}
	}
	for _, m := range t.machines {
		t.applyToServers(m)
		t.gossip(m.host, "reload")
	}

	if t.nameServer != dnsAddr {
		for _, h := range t.hosts {
			t.spawn(h, "dns", "gossip", "dns", "serve", "-dns-addr="+t.nameServer, "-dns-stale-limit=24h")
		}
	}
	if t.fleet.failover {
		t.linkSite()
	}
	for _, h := range t.hosts {
		h.stopWatching() // this drill is judged only by the requests of its clients
	}
	if slices.Contains(c.rows, static.Replica) {
		t.writeReplicatedKey()
	}
	t.awaitInstances()
	t.startProxies()
}

// recipe returns the block of a page of the manual that has this beginning.
func (t *twin) recipe(page, beginning string) string {
	pattern := regexp.MustCompile(`(?s)` + regexp.QuoteMeta(beginning) + `.*?\n}\n`)
	block := pattern.FindString(t.read("docs/" + page))
	if block == "" {
		t.must(fmt.Errorf("%s has no block %q", page, beginning))
	}
	return block
}

// define returns the definition of an instance, as service init or the manual writes it.
func (t *twin) define(r *route, m *machine) string {
	if r.row == static.Primary {
		return t.recipe("reference/agent/databases.md", "service {\n  name = \"redis-primary\"")
	}
	if r.row == static.Replica { // the rest of the same block of code
		_, rest, _ := strings.Cut(t.read("docs/reference/agent/databases.md"), t.define(r.needs, m))
		definition, _, _ := strings.Cut(rest, "```")
		return definition
	}

	dir := t.path(m.host, "services/"+r.service)
	t.must(os.MkdirAll(dir, 0o755))
	args := []string{
		"service", "init", r.service, "-port", fmt.Sprint(r.port),
		"-no-start", "-config-dir", dir, "-unit-dir", dir,
	}
	if slices.Contains(webRows, r.row) || r.row == static.App {
		args = append(args, "-check", "/health")
	}
	t.tool(args...)
	files, err := os.ReadDir(dir)
	t.must(err)
	definition := t.read(dir + "/" + files[0].Name())
	if r.row != static.Tag {
		return definition
	}

	tag := "replica"
	if m == t.primary {
		tag = "primary"
	}
	return strings.Replace(definition, "service {", fmt.Sprintf("service {\n  tags = [%q]", tag), 1)
}

func (t *twin) awaitInstances() {
	for _, r := range t.services() {
		var want []string
		for _, m := range t.serving(r) {
			want = append(want, m.addr)
		}
		t.expect(commandLimit, "all instances of "+r.service+" are in DNS", func() bool {
			return slices.Equal(t.findServers(t.front, r, static.Gossip), want)
		})
	}
}

// serverLines formats the name, address and port of each instance.
func (t *twin) serverLines(r *route, format string, port int) (lines string) {
	for _, m := range t.instances(r) {
		lines += fmt.Sprintf(format, m.id, m.addr, port)
	}
	return lines
}

// proxyPlan lists what the routes of a drill need from HAProxy, nginx and twemproxy.
type proxyPlan struct {
	twinSites map[string]string // the twin's configuration with fixed servers, by program
	inits     []proxyInit
	rings     []*route // the routes through twemproxy
}

// proxyInit is a call of gossip-lbsync init, which adds a route to a proxy on gossip's side.
type proxyInit struct {
	program string
	flags   []string
}

// planProxies returns what the routes need. The twin's proxies and web servers listen one port
// above gossip's. Both sides share the Redis primary.
func (t *twin) planProxies() proxyPlan {
	const haproxyServer = "    server %s %s:%d check\n"
	const nginxServer = "        server %[2]s:%[3]d;\n"

	plan := proxyPlan{twinSites: map[string]string{}}
	for _, r := range t.routes {
		flags := []string{"-service", r.service, "-listen", fmt.Sprint("127.0.0.1:", r.listen)}
		switch r.row {
		case static.HAProxy, static.App:
			plan.twinSites["haproxy"] += fmt.Sprintf(staticWeb, r.listen+1, t.serverLines(r, haproxyServer, r.port+1))
			plan.inits = append(plan.inits, proxyInit{"haproxy", flags})
		case static.Primary:
			plan.twinSites["haproxy"] += fmt.Sprintf(staticPrimary, r.listen+1, t.serverLines(r, haproxyServer, r.port))
			plan.inits = append(plan.inits, proxyInit{"haproxy", append([]string{"-mode", "tcp"}, flags...)})
		case static.TCP:
			plan.twinSites["haproxy"] += fmt.Sprintf(staticTCP, r.listen+1, t.serverLines(r, haproxyServer, r.port+1))
			plan.inits = append(plan.inits, proxyInit{"haproxy", append([]string{"-mode", "tcp"}, flags...)})
		case static.Nginx:
			plan.twinSites["nginx"] = fmt.Sprintf(staticSite, r.listen+1, t.serverLines(r, nginxServer, r.port+1))
			plan.inits = append(plan.inits, proxyInit{"nginx", flags})
		case static.Redis, static.Memcached:
			plan.rings = append(plan.rings, r)
		}
	}
	return plan
}

// startProxies starts the HAProxy, nginx and twemproxy that the routes need, once for each side.
func (t *twin) startProxies() {
	plan := t.planProxies()
	if len(plan.inits) == 0 && len(plan.rings) == 0 {
		return // no route has a proxy
	}

	for program, site := range plan.twinSites {
		t.startOwnProxy(program, "static-"+program, site) // for the twin
		t.startOwnProxy(program, program, "")             // for gossip, still without a site
	}

	// On gossip's side, gossip-lbsync init sets up HAProxy and nginx. The configuration for
	// twemproxy comes from a recipe in the manual.
	config := fmt.Sprintf("state_dir = %q\nsource \"gossip\" {}\n", t.path(t.edge, "lbsync"))
	file := t.write("edge/lbsync.hcl", config)
	for _, call := range plan.inits {
		args := append([]string{"init", call.program}, call.flags...)
		args = append(args, "-pid-file", t.path(t.edge, call.program+"/balancer.pid"))
		t.lbsync(args...)
	}
	for _, r := range plan.rings {
		t.write("edge/lbsync.hcl", t.read(file)+t.ringTarget(r))
	}
	if t.syncEdits != nil {
		t.write("edge/lbsync.hcl", t.syncEdits.Replace(t.read(file)))
	}
	t.startSync()
	t.awaitSync()

	for _, r := range plan.rings {
		t.startFixedRing(r) // for the twin
	}
}

// startOwnProxy starts HAProxy or nginx with Debian's timeouts, in a directory of its own.
func (t *twin) startOwnProxy(kind, name, site string) {
	dir := t.path(t.edge, name)
	config := haproxyConfig
	if kind == "nginx" {
		config = nginxConfig
	}
	t.must(os.MkdirAll(dir+"/conf.d", 0o755))
	fill := strings.NewReplacer("DIR", dir, "SITE", site, "maxconn 200", "maxconn 900")
	t.write("edge/"+name+"/balancer.conf", fill.Replace(config))
	t.spawnProxy(kind == "nginx", dir)
}

func (t *twin) ringFile(r *route) string { return t.path(t.edge, "rings/"+r.service+".yml") }

// ringTarget returns the recipe for a cache cluster, with the paths and ports of a route.
func (t *twin) ringTarget(r *route) string {
	t.must(os.MkdirAll(t.path(t.edge, "rings"), 0o755))
	stats := fmt.Sprint(r.listen + 100)
	restart := []string{"bash", t.write("restart-ring", restartRing), t.ringFile(r), stats}

	// Each pair is a text of the recipe, and its replacement.
	changes := []string{
		`"cache"`, toJSON(r.service),
		`"memcached"`, toJSON(r.service),
		"22121", fmt.Sprint(r.listen),
		"22222", stats,
		`group = "nutcracker"`, "", // the drill may run without that group
		"/etc/nutcracker/nutcracker.yml", t.ringFile(r),
		`["systemctl", "restart", "nutcracker"]`, toJSON(restart),
	}
	if r.row == static.Redis { // another protocol, and a timeout of 3 s
		changes = append(changes, `pool "mc" {`, "pool \"redis\" {\n    redis = true", `"400"`, `"3000"`)
	}

	recipe := t.recipe("guide/recipes.md", `service "memcached" {`)
	for change := range slices.Chunk(changes, 2) {
		if !strings.Contains(recipe, change[0]) {
			t.must(fmt.Errorf("the recipe for a cache cluster lacks %s", change[0]))
		}
	}
	return strings.NewReplacer(changes...).Replace(recipe)
}

// startFixedRing starts twemproxy with a copy of the first ring, so a key has one server on both sides.
func (t *twin) startFixedRing(r *route) {
	ring := strings.ReplaceAll(t.read(t.ringFile(r)), fmt.Sprint(":", r.listen), fmt.Sprint(":", r.listen+1))
	file := t.write("edge/static-"+r.service+".yml", ring)
	t.spawn(t.edge, "nutcracker", t.systemProgram("nutcracker"),
		"-c", file, "-a", "127.0.0.1", "-s", fmt.Sprint(r.listen+101))
	t.awaitPort(t.front, fmt.Sprint("127.0.0.1:", r.listen+1))
}
