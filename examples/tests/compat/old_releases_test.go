//go:build long

package compat

import (
	"strings"
	"testing"
)

// This file has the tests for features that the oldest release lacks.

func init() { long = true }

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
