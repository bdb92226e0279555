package compat

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// blankHost returns a host on which no agent has run. It takes its cluster from setUp.
func blankHost(t *testing.T, name string) *host {
	return &host{t: t, name: name, ip: newIP(), dir: tempDir(t), settings: object{"keyring_file": nil, "tags_file": nil, "event_handlers": nil}}
}

// setUp runs init, join or restore. They write only into the directory of the host, and start no
// service.
func (h *host) setUp(b *build, command string, args ...string) result {
	h.t.Helper()
	h.configDir = h.dir + "/agent.d"
	return h.client(b, slices.Concat([]string{
		command, "-no-start", "-config-dir", h.configDir, "-data-dir", h.dir + "/data", "-node", h.name, "-bind", h.bind(),
	}, args)...)
}

func (h *host) awaitReady() {
	h.t.Helper()
	awaitPage(h.t, "http://"+h.http()+"/readyz")
}

// found returns the first host of a new cluster.
func found(t *testing.T, name, cluster string, b *build) *host {
	t.Helper()
	h := blankHost(t, name)
	h.setUp(b, "init", cluster).ok(t)
	h.start(b)
	h.awaitReady()
	return h
}

// invite starts another host, which joins with an invitation of this one.
func (h *host) invite(name string, b *build) *host {
	h.t.Helper()
	invited := blankHost(h.t, name)
	invited.setUp(b, "join", h.cli("invite").ok(h.t)).ok(h.t)
	invited.start(b)
	invited.awaitReady()
	return invited
}

func (h *host) storeID() string {
	h.t.Helper()
	return fmt.Sprint(matches(`store_id = (\S+)`, h.cli("info").ok(h.t, "store_id = ")))
}

// newInvitedFleet starts three hosts as the tutorial does, and writes through each.
func newInvitedFleet(t *testing.T, b *build) *fleet {
	founder := found(t, "n1", "prod", b)
	return fleetOf(t, founder, founder.invite("n2", b), founder.invite("n3", b))
}

// TestInvitedUpgrade is TestRollingUpgrade for hosts that init and join have set up. After each step,
// the changed host must enforce the tokens and the protection that the others had.
func TestInvitedUpgrade(t *testing.T) {
	t.Parallel()
	for _, first := range []string{"founder first", "founder last"} {
		parallel(t, first, func(t *testing.T) {
			f := newInvitedFleet(t, previous)
			order, id := slices.Clone(f.hosts), f.hosts[0].storeID()
			if first == "founder last" {
				slices.Reverse(order)
			}
			all := []restrictions{order[0].restrict("first")}
			for i, b := range []*build{tree, previous, tree} {
				for _, h := range order {
					f.change(h, b)
					same(t, "the ID of the store", id, h.storeID())
					for _, r := range all {
						r.require(h)
					}
					if h == order[0] {
						all = append(all, h.restrict(fmt.Sprint("step", i)))
					}
				}
			}
		})
	}
}

// TestInvitationDuringUpgrade adds a host to a cluster that was set up by hand, and of which only
// one host is upgraded.
func TestInvitationDuringUpgrade(t *testing.T) {
	t.Parallel()
	f := newFleet(t, previous, object{"cluster": "prod", "encrypt_key": newKey()})
	f.change(f.hosts[2], tree)
	invited := f.hosts[2].invite("n4", tree)
	f.hosts = append(f.hosts, invited)
	f.check()
	f.write(invited)
	f.requireNothingSetAside()
}

// Each build joins with an invitation of the other.
func TestMixedInvitations(t *testing.T) {
	bothWays(t, func(t *testing.T, one, other *build) {
		first := found(t, "n1", "prod", one)
		second := first.invite("n2", other)
		fleetOf(t, first, second, second.invite("n3", one))
	})
}

// The file "founder" lets the first agent found the cluster.
func TestStoredFounder(t *testing.T) {
	storedSince(t, "0.4.0", func(t *testing.T, writer, reader *build) {
		h := blankHost(t, "n1")
		h.setUp(writer, "init", "prod").ok(t)
		h.start(reader)
		h.awaitReady()
		h.setUp(reader, "init", "-format=json", "prod").ok(t, `"changed": false`)
	})
}

// TestStoredInvitations lets one build write each file and text of a set-up, and the other one use it.
func TestStoredInvitations(t *testing.T) {
	storedSince(t, "0.4.0", func(t *testing.T, writer, reader *build) {
		first := found(t, "n1", "prod", writer)
		f := fleetOf(t, first, first.invite("n2", writer))
		id, invitation := first.storeID(), first.cli("invite").ok(t)
		prepared := blankHost(t, "n3")
		prepared.setUp(writer, "join", invitation).ok(t)

		// The file "moved-to" lets the agent put its entries aside.
		moved := found(t, "n4", "staging", writer)
		moved.cli("kv", "put", keyPrefix+"staging", "text").ok(t)
		moved.stop()
		moved.setUp(writer, "join", "-move", invitation).ok(t)

		// Hosts that have had the entries once need no founding after all were down.
		changeAll(reader, f.hosts...)
		f.check()
		same(t, "the ID of the store", id, first.storeID())

		late := blankHost(t, "n5")
		late.setUp(reader, "join", invitation).ok(t)
		for _, h := range []*host{prepared, moved, late} {
			h.start(reader)
			f.hosts = append(f.hosts, h)
		}
		f.check()
		saved, err := filepath.Glob(moved.dir + "/data/*/entries-*.json")
		if err != nil || len(saved) != 1 || !strings.Contains(read(t, saved[0]), keyPrefix+"staging") {
			t.Errorf("want one file with the old entries, got %v, %v", saved, err)
		}
	})
}

