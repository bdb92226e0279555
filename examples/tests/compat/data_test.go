package compat

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
)

// bothWays runs a test as an upgrade from each release, and as a rollback to it.
func bothWays(t *testing.T, test func(t *testing.T, writer, reader *build)) {
	bothWaysWith(t, "agent", test)
}

// bothWaysWith is bothWays for the releases that have a command.
func bothWaysWith(t *testing.T, command string, test func(t *testing.T, writer, reader *build)) {
	bothWaysSince(t, releasesWith(t, command)[0].name, test)
}

// bothWaysSince is bothWays for a release and all later ones.
func bothWaysSince(t *testing.T, number string, test func(t *testing.T, writer, reader *build)) {
	t.Parallel()
	for _, release := range releasesSince(number) {
		parallel(t, "from "+release.name, func(t *testing.T) { test(t, release, tree) })
		parallel(t, "back to "+release.name, func(t *testing.T) { test(t, tree, release) })
	}
}

func releasesWith(t *testing.T, command string) []*build {
	if !previous().has(t, command) {
		t.Fatalf("did not find the command %s in the latest release", command)
	}
	return slices.DeleteFunc(slices.Clone(releases), func(b *build) bool { return !b.has(t, command) })
}

func same(t *testing.T, what, before, after string) {
	t.Helper()
	// Agents print an empty value in either way, depending on whether they have restarted.
	empty := strings.NewReplacer(`"value": null`, `"value": ""`)
	if before == "" || empty.Replace(before) != empty.Replace(after) {
		t.Errorf("%s was\n%.2000s\nand is now\n%.2000s", what, before, after)
	}
}

func TestPeersTagsAndKeys(t *testing.T) {
	bothWays(t, func(t *testing.T, writer, reader *build) {
		hosts, key := newCluster(t, peerMemory(t, writer, reader), writer, writer), newKey()
		hosts[0].cli("tags", "-set", "note=a ü").ok(t)
		hosts[0].cli("keys", "-install", key).ok(t)
		hosts[1].stop()
		for _, h := range hosts {
			h.start(reader)
		}
		awaitMembers(t, hosts)
		hosts[1].cli("members", "-format=json").ok(t, "a ü")
		hosts[1].cli("keys", "-use", key).ok(t)
	})
}

// The agent is alone, so that no peer can replace what it loses.
func TestEntries(t *testing.T) {
	bothWaysWith(t, "kv", func(t *testing.T, writer, reader *build) {
		h := newCluster(t, nil, writer)[0]
		values := map[string]string{"app/empty": "", "app/ü": "\x00\xff\n", "app/large": strings.Repeat("x", 100_000), "deleted": "x"}
		for key, value := range values {
			h.cli("kv", "put", "-wait=50s", key, "@"+write(t, h.dir, "value", value)).ok(t)
		}
		h.cli("kv", "import", write(t, h.dir, "import", `[{"key": "flagged", "flags": 42, "value": "eA=="}]`)).ok(t)
		h.cli("kv", "rm", "deleted").ok(t)
		h.cli("kv", "freeze", "-reason=migration").ok(t)
		// One client reads before and after, so that only the data can differ.
		view := func() string {
			return h.client(releaseOf(writer, reader), "kv", "ls", "-format=json", "app/").ok(t, "app/large")
		}
		export, list, handled := h.cli("kv", "export").ok(t, "flagged"), view(), read(t, h.dir, "handled")

		h.start(reader)
		h.await("kv get flagged")
		same(t, "the export", export, h.client(writer, "kv", "export").ok(t))
		same(t, "the list with versions", list, view())
		if r := h.cli("kv", "put", "a", "b"); r.code == 0 || !strings.Contains(r.stderr, "migration") {
			t.Errorf("the store was frozen, but: %v", r)
		}
		h.cli("info").ok(t, "tombstones = 1")
		h.cli("kv", "thaw").ok(t)
		h.cli("kv", "put", "-wait=50s", "app/new", "x").ok(t)
		same(t, "the runs of the entry handler", handled+"app/new\n", read(t, h.dir, "handled"))

		empty := newCluster(t, nil, reader)[0]
		empty.cli("kv", "import", write(t, empty.dir, "export", export)).ok(t)
		same(t, "the imported export", export, empty.client(writer, "kv", "export").ok(t))
	})
}

func releaseOf(a, b *build) *build {
	if a == tree {
		return b
	}
	return a
}

