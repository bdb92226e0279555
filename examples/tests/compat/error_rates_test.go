package compat

import (
	"context"
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gossip/gossip/examples/internal/load"
)

// The build changes while a deploy waits for its approval. All requests to its release fail.
func storedPlanAcceptsAllErrors(t *testing.T, writer, reader *build) {
	fails := func(release, path string) bool { return release == "v2" && path == "/" }
	hosts := written(t, writer, func() leftover {
		hosts := newCluster(t, nil, writer, writer, writer)
		driver, edge := hosts[0], hosts[1]
		for _, h := range hosts[1:] {
			h.addShopWithPages(fails)
			driver.await("resolve -short shop.service", h.ip)
		}
		driver.deploy(writer, "v1").ok(t)
		edge.startShopProxy()
		stopSync := edge.syncShopProxy()
		requests := edge.requestShop()
		if r := driver.deploy(writer, "v2", "-max-errors=100%", "-watch=4s", "-pause-after=1"); r.code != 2 {
			t.Fatalf("want a wait for the approval, got %v", r)
		}
		requests.Stop()
		stopSync()
		return leftover{hosts: hosts}
	}).hosts

	driver, edge := hosts[0], hosts[1]
	if writer.recorded() {
		for _, h := range hosts[1:] {
			h.serveShop(fails)
		}
		edge.runShopProxy()
	}
	changeAll(reader, hosts...)
	edge.syncShopProxy()
	requests := edge.requestShop()
	eventually(t, func() error { return driver.cli("rollout", "resume", shopKey).shows() })
	driver.await("rollout status -format=json "+shopKey, `"state": "promoted"`)
	if n := len(requests.Stop().Failures); n < 50 {
		t.Errorf("only %d requests have failed under the second driver", n)
	}
}

// The progress of a deploy says that requests still failed at its end. They do so with each release.
func storedFailedShare(t *testing.T, writer, reader *build) {
	hosts := written(t, writer, func() leftover {
		hosts := newCluster(t, nil, writer, writer)
		h := hosts[0]
		for _, member := range hosts {
			member.addShopWithPages(func(_, path string) bool { return path == "/" })
			h.await("resolve -short shop.service", member.ip)
		}
		h.deploy(writer, "v1").ok(t)
		h.startShopProxy()
		stopSync := h.syncShopProxy()
		h.requestShop()
		if r := h.deploy(writer, "v2", "-watch=4s", "-format=json"); !strings.Contains(r.stdout, `"failed_share": 1`) {
			t.Fatalf("want the share of failed requests from %v", r)
		}
		stopSync()
		return leftover{hosts: hosts}
	}).hosts

	changeAll(reader, hosts...)
	hosts[0].await("rollout status -format=json "+shopKey, `"failed_share": 1`)
}

// A job restarts the database just before its deploy, which waits for that.
func TestMixedDeployDuringAnOutage(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		client, driver *build
		outage         time.Duration
		want           string
	}{
		"restart":        {tree, tree, 8 * time.Second, "shop keeps v1"},
		"long outage":    {tree, tree, time.Hour, "v2 is the release of shop, but requests still fail"},
		"earlier driver": {tree, previous, time.Hour, "v2 is the release of shop, but requests still fail"},
		"earlier client": {previous, tree, time.Hour, "v2 is the release of shop, but requests still fail"},
	} {
		parallel(t, name, func(t *testing.T) {
			h := beginOutage(t, c.driver, c.outage)
			r := h.deploy(c.client, "v2", "-watch=4s")
			if r.code != 1 || !strings.Contains(r.stdout+r.stderr, c.want) {
				t.Errorf("want the code 1 and %q from %v", c.want, r)
			}
		})
	}
}

// The resource has no watch.
func TestTerraformDeployDuringAnOutage(t *testing.T) {
	t.Parallel()
	h := beginOutage(t, tree, time.Hour)
	dir := h.workspace("shop.tf")
	write(t, dir, "override.tf", `resource "gossip_deploy" "shop" { overwrite = true }`) // the state lacks v1
	r := tree.terraform(t, dir, "apply", "-auto-approve", "-var=release=v2")
	if text := strings.Join(strings.Fields(r.stderr), " "); r.code != 1 || !strings.Contains(text, "but requests still fail") {
		t.Errorf("want a failed apply, got %v", r)
	}
	h.cli("kv", "get", shopKey).ok(t, "v2")
}

