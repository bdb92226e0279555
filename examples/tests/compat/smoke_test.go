package compat

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

// storedSmokeTest runs one build on the smoke test that the other has set up.
func storedSmokeTest(t *testing.T, writer, reader *build) {
	requireSandbox(t)
	const options = "-port=19005 -check=/health -run=/var/lib/shop/install -smoke=/ -smoke=/a?b=%20"
	var requested sync.Map
	page := func(_ http.ResponseWriter, r *http.Request) { requested.Store(r.RequestURI, true) }
	h := written(t, writer, func() leftover {
		h := newInstallerHost(t, writer)
		h.servePages(page)
		h.setUpShop(options).ok(t)
		return leftover{installer: h}
	}).installer

	if writer.recorded() {
		h.servePages(page)
	}
	h.change(reader)
	h.await("resolve -short shop.service", h.ip)
	h.setUpShop(options).ok(t, `"changed": false`)
	h.setUpShop("").ok(t, `"changed": false`)
	requested.Clear()
	h.deploy(reader, "v1").ok(t)
	for _, path := range []string{"/", "/a?b=%20"} {
		if _, ok := requested.Load(path); !ok {
			t.Errorf("the deploy has not requested %s", path)
		}
	}
}

// setUpShop runs 'service init'.
func (h *installerHost) setUpShop(options string) result {
	h.t.Helper()
	return h.cli(strings.Fields("service init shop -format=json " + options)...)
}

func storedUnits(t *testing.T, writer, reader *build) {
	requireSandbox(t)
	const options = "-port=19004 -run=/var/lib/shop/install"
	const withUnits = options + " -unit=jobs -unit=shop"
	h := written(t, writer, func() leftover {
		h := newInstallerHost(t, writer)
		h.setUpShop(options).ok(t)
		h.deploy(writer, "v1").ok(t)

		// The sandbox restarts no unit, which would fail a deploy. So only the handler installs.
		h.setUpShop(withUnits).ok(t, `"changed": true`, `"installs": false`)
		h.handle(writer, "v2").ok(t)
		h.handle(writer, "v1").ok(t)
		return leftover{installer: h}
	}).installer

	h.change(reader)
	h.await("resolve -short shop.service", h.ip)
	h.setUpShop(withUnits).ok(t, `"changed": false`)
	h.setUpShop("").ok(t, `"changed": false`)
	h.handle(reader, "v1").ok(t)
	h.requireInstalls("v1 v2 v1")

	// The saved time of the install counts only if the saved units are those of the options.
	h.await("deploy shop -format=json", `"code": "not-restarted"`, `"part": "jobs.service"`, `"part": "shop.service"`)
}

// A host changes its build between its install and its smoke test. Only its report then says that
// the page has passed before, so that -force overrides the guard smoke.
func TestMixedForcedDeploy(t *testing.T) {
	bothWays(t, func(t *testing.T, writer, reader *build) {
		forceDeploy(t, writer, reader)[0].requireForcedDeploy()
	})
}

func storedForcedDeploy(t *testing.T, writer, reader *build) {
	hosts := written(t, writer, func() leftover {
		hosts := forceDeploy(t, writer, writer)
		hosts[0].requireForcedDeploy()
		return leftover{hosts: hosts}
	}).hosts

	changeAll(reader, hosts...)
	hosts[0].requireForcedDeploy()
}

// forceDeploy deploys v2, whose smoke test fails, with -force. After its install, the second host
// restarts with the build next.
func forceDeploy(t *testing.T, first, next *build) []*host {
	hosts := newCluster(t, nil, first, first)
	driver, member := hosts[0], hosts[1]
	var starting atomic.Bool // v2 also fails its check
	starting.Store(true)
	member.addShopWithPages(func(release, path string) bool {
		return release == "v2" && (path == smokePath || starting.Load())
	})
	driver.await("resolve -short shop.service", member.ip)
	driver.deploy(first, "v1").ok(t)

	deploying, _ := daemon(t, driver.dir, first.path(gossip),
		"deploy", "shop", "v2", "-force", "-drain=0s", "-watch=0s", "-rpc-addr", driver.rpc())
	member.await("rollout status -format=json "+shopKey, `"phase": "verifying"`)
	member.start(next)
	starting.Store(false)
	<-deploying.Done()

	// The next deploy replaces the reports, so only the plan and the progress remain.
	driver.deploy(first, "v3").ok(t)
	return hosts
}

func (h *host) requireForcedDeploy() {
	h.t.Helper()
	same(h.t, "the deploy", "{v2 promoted unknown true [{smoke traffic}]}", fmt.Sprint(h.deployOf("v2")))
}

// deployOf returns the last deploy of a release of shop.
func (h *host) deployOf(release string) rolloutSummary {
	h.t.Helper()
	text := h.cli("deploy", "-format=json", "shop").ok(h.t)
	deploys := decode[struct{ Deploys []rolloutSummary }](h.t, text).Deploys
	i := slices.IndexFunc(deploys, func(d rolloutSummary) bool { return d.Release == release })
	if i < 0 {
		h.t.Fatalf("found no deploy of %s in %s", release, text)
	}
	return deploys[i]
}