func TestRegisteredServices(t *testing.T) {
	bothWaysWith(t, "service", func(t *testing.T, writer, reader *build) {
		var broken atomic.Bool
		web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if broken.Load() {
				w.WriteHeader(http.StatusInternalServerError)
			}
		}))
		defer web.Close()
		h := newCluster(t, nil, writer)[0]
		for _, name := range []string{"api", "drained", "stopped"} {
			h.register(name)
		}
		h.cli("service", "drain", "drained", "on").ok(t)
		h.cli("service", "maintenance", "-reason=repair", "stopped", "on").ok(t)
		h.cli("service", "register", "-name=checked", "-port=19005", "-interval=1s", "-check-http", web.URL).ok(t)
		h.await("resolve -short checked.service.gossip", h.ip)
		view := func() string {
			client := releaseOf(writer, reader)
			list := h.client(client, "service", "ls", "-format=json").ok(t, "repair") +
				h.client(client, "service", "show", "-format=json", "checked").ok(t, web.URL)
			return strings.Join(slices.DeleteFunc(contentLines(list), func(line string) bool {
				return strings.HasPrefix(line, `"since"`) || strings.HasPrefix(line, `"output"`)
			}), " ")
		}
		before := view()
		h.start(reader)
		h.await("service show checked", "200 OK")
		same(t, "the list of services", before, view())
		broken.Store(true)
		h.await("service ls -format=json", "critical")
	})
}

// The checks have a TTL and nothing reports to them again, so only the files have their results.
func TestCheckResultsAndTagChanges(t *testing.T) {
	bothWaysWith(t, "reload", func(t *testing.T, writer, reader *build) {
		h := newCluster(t, object{
			"tags_file": nil, "tags": object{"svc:web": "19005", "deleted": "x", "changed": "old"},
			"service": object{"name": "configured", "port": 19005, "check": object{"ttl": "1h"}},
		}, writer)[0]
		h.register("api")
		h.cli("tags", "-delete=deleted", "-set=changed=new", "-set=added=a ü").ok(t)
		tags := func() string {
			return fmt.Sprint(decode[struct{ Members []struct{ Tags object } }](t, h.cli("members", "-format=json").ok(t, "a ü", "new")))
		}
		before := tags()
		// A stop saves the results in checks.json. After a kill, the last ones are in checks.log.
		for _, c := range []struct {
			status string
			end    func(*host)
		}{{"warning", func(h *host) { h.stop() }}, {"passing", (*host).kill}} {
			h.start(writer)
			for _, name := range []string{"api", "configured"} {
				h.cli("service", "check", "-output=reported as "+c.status, "service:"+name, c.status).ok(t)
			}
			c.end(h)
			h.start(reader)
			for _, name := range []string{"api", "configured"} {
				h.cli("service", "show", "-format=json", name).ok(t, `"status": "`+c.status+`"`, "reported as "+c.status)
			}
			same(t, "the tags", before, tags())
		}
	})
}

// The other site is down, and the agent is alone, so that nothing can replace what it loses.
func TestSitesAndExternalServices(t *testing.T) {
	bothWaysWith(t, "sites", func(t *testing.T, writer, reader *build) {
		hosts := newCluster(t, nil, writer, writer)
		gateway, h := hosts[0], hosts[1]
		remote := gateway.follow("us", writer)
		for _, line := range []string{
			"failover set web -to=us,ap -min-healthy=2 -return-after=1m",
			"service register -external=rds-1 -name=sql -address=127.0.0.2 -port=19007 -tag=primary",
			"service register -external=rds-2 -name=sql -address=127.0.0.3 -port=19007",
			"service deregister -external=rds-2 sql",
		} {
			h.cli(strings.Fields(line)...).ok(t)
		}
		h.await("resolve -short web.service.us", remote.ip)
		view := func() string {
			client := releaseOf(writer, reader)
			rules := decode[object](t, h.client(client, "failover", "list", "-format=json").ok(t, "ap"))["rules"]
			return encode(t, rules) + h.client(client, "service", "ls", "-all", "sql").ok(t, "rds-1", "primary") +
				h.client(client, "service", "ls", "-datacenter=us").ok(t, remote.name)
		}
		before := view()
		gateway.cli("leave").ok(t)
		h.await("members -status=left", gateway.name)
		remote.stop()
		h.start(reader)
		h.await("resolve -short web.service.us", remote.ip)
		same(t, "the rules and services", before, view())
	})
}

