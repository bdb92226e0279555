package compat

import (
	"fmt"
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
func storedFounder(t *testing.T, writer, reader *build) {
	h := written(t, writer, func() leftover {
		h := blankHost(t, "n1")
		h.setUp(writer, "init", "prod").ok(t)
		return leftover{hosts: []*host{h}}
	}).hosts[0]

	before := read(t, h.configDir, "00-cluster.hcl")
	h.start(reader)
	h.awaitReady()
	h.setUp(reader, "init", "-format=json", "prod").ok(t, `"changed": false`)
	same(t, "the settings", before, read(t, h.configDir, "00-cluster.hcl"))
}

// storedInvitations lets one build write each file and text of a set-up, and the other one use it.
func storedInvitations(t *testing.T, writer, reader *build) {
	l := written(t, writer, func() leftover {
		first := found(t, "n1", "prod", writer)
		l := fleetOf(t, first, first.invite("n2", writer)).leftover()
		invitation := first.cli("invite").ok(t)
		l.notes["id"], l.notes["invitation"] = first.storeID(), invitation
		prepared := blankHost(t, "n3")
		prepared.setUp(writer, "join", invitation).ok(t)

		// The file "moved-to" lets the agent put its entries aside.
		moved := found(t, "n4", "staging", writer)
		moved.cli("kv", "put", keyPrefix+"staging", "text").ok(t)
		moved.stop()
		moved.setUp(writer, "join", "-move", invitation).ok(t)
		l.hosts = append(l.hosts, prepared, moved)
		return l
	})

	// Hosts that have had the entries once need no founding after all were down.
	f, prepared, moved := notedFleet(t, l, l.hosts[0], l.hosts[1]), l.hosts[2], l.hosts[3]
	changeAll(reader, f.hosts...)
	f.check()
	same(t, "the ID of the store", noted[string](t, l, "id"), f.hosts[0].storeID())

	late := blankHost(t, "n5")
	late.setUp(reader, "join", noted[string](t, l, "invitation")).ok(t)
	for _, h := range []*host{prepared, moved, late} {
		h.start(reader)
		f.hosts = append(f.hosts, h)
	}
	f.check()
	saved, err := filepath.Glob(moved.dir + "/data/*/entries-*.json")
	if err != nil || len(saved) != 1 || !strings.Contains(read(t, saved[0]), keyPrefix+"staging") {
		t.Errorf("want one file with the old entries, got %v, %v", saved, err)
	}
}

// An agent that has never had the entries of its cluster must still wait after a change of its build.
func storedWaitingAgent(t *testing.T, writer, reader *build) {
	startWaiting := func(h *host, b *build) {
		h.start(b)
		if r := h.cli("kv", "put", "app/a", "text"); r.code == 0 {
			t.Errorf("%s has founded the cluster by itself: %v", b.name, r)
		}
	}
	h := written(t, writer, func() leftover {
		h := blankHost(t, "n1")
		invitation := h.client(writer, "invite", "-new=prod", "-seed", h.bind()).ok(t)
		h.settings["invitation_file"] = write(t, h.dir, "invitation", invitation)
		startWaiting(h, writer)
		return leftover{hosts: []*host{h}}
	}).hosts[0]

	startWaiting(h, reader)
	h.cli("cluster", "found", "-format=json").ok(t, `"founded": true`)
	h.cli("kv", "put", "app/a", "text").ok(t)
}

// restrictions are a protected key, and tokens of the cluster.
type restrictions struct{ Key, Scoped, Revoked string }

func (h *host) restrict(name string) restrictions {
	h.t.Helper()
	r := restrictions{Key: "protected/" + name}
	h.cli("kv", "put", "-protect", r.Key, "v1").ok(h.t)
	r.Scoped = h.cli("token", "new", "-level=read", distantExpiry, "-key", r.Key, name).ok(h.t)
	r.Revoked = h.cli("token", "new", name+"-revoked").ok(h.t)
	h.cli("token", "rm", name+"-revoked").ok(h.t)
	return r
}

// require checks that a ready agent enforces them.
func (r restrictions) require(h *host) {
	h.t.Helper()
	h.cli("kv", "get", "-rpc-auth", r.Scoped, r.Key).ok(h.t, "v1")
	for line, cause := range map[string]string{
		"kv put " + r.Key + " v2":             "protected",
		"kv ls -rpc-auth " + r.Scoped + " o/": "token",
		"members -rpc-auth " + r.Revoked:      "token",
	} {
		if got := h.cli(strings.Fields(line)...); got.code == 0 || !strings.Contains(got.stderr, cause) {
			h.t.Errorf("%s: want a refusal with %q from %v", h.name, cause, got)
		}
	}
}

// The agent is alone and is killed, so that only its file has them.
func storedProtectionsAndClusterTokens(t *testing.T, writer, reader *build) {
	view := func(h *host) any {
		return []any{
			h.view("token ls -format=json", "deployer"),
			h.view("kv protect -list -format=json", "protected/deployer", "protected/missing"),
		}
	}
	l := written(t, writer, func() leftover {
		h := found(t, "n1", "prod", writer)
		r := h.restrict("deployer")
		h.cli("kv", "protect", "protected/missing").ok(t)
		h.cli("kv", "put", "-protect", "released", "v1").ok(t)
		h.cli("kv", "unprotect", "released").ok(t)
		write(t, h.dir, "export", h.cli("kv", "export").ok(t))
		notes := object{"restrictions": r, "lists": view(h), "entries": h.view("kv export")}
		h.kill()
		return leftover{hosts: []*host{h}, notes: notes}
	})

	h := l.hosts[0]
	h.start(reader)
	h.awaitReady()
	keeps(t, "the tokens and protected keys", noted[any](t, l, "lists"), view(h))
	noted[restrictions](t, l, "restrictions").require(h)
	h.cli("kv", "put", "released", "v2").ok(t)

	empty := newCluster(t, nil, reader)[0]
	empty.cli("kv", "import", h.dir+"/export").ok(t)
	keeps(t, "the imported export", noted[any](t, l, "entries"), empty.view("kv export"))
}

// storedBackups rebuilds a lost cluster from the backup of the other build.
func storedBackups(t *testing.T, writer, reader *build) {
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
	l := written(t, writer, func() leftover {
		lost, dir := found(t, "n1", "prod", writer), tempDir(t)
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
			"backup " + dir + "/backup",
		} {
			lost.cli(strings.Fields(line)...).ok(t)
		}
		defer lost.stop()
		return leftover{dir: dir, notes: object{"restrictions": r, "cluster": view(lost), "invitation": lost.cli("invite").ok(t)}}
	})

	h, file, r := blankHost(t, "new-1"), l.dir+"/backup", noted[restrictions](t, l, "restrictions")
	h.setUp(reader, "restore", "-yes", file).ok(t)
	h.start(reader)
	h.cli("restore", "-found", "-yes", file).ok(t)
	h.awaitReady()
	keeps(t, "the cluster", noted[any](t, l, "cluster"), view(h))
	r.require(h)

	// Old invitations stay valid, and the next backup replaces the old one.
	late := blankHost(t, "new-2")
	late.setUp(reader, "join", "-seed", h.bind(), noted[string](t, l, "invitation")).ok(t)
	late.start(reader)
	late.awaitReady()
	r.require(late)
	deletion := func() string { return decode[struct{ Deleted map[string]string }](t, read(t, file)).Deleted["deleted"] }
	before := deletion()
	h.cli("backup", file).ok(t)
	if writer.since("0.11.0") {
		same(t, "the versions of the deletion", before, deletion())
	}
}
