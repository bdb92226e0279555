package compat

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

func TestStoredPeersTagsAndKeys(t *testing.T) {
	storedSince(t, "0.1.0", func(t *testing.T, writer, reader *build) {
		hosts, key := newCluster(t, peerMemory(writer), writer, writer), newKey()
		hosts[0].cli("tags", "-set", "note=a ü").ok(t)
		hosts[0].cli("keys", "-install", key).ok(t)
		changeAll(reader, hosts...)
		hosts[1].cli("members", "-format=json").ok(t, "a ü")
		hosts[1].cli("keys", "-use", key).ok(t)
	})
}

// The agent is alone, so that no peer can replace what it loses.
func TestStoredEntries(t *testing.T) {
	storedSince(t, "0.2.0", func(t *testing.T, writer, reader *build) {
		h := newCluster(t, nil, writer)[0]
		values := map[string]string{"app/empty": "", "app/ü": "\x00\xff\n", "app/large": strings.Repeat("x", 100_000), "deleted": "x"}
		for key, value := range values {
			h.cli("kv", "put", "-wait=50s", key, "@"+write(t, h.dir, "value", value)).ok(t)
		}
		h.cli("kv", "import", write(t, h.dir, "import", `[{"key": "flagged", "flags": 42, "value": "eA=="}]`)).ok(t)
		h.cli("kv", "rm", "deleted").ok(t)
		h.cli("kv", "freeze", "-reason=migration").ok(t)
		export, handled := h.cli("kv", "export").ok(t, "flagged"), read(t, h.dir, "handled")
		entries, list := h.view("kv export"), h.view("kv ls -format=json app/", "app/large")

		h.start(reader)
		h.await("kv get flagged")
		keeps(t, "the entries", entries, h.view("kv export"))
		keeps(t, "the list with versions", list, h.view("kv ls -format=json app/"))
		if r := h.cli("kv", "put", "a", "b"); r.code == 0 || !strings.Contains(r.stderr, "migration") {
			t.Errorf("the store was frozen, but: %v", r)
		}
		h.cli("info").ok(t, "tombstones = 1")
		h.cli("kv", "thaw").ok(t)
		h.cli("kv", "put", "-wait=50s", "app/new", "x").ok(t)
		same(t, "the runs of the entry handler", handled+"app/new\n", read(t, h.dir, "handled"))

		empty := newCluster(t, nil, reader)[0]
		empty.cli("kv", "import", write(t, empty.dir, "export", export)).ok(t)
		keeps(t, "the imported export", entries, empty.view("kv export"))
	})
}

func TestStoredRegisteredServices(t *testing.T) {
	storedSince(t, "0.2.0", func(t *testing.T, writer, reader *build) {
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
		view := func() any {
			return []any{h.view("service ls -format=json", "repair"), h.view("service show -format=json checked", web.URL)}
		}
		before := view()
		h.start(reader)
		h.await("service show checked", "200 OK")
		keeps(t, "the list of services", before, view(), "since", "output")
		broken.Store(true)
		h.await("service ls -format=json", "critical")
	})
}

// The checks have a TTL and nothing reports to them again, so only the files have their results.
// A stop saves the results in checks.json. After a kill, the last ones are in checks.log.
func TestStoredCheckResultsAndTagChanges(t *testing.T) {
	storedSince(t, "0.3.0", func(t *testing.T, writer, reader *build) {
		parallel(t, "stop", func(t *testing.T) { tryCheckResults(t, writer, reader, func(h *host) { h.stop() }) })
		parallel(t, "kill", func(t *testing.T) { tryCheckResults(t, writer, reader, (*host).kill) })
	})
}

func tryCheckResults(t *testing.T, writer, reader *build, end func(*host)) {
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

	h.start(writer)
	for _, name := range []string{"api", "configured"} {
		h.cli("service", "check", "-output=reported", "service:"+name, "warning").ok(t)
	}
	end(h)

	h.start(reader)
	for _, name := range []string{"api", "configured"} {
		h.cli("service", "show", "-format=json", name).ok(t, `"status": "warning"`, "reported")
	}
	same(t, "the tags", before, tags())
}

