package compat

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// bothWays runs a test as an upgrade from the last release, and as a rollback to it.
func bothWays(t *testing.T, test func(t *testing.T, writer, reader *build)) {
	t.Parallel()
	parallel(t, "from "+previous.name, func(t *testing.T) { test(t, previous, tree) })
	parallel(t, "back to "+previous.name, func(t *testing.T) { test(t, tree, previous) })
}

func parallel(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		test(t)
	})
}

// TestMixedClients tries every mix of the last release and the tree as client, its agent, and the
// member on which a handler fails.
func TestMixedClients(t *testing.T) {
	t.Parallel()
	pair := []*build{previous, tree}
	for i := range 4 {
		agent, member := pair[i/2], pair[i%2]
		for _, client := range pair {
			if client == agent && agent == member {
				continue
			}
			parallel(t, fmt.Sprintf("client=%s,agent=%s,member=%s", client.name, agent.name, member.name), func(t *testing.T) {
				hosts := newCluster(t, nil, agent, member)
				tryCommands(t, client, hosts[0], hosts[1])
				tryProvider(t, client, hosts[0])
			})
		}
	}
}

func TestMembersShowNumbers(t *testing.T) {
	t.Parallel()
	newCluster(t, nil, tree, previous)[0].await("members -detailed -name=n2", "Agent: v"+previous.name)
}

// deploy sends an event, and requires the true result of each host. The handler fails on the host
// that the payload names.
func deploy(t *testing.T, client *build, through *host, hosts []*host, payload string) {
	t.Helper()
	type receipt struct{ Name, Status string }
	var want []receipt
	code := 0
	for _, h := range hosts {
		status := "ok"
		if h.name == payload {
			status, code = "failed", 1
		}
		want = append(want, receipt{h.name, status})
	}
	r := through.client(client, "event", "-format=json", "-coalesce=false", "-wait=50s", "deploy", payload)
	got := decode[struct{ Members []receipt }](t, r.stdout).Members
	slices.SortFunc(got, func(a, b receipt) int { return strings.Compare(a.Name, b.Name) })
	if r.code != code || !slices.Equal(got, want) {
		t.Fatalf("want exit code %d and %v from %v", code, want, r)
	}
}

func tryCommands(t *testing.T, client *build, h, peer *host) {
	cli := func(line string) result { return h.client(client, strings.Fields(line)...) }
	deploy(t, client, h, []*host{h, peer}, "v1")
	deploy(t, client, h, []*host{h, peer}, peer.name)
	cli("members").ok(t, h.ip, peer.ip)
	cli("info").ok(t, h.name)
	cli("why -all n2").ok(t, "alive", peer.ip)
	cli("tags -set a=b").ok(t)
	peer.await("members", "a=b")
	eventually(t, func() error { return cli("doctor -format=json").shows(peer.ip) })
	eventually(t, func() error { return cli("query -timeout=1s -node=n2 release").shows("v1") })
	key := newKey()
	cli("keys -install " + key).ok(t)
	cli("keys -list").ok(t, key)

	cli("service register -name api -port 19005").ok(t)
	cli("service ls").ok(t, "api")
	cli("kv put -wait=50s app/a text").ok(t, peer.name)
	peer.client(client, "kv", "get", "app/a").ok(t, "text")
	if r := cli("kv put -wait=2s bad/a text"); r.code != 1 || !strings.Contains(r.stdout, peer.name) {
		t.Errorf("the entry handler of n2 failed, but: %v", r)
	}
	if r := cli("kv put -protect release/a v1"); r.code != 0 || strings.Contains(r.stderr, peer.name) {
		t.Errorf("want success without a warning about %s from %v", peer.name, r)
	}
}

func tryProvider(t *testing.T, client *build, h *host) {
	dir := h.workspace("deploy.tf")
	client.terraform(t, dir, "apply", "-auto-approve", "-var=payload=v2").ok(t, `"n1:ok,n2:ok"`, "instances = 2")
	if r := client.terraform(t, dir, "apply", "-auto-approve", "-var=payload=n2"); r.code != 1 || !strings.Contains(r.stderr, "n2") {
		t.Errorf("the handler of n2 failed, but: %v", r)
	}
}

func TestUpgradeAndRollback(t *testing.T) {
	t.Parallel()
	r := &rollout{t: t, hosts: newCluster(t, nil, previous, previous, previous)}
	for _, h := range r.hosts {
		h.register("api")
	}
	r.exercise(r.hosts[0])
	for _, b := range []*build{tree, previous} {
		for _, h := range r.hosts {
			t.Logf("%s changes to %s", h.name, b.name)
			h.start(b)
			r.exercise(h)
		}
	}
}

// TestMixedValues sends values of each form of message in both directions. The first one reaches the
// release before the ID of the store.
func TestMixedValues(t *testing.T) {
	t.Parallel()
	hosts := newCluster(t, nil, tree, previous, tree)
	for _, size := range []int{504, 505, 1024, 4096} {
		for _, writer := range hosts[:2] {
			key, value := fmt.Sprintf("app/%s/%d", writer.name, size), strings.Repeat("v", size)
			writer.cli("kv", "put", key, value).ok(t)
			for _, h := range hosts {
				h.await("kv get "+key, value)
			}
		}
	}
	hosts[1].await("kv verify", "3 of 3")
}

// rollout is a cluster, and all that clients have done to it.
type rollout struct {
	t            *testing.T
	hosts        []*host
	events, keys []string
}