// An agent that has never had the entries of its cluster must still wait after a change of its build.
func TestStoredWaitingAgent(t *testing.T) {
	storedSince(t, "0.4.0", func(t *testing.T, writer, reader *build) {
		h := blankHost(t, "n1")
		invitation := h.client(writer, "invite", "-new=prod", "-seed", h.bind()).ok(t)
		h.settings["invitation_file"] = write(t, h.dir, "invitation", invitation)
		for _, b := range []*build{writer, reader} {
			h.start(b)
			if r := h.cli("kv", "put", "app/a", "text"); r.code == 0 {
				t.Errorf("%s has founded the cluster by itself: %v", b.name, r)
			}
		}
		h.cli("cluster", "found", "-format=json").ok(t, `"founded": true`)
		h.cli("kv", "put", "app/a", "text").ok(t)
	})
}

// restrictions are a protected key, and tokens of the cluster.
type restrictions struct{ key, scoped, revoked string }

func (h *host) restrict(name string) restrictions {
	h.t.Helper()
	r := restrictions{key: "protected/" + name}
	h.cli("kv", "put", "-protect", r.key, "v1").ok(h.t)
	r.scoped = h.cli("token", "new", "-level=read", "-expires=24h", "-key", r.key, name).ok(h.t)
	r.revoked = h.cli("token", "new", name+"-revoked").ok(h.t)
	h.cli("token", "rm", name+"-revoked").ok(h.t)
	return r
}

// require checks that a ready agent enforces them.
func (r restrictions) require(h *host) {
	h.t.Helper()
	h.cli("kv", "get", "-rpc-auth", r.scoped, r.key).ok(h.t, "v1")
	for line, cause := range map[string]string{
		"kv put " + r.key + " v2":             "protected",
		"kv ls -rpc-auth " + r.scoped + " o/": "token",
		"members -rpc-auth " + r.revoked:      "token",
	} {
		if got := h.cli(strings.Fields(line)...); got.code == 0 || !strings.Contains(got.stderr, cause) {
			h.t.Errorf("%s: want a refusal with %q from %v", h.name, cause, got)
		}
	}
}

// The agent is alone and is killed, so that only its file has them.
func TestStoredProtectionsAndClusterTokens(t *testing.T) {
	storedSince(t, "0.4.0", func(t *testing.T, writer, reader *build) {
		h := found(t, "n1", "prod", writer)
		r := h.restrict("deployer")
		h.cli("kv", "protect", "protected/missing").ok(t)
		h.cli("kv", "put", "-protect", "released", "v1").ok(t)
		h.cli("kv", "unprotect", "released").ok(t)
		view := func() any {
			return []any{
				h.view("token ls -format=json", "deployer"),
				h.view("kv protect -list -format=json", r.key, "protected/missing"),
			}
		}
		before, entries, export := view(), h.view("kv export"), h.cli("kv", "export").ok(t)
		h.kill()
		h.start(reader)
		h.awaitReady()
		keeps(t, "the tokens and protected keys", before, view())
		r.require(h)
		h.cli("kv", "put", "released", "v2").ok(t)

		empty := newCluster(t, nil, reader)[0]
		empty.cli("kv", "import", write(t, empty.dir, "export", export)).ok(t)
		keeps(t, "the imported export", entries, empty.view("kv export"))
	})
}

// TestStoredBackups rebuilds a lost cluster from the backup of the other build.
func TestStoredBackups(t *testing.T) {
	storedSince(t, "0.4.0", func(t *testing.T, writer, reader *build) {
		lost := found(t, "n1", "prod", writer)
		r := lost.restrict("deployer")
		for _, line := range []string{
			"kv put app/ü @" + write(t, lost.dir, "value", "\x00\xff\n"),
			"kv import " + write(t, lost.dir, "import", `[{"key": "flagged", "flags": 42, "value": "eA=="}]`),
			"kv protect protected/missing",
			"kv put deleted 1",
			"kv rm deleted",
			"failover set web -to=us,ap -min-healthy=2",
			"service register -external=rds-1 -name=sql -address=127.0.0.2 -port=19007",
			"keys install " + newKey(),
		} {
			lost.cli(strings.Fields(line)...).ok(t)
		}
		view := func(h *host) any {
			parts := object{
				"store":   h.storeID(),
				"entries": h.view("kv export", "flagged", "_failover/", "_external/"),
				"tokens":  h.view("token ls -format=json", "deployer"),
				"keys":    h.view("keys ls -format=json").(object)["keys"],
			}
			if writer.since("0.5.0") { // earlier backups lack the versions of entries
				parts["versions"] = h.view("kv get -format=json flagged", `"version"`)
			}
			return parts
		}
		file := filepath.Join(tempDir(t), "backup")
		lost.cli("backup", file).ok(t)
		before, invitation := view(lost), lost.cli("invite").ok(t)
		lost.stop()
		must(t, os.RemoveAll(lost.dir+"/data"))

		h := blankHost(t, "new-1")
		h.setUp(reader, "restore", "-yes", file).ok(t)
		h.start(reader)
		h.cli("restore", "-found", "-yes", file).ok(t)
		h.awaitReady()
		keeps(t, "the cluster", before, view(h))
		r.require(h)

		// Old invitations stay valid, and the next backup replaces the old one.
		late := blankHost(t, "new-2")
		late.setUp(reader, "join", "-seed", h.bind(), invitation).ok(t)
		late.start(reader)
		late.awaitReady()
		r.require(late)
		h.cli("backup", file).ok(t)
	})
}