// The other site is down, and the agent is alone, so that nothing can replace what it loses.
func TestStoredSitesAndExternalServices(t *testing.T) {
	storedSince(t, "0.3.0", func(t *testing.T, writer, reader *build) {
		hosts := newCluster(t, nil, writer, writer)
		gateway, h := hosts[0], hosts[1]
		remote := gateway.follow("us", writer)
		remove := "rm"
		if !writer.since("0.4.0") {
			remove = "deregister"
		}
		for _, line := range []string{
			"failover set web -to=us,ap -min-healthy=2 -return-after=1m",
			"service register -external=rds-1 -name=sql -address=127.0.0.2 -port=19007 -tag=primary",
			"service register -external=rds-2 -name=sql -address=127.0.0.3 -port=19007",
			"service " + remove + " -external=rds-2 sql",
		} {
			h.cli(strings.Fields(line)...).ok(t)
		}
		h.await("resolve -short web.service.us", remote.ip)
		view := func() any {
			return []any{
				h.view("failover list -format=json", "ap").(object)["rules"],
				h.view("service ls -format=json -all sql", "rds-1", "primary"),
				h.view("service ls -format=json -datacenter=us", remote.name),
			}
		}
		before := view()
		gateway.cli("leave").ok(t)
		h.await("members -status=left", gateway.name)
		gateway.stop()
		remote.stop()
		h.start(reader)
		h.await("resolve -short web.service.us", remote.ip)
		keeps(t, "the rules and services", before, view())
	})
}

func TestStoredRollouts(t *testing.T) {
	storedSince(t, "0.3.0", func(t *testing.T, writer, reader *build) {
		hosts := newCluster(t, nil, writer, writer)
		h := hosts[0]
		h.startRollouts()
		h.cli("rollout", "pause", "app/running").ok(t)
		view := func() any { return h.view("rollout status -format=json app/done", "promoted") }
		before := view()
		hosts[1].await("rollout status app/running", "paused")
		changeAll(reader, hosts...)
		keeps(t, "the ended rollout", before, view())
		h.await("rollout status app/running", "paused")
		h.cli("rollout", "abort", "app/running").ok(t)
		for _, h := range hosts {
			h.await("kv get app/running", "v1")
			h.cli("kv", "get", "app/done").ok(t, "v2")
		}
	})
}

// A rollout that waits for its approval still does so, and one that has ended can be undone.
func TestStoredApprovalAndUndo(t *testing.T) {
	storedSince(t, "0.4.0", func(t *testing.T, writer, reader *build) {
		hosts := newCluster(t, nil, writer, writer)
		h := hosts[0]
		for _, key := range []string{"app/ended", "app/waiting"} {
			h.cli("kv", "put", "-protect", "-wait=50s", key, "v1").ok(t)
		}
		h.awaitApproval("app/ended")
		h.cli("rollout", "promote", "app/ended").ok(t)
		hosts[1].await("rollout status -format=json app/ended", `"state": "promoted"`)
		h.awaitApproval("app/waiting")
		hosts[1].await("rollout status -format=json app/waiting", `"needs_approval": true`)

		changeAll(reader, hosts...)
		h.await("rollout status -format=json app/waiting", `"needs_approval": true`)
		h.cli("rollout", "promote", "app/waiting").ok(t)
		hosts[1].await("kv get app/waiting", "v2")
		h.cli("rollout", "undo", "-detach", "app/ended").ok(t)
		hosts[1].await("kv get app/ended", "v1")
	})
}