// exercise uses the cluster after a host has changed, and checks that nothing earlier is lost.
func (r *rollout) exercise(changed *host) {
	t := r.t
	awaitMembers(t, r.hosts)
	for _, h := range r.hosts {
		payload := changed.name
		if h == changed {
			payload = fmt.Sprint("v", len(r.events))
		}
		deploy(t, h.build, h, r.hosts, payload)
		r.events = append(r.events, payload)
	}
	for _, h := range r.hosts {
		if got := strings.Fields(read(t, h.dir, "events")); !slices.Equal(got, r.events) {
			t.Fatalf("%s handled the events %v, want %v", h.name, got, r.events)
		}
	}
	for _, h := range r.hosts {
		key := fmt.Sprintf("app/%02d", len(r.keys))
		h.cli("kv", "put", key, "value of "+key).ok(t)
		r.keys = append(r.keys, key)
	}
	for _, h := range r.hosts {
		h.await("kv ls app/", r.keys...)
		for _, key := range r.keys[len(r.keys)-len(r.hosts):] {
			h.cli("kv", "get", key).ok(t, "value of "+key)
		}
	}
	awaitInstances(t, r.hosts, r.hosts)
	changed.cli("service", "check", "service:api", "critical").ok(t)
	awaitInstances(t, r.hosts, slices.DeleteFunc(slices.Clone(r.hosts), func(h *host) bool { return h == changed }))
	changed.cli("service", "check", "service:api", "passing").ok(t)
	awaitInstances(t, r.hosts, r.hosts)
}

// awaitInstances waits until the DNS of each reader lists exactly these instances of the service api.
func awaitInstances(t *testing.T, readers, instances []*host) {
	t.Helper()
	var want []string
	for _, h := range instances {
		want = append(want, h.ip)
	}
	slices.Sort(want)
	for _, h := range readers {
		eventually(t, func() error {
			r := h.cli("resolve", "-short", "api.service.gossip")
			if !slices.Equal(slices.Sorted(strings.FieldsSeq(r.stdout)), want) {
				return fmt.Errorf("%s: want %v from %v", h.name, want, r)
			}
			return nil
		})
	}
}

// The driver and the member of a rollout need not have the same build.
func TestMixedRollout(t *testing.T) {
	bothWays(t, func(t *testing.T, driver, member *build) {
		hosts := newCluster(t, nil, driver, member)
		h := hosts[0]
		h.cli("kv", "put", "-wait=50s", "app/a", "v1").ok(t)
		h.cli("rollout", "start", "app/a", "v2", "-service=web", "-drain=0s", "-watch=0s").ok(t)
		hosts[1].await("kv get app/a", "v2")

		// A member that the driver cannot ask is skipped, and gets the value too.
		status := decode[struct{ Members []struct{ Phase string } }](t, h.cli("rollout", "status", "-format=json", "app/a").ok(t))
		same(t, "the phases of the members", "[{updated} {updated}]", fmt.Sprint(status.Members))
	})
}

func TestMixedDeploy(t *testing.T) {
	bothWays(t, func(t *testing.T, one, other *build) {
		hosts := newCluster(t, nil, one, other)
		h, peer := hosts[0], hosts[1]
		addShop(hosts...)
		h.deploy(other, "v1").ok(t, "shop runs v1 on 2 hosts")
		peer.deploy(other, "v2").ok(t, "shop runs v2 on 2 hosts")
		h.cli("deploy", "-undo", "shop").ok(t, "shop runs v1 on 2 hosts")
		same(t, "the installs of n2", "v1\nv2\nv1\n", read(t, peer.dir, "installs"))

		// After an upgrade of the package, the new program can meet the old agent at a shutdown.
		peer.client(one, "service", "pre-stop").ok(t)
		h.await("service ls -all shop", "drain")
	})
}

// The entry of a load balancer says whether it reports problems, and which failover rules it ignores.
func TestBalancerEntries(t *testing.T) {
	bothWays(t, func(t *testing.T, writer, reader *build) {
		lb := newBalancer(t, writer, 1)
		lb.start(reader)
		lb.hosts[0].cli("failover", "set", "web", "-to=us").ok(t)
		h := lb.hosts[0].add("n2", reader)
		awaitPage(t, "http://"+h.http()+"/v1/gossip/balancers?service=web", `"reports":true`, "ignores the failover rule")
	})
}

// The entry of an instance says that the shutdown of its host drains it, so that a cache keeps its keys.
func TestDrainOfAShutdown(t *testing.T) {
	bothWays(t, func(t *testing.T, writer, reader *build) {
		hosts := newCluster(t, nil, writer, reader)
		for _, h := range hosts {
			h.register("cache")
		}
		hosts[0].await("resolve -short cache.service", hosts[0].ip, hosts[1].ip)

		hosts[0].cli("service", "pre-stop").ok(t)
		hosts[1].await("service ls -all -format=json cache", `"shutting_down": true`)
	})
}

func TestMixedSpecialCharacters(t *testing.T) {
	bothWays(t, func(t *testing.T, writer, reader *build) {
		hosts := newCluster(t, nil, writer, reader)
		hosts[0].cli("service", "register", "-name=spaced", "-port=80", "-tag", specialText, "-meta", "note=of "+specialText).ok(t)
		hosts[1].await("service ls -all -format=json spaced", `"`+specialText, "of "+specialText)
	})
}
