package compat

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
)

func storedPeersTagsAndKeys(t *testing.T, writer, reader *build) {
	l := written(t, writer, func() leftover {
		hosts, key := newCluster(t, peerMemory(writer), writer, writer), newKey()
		hosts[0].cli("tags", "-set", "note=a ü").ok(t)
		hosts[0].cli("keys", "-install", key).ok(t)
		return leftover{hosts: hosts, notes: object{"key": key}}
	})

	changeAll(reader, l.hosts...)
	l.hosts[1].cli("members", "-format=json").ok(t, "a ü")
	l.hosts[1].cli("keys", "-use", noted[string](t, l, "key")).ok(t)
}

// The agent is alone, so that no peer can replace what it loses.
func storedEntries(t *testing.T, writer, reader *build) {
	l := written(t, writer, func() leftover {
		h, scratch := newCluster(t, nil, writer)[0], tempDir(t)
		values := map[string]string{"app/empty": "", "app/ü": "\x00\xff\n", "app/large": strings.Repeat("x", 100_000), "deleted": "x"}
		for key, value := range values {
			h.cli("kv", "put", "-wait=50s", key, "@"+write(t, scratch, "value", value)).ok(t)
		}
		h.cli("kv", "import", write(t, scratch, "import", `[{"key": "flagged", "flags": 42, "value": "eA=="}]`)).ok(t)
		h.cli("kv", "rm", "deleted").ok(t)
		h.cli("kv", "freeze", "-reason=migration").ok(t)
		write(t, h.dir, "export", h.cli("kv", "export").ok(t, "flagged"))
		return leftover{hosts: []*host{h}, notes: object{
			"entries": h.view("kv export"), "list": h.view("kv ls -format=json app/", "app/large"),
		}}
	})

	h, entries := l.hosts[0], noted[any](t, l, "entries")
	handled := read(t, h.dir, "handled")
	h.start(reader)
	h.await("kv get flagged")
	keeps(t, "the entries", entries, h.view("kv export"))
	keeps(t, "the list with versions", noted[any](t, l, "list"), h.view("kv ls -format=json app/"))
	if r := h.cli("kv", "put", "a", "b"); r.code == 0 || !strings.Contains(r.stderr, "migration") {
		t.Errorf("the store was frozen, but: %v", r)
	}
	h.cli("info").ok(t, "tombstones = 1")
	h.cli("kv", "thaw").ok(t)
	h.cli("kv", "put", "-wait=50s", "app/new", "x").ok(t)
	same(t, "the runs of the entry handler", handled+"app/new\n", read(t, h.dir, "handled"))

	empty := newCluster(t, nil, reader)[0]
	empty.cli("kv", "import", h.dir+"/export").ok(t)
	keeps(t, "the imported export", entries, empty.view("kv export"))
}

// specialText has a no-break space and a joiner. Tags and meta may have these since 0.11.0.
const specialText = "a\u00a0b\u200dc"

