package compat

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"maps"
	"os"
	"strings"
	"testing"

	"github.com/gossip/gossip/examples/internal/harness"
)

// host is the address and the files of an agent. They stay when its build changes.
type host struct {
	t             *testing.T
	name, ip, dir string
	key           string // the first one of the cluster
	settings      object // beyond those of configure; nil removes one of these
	configDir     string // what setUp has written, if it has run
	sandboxed     bool   // see newInstallerHost
	build         *build
	process       *harness.Process
	stop          func()
}

func (h *host) bind() string { return h.ip + ":19001" }
func (h *host) rpc() string  { return h.ip + ":19002" }
func (h *host) dns() string  { return h.ip + ":19003" }
func (h *host) http() string { return h.ip + ":19004" }

func newKey() string { return base64.StdEncoding.EncodeToString([]byte(rand.Text()[:16])) }

// newCluster starts the hosts n1, n2, ... with these builds. Each publishes the service web by a tag.
func newCluster(t *testing.T, settings object, members ...*build) []*host {
	var hosts []*host
	for i, b := range members {
		if name := fmt.Sprint("n", i+1); i == 0 {
			hosts = append(hosts, newHost(t, name, newKey(), settings, b))
		} else {
			hosts = append(hosts, hosts[0].add(name, b))
		}
	}
	awaitMembers(t, hosts)
	return hosts
}

func newHost(t *testing.T, name, key string, settings object, b *build) *host {
	h := &host{t: t, name: name, ip: newIP(), dir: tempDir(t), key: key, settings: settings}
	write(t, h.dir, "keyring", encode(t, []string{key}))
	write(t, h.dir, "tags", `{"svc:web": "19005"}`)
	write(t, h.dir, "events", "")
	// The payload of a deploy names the host on which it fails.
	write(t, h.dir, "deploy", `p=$(cat); echo "$p" >>events; echo deployed; [ "$p" != `+h.name+` ]`)
	write(t, h.dir, "install", `r=$(cat); echo "$r" >>installs; [ "$r" != bad ] || { echo no such release; exit 1; }`)
	h.start(b)
	return h
}

// add starts another host, which joins this one.
func (h *host) add(name string, b *build) *host {
	added := newHost(h.t, name, h.key, h.settings, b)
	added.cli("join", h.bind()).ok(h.t)
	return added
}

// start replaces the running agent. Without seeds in its settings, it must find its peers in its
// files.
func (h *host) start(b *build) {
	t := h.t
	t.Helper()
	if h.stop != nil {
		h.stop()
	}
	h.build = b
	args := []string{"agent", "-config-file", h.configure()}
	if h.configDir != "" {
		args = append(args, "-config-dir", h.configDir)
	}
	line := h.commandLine(b, args)
	h.process, h.stop = daemon(t, h.dir, line[0], line[1:]...)
	h.await("members", h.name)
}

// changeAll stops all agents, and only then starts them with a build. So two builds never meet.
func changeAll(b *build, hosts ...*host) {
	stopAll(hosts)
	var addresses []string
	for _, h := range hosts {
		h.start(b)
		addresses = append(addresses, h.bind())
	}
	for _, h := range hosts {
		h.await("members -status=alive", addresses...)
	}
}

func stopAll(hosts []*host) {
	for _, h := range hosts {
		if h.stop != nil {
			h.stop()
		}
	}
}

// kill ends the agent as a crash does.
func (h *host) kill() {
	must(h.t, h.process.Signal(os.Kill))
	h.stop()
}

// configure writes the settings, and returns the path of their file.
func (h *host) configure() string {
	t, b := h.t, h.build
	settings := object{
		"node_name": h.name, "bind": h.bind(), "rpc_addr": h.rpc(), "dns_addr": h.dns(),
		"keyring_file": "keyring", "tags_file": "tags",
		"event_handlers": []string{"user:deploy=sh deploy", "query:release=echo v1"},
	}
	if b.since("0.2.0") {
		settings["http_addr"] = h.http()
		settings["data_dir"] = h.dir + "/data"
		settings["event_handlers"] = append(settings["event_handlers"].([]string),
			"entry:app/=echo $GOSSIP_ENTRY_KEY >>handled", "entry:bad/=test "+h.name+" != n2")
	}
	if b.since("0.5.0") {
		settings["event_handlers"] = append(settings["event_handlers"].([]string), "entry:"+shopKey+"=sh install")
	}
	maps.Copy(settings, h.settings)
	maps.DeleteFunc(settings, func(_ string, value any) bool { return value == nil })
	return write(t, h.dir, h.name+".json", encode(t, settings))
}

// client runs the command line of a build against this agent.
func (h *host) client(b *build, args ...string) result {
	h.t.Helper()
	line := h.commandLine(b, args)
	return run(h.t, h.dir, []string{"GOSSIP_RPC_ADDR=" + h.rpc(), "GOSSIP_DNS_ADDR=" + h.dns()}, line[0], line[1:]...)
}