// beginOutage returns a host of newBusyShop whose pages have worked, and now fail for some time.
func beginOutage(t *testing.T, b *build, outage time.Duration) *host {
	var outageEnds atomic.Int64
	h := newBusyShop(t, b, func() bool { return time.Now().UnixNano() < outageEnds.Load() })
	eventually(t, func() error { return h.hasRequestRate(40) })
	outageEnds.Store(time.Now().Add(outage).UnixNano())
	return h
}

// newBusyShop returns a host with v1 of shop, which gets 50 requests a second through HAProxy. These
// fail with v2, and in an outage. The check and the smoke test always pass.
func newBusyShop(t *testing.T, b *build, inOutage func() bool) *host {
	h := newCluster(t, nil, b)[0]
	h.addShopWithPages(func(release, path string) bool { return path == "/" && (release == "v2" || inOutage()) })
	h.await("resolve -short shop.service", h.ip)
	h.cli("kv", "put", "-wait=50s", shopKey, "v1").ok(t)
	h.startShopProxy()
	h.syncShopProxy()
	h.requestShop()
	return h
}

// hasRequestRate returns an error unless HAProxy has counted some requests a second for shop.
func (h *host) hasRequestRate(perSecond float64) error {
	r := h.cli("why", "-service", "shop", "-format=json")
	found := regexp.MustCompile(`"per_second": ([\d.]+)`).FindStringSubmatch(r.stdout)
	if found != nil {
		if rate, err := strconv.ParseFloat(found[1], 64); err == nil && rate >= perSecond {
			return nil
		}
	}
	return fmt.Errorf("want %v requests a second from %v", perSecond, r)
}

func TestRolloutStopsForItsKeyOrItsErrors(t *testing.T) {
	t.Parallel()
	h := newBusyShop(t, tree, func() bool { return false })
	for key, want := range map[string]string{"deploy/shop/relaese": "does not exist", shopKey: "more than 5%"} {
		r := h.cli("rollout", "start", key, "v2", "-service=shop", "-no-drain", "-watch=4s")
		if r.code != 1 || !strings.Contains(r.stderr, want) {
			t.Errorf("want %q from %v", want, r)
		}
	}
}

// startShopProxy puts HAProxy in front of shop.
func (h *host) startShopProxy() {
	t := h.t
	values := strings.NewReplacer("$IP", h.ip, "$DIR", h.dir, "$RPC", h.rpc())
	for _, name := range []string{"shop-lbsync.hcl", "shop-haproxy.cfg"} {
		write(t, h.dir, name, values.Replace(read(t, own("testdata", name))))
	}
	h.build.run(t, h.dir, lbsync, "once", "-no-reload", "-config=shop-lbsync.hcl").ok(t)
	h.runShopProxy()
}

func (h *host) runShopProxy() {
	daemon(h.t, h.dir, "env", "haproxy", "-W", "-S", h.dir+"/master.sock", "-f", "shop-haproxy.cfg", "-f", "backend.cfg")
	awaitPage(h.t, h.shopURL()+"health")
}

// syncShopProxy runs gossip-lbsync for that HAProxy, with the build of the agent.
func (h *host) syncShopProxy() (stop func()) {
	_, stop = daemon(h.t, h.dir, h.build.path(lbsync), "run", "-config=shop-lbsync.hcl")
	return stop
}

func (h *host) shopURL() string { return "http://" + h.ip + ":19007/" }

// requestShop sends requests to that HAProxy, and returns when gossip-lbsync counts them.
func (h *host) requestShop() *load.Load {
	requests := load.New(h.t.Context())
	h.t.Cleanup(func() { requests.Stop() })
	requests.Every(0, 20*time.Millisecond, func() {
		requests.Record("GET /", load.Request{Method: http.MethodGet, URL: h.shopURL()}.Send(context.Background(), httpClient))
	})
	h.await("why -service shop", "requests/s")
	return requests
}