func storedRegisteredServices(t *testing.T, writer, reader *build) {
	var broken atomic.Bool
	page := func(w http.ResponseWriter, _ *http.Request) {
		if broken.Load() {
			w.WriteHeader(http.StatusInternalServerError)
		}
	}
	url := func(h *host) string { return "http://" + h.ip + ":19005/" }
	view := func(h *host) any {
		return []any{h.view("service ls -format=json", "repair", "gossip-prefer-zone"), h.view("service show -format=json checked", url(h))}
	}
	l := written(t, writer, func() leftover {
		h := newCluster(t, nil, writer)[0]
		h.servePages(page)
		for _, name := range []string{"api", "drained", "stopped"} {
			h.register(name)
		}
		odd := object{"name": "odd", "port": 19005, "meta": object{"gossip-prefer-zone": "yes"}} // before that key had a meaning
		if writer.since("0.11.0") {
			odd["tags"], odd["meta"] = []string{specialText}, object{"gossip-prefer-zone": "1", "note": specialText}
		}
		h.cli("service", "register", write(t, h.dir, "service.json", encode(t, object{"service": odd}))).ok(t)
		h.cli("service", "drain", "drained", "on").ok(t)
		h.cli("service", "maintenance", "-reason=repair", "stopped", "on").ok(t)
		h.cli("service", "register", "-name=checked", "-port=19005", "-interval=1s", "-check-http", url(h)).ok(t)
		h.await("resolve -short checked.service.gossip", h.ip)
		h.await("service show checked", "200 OK")
		return leftover{hosts: []*host{h}, notes: object{"services": view(h)}}
	})

	h := l.hosts[0]
	if writer.recorded() {
		h.servePages(page)
	}
	h.start(reader)
	h.await("service show checked", "200 OK")
	keeps(t, "the list of services", noted[any](t, l, "services"), view(h), "since", "output")
	h.await("resolve -short odd.service.gossip", h.ip)
	broken.Store(true)
	h.await("service ls -format=json", "critical")
}

// The checks have a TTL and nothing reports to them again, so only the files have their results.
// A stop saves the results in checks.json. After a kill, the last ones are in checks.log.
func storedCheckResultsAndTagChanges(t *testing.T, writer, reader *build) {
	parallel(t, "stop", func(t *testing.T) { tryCheckResults(t, writer, reader, func(h *host) { h.stop() }) })
	parallel(t, "kill", func(t *testing.T) { tryCheckResults(t, writer, reader, (*host).kill) })
}

func tryCheckResults(t *testing.T, writer, reader *build, end func(*host)) {
	tags := func(h *host) string {
		return fmt.Sprint(decode[struct{ Members []struct{ Tags object } }](t, h.cli("members", "-format=json").ok(t, "a ü", "new")))
	}
	l := written(t, writer, func() leftover {
		h := newCluster(t, object{
			"tags_file": nil, "tags": object{"svc:web": "19005", "deleted": "x", "changed": "old"},
			"service": object{"name": "configured", "port": 19005, "check": object{"ttl": "1h"}},
		}, writer)[0]
		h.register("api")
		h.cli("tags", "-delete=deleted", "-set=changed=new", "-set=added=a ü").ok(t)
		before := tags(h)

		h.start(writer)
		for _, name := range []string{"api", "configured"} {
			h.cli("service", "check", "-output=reported", "service:"+name, "warning").ok(t)
		}
		end(h)
		return leftover{hosts: []*host{h}, notes: object{"tags": before}}
	})

	h := l.hosts[0]
	h.start(reader)
	for _, name := range []string{"api", "configured"} {
		h.cli("service", "show", "-format=json", name).ok(t, `"status": "warning"`, "reported")
	}
	same(t, "the tags", noted[string](t, l, "tags"), tags(h))
}

// The first handler outlasts the stop, so the other events wait in a file.
func storedEvents(t *testing.T, writer, reader *build) {
	h := written(t, writer, func() leftover {
		h := newCluster(t, nil, writer)[0]
		write(t, h.dir, "deploy", `p=$(cat); echo "$p" >>events; [ "$p" != slow ] || exec sleep 60`)
		for _, payload := range []string{"slow", "a ü", "last"} {
			h.cli("event", "-coalesce=false", "deploy", payload).ok(t)
		}
		h.awaitEvents("slow\n")
		return leftover{hosts: []*host{h}}
	}).hosts[0]

	same(t, "the events before the stop", "slow\n", read(t, h.dir, "events"))
	h.start(reader)
	h.awaitEvents("slow\na ü\nlast\n")

	// They run only once.
	h.start(reader)
	h.cli("event", "-coalesce=false", "-wait=50s", "deploy", "new").ok(t)
	h.awaitEvents("slow\na ü\nlast\nnew\n")
}

