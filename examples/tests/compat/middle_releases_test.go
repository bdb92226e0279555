//go:build long && release

package compat

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// This file has the tests that need a release between the oldest and the previous one.

func init() { allReleases = true }

// releasesBetween returns the releases that have one command, but not yet another.
func releasesBetween(t *testing.T, has, lacks string) []*build {
	list := slices.DeleteFunc(releasesWith(t, has), func(b *build) bool { return b.has(t, lacks) })
	if len(list) == 0 {
		t.Fatalf("found no release that has the command %s, but not %s", has, lacks)
	}
	return list
}

// TestInvitedRollback takes invited hosts to a release without invitations, with the steps of "Roll
// back" in docs/upgrade.md, and up again.
func TestInvitedRollback(t *testing.T) {
	t.Parallel()
	newSettings := regexp.MustCompile(`(?m)^(invitation_file|cluster_tokens) .*\n`)
	// Earlier releases also lack other settings that init writes.
	for _, release := range releasesBetween(t, "sites", "invite") {
		parallel(t, release.name, func(t *testing.T) {
			f := newInvitedFleet(t, tree)
			r, id, written := f.hosts[0].restrict("first"), f.hosts[0].storeID(), map[*host]string{}
			seeds := encode(t, []string{f.hosts[0].bind(), f.hosts[1].bind()})
			for _, h := range f.hosts {
				written[h] = read(t, h.configDir, "00-cluster.hcl")
				write(t, h.configDir, "00-cluster.hcl", newSettings.ReplaceAllString(written[h], "")+"cluster = \"prod\"\nretry_join = "+seeds+"\n")
				f.change(h, release)
			}
			for _, h := range f.hosts {
				write(t, h.configDir, "00-cluster.hcl", written[h])
				f.change(h, tree)
				same(t, "the ID of the store", id, h.storeID())
				r.require(h)
			}
		})
	}
}

// TestMixedCatalog sends what earlier releases do not know through an agent of each of them: changes of
// status without the definition, and external services.
func TestMixedCatalog(t *testing.T) {
	t.Parallel()
	for _, release := range releasesBetween(t, "kv", "sites") {
		parallel(t, release.name, func(t *testing.T) {
			hosts := newCluster(t, nil, tree, tree, tree, tree, tree)
			first, writers := hosts[0], hosts[1:]
			for _, w := range writers {
				w.register("api")
			}
			first.cli("service", "register", "-external", "rds-1", "-name", "db", "-address", "192.0.2.7", "-port", "5432").ok(t)
			awaitInstances(t, hosts, writers)

			// Short messages begin when the definition is a second old, and end when the writer has
			// compared its store with that of the release. Chance decides that, so there are several writers.
			<-time.After(1100 * time.Millisecond)
			old := first.add("old", release)
			awaitInstances(t, []*host{old}, writers)
			for _, status := range []string{"critical", "passing"} {
				for _, w := range writers[1:] { // 0.2.0 lists all instances if all are critical
					w.cli("service", "check", "service:api", status).ok(t)
				}
				awaitInstances(t, []*host{old, first}, map[string][]*host{"critical": writers[:1], "passing": writers}[status])
			}

			writers[0].cli("service", "register", "-external", "rds-2", "-name", "db", "-address", "192.0.2.8", "-port", "5432").ok(t)
			first.await("resolve -short db.service.gossip", "192.0.2.7", "192.0.2.8")
			first.cli("service", "deregister", "-external", "rds-1", "db").ok(t)
			first.await("kv verify", "6 of 6")
			for _, line := range []string{"members", "service ls -all", "kv ls", "resolve db.service.gossip", "resolve rds-2.node.gossip"} {
				if r := old.cli(strings.Fields(line)...); strings.Contains(r.stdout, "192.0.2.") || !strings.HasPrefix(line, "resolve") && (r.code != 0 || strings.Contains(r.stdout, "rds-")) {
					t.Errorf("the release must not list external services: %v", r)
				}
			}

			// Only the files of the release have them now.
			for _, h := range hosts {
				h.stop()
			}
			old.start(release)
			late := old.add("late", tree)
			late.await("resolve -short db.service.gossip", "192.0.2.8")
			if got := late.cli("resolve", "-short", "db.service.gossip").ok(t); got != "192.0.2.8" {
				t.Errorf("the deregistered instance is back: %s", got)
			}
		})
	}
}

// TestSmokeAndUnitsOpenInVersion7 rolls back a host with a smoke test and two units, to the last
// release that knows neither.
func TestSmokeAndUnitsOpenInVersion7(t *testing.T) {
	t.Parallel()
	requireSandbox(t)
	earlier := releasesSince("0.7.0")[0]
	h := newInstallerHost(t, tree)
	setUp := func(options string) result {
		return h.cli(strings.Fields("service init shop -format=json " + options)...)
	}
	const options = "-port=19004 -check=/healthz -run=/var/lib/shop/install"
	setUp(options).ok(t)
	h.deploy(tree, "v1").ok(t)

	setUp(options+" -smoke=/healthz -smoke=/healthz?a=%20").ok(t, `"changed": true`, `"installs": false`)
	h.deploy(tree, "v2").ok(t)
	h.change(earlier)
	h.await("resolve -short shop.service", h.ip)
	setUp("").ok(t, `"changed": false`)
	h.deploy(earlier, "v3").ok(t)

	// The sandbox has no journal, which a deploy needs to observe units. So only the handler runs.
	h.change(tree)
	h.await("resolve -short shop.service", h.ip)
	setUp(options+" -unit=jobs -unit=shop").ok(t, `"changed": true`, `"installs": false`)
	h.handle(tree, "v4").ok(t)
	h.change(earlier)
	h.handle(earlier, "v4").ok(t)
	h.handle(earlier, "v3").ok(t)
	setUp("").ok(t, `"changed": false`)
	h.requireInstalls("v1 v2 v3 v4 v3")
}
