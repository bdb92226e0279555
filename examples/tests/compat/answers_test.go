package compat

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"
)

var (
	// occasional matches fields that depend on the speed of the machine. TestFields and
	// TestDeclaredNames cover them.
	occasional = regexp.MustCompile(`(?i)(doctor.*\.(remedy|code|subject)|\.(due|waits|remains)|members\[\]\.code` +
		// The driver may not have seen the last order yet. The list of rollouts has the same fields.
		`|(rollouts/|rollout )(pause|resume)\b.*\.(reason|code|watch_ends)` +
		// These return while the rollout moves, or before its driver has saved the time of the end.
		`|/(approve|skip-watch|repeat)\?.*\.body\..*|rollout (start|promote|skip-watch|abort) .*\.ended|deploy .*\.rollout\.ended)$`)
	// keyText matches the keys of objects that are values: gossip keys and versions.
	keyText = regexp.MustCompile(`^([\w+/]{22}==|v\d+\.\d+\.\d+.*)$`)
)

// addValue adds the fields of decoded JSON or MessagePack, with their types.
func (s surface) addValue(name string, value any) {
	if occasional.MatchString(name) {
		return
	}
	switch v := value.(type) {
	case nil:
		if s[name] == "" {
			s[name] = null
		}
	case object:
		s[name] = "object"
		for key, field := range v {
			s.addValue(name+"."+keyText.ReplaceAllString(key, "KEY"), field)
		}
	case []any:
		s[name] = "list"
		for _, element := range v {
			s.addValue(name+"[]", element)
		}
	case float64, int64, uint64:
		s[name] = "number"
	default:
		s[name] = fmt.Sprintf("%T", v)
	}
}

// addJSON adds the fields of a text, and reports whether it is JSON.
func (s surface) addJSON(name, text string) bool {
	var value any
	if json.Unmarshal([]byte(text), &value) != nil {
		return false
	}
	s.addValue(name, value)
	return true
}

// addRoute adds a route with its headers and fields, and reports whether it answers with 200.
// values are pairs of a placeholder in the path and its value.
func (s surface) addRoute(t *testing.T, addr, line string, values ...string) bool {
	words := append(strings.SplitN(line, " ", 3), "")
	resp, body, err := request(words[0], "http://"+addr+strings.NewReplacer(values...).Replace(words[1]), words[2])
	must(t, err)
	if resp.StatusCode != http.StatusOK {
		return false
	}
	name := words[0] + " " + words[1]
	s[name], _, _ = strings.Cut(resp.Header.Get("Content-Type"), ";")
	for header := range resp.Header {
		if strings.HasPrefix(header, "X-Consul") {
			s[name+"."+header] = present
		}
	}
	s.addJSON(name+".body", body)
	return true
}

// addMetrics adds the types and labels of the metrics for Prometheus that have samples.
func (s surface) addMetrics(t *testing.T, addr string) {
	_, page, err := request(http.MethodGet, "http://"+addr+"/metrics", "")
	must(t, err)
	before := len(s)
	for _, family := range matches(`(?m)^# TYPE (.*)`, page) {
		name, kind, _ := strings.Cut(family, " ")
		for _, sample := range matches(`(?m)^`+name+`(?:_count)?([{ ].*)`, page) {
			s[name] = kind
			for _, label := range matches(`[{,](\w+)="`, sample) {
				s[name+"."+label] = "label"
			}
		}
	}
	if len(s) == before {
		t.Fatalf("found no metrics in %q", page)
	}
}

// populated returns two agents with some of all data that a build can show.
func populated(t *testing.T, b *build, settings object) []*host {
	hosts := newCluster(t, settings, b, b)
	h := hosts[0]
	h.register("api")
	hosts[1].register("api")
	h.await("resolve -short api.service.gossip", h.ip, hosts[1].ip)
	h.cli("kv", "put", "-wait=50s", "app/a", "text").ok(t)
	remote := hosts[1].follow("us", b)
	h.await("service ls -datacenter=us", remote.name)
	h.cli("failover", "set", "web", "-to=us", "-min-healthy=1").ok(t)
	h.cli("service", "register", "-external=rds-1", "-name=sql", "-address="+newIP(), "-port=19007").ok(t)
	h.startRollouts()
	h.cli("kv", "put", "-protect", "-wait=50s", "release/web", "v1").ok(t)
	h.await("rtt n1 n2")
	return hosts
}

// statusWithProblems is the line of testdata/commands that shows deploys and the results of addProblems.
const statusWithProblems = "status: -timeout 50s"

// prepare brings a populated cluster into the state that a command or a route requires.
func (h *host) prepare(line string, peer *host) {
	h.t.Helper()
	switch {
	case strings.Contains(line, "force-leave"):
		peer.stop()
		h.await("members -status=failed", peer.name)
	case strings.Contains(line, "promote"), strings.Contains(line, "approve"):
		h.awaitApproval("release/web")
	case strings.HasPrefix(line, "cluster merge"):
		h.addConflict("n3")
	case strings.Contains(line, "skip-watch"):
		h.cli("rollout", "start", "app/watched", "v1", "-service=web", "-node=n1", "-force", "-no-drain", "-watch=1h", "-detach").ok(h.t)
		h.await("rollout status -format=json app/watched", "watch_ends")
	case line == "deploy: -dry-run shop v1":
		addShop(h, peer)
	case line == statusWithProblems, strings.HasSuffix(line, "/attention"):
		h.addProblems()
	case strings.Contains(line, "/deploys?"):
		addShop(h, peer)
		h.deploy(h.build, "v1").ok(h.t)
	case strings.Contains(line, "-retire"):
		h.addUnusedRelease()
	}
}