func TestRollouts(t *testing.T) {
	bothWaysWith(t, "rollout", func(t *testing.T, writer, reader *build) {
		hosts := newCluster(t, nil, writer, writer)
		h := hosts[0]
		h.startRollouts()
		h.cli("rollout", "pause", "app/running").ok(t)
		view := func() string {
			return h.client(releaseOf(writer, reader), "rollout", "status", "-format=json", "app/done").ok(t, "promoted")
		}
		before := view()
		hosts[1].await("rollout status app/running", "paused")
		hosts[1].stop()
		for _, h := range hosts {
			h.start(reader)
		}
		awaitMembers(t, hosts)
		same(t, "the ended rollout", before, view())
		h.await("rollout status app/running", "paused")
		h.cli("rollout", "abort", "app/running").ok(t)
		for _, h := range hosts {
			h.await("kv get app/running", "v1")
			h.cli("kv", "get", "app/done").ok(t, "v2")
		}

		// The driver and the member of a rollout need not have the same build.
		hosts[1].start(writer)
		awaitMembers(t, hosts)
		h.cli("rollout", "start", "app/done", "v3", "-service=web", "-drain=0s", "-watch=0s").ok(t)
		hosts[1].await("kv get app/done", "v3")
		// A member that the driver cannot ask is skipped, and gets the value too.
		status := decode[struct{ Members []struct{ Phase string } }](t, h.cli("rollout", "status", "-format=json", "app/done").ok(t))
		same(t, "the phases of the members", "[{updated} {updated}]", fmt.Sprint(status.Members))
	})
}

// A rollout that waits for its approval still does so, and can be undone.
func TestApprovalAndUndo(t *testing.T) {
	bothWaysWith(t, "invite", func(t *testing.T, writer, reader *build) {
		hosts := newCluster(t, nil, writer, writer)
		h := hosts[0]
		change := func(b *build) {
			hosts[1].stop()
			for _, h := range hosts {
				h.start(b)
			}
			awaitMembers(t, hosts)
		}
		h.cli("kv", "put", "-protect", "-wait=50s", "app/a", "v1").ok(t)
		h.awaitApproval("app/a")
		hosts[1].await("rollout status -format=json app/a", `"needs_approval": true`)
		change(reader)
		h.await("rollout status -format=json app/a", `"needs_approval": true`)
		h.cli("rollout", "promote", "app/a").ok(t)
		hosts[1].await("kv get app/a", "v2")
		change(writer)
		h.cli("rollout", "undo", "-detach", "app/a").ok(t)
		if undo := h.cli("rollout", "status", "-format=json", "app/a").ok(t); strings.Contains(undo, `"pause_after"`) { // up to 0.4.0
			h.await("rollout status -format=json app/a", `"needs_approval": true`)
			h.cli("rollout", "promote", "app/a").ok(t)
		}
		hosts[1].await("kv get app/a", "v1")
	})
}

// A deploy that waits for its approval is finished by the other build, and undone in a mixed cluster.
func TestDeploys(t *testing.T) {
	bothWaysWith(t, "deploy", func(t *testing.T, writer, reader *build) {
		hosts := newCluster(t, nil, writer, writer)
		h, peer := hosts[0], hosts[1]
		addShop(hosts...)
		h.deploy(reader, "v1").ok(t)
		if r := h.deploy(writer, "bad"); r.code != 1 {
			t.Fatalf("want a rollback from %v", r)
		}
		if r := h.deploy(writer, "v2", "-pause-after=1"); r.code != 2 {
			t.Fatalf("want a pause from %v", r)
		}
		view := func() string {
			text := h.client(releaseOf(writer, reader), "deploy", "-format=json", "shop").ok(t, `"requested": "v2"`, "no such release")
			return encode(t, decode[struct {
				Release   string
				Protected bool
				Deploys   []struct {
					ID, Release, State, Reason, Started string
					Options                             object
				}
			}](t, text)) + read(t, h.dir, "installs")
		}
		peer.await("deploy -format=json shop", `"needs_approval": true`)
		before := view()
		peer.stop()
		for _, h := range hosts {
			h.start(reader)
		}
		awaitMembers(t, hosts)
		h.await("deploy -format=json shop", `"needs_approval": true`)
		same(t, "the deploys and installs", before, view())
		h.cli("rollout", "resume", shopKey).ok(t)
		h.deploy(writer, "v2").ok(t, "shop runs v2 on 2 hosts")

		peer.start(writer)
		awaitMembers(t, hosts)
		h.await("resolve -short shop.service", h.ip, peer.ip)
		h.cli("deploy", "-undo", "shop").ok(t, "shop runs v1 on 2 hosts")
		same(t, "the installs of n2", "v1\nv2\nv1\n", read(t, peer.dir, "installs"))

		// After an upgrade of the package, the new program can meet the old agent at a shutdown.
		peer.client(reader, "service", "pre-stop").ok(t)
		h.await("service ls -all shop", "drain")
	})
}