func (h *host) awaitEvents(want string) {
	h.t.Helper()
	eventually(h.t, func() error {
		if got := read(h.t, h.dir, "events"); got != want {
			return fmt.Errorf("the handler has got %q, want %q", got, want)
		}
		return nil
	})
}

// The other site is down, and the agent is alone, so that nothing can replace what it loses.
func storedSitesAndExternalServices(t *testing.T, writer, reader *build) {
	view := func(h *host) any {
		return []any{
			h.view("failover list -format=json", "ap").(object)["rules"],
			h.view("service ls -format=json -all sql", "rds-1", "primary"),
			h.copyOf("us"),
		}
	}
	const served = "service ls -format=json -datacenter=us"
	l := written(t, writer, func() leftover {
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
		if writer.since("0.11.0") {
			special := []string{"service", "register", "-name=sql", "-port=19007", "-tag", specialText, "-meta", "note=" + specialText}
			h.cli(append(special, "-external=rds-3", "-address=127.0.0.4")...).ok(t)
			remote.cli(special...).ok(t)
			h.await(served, specialText)
		}
		h.await("resolve -short web.service.us", remote.ip)
		notes := object{"services": view(h), "served": h.view(served, remote.name), "remote": remote.ip}
		gateway.cli("leave").ok(t)
		h.await("members -status=left", gateway.name)
		gateway.stop()
		remote.stop()
		return leftover{hosts: []*host{h}, notes: notes}
	})

	h := l.hosts[0]
	h.start(reader)
	h.awaitReady()
	if r := h.cli("sites", "-format=json"); !strings.Contains(r.stdout, `"age_seconds"`) {
		t.Errorf("want the age of the copy, which the gateway's link has, from %v", r)
	}
	keeps(t, "the rules and services", noted[any](t, l, "services"), view(h))

	// Names end with the site's stale_limit, which is at most a day.
	if !writer.recorded() {
		h.await("resolve -short web.service.us", noted[string](t, l, "remote"))
		keeps(t, "the services of the site", noted[any](t, l, "served"), h.view(served))
	}
}

// copyOf returns the nodes and instances of another site. Unlike the commands, RPC has them at any age.
func (h *host) copyOf(site string) any {
	h.t.Helper()
	text := encode(h.t, h.mustCall("members-filtered", object{"Datacenter": site, "External": true})()["Members"])
	if !strings.Contains(text, site+"-1") || !strings.Contains(text, "19005") {
		h.t.Fatalf("want the node of %s with its service, got %s", site, text)
	}
	return decode[any](h.t, text)
}

func storedRollouts(t *testing.T, writer, reader *build) {
	view := func(h *host) any { return h.view("rollout status -format=json app/done", "promoted") }
	l := written(t, writer, func() leftover {
		hosts := newCluster(t, nil, writer, writer)
		h := hosts[0]
		h.startRollouts()
		h.cli("rollout", "pause", "app/running").ok(t)
		before := view(h)
		hosts[1].await("rollout status app/running", "paused")
		return leftover{hosts: hosts, notes: object{"ended": before}}
	})

	h := l.hosts[0]
	changeAll(reader, l.hosts...)
	keeps(t, "the ended rollout", noted[any](t, l, "ended"), view(h))
	h.await("rollout status app/running", "paused")
	h.cli("rollout", "abort", "app/running").ok(t)
	for _, h := range l.hosts {
		h.await("kv get app/running", "v1")
		h.cli("kv", "get", "app/done").ok(t, "v2")
	}
}

// A rollout that waits for its approval still does so, and one that has ended can be undone.
func storedApprovalAndUndo(t *testing.T, writer, reader *build) {
	hosts := written(t, writer, func() leftover {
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
		return leftover{hosts: hosts}
	}).hosts

	h := hosts[0]
	changeAll(reader, hosts...)
	h.await("rollout status -format=json app/waiting", `"needs_approval": true`)
	h.cli("rollout", "promote", "app/waiting").ok(t)
	hosts[1].await("kv get app/waiting", "v2")
	h.cli("rollout", "undo", "-detach", "app/ended").ok(t)
	hosts[1].await("kv get app/ended", "v1")
}