func (h *host) commandLine(b *build, args []string) []string {
	if h.sandboxed {
		return append(b.sandbox(gossip), args...)
	}
	return append([]string{b.path(gossip)}, args...)
}

func (h *host) cli(args ...string) result {
	h.t.Helper()
	return h.client(h.build, args...)
}

// await repeats a command until it succeeds and prints all texts.
func (h *host) await(command string, texts ...string) {
	h.t.Helper()
	eventually(h.t, func() error { return h.cli(strings.Fields(command)...).shows(texts...) })
}

// awaitMembers waits until all hosts list each other as alive, and in DNS.
func awaitMembers(t *testing.T, hosts []*host) {
	t.Helper()
	var ips []string
	for _, h := range hosts {
		ips = append(ips, h.ip)
	}
	for _, h := range hosts {
		h.await("members -status=alive", ips...)
		h.await("resolve -short web.service.gossip", ips...)
	}
}

// register adds a service with a passing TTL check.
func (h *host) register(name string) {
	h.t.Helper()
	definition := object{"name": name, "port": 19005, "tags": []string{"v2"}, "meta": object{"rack": "r1"}, "check": object{"ttl": "1h"}}
	h.cli("service", "register", write(h.t, h.dir, "service.json", encode(h.t, object{"service": definition}))).ok(h.t)
	h.cli("service", "check", "-output=fine", "service:"+name, "passing").ok(h.t)
}

// shopKey has the release of the service shop. Its handlers fail for the release "bad".
const shopKey = "deploy/shop/release"

// addShop registers a service that can be deployed. Its check connects to the agent.
func addShop(hosts ...*host) {
	for _, h := range hosts {
		h.cli("service", "register", "-name=shop", "-port=19004", "-check-tcp=19004", "-interval=1s").ok(h.t)
	}
	// DNS also lists instances before their first check, if all are critical.
	for _, h := range hosts {
		hosts[0].await("service ls -all -filter=Status==passing shop", h.name)
		hosts[0].await("resolve -short shop.service", h.ip)
	}
}

// deploy deploys a release of shop without waits.
func (h *host) deploy(client *build, release string, options ...string) result {
	h.t.Helper()
	return h.client(client, append([]string{"deploy", "shop", release, "-drain=0s", "-watch=0s"}, options...)...)
}

// addUnusedRelease adds a release of the service unused, which no host has.
func (h *host) addUnusedRelease() {
	h.t.Helper()
	h.cli("kv", "put", "-protect", "deploy/unused/release", "v1").ok(h.t)
}

// addProblems adds a service that is down, and a load balancer that ignores the failover rule of web.
func (h *host) addProblems() {
	h.t.Helper()
	h.cli("service", "register", "-name=down", "-port=19000", "-check-tcp", nowhere).ok(h.t)
	h.cli("failover", "set", "web", "-to=us").ok(h.t)
	h.mustCall("x-gossip-balancer", object{"Name": "edge", "Services": []string{"web"}, "WithoutFailover": []string{"web"}})
	awaitPage(h.t, "http://"+h.http()+"/v1/gossip/attention", `"subject":"down"`, "ignores the failover rule")
}

// follow makes this agent a gateway to a new site with one agent, and returns that agent.
func (h *host) follow(site string, b *build) *host {
	h.t.Helper()
	remote := newHost(h.t, site+"-1", newKey(), object{"datacenter": site}, b)
	h.settings = merge(merge(object{}, nil, h.settings), []string{"site", site}, object{"addresses": []string{remote.rpc()}})
	h.configure()
	h.cli("reload").ok(h.t)
	h.await("service ls -datacenter="+site, remote.name)
	return remote
}

// startRollouts completes a rollout of app/done, and leaves one of app/running after its first
// wave.
func (h *host) startRollouts() {
	h.t.Helper()
	for _, line := range []string{
		"kv put -wait=50s app/done v1", "rollout start app/done v2 -service=web -no-drain -watch=0s",
		"kv put -wait=50s app/running v1", "rollout start app/running v2 -service=web -no-drain -watch=1h -detach",
	} {
		h.cli(strings.Fields(line)...).ok(h.t)
	}
	h.await("rollout status app/running", "watch")
}

// awaitApproval starts a rollout of v2, and returns when it waits after its first wave.
func (h *host) awaitApproval(key string) {
	h.t.Helper()
	h.cli("rollout", "start", key, "v2", "-service=web", "-no-drain", "-watch=0s", "-pause-after=1", "-detach").ok(h.t)
	h.await("rollout status -format=json "+key, `"needs_approval": true`)
}

// addConflict starts a host that has the store of another cluster, and this host as its seed.
func (h *host) addConflict(name string) *host {
	h.t.Helper()
	other := newHost(h.t, name, h.key, object{"cluster": "staging"}, h.build)
	other.cli("kv", "put", name, "text").ok(h.t)
	other.settings = object{"retry_join": []string{h.bind()}}
	other.start(h.build)
	other.await("cluster adopt -check")
	return other
}