// The entry of a load balancer says whether it reports problems, and which failover rules it ignores.
func TestBalancerEntries(t *testing.T) {
	bothWaysWith(t, "deploy", func(t *testing.T, writer, reader *build) {
		lb := newBalancer(t, writer, 1)
		lb.start(reader)
		lb.hosts[0].cli("failover", "set", "web", "-to=us").ok(t)
		h := lb.hosts[0].add("n2", reader)
		awaitPage(t, "http://"+h.http()+"/v1/gossip/balancers?service=web", `"reports":true`, "ignores the failover rule")
	})
}

// The ID of the cluster is in the entries _cluster/ID. The agent is alone, so only its file has
// them.
func TestClusterID(t *testing.T) {
	bothWaysWith(t, "sites", func(t *testing.T, writer, reader *build) {
		hosts := newCluster(t, nil, writer, writer)
		h := hosts[0]
		h.cli("kv", "put", "-wait=50s", "app/a", "text").ok(t)
		h.await("kv ls _cluster/", "_cluster/")
		hosts[1].cli("leave").ok(t)
		h.await("members -status=left", "n2")
		ids := func() string {
			return fmt.Sprint(matches(`(?m)^(_cluster/\S+)`, h.cli("kv", "ls", "_cluster/").ok(t, "_cluster/")))
		}
		before := ids()
		h.start(reader)
		h.await("kv get app/a", "text")
		h.cli("kv", "put", "app/b", "text").ok(t)
		same(t, "the ID of the cluster", before, ids())
	})
}

// A release that does not know scopes and expiry rejects such tokens, and loses none of them.
func TestLimitedTokens(t *testing.T) {
	t.Parallel()
	for _, release := range releases {
		if !release.has(t, "token") {
			continue
		}
		knows := map[*build]bool{tree: true, release: strings.Contains(release.help(t)["gossip token new"], "-key-prefix")}
		dir := tempDir(t)
		create := func(b *build, args ...string) string {
			return b.run(t, dir, gossip, append([]string{"token", "new", "-tokens-file=tokens", "-level=write"}, args...)...).ok(t)
		}
		scoped, expiring := create(tree, "-key-prefix=a b/", "scoped"), create(tree, "-expires=24h", "expiring")
		oneKey, plain := create(tree, "-key=othe", "one-key"), create(release, "plain")
		for _, b := range []*build{release, tree} {
			h := newCluster(t, object{"tokens_file": dir + "/tokens", "default_level": "read"}, b)[0]
			for token, want := range map[string]bool{scoped: false, oneKey: false, expiring: knows[b], plain: true} {
				if r := h.cli("kv", "put", "other", "v", "-rpc-auth", token); (r.code == 0) != want {
					t.Errorf("%s: want success %t, got %v", b.name, want, r)
				}
			}
			if r := h.cli("kv", "put", "a b/c", "v", "-rpc-auth", scoped); (r.code == 0) != knows[b] {
				t.Errorf("%s, inside the scope: %v", b.name, r)
			}
		}
	}
}

func TestTokens(t *testing.T) {
	bothWaysWith(t, "token", func(t *testing.T, writer, reader *build) {
		dir := tempDir(t)
		levels, tokens := []string{"read", "write", "operate"}, []string{}
		for _, level := range levels {
			tokens = append(tokens, writer.run(t, dir, gossip, "token", "new", "-tokens-file=tokens", "-level", level, "to-"+level).ok(t))
		}
		reader.run(t, dir, gossip, "token", "new", "-tokens-file=tokens", "later").ok(t)
		writer.run(t, dir, gossip, "token", "ls", "-tokens-file=tokens").ok(t, "to-read", "to-write", "to-operate", "later")
		h := newCluster(t, object{"tokens_file": dir + "/tokens", "default_level": "read"}, reader)[0]
		for has, token := range tokens {
			for needs, line := range []string{"members", "kv put a b", "event a"} {
				if r := h.cli(append(strings.Fields(line), "-rpc-auth", token)...); (r.code == 0) != (has >= needs) {
					t.Errorf("with the level %s: %v", levels[has], r)
				}
			}
		}
	})
}