// A deploy that waits for its approval is finished and undone by the other build.
func storedDeploys(t *testing.T, writer, reader *build) {
	view := func(h *host) string {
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
	l := written(t, writer, func() leftover {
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
		peer.await("deploy -format=json shop", `"needs_approval": true`)
		return leftover{hosts: hosts, notes: object{"deploys": view(h)}}
	})

	h, peer := l.hosts[0], l.hosts[1]
	changeAll(reader, l.hosts...)
	h.await("deploy -format=json shop", `"needs_approval": true`)
	same(t, "the deploys and installs", noted[string](t, l, "deploys"), view(h))
	h.cli("rollout", "resume", shopKey).ok(t)
	h.deploy(reader, "v2").ok(t, "shop runs v2 on 2 hosts")

	h.await("resolve -short shop.service", h.ip, peer.ip)
	h.cli("deploy", "-undo", "shop").ok(t, "shop runs v1 on 2 hosts")
	same(t, "the installs of n2", "v1\nv2\nv1\n", read(t, peer.dir, "installs"))
}

// The ID of the cluster is in the entries _cluster/ID. The agent is alone, so only its file has
// them.
func storedClusterID(t *testing.T, writer, reader *build) {
	ids := func(h *host) string {
		return fmt.Sprint(matches(`(?m)^(_cluster/\S+)`, h.cli("kv", "ls", "_cluster/").ok(t, "_cluster/")))
	}
	l := written(t, writer, func() leftover {
		hosts := newCluster(t, nil, writer, writer)
		h := hosts[0]
		h.cli("kv", "put", "-wait=50s", "app/a", "text").ok(t)
		h.await("kv ls _cluster/", "_cluster/")
		hosts[1].cli("leave").ok(t)
		h.await("members -status=left", "n2")
		return leftover{hosts: hosts[:1], notes: object{"ids": ids(h)}}
	})

	h := l.hosts[0]
	h.start(reader)
	h.await("kv get app/a", "text")
	h.cli("kv", "put", "app/b", "text").ok(t)
	same(t, "the ID of the cluster", noted[string](t, l, "ids"), ids(h))
}

// distantExpiry lets a token outlive its recording.
const distantExpiry = "-expires=2100-01-31"

func storedLimitedTokens(t *testing.T, writer, reader *build) {
	l := written(t, writer, func() leftover {
		dir, tokens := tempDir(t), object{}
		for name, limit := range map[string]string{"scoped": "-key-prefix=a b/", "one-key": "-key=othe", "expiring": distantExpiry} {
			tokens[name] = writer.run(t, dir, gossip, "token", "new", "-tokens-file=tokens", "-level=write", limit, name).ok(t)
		}
		return leftover{dir: dir, notes: tokens}
	})

	h := newCluster(t, object{"tokens_file": l.dir + "/tokens", "default_level": "read"}, reader)[0]
	put := func(key, token string) result {
		return h.cli("kv", "put", key, "v", "-rpc-auth", noted[string](t, l, token))
	}
	for token, want := range map[string]bool{"scoped": false, "one-key": false, "expiring": true} {
		if r := put("other", token); (r.code == 0) != want {
			t.Errorf("want success %t, got %v", want, r)
		}
	}
	put("a b/c", "scoped").ok(t)
	put("othe", "one-key").ok(t)
}

func storedTokens(t *testing.T, writer, reader *build) {
	levels := []string{"read", "write", "operate"}
	l := written(t, writer, func() leftover {
		dir, tokens := tempDir(t), object{}
		for _, level := range levels {
			tokens[level] = writer.run(t, dir, gossip, "token", "new", "-tokens-file=tokens", "-level", level, "to-"+level).ok(t)
		}
		return leftover{dir: dir, notes: tokens}
	})

	reader.run(t, l.dir, gossip, "token", "new", "-tokens-file=tokens", "later").ok(t)
	reader.run(t, l.dir, gossip, "token", "ls", "-tokens-file=tokens").ok(t, "to-read", "to-write", "to-operate", "later")
	h := newCluster(t, object{"tokens_file": l.dir + "/tokens", "default_level": "read"}, reader)[0]
	for has, level := range levels {
		for needs, line := range []string{"members", "kv put a b", "event a"} {
			if r := h.cli(append(strings.Fields(line), "-rpc-auth", noted[string](t, l, level))...); (r.code == 0) != (has >= needs) {
				t.Errorf("with the level %s: %v", level, r)
			}
		}
	}
}

func storedDNSKeysAndMemberLists(t *testing.T, writer, reader *build) {
	for _, algorithm := range []string{"ecdsap256sha256", "ed25519"} {
		parallel(t, algorithm, func(t *testing.T) {
			l := written(t, writer, func() leftover {
				dir := tempDir(t)
				key := writer.run(t, dir, gossip, "dns", "keygen", "-dir", dir, "-algorithm", algorithm).ok(t)
				hosts := newCluster(t, object{"dns_dnssec_key": []string{key}}, writer)
				write(t, dir, "members.json", hosts[0].cli("members", "-format=json").ok(t))
				return leftover{hosts: hosts, dir: dir, notes: object{"key": key, "ds": writer.run(t, dir, gossip, "dns", "ds", key).ok(t)}}
			})

			h, key := l.hosts[0], noted[string](t, l, "key")
			same(t, "the DS record", noted[string](t, l, "ds"), reader.run(t, l.dir, gossip, "dns", "ds", key).ok(t))
			h.start(reader)
			public := strings.Fields(read(t, key+".key"))
			h.await("resolve gossip. DNSKEY", public[len(public)-1])
			reader.run(t, l.dir, gossip, "dns", "export", "-members-file=members.json").ok(t, h.ip, "19005")
		})
	}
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

func storedLbsyncState(t *testing.T, writer, reader *build) {
	view := func(lb *balancer, b *build) string {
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
	l := written(t, writer, func() leftover {
		// The releases reduce weights above 256 in different ways. An upgrade must keep either ring.
		lb := newBalancer(t, writer, 200, 400, 600)
		stop := lb.start(writer)
		defer stop()
		// Only the state knows a failed member's slot and place on the ring, and the orders.
		lb.hosts[1].stop()
		awaitPage(t, "http://"+lb.http+"/status", `"suspect"`)
		lb.cli(writer, "drain -ahead web n9").ok(t)
		lb.cli(writer, "hold web").ok(t)
		return leftover{balancer: lb, notes: object{"dated state": view(lb, writer)}}
	})

	lb := l.balancer
	changeAll(reader, lb.hosts[0], lb.hosts[2])
	// A daemon can be ready while changes still wait. 'once' completes them; 3 means held removals.
	if r := lb.cli(reader, "once"); r.code != 0 && r.code != 3 {
		t.Fatal(r)
	}
	lb.start(reader)
	same(t, "the state", noted[string](t, l, "dated state"), view(lb, reader))
}

// gossip-lbsync is stopped, so only the agent's file has the entry of its load balancer.
func storedBalancerEntries(t *testing.T, writer, reader *build) {
	h := written(t, writer, func() leftover {
		lb := newBalancer(t, writer, 1)
		stop := lb.start(writer)
		lb.hosts[0].await("kv ls _balancer/", "_balancer/n1/")
		stop()
		return leftover{hosts: lb.hosts}
	}).hosts[0]

	h.start(reader)
	awaitPage(t, "http://"+h.http()+"/v1/gossip/balancers?service=web", `"reports":true`)
}