// A deploy that waits for its approval is finished and undone by the other build.
func TestStoredDeploys(t *testing.T) {
	storedSince(t, "0.5.0", func(t *testing.T, writer, reader *build) {
		hosts := newCluster(t, nil, writer, writer)
		h, peer := hosts[0], hosts[1]
		addShop(hosts...)
		h.deploy(writer, "v1").ok(t)
		if r := h.deploy(writer, "bad"); r.code != 1 {
			t.Fatalf("want a rollback from %v", r)
		}
		if r := h.deploy(writer, "v2", "-pause-after=1"); r.code != 2 {
			t.Fatalf("want a pause from %v", r)
		}
		view := func() string {
			text := encode(t, h.view("deploy -format=json shop", `"requested": "v2"`, "no such release"))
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
		changeAll(reader, hosts...)
		h.await("deploy -format=json shop", `"needs_approval": true`)
		same(t, "the deploys and installs", before, view())
		h.cli("rollout", "resume", shopKey).ok(t)
		h.deploy(reader, "v2").ok(t, "shop runs v2 on 2 hosts")

		h.await("resolve -short shop.service", h.ip, peer.ip)
		h.cli("deploy", "-undo", "shop").ok(t, "shop runs v1 on 2 hosts")
		same(t, "the installs of n2", "v1\nv2\nv1\n", read(t, peer.dir, "installs"))
	})
}

// The ID of the cluster is in the entries _cluster/ID. The agent is alone, so only its file has
// them.
func TestStoredClusterID(t *testing.T) {
	storedSince(t, "0.3.0", func(t *testing.T, writer, reader *build) {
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

func TestStoredLimitedTokens(t *testing.T) {
	storedSince(t, "0.4.0", func(t *testing.T, writer, reader *build) {
		dir := tempDir(t)
		create := func(args ...string) string {
			return writer.run(t, dir, gossip, append([]string{"token", "new", "-tokens-file=tokens", "-level=write"}, args...)...).ok(t)
		}
		scoped, oneKey := create("-key-prefix=a b/", "scoped"), create("-key=othe", "one-key")
		expiring := create("-expires=24h", "expiring")

		h := newCluster(t, object{"tokens_file": dir + "/tokens", "default_level": "read"}, reader)[0]
		for token, want := range map[string]bool{scoped: false, oneKey: false, expiring: true} {
			if r := h.cli("kv", "put", "other", "v", "-rpc-auth", token); (r.code == 0) != want {
				t.Errorf("want success %t, got %v", want, r)
			}
		}
		h.cli("kv", "put", "a b/c", "v", "-rpc-auth", scoped).ok(t)
		h.cli("kv", "put", "othe", "v", "-rpc-auth", oneKey).ok(t)
	})
}

func TestStoredTokens(t *testing.T) {
	storedSince(t, "0.2.0", func(t *testing.T, writer, reader *build) {
		dir := tempDir(t)
		levels, tokens := []string{"read", "write", "operate"}, []string{}
		for _, level := range levels {
			tokens = append(tokens, writer.run(t, dir, gossip, "token", "new", "-tokens-file=tokens", "-level", level, "to-"+level).ok(t))
		}
		reader.run(t, dir, gossip, "token", "new", "-tokens-file=tokens", "later").ok(t)
		reader.run(t, dir, gossip, "token", "ls", "-tokens-file=tokens").ok(t, "to-read", "to-write", "to-operate", "later")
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

func TestStoredDNSKeysAndMemberLists(t *testing.T) {
	storedSince(t, "0.1.0", func(t *testing.T, writer, reader *build) {
		for _, algorithm := range []string{"ecdsap256sha256", "ed25519"} {
			dir := tempDir(t)
			key := writer.run(t, dir, gossip, "dns", "keygen", "-dir", dir, "-algorithm", algorithm).ok(t)
			same(t, "the DS record", writer.run(t, dir, gossip, "dns", "ds", key).ok(t), reader.run(t, dir, gossip, "dns", "ds", key).ok(t))
			h := newCluster(t, object{"dns_dnssec_key": []string{key}}, writer)[0]
			members := write(t, dir, "members.json", h.cli("members", "-format=json").ok(t))

			h.start(reader)
			record := strings.Fields(read(t, key+".key"))
			h.await("resolve gossip. DNSKEY", record[len(record)-1])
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

func TestStoredLbsyncState(t *testing.T) {
	storedSince(t, "0.1.0", func(t *testing.T, writer, reader *build) {
		// The releases reduce weights above 256 in different ways. An upgrade must keep either ring.
		lb := newBalancer(t, writer, 200, 400, 600)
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
		changeAll(reader, lb.hosts[0], lb.hosts[2])
		// A daemon can be ready while changes still wait. 'once' completes them; 3 means held removals.
		if r := lb.cli(reader, "once"); r.code != 0 && r.code != 3 {
			t.Fatal(r)
		}
		lb.start(reader)
		same(t, "the state", before, view(reader))
	})
}

// gossip-lbsync is stopped, so only the agent's file has the entry of its load balancer.
func TestStoredBalancerEntries(t *testing.T) {
	storedSince(t, "0.5.0", func(t *testing.T, writer, reader *build) {
		lb := newBalancer(t, writer, 1)
		h := lb.hosts[0]
		stop := lb.start(writer)
		h.await("kv ls _balancer/", "_balancer/n1/")
		stop()

		h.start(reader)
		awaitPage(t, "http://"+h.http()+"/v1/gossip/balancers?service=web", `"reports":true`)
	})
}