func TestDNSKeysAndMemberLists(t *testing.T) {
	bothWays(t, func(t *testing.T, writer, reader *build) {
		for _, algorithm := range []string{"ecdsap256sha256", "ed25519"} {
			dir := tempDir(t)
			key := writer.run(t, dir, gossip, "dns", "keygen", "-dir", dir, "-algorithm", algorithm).ok(t)
			same(t, "the DS record", writer.run(t, dir, gossip, "dns", "ds", key).ok(t), reader.run(t, dir, gossip, "dns", "ds", key).ok(t))
			h := newCluster(t, object{"dns_dnssec_key": []string{key}}, reader)[0]
			record := strings.Fields(read(t, key+".key"))
			h.await("resolve gossip. DNSKEY", record[len(record)-1])

			members := write(t, dir, "members.json", h.client(writer, "members", "-format=json").ok(t))
			reader.run(t, dir, gossip, "dns", "export", "-members-file", members).ok(t, h.ip, "19005")
		}
	})
}

// ring returns all that decides where twemproxy puts a key, without the addresses of this run.
func ring(t *testing.T, config string) string {
	servers := matches(`(?m)^ *- "?[\d.]+:\d+:([^"\n]*)`, config)
	if len(servers) == 0 {
		t.Fatalf("found no servers in %s", config)
	}
	return fmt.Sprintf("%q %q", matches(`(?m)^ *((?:hash|hash_tag|distribution):.*)`, config), servers)
}

func TestRing(t *testing.T) {
	guard(t, "ring", func(t *testing.T, b *build) surface {
		lb, s := &balancer{t: t, dir: tempDir(t)}, surface{}
		lb.configure(newIP(), nowhere)
		for _, weights := range []string{"1 1 1", "2 4 6", "1 100 256", "200 400 600", "1 257 65535"} {
			var members []object
			for i, weight := range strings.Fields(weights) {
				members = append(members, object{
					"name": []string{"n9", "n10", "DB_1.east"}[i], "addr": newIP() + ":19001", "port": 19001, "status": "alive",
					"tags": object{"svc:store": "19006,w=" + weight},
				})
			}
			write(t, lb.dir, "members", encode(t, object{"members": members}))
			s["weights "+weights] = ring(t, lb.cli(b, "render -from members twemproxy/kv").ok(t))
		}
		return s
	})
}

func TestLbsyncState(t *testing.T) {
	bothWays(t, func(t *testing.T, writer, reader *build) {
		// The releases reduce weights above 256 in different ways. An upgrade must keep either ring,
		// but an earlier release cannot know the rule of a later one.
		weights := []int{200, 400, 600}
		if !reader.since("0.2.0") {
			weights = []int{20, 40, 60}
		}
		lb := newBalancer(t, writer, weights...)
		stop := lb.start(writer)
		// Only the state knows a failed member's slot and place on the ring, and the orders.
		lb.hosts[1].stop()
		awaitPage(t, "http://"+lb.http+"/status", `"suspect"`)
		lb.cli(writer, "drain -ahead web n9").ok(t)
		lb.cli(writer, "hold web").ok(t)
		view := func(b *build) string {
			status := decode[struct {
				Services []struct {
					Name    string
					Servers []struct{ Name, Address, State string }
				}
				Overrides any
			}](t, lb.cli(b, "status -format=json").ok(t, "n2", "n9"))
			return fmt.Sprintln(status, ring(t, read(t, lb.dir, "pools.yml")), strings.Fields(read(t, lb.dir, "restarts")),
				matches(`server (slot\d+ \S+:19005)`, read(t, lb.dir, "backend.cfg")))
		}
		before := view(writer)
		stop()
		// A daemon can be ready while changes still wait. 'once' completes them; 3 means held removals.
		if r := lb.cli(reader, "once"); r.code != 0 && r.code != 3 {
			t.Fatal(r)
		}
		lb.start(reader)
		same(t, "the state", before, view(reader))
	})
}

// The entry of an instance says that the shutdown of its host drains it, so that a cache keeps its keys.
func TestDrainOfAShutdown(t *testing.T) {
	bothWaysSince(t, "0.9.0", func(t *testing.T, writer, reader *build) {
		hosts := newCluster(t, nil, writer, reader)
		for _, h := range hosts {
			h.register("cache")
		}
		hosts[0].await("resolve -short cache.service", hosts[0].ip, hosts[1].ip)

		hosts[0].cli("service", "pre-stop").ok(t)
		hosts[1].await("service ls -all -format=json cache", `"shutting_down": true`)
	})
}