// rolloutSummary has the result of a rollout, and what its guards have found.
type rolloutSummary struct {
	Release, State, Health string
	Uncounted              bool
	Overridden             []struct{ Name, Protects string }
}

// The plan has the guards that -force has overridden at the start.
func storedForcedStart(t *testing.T, writer, reader *build) {
	h := written(t, writer, func() leftover {
		hosts := newCluster(t, nil, writer)
		const start = "rollout start app/a v1 -service=web -no-drain -watch=0s -force -ignore-check=missing"
		hosts[0].cli(strings.Fields(start)...).ok(t)
		return leftover{hosts: hosts}
	}).hosts[0]

	h.start(reader)
	h.await("rollout status app/a", "promoted")
	status := decode[rolloutSummary](t, h.cli("rollout", "status", "-format=json", "app/a").ok(t))
	same(t, "the overridden guards", "[{unknown-check traffic}]", fmt.Sprint(status.Overridden))
}

// A smoke test stops a deploy and an undo that an agent of the last release drives.
func TestSmokeWithPreviousDriver(t *testing.T) {
	t.Parallel()
	hosts := newCluster(t, nil, previous, tree, tree)
	driver := hosts[0]
	var broken atomic.Value // the release whose pages fail
	broken.Store("v2")
	for _, h := range hosts[1:] {
		h.addShopWithPages(func(release, path string) bool { return release == broken.Load() && path == smokePath })
		driver.await("resolve -short shop.service", h.ip)
	}

	stops := func(r result, first, second string) {
		t.Helper()
		if r.code != 1 || !strings.Contains(r.stderr, "the smoke test of /products gets 500") {
			t.Fatalf("want the error of the smoke test from %v", r)
		}
		driver.await("rollout status "+shopKey, "returned")
		same(t, "the installs of n2", first, read(t, hosts[1].dir, "installs"))
		same(t, "the installs of n3", second, read(t, hosts[2].dir, "installs"))
	}
	driver.deploy(previous, "v1").ok(t)
	stops(driver.deploy(previous, "v2"), "v1\nv2\nv1\n", "v1\n")

	driver.deploy(previous, "v3").ok(t)
	broken.Store("v1")
	stops(driver.cli("deploy", "shop", "-undo"), "v1\nv2\nv1\nv3\nv1\nv3\n", "v1\nv3\n")
}

// A host tests / by default, whichever build drives the deploy.
func TestMixedDefaultSmokeTest(t *testing.T) {
	bothWays(t, func(t *testing.T, first, second *build) {
		hosts := newCluster(t, nil, first, second)
		driver := hosts[0]
		for _, h := range hosts {
			h.addShopWithMeta(object{}, func(release, path string) bool { return release == "v2" && path == "/" })
			driver.await("resolve -short shop.service", h.ip)
		}
		driver.deploy(first, "v1").ok(t)

		if r := driver.deploy(first, "v2"); r.code != 1 || !strings.Contains(r.stderr, "the smoke test of / gets 500") {
			t.Fatalf("want the error of the smoke test from %v", r)
		}
		driver.deploy(first, "v3").ok(t, "shop runs v3 on 2 hosts")
		driver.cli("deploy", "shop", "-undo").ok(t, "shop runs v1 on 2 hosts")
	})
}

const smokePath = "/products"

// addShopWithPages registers shop with an HTTP check and a smoke test, and serves its pages. fails
// gets the release that was installed last.
func (h *host) addShopWithPages(fails func(release, path string) bool) {
	h.addShopWithMeta(object{"gossip-smoke": smokePath}, fails)
}

func (h *host) addShopWithMeta(meta object, fails func(release, path string) bool) {
	h.serveShop(fails)
	definition := object{
		"name":  "shop",
		"port":  19005,
		"meta":  meta,
		"check": object{"http": "/health", "interval": "1s"},
	}
	h.cli("service", "register", write(h.t, h.dir, "shop.json", encode(h.t, object{"service": definition}))).ok(h.t)
}

func (h *host) serveShop(fails func(release, path string) bool) {
	h.servePages(func(w http.ResponseWriter, r *http.Request) {
		text, _ := os.ReadFile(filepath.Join(h.dir, "installs")) // the first deploy creates it
		installs := strings.Fields(string(text))
		if len(installs) > 0 && fails(installs[len(installs)-1], r.URL.Path) {
			w.WriteHeader(http.StatusInternalServerError)
		}
	})
}

// servePages answers the requests for port 19005 of this host.
func (h *host) servePages(handler http.HandlerFunc) {
	listener, err := net.Listen("tcp", h.ip+":19005")
	must(h.t, err)
	server := http.Server{Handler: handler}
	go func() { _ = server.Serve(listener) }()
	h.t.Cleanup(func() { server.Close() })
}
