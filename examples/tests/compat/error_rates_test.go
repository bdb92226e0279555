package compat

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/examples/internal/load"
)

// The build changes while a deploy waits for its approval. All requests to its release fail.
func TestStoredPlanAcceptsAllErrors(t *testing.T) {
	storedSince(t, "0.9.0", func(t *testing.T, writer, reader *build) {
		hosts := newCluster(t, nil, writer, writer, writer)
		driver, edge := hosts[0], hosts[1]
		for _, h := range hosts[1:] {
			h.addShopWithPages(func(release, path string) bool { return release == "v2" && path == "/" })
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

		changeAll(reader, hosts...)
		edge.syncShopProxy()
		requests = edge.requestShop()
		eventually(t, func() error { return driver.cli("rollout", "resume", shopKey).shows() })
		driver.await("rollout status -format=json "+shopKey, `"state": "promoted"`)
		if n := len(requests.Stop().Failures); n < 50 {
			t.Errorf("only %d requests have failed under the second driver", n)
		}
	})
}

// The progress of a deploy says that requests still failed at its end. They do so with each release.
func TestStoredFailedShare(t *testing.T) {
	storedSince(t, "0.10.0", func(t *testing.T, writer, reader *build) {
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
		h.deploy(writer, "v2", "-watch=4s", "-format=json").ok(t, `"failed_share": 1`)
		stopSync()

		changeAll(reader, hosts...)
		h.await("rollout status -format=json "+shopKey, `"failed_share": 1`)
	})
}

// startShopProxy puts HAProxy in front of shop.
func (h *host) startShopProxy() {
	t := h.t
	values := strings.NewReplacer("$IP", h.ip, "$DIR", h.dir, "$RPC", h.rpc())
	for _, name := range []string{"shop-lbsync.hcl", "shop-haproxy.cfg"} {
		write(t, h.dir, name, values.Replace(read(t, own("testdata", name))))
	}
	h.build.run(t, h.dir, lbsync, "once", "-no-reload", "-config=shop-lbsync.hcl").ok(t)
	daemon(t, h.dir, "env", "haproxy", "-W", "-S", h.dir+"/master.sock", "-f", "shop-haproxy.cfg", "-f", "backend.cfg")
	awaitPage(t, h.shopURL()+"health")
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
