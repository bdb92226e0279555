package compat

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func parallel(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		test(t)
	})
}

// TestMixedClients tries every mix of a release and the tree as client, its agent, and the member on
// which a handler fails.
func TestMixedClients(t *testing.T) {
	t.Parallel()
	for _, release := range releases {
		pair := []*build{release, tree}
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
}

// TestMembersShowNumbers requires the number of each release that reports its version.
func TestMembersShowNumbers(t *testing.T) {
	t.Parallel()
	for _, release := range releases {
		want := "v" + release.name
		if release.name == "0.1.0" || release.name == "0.2.0" {
			want = "earlier"
		}
		parallel(t, release.name, func(t *testing.T) {
			newCluster(t, nil, tree, release)[0].await("members -detailed -name=n2", "Agent: "+want)
		})
	}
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

	if !client.has(t, "kv") {
		return
	}
	if !h.build.has(t, "kv") {
		for _, line := range []string{"kv put app/a text", "service register -name api -port 19005"} {
			if r := cli(line); r.code == 0 {
				t.Errorf("the agent cannot do this, but: %v", r)
			}
		}
		return
	}
	cli("service register -name api -port 19005").ok(t)
	cli("service ls").ok(t, "api")
	if peer.build.has(t, "kv") {
		cli("kv put -wait=50s app/a text").ok(t, peer.name)
		peer.client(client, "kv", "get", "app/a").ok(t, "text")
		if r := cli("kv put -wait=2s bad/a text"); r.code != 1 || !strings.Contains(r.stdout, peer.name) {
			t.Errorf("the entry handler of n2 failed, but: %v", r)
		}
	}
	if client.protects(t) {
		tryProtection(t, cli, h, peer)
	}
}

func (b *build) protects(t *testing.T) bool { return b == tree || b.help(t)["gossip kv protect"] != "" }

// tryProtection requires an error or a warning if an agent does not enforce the mark.
func tryProtection(t *testing.T, cli func(string) result, h, peer *host) {
	r := cli("kv put -protect release/a v1")
	if !h.build.protects(t) {
		if r.code == 0 || cli("kv get release/a").code == 0 {
			t.Errorf("the agent cannot protect a key, but has written it: %v", r)
		}
		return
	}
	ignores := peer.build.has(t, "kv") && !peer.build.protects(t)
	if r.code != 0 || strings.Contains(r.stderr, "upgrade "+peer.name) != ignores {
		t.Errorf("want success, and a warning only if %s accepts writes of the key: %v", peer.name, r)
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
	for _, release := range releases {
		parallel(t, release.name, func(t *testing.T) {
			r := &rollout{t: t, hosts: newCluster(t, peerMemory(t, release), release, release, release), registered: map[*host]bool{}}
			r.exercise(r.hosts[0])
			for _, b := range []*build{tree, release} {
				for _, h := range r.hosts {
					t.Logf("%s changes to %s", h.name, b.name)
					h.start(b)
					r.exercise(h)
				}
			}
		})
	}
}

// TestMixedValues sends values of each form of message in both directions. The first one reaches the
// release before the ID of the store.
func TestMixedValues(t *testing.T) {
	t.Parallel()
	for _, release := range releases {
		if !release.has(t, "kv") {
			continue
		}
		parallel(t, release.name, func(t *testing.T) {
			hosts := newCluster(t, nil, tree, release, tree)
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
		})
	}
}

// peerMemory returns the settings with which all these builds remember their peers.
func peerMemory(t *testing.T, list ...*build) object {
	if slices.ContainsFunc(list, func(b *build) bool { return !b.has(t, "-data-dir") }) {
		return object{"snapshot_path": "snapshot"}
	}
	return nil
}

// rollout is a cluster, and all that clients have done to it.
type rollout struct {
	t            *testing.T
	hosts        []*host
	events, keys []string
	registered   map[*host]bool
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
	var stores []*host // those with entries and registered services
	for _, h := range r.hosts {
		if got := strings.Fields(read(t, h.dir, "events")); !slices.Equal(got, r.events) {
			t.Fatalf("%s handled the events %v, want %v", h.name, got, r.events)
		}
		if h.build.has(t, "kv") {
			stores = append(stores, h)
		}
	}
	for _, h := range stores {
		key := fmt.Sprintf("app/%02d", len(r.keys))
		h.cli("kv", "put", key, "value of "+key).ok(t)
		r.keys = append(r.keys, key)
		if !r.registered[h] {
			h.register("api")
			r.registered[h] = true
		}
	}
	for _, h := range stores {
		h.await("kv ls app/", r.keys...)
		for _, key := range r.keys[len(r.keys)-len(stores):] {
			h.cli("kv", "get", key).ok(t, "value of "+key)
		}
	}
	awaitInstances(t, stores, stores)
	if slices.Contains(stores, changed) {
		changed.cli("service", "check", "service:api", "critical").ok(t)
		awaitInstances(t, stores, slices.DeleteFunc(slices.Clone(stores), func(h *host) bool { return h == changed }))
		changed.cli("service", "check", "service:api", "passing").ok(t)
		awaitInstances(t, stores, stores)
	}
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
