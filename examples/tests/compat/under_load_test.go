package compat

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/examples/internal/load"
)

// slowInstall takes the shop of its host down for a moment, so requests fail unless it is drained.
const slowInstall = `r=$(cat); touch installing; sleep 0.3; echo "$r" >>installs; rm installing`

// TestUpgradeUnderLoad upgrades three hosts from the last release, one at a time, and takes them
// back. Each change happens during a deploy, under steady requests and writes. The first host also
// starts the deploys, and the second has the load balancer.
func TestUpgradeUnderLoad(t *testing.T) {
	t.Parallel()
	f := fleetOf(t, newCluster(t, nil, previous, previous, previous)...)
	driver, edge := f.hosts[0], f.hosts[1]
	for _, h := range f.hosts {
		write(t, h.dir, "install", slowInstall)
		h.addShopWithPages(func(_, _ string) bool { return h.installing() })
		driver.await("resolve -short shop.service", h.ip)
	}
	driver.deploy(previous, "v0").ok(t)
	edge.startShopProxy()
	stopSync := edge.syncShopProxy()
	requests, writes := edge.requestShop(), f.writeSteadily()

	installs := []string{"v0"}
	for _, b := range []*build{tree, previous} {
		for _, h := range f.hosts {
			release := fmt.Sprint("v", len(installs))
			installs = append(installs, release)
			t.Logf("%s changes to %s during the deploy of %s", h.name, b.name, release)
			driver.duringDeploy(release, func() {
				h.start(b)
				if h == edge {
					stopSync()
					stopSync = edge.syncShopProxy()
				}
			})
			awaitMembers(t, f.hosts)
		}
	}

	for name, clients := range map[string]*load.Load{"requests": requests, "writes": writes} {
		summary := clients.Stop()
		t.Logf("%d %s", summary.Requests, name)
		if err := summary.Err(); err != nil || summary.Requests < 100 {
			t.Errorf("%d %s: %v", summary.Requests, name, err)
		}
	}
	f.check()
	f.requireNothingSetAside()
	for _, h := range f.hosts {
		// A restart during an install may repeat it.
		got := slices.Compact(strings.Fields(read(t, h.dir, "installs")))
		same(t, "the installs of "+h.name, fmt.Sprint(installs), fmt.Sprint(got))
	}
}

func (h *host) installing() bool {
	_, err := os.Stat(h.dir + "/installing")
	return err == nil
}

// duringDeploy calls change after the first host has installed a release. The deploy must succeed.
func (h *host) duringDeploy(release string, change func()) {
	t := h.t
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*patience)
	defer cancel()
	var output strings.Builder
	deploying := stage(h.dir).Cmd(ctx, nil, h.build.path(gossip),
		"deploy", "shop", release, "-drain=0s", "-watch=2s", "-rpc-addr", h.rpc())
	deploying.Stdout, deploying.Stderr = &output, &output
	must(t, deploying.Start())

	eventually(t, func() error {
		status := h.cli("rollout", "status", "-format=json", shopKey)
		if err := status.shows(`"state": "running"`); err != nil {
			return err
		}
		return h.cli("deploy", "-format=json", "shop").shows(`"release": "` + release + `"`)
	})
	change()
	if err := deploying.Wait(); err != nil {
		t.Fatalf("the deploy of %s: %v\n%s", release, err, &output)
	}
}

// writeSteadily adds entries through each host in turn. If an agent is down or not ready, the next
// one must accept the write. The fleet's entries belong to the load until it has stopped.
func (f *fleet) writeSteadily() *load.Load {
	writes := load.New(f.t.Context())
	f.t.Cleanup(func() { writes.Stop() })
	writes.Every(0, 100*time.Millisecond, func() {
		n := writes.Total()
		key, value := fmt.Sprint(keyPrefix, "steady/", n), fmt.Sprint("value ", n)
		var result load.Result
		for i := range f.hosts {
			url := "http://" + f.hosts[(n+i)%len(f.hosts)].http() + "/v1/kv/" + key
			result = load.Request{Method: http.MethodPut, URL: url, Body: value}.Send(context.Background(), httpClient)
			if result.Err == nil {
				f.entries[key] = value
				break
			}
		}
		writes.Record("PUT "+key, result)
	})
	return writes
}
