package compat

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// beforeAllErrors is the last version that would read the max-errors 100% as 0%.
const beforeAllErrors = "0.8.0"

// releasesBeforeAllErrors returns that release, unless this run leaves it out.
func releasesBeforeAllErrors() []*build {
	return slices.DeleteFunc(slices.Clone(releases), func(b *build) bool { return b.name != beforeAllErrors })
}

func TestAllErrorsAreRefusedBesideAnOldMember(t *testing.T) {
	t.Parallel()
	for _, old := range releasesBeforeAllErrors() {
		hosts := newCluster(t, nil, tree, old)
		addShop(hosts[0])
		for _, through := range hosts {
			if r := through.deploy(tree, "v1", "-max-errors=100%"); r.code != 1 || !strings.Contains(r.stderr, "max-errors") {
				t.Errorf("through %s: got %v", through.name, r)
			}
		}
		hosts[0].deploy(tree, "v1").ok(t)
	}
}

// An old agent can still become the driver after the start. All requests to the release fail.
func TestOldDriverAcceptsAllErrors(t *testing.T) {
	t.Parallel()
	for _, old := range releasesBeforeAllErrors() {
		parallel(t, "downgrade", func(t *testing.T) {
			tryAllErrors(t, tree, func(driver *host) *host {
				driver.start(old)
				return driver
			})
		})
		parallel(t, "takeover", func(t *testing.T) {
			tryAllErrors(t, tree, func(driver *host) *host {
				next := driver.add("n4", old)
				next.await("rollout status "+shopKey, "approv")
				driver.kill()
				return next
			})
		})
	}
}

func TestPlanAcceptsAllErrors(t *testing.T) {
	bothWaysSince(t, "0.9.0", func(t *testing.T, writer, reader *build) {
		tryAllErrors(t, writer, func(driver *host) *host {
			driver.start(reader)
			return driver
		})
	})
}

// tryAllErrors replaces the first driver while a deploy waits for its approval.
func tryAllErrors(t *testing.T, first *build, replace func(driver *host) *host) {
	hosts := newCluster(t, nil, first, tree, tree)
	driver := hosts[0]
	for _, h := range hosts[1:] {
		h.addShopWithPages(func(release, path string) bool { return release == "v2" && path == "/" })
		driver.await("resolve -short shop.service", h.ip)
	}
	driver.deploy(tree, "v1").ok(t)
	failed := hosts[1].requestShop()

	if r := driver.deploy(tree, "v2", "-max-errors=100%", "-watch=4s", "-pause-after=1"); r.code != 2 {
		t.Fatalf("want a wait for the approval, got %v", r)
	}
	driver = replace(driver)
	before := failed.Load()
	eventually(t, func() error { return driver.cli("rollout", "resume", shopKey).shows() })
	driver.await("rollout status -format=json "+shopKey, `"state": "promoted"`)
	if n := failed.Load() - before; n < 50 {
		t.Errorf("only %d requests have failed under the old driver", n)
	}
}

// requestShop puts HAProxy in front of shop, and sends it requests. It returns the number of errors.
func (h *host) requestShop() *atomic.Int64 {
	t := h.t
	values := strings.NewReplacer("$IP", h.ip, "$DIR", h.dir, "$RPC", h.rpc())
	for _, name := range []string{"shop-lbsync.hcl", "shop-haproxy.cfg"} {
		write(t, h.dir, name, values.Replace(read(t, own("testdata", name))))
	}
	tree.run(t, h.dir, lbsync, "once", "-no-reload", "-config=shop-lbsync.hcl").ok(t)
	daemon(t, h.dir, "env", "haproxy", "-W", "-S", h.dir+"/master.sock", "-f", "shop-haproxy.cfg", "-f", "backend.cfg")
	daemon(t, h.dir, tree.path(lbsync), "run", "-config=shop-lbsync.hcl")

	var failed atomic.Int64
	var sending sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	t.Cleanup(func() {
		stop()
		sending.Wait()
	})
	sending.Go(func() {
		for tick := time.Tick(20 * time.Millisecond); ctx.Err() == nil; <-tick {
			resp, _, err := request(http.MethodGet, fmt.Sprintf("http://%s:19007/", h.ip), "")
			if err == nil && resp.StatusCode == http.StatusInternalServerError {
				failed.Add(1)
			}
		}
	})
	h.await("why -service shop", "requests/s")
	return &failed
}