// acceptTokens are the settings with which an agent accepts the tokens of the cluster.
var acceptTokens = object{"cluster_tokens": true}

// scriptEnv prepares the directory of a host for scripts, and returns their environment.
func (h *host) scriptEnv() []string {
	// 'dns check' must not ask the resolvers of this machine. Its only resolver is this getent.
	write(h.t, h.dir, "resolv.conf", "")
	must(h.t, os.Symlink(own("testdata", "getent"), h.dir+"/getent"))
	return []string{"PATH=" + h.dir + ":" + h.build.bin + ":" + systemPath(), "GOSSIP_RPC_ADDR=" + h.rpc(), "GOSSIP_DNS_ADDR=" + h.dns()}
}

func TestJSON(t *testing.T) {
	guard(t, "json", func(t *testing.T, b *build) surface {
		hosts := populated(t, b, acceptTokens)
		h := hosts[0]
		values := strings.NewReplacer(": ", " -format=json ", "$KEY", newKey(), "$FIRSTKEY", h.key, "$PEER", hosts[1].bind(), "$NOWHERE", nowhere,
			"$DNSKEY", h.cli("dns", "keygen").ok(t))
		env, s := h.scriptEnv(), surface{}
		for _, line := range contentLines(read(t, own("testdata", "commands"))) {
			h.prepare(line, hosts[1])
			r := run(t, h.dir, env, b.path(gossip), strings.Fields(values.Replace(line+" "))...)
			if !s.addJSON("("+strings.Replace(line, ":", "", 1)+")", r.stdout) && b == previous {
				t.Errorf("want JSON from %v", r)
			}
		}
		return s
	})
}

func TestHTTP(t *testing.T) {
	guard(t, "http", func(t *testing.T, b *build) surface {
		hosts, s := populated(t, b, nil), surface{}
		h := hosts[0]
		awaitPage(t, "http://"+h.http()+"/readyz")
		routes, done := read(t, own("testdata", "routes")), ""
		for _, line := range contentLines(routes) {
			h.prepare(line, hosts[1])
			if strings.Contains(line, "$DONE") {
				done = decode[struct{ ID string }](t, h.cli("rollout", "status", "-format=json", "app/done").ok(t)).ID
			}
			if !s.addRoute(t, h.http(), line, "$PEER", hosts[1].bind(), "$DONE", done) && b == previous {
				t.Errorf("%s fails", line)
			}
		}
		if b != tree {
			for _, route := range matches(`"((?:GET|PUT|POST|DELETE) [a-z][a-z/-]*)":`, b.code(t, "agent")) {
				if !strings.Contains(routes, strings.Replace(route, " ", " /v1/", 1)) {
					t.Errorf("testdata/routes lacks %s", route)
				}
			}
			for _, route := range matches(`"([a-z][a-z/-]*)":\{http\.Method`, b.code(t, "agent")) {
				if !strings.Contains(routes, " /v1/gossip/"+route) {
					t.Errorf("testdata/routes lacks /v1/gossip/%s", route)
				}
			}
		}
		return s
	})
}

func TestMetrics(t *testing.T) {
	// Other metrics for statsd depend on timing or faults. TestDeclaredNames covers most of them.
	certain := regexp.MustCompile(`\.(agent\.|gossip\.dns\.|serf\.(member\.join|events|queries))`)
	guard(t, "metrics", func(t *testing.T, b *build) surface {
		statsd, err := net.ListenPacket("udp", "127.0.0.1:0")
		must(t, err)
		defer statsd.Close()
		packets := make(chan string, 1<<16)
		go func() {
			buffer := make([]byte, 1<<16)
			for n, _, err := statsd.ReadFrom(buffer); err == nil; n, _, err = statsd.ReadFrom(buffer) {
				packets <- string(buffer[:n])
			}
		}()
		settings := object{
			"statsd_addr": statsd.LocalAddr().String(),
			"site":        object{"ap": object{"addresses": []string{nowhere}}},
		}
		h := populated(t, b, settings)[0]
		// A reply code has a metric only after its first use. The site ap is down.
		h.cli("resolve", "missing.node.gossip")
		h.cli("resolve", "web.service.ap.gossip")
		h.cli("event", "-wait=50s", "deploy", "v1").ok(t)
		h.cli("query", "-timeout=1s", "release").ok(t)
		machine, err := os.Hostname()
		must(t, err)
		s := surface{}
		// Each of the two agents reports DNS periodically. A third report proves one complete round.
		backlog, deadline := len(packets), time.After(patience)
		for reports := 0; reports < 3; backlog-- {
			select {
			case <-deadline:
				t.Fatalf("statsd does not get gossip.dns.age, only %v", s)
			case packet := <-packets:
				for _, line := range contentLines(packet) {
					name, _, _ := strings.Cut(strings.Replace(line, "."+machine+".", ".HOST.", 1), ":")
					if certain.MatchString(name) && !strings.Contains(name, "rcode") {
						s[name] = line[strings.LastIndex(line, "|")+1:]
					}
					if backlog <= 0 && strings.HasSuffix(name, "gossip.dns.age") {
						reports++
					}
				}
			}
		}
		s.addMetrics(t, h.http())

		// Some metrics exist only with other DNS servers.
		copying := newCluster(t, copyingZone(t), b)[0]
		awaitPage(t, "http://"+copying.http()+"/metrics", "gossip_dns_update_names")
		s.addMetrics(t, copying.http())
		return s
	})
}
