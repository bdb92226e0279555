package main

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/gossip/gossip/examples/internal/harness"
	"github.com/gossip/gossip/examples/internal/load"
)

const (
	releaseKey = "deploy/web/release"
	badRelease = "v44"
)

// installScript handles the entry releaseKey on the web servers. On real hosts, 'gossip service init'
// installs a handler, which needs root and systemd.
const installScript = "cat >%s/$GOSSIP_SELF_NAME.release\n"

// site is the web server of a member. It fails while the member has the bad release.
func site(name string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if release, _ := os.ReadFile(name + ".release"); strings.TrimSpace(string(release)) == badRelease {
			http.Error(w, "no database", http.StatusInternalServerError)
			return
		}
		harness.Web(name).ServeHTTP(w, r)
	})
}

// deploy deploys a good release, and then a bad one, which must be rolled back. If HAProxy runs,
// clients send requests meanwhile, and none may fail.
func (d *demo) deploy(ctx context.Context) error {
	d.title("v43 is deployed. %s answers with status 500, so it is stopped and undone", badRelease)
	rpc := "-rpc-addr=" + d.Agents["web-1"].RPC
	// A deploy can be undone only if the cluster knows the release before it.
	if _, err := d.show(ctx, "gossip", "kv", "put", rpc, "-wait", releaseKey, "v42"); err != nil {
		return err
	}

	var clients *load.Load
	if d.balancer != nil {
		clients = harness.StartLoad(d.balancer.Addr, 2, 20*time.Millisecond)
		defer clients.Stop()
	}

	if _, err := d.show(ctx, "gossip", "deploy", "web", "v43", "-watch=3s", rpc); err != nil {
		return err
	}

	// This command is expected to fail, so its exit code is not an error.
	args := []string{"deploy", "web", badRelease, "-timeout=8s", rpc}
	d.command("gossip", args...)
	r, err := d.Run(ctx, nil, "gossip", args...)
	if err != nil {
		return err
	}
	d.Say("%s", strings.TrimSpace(r.Stdout+r.Stderr))
	if !strings.Contains(r.Stderr, "web keeps v43") {
		return fmt.Errorf("the deploy was not rolled back; its exit code is %d", r.Code)
	}

	if clients == nil {
		return nil
	}
	failed := clients.Stop().Failures
	d.Say("Meanwhile, HAProxy got %d requests, and %d failed.", clients.Total(), len(failed))
	if len(failed) > 0 {
		return fmt.Errorf("a request failed during the deploys: %w", failed[0])
	}
	return nil
}
