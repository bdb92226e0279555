//go:build long

package compat

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// This file has the tests for releases that lack a feature of the previous one.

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

// TestSitesBesideReleases: an agent of a release without sites never takes an instance of another
// site for a local one. If a gateway follows such an agent, it names the cause.
func TestSitesBesideReleases(t *testing.T) {
	t.Parallel()
	for _, release := range releases {
		if release.has(t, "sites") {
			continue
		}
		parallel(t, release.name, func(t *testing.T) {
			us, ap := newHost(t, "us-1", newKey(), object{"datacenter": "us"}, tree), newHost(t, "ap-1", newKey(), nil, release)
			us.cli("service", "register", "-name", "web", "-id", "remote", "-port", "19006").ok(t)
			hosts := newCluster(t, nil, tree, release)
			gateway, old := hosts[0], hosts[1]
			gateway.settings = object{"site": object{"us": object{"addresses": []string{us.rpc()}}, "ap": object{"addresses": []string{ap.rpc()}}}}
			gateway.start(tree)
			gateway.await("failover set web -to us -min-healthy 9", "fails over")
			gateway.await("resolve web.service.us", us.ip)
			eventually(t, func() error {
				r := gateway.cli("sites")
				r.code = 0 // ap is down
				return r.shows("cannot export services; upgrade it")
			})
			if release.has(t, "kv") {
				old.await("kv ls _site/", "remote")
			}
			awaitMembers(t, hosts)
			for _, command := range []string{"members", "resolve web.service", "service ls"} {
				if r := old.cli(strings.Fields(command)...); strings.Contains(r.stdout, us.ip) || strings.Contains(r.stdout, "us-1") {
					t.Errorf("%s shows the other site: %v", command, r)
				}
			}
		})
	}
}
