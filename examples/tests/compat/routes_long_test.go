//go:build long

package compat

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/examples/internal/load"
)

const shopRoute = "shop.example.com"

// Only HAProxy sees that v2 fails: its check and its smoke test pass.
func TestDeployBehindARouteStopsForItsErrors(t *testing.T) {
	t.Parallel()
	h := newRoutedShop(t)
	h.cli("kv", "put", "-wait=50s", shopKey, "v1").ok(t)

	throughProxy := &http.Transport{Proxy: http.ProxyURL(&url.URL{Scheme: "http", Host: h.ip + ":19007"})}
	client := &http.Client{Transport: throughProxy, Timeout: patience}
	page := load.Request{URL: "http://" + shopRoute + "/"}
	eventually(t, func() error { return page.Send(t.Context(), client).Err })
	requests := load.New(t.Context())
	t.Cleanup(func() { requests.Stop() })
	requests.Every(0, 20*time.Millisecond, func() { requests.Record("GET /", page.Send(context.Background(), client)) })
	eventually(t, func() error { return h.hasRequestRate(20) })

	if r := h.deploy(tree, "v2", "-max-errors=20%", "-watch=4s"); r.code != 1 || !strings.Contains(r.stderr, "more than 20%") {
		t.Errorf("want a stop for the errors, got %v", r)
	}
	h.cli("kv", "get", shopKey).ok(t, "v1")
	eventually(t, func() error { return page.Send(t.Context(), client).Err })
	h.deploy(tree, "v3", "-max-errors=20%", "-watch=4s").ok(t)
}

// The cluster shows a problem after 30 s.
func TestStatusAndWhyShowRoutes(t *testing.T) {
	t.Parallel()
	h := newRoutedShop(t)
	h.cli("service", "register", "-name=stray", "-port=19005", "-tag=route=example.org").ok(t)
	h.cli("service", "register", "-name=rival", "-port=19005", "-tag=route="+shopRoute).ok(t)
	h.cli("kv", "put", "lbsync/routes/gone.example.com", "gone").ok(t)

	const (
		refused = `the tag "route=example.org" of "stray" is refused: its host is neither example.com nor one label below`
		taken   = "rival claims route " + shopRoute + ", which belongs to shop"
		empty   = "route gone.example.com answers 503, because its owner gone has no working instance"
	)
	for command, texts := range map[string][]string{
		"status -all":        {"Routes " + shopRoute + " shop", refused + " -> change the tag", taken, empty},
		"why -service shop":  {"Routes: " + shopRoute},
		"why -service stray": {refused},
		"why -service rival": {taken},
		"why -service gone":  {empty},
	} {
		eventually(t, func() error {
			r := h.cli(strings.Fields(command)...)
			for _, want := range texts {
				if !strings.Contains(strings.Join(strings.Fields(r.stdout), " "), want) {
					return fmt.Errorf("want %q from %v", want, r)
				}
			}
			return nil
		})
	}
}

// newRoutedShop returns a host whose HAProxy reaches shop only through its route. The page / of v2 fails.
func newRoutedShop(t *testing.T) *host {
	h := newCluster(t, nil, tree)[0]
	h.addShopWithPages(func(release, path string) bool { return release == "v2" && path == "/" })
	tagged := strings.Replace(read(t, filepath.Join(h.dir, "shop.json")), `"port"`, `"tags": ["route=`+shopRoute+`"], "port"`, 1)
	h.cli("service", "register", write(t, h.dir, "shop.json", tagged)).ok(t)

	values := strings.NewReplacer("$DIR", h.dir, "$RPC", h.rpc())
	for _, name := range []string{"routes-lbsync.hcl", "routes-haproxy.cfg"} {
		write(t, h.dir, name, values.Replace(read(t, own("testdata", name))))
	}
	must(t, os.Mkdir(filepath.Join(h.dir, "conf.d"), 0o700))
	daemon(t, h.dir, "env", "haproxy", "-W", "-S", h.dir+"/master.sock", "-p", h.dir+"/pid",
		"-f", h.dir+"/routes-haproxy.cfg", "-f", h.dir+"/conf.d")
	eventually(t, func() error { // init refuses an HAProxy that is still starting
		return tree.run(t, h.dir, lbsync, "init", "haproxy", "-routes", "-domain=example.com", "-listen="+h.ip+":19007",
			"-config="+h.dir+"/routes-lbsync.hcl", "-pid-file="+h.dir+"/pid").shows()
	})
	daemon(t, h.dir, tree.path(lbsync), "run", "-config=routes-lbsync.hcl")
	h.await("kv get lbsync/routes/"+shopRoute, "shop")
	return h
}
