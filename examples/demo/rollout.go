package main

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/gossip/gossip/examples/internal/harness"
)

const (
	releaseKey = "release/web"
	badRelease = "v43"
)

// installScript handles the entry releaseKey on the web servers.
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

// rollout rolls a bad release out while clients send requests.
func (d *demo) rollout(ctx context.Context) error {
	d.title("A bad release is stopped and undone: %s answers with status 500", badRelease)
	rpc := "-rpc-addr=" + d.Agents["web-1"].RPC
	if _, err := d.show(ctx, "gossip", "kv", "put", rpc, "-wait=30s", releaseKey, "v42"); err != nil {
		return err
	}
	var load *harness.Load
	if d.balancer != nil {
		load = harness.StartLoad(d.balancer.Addr, 2, 20*time.Millisecond)
		defer load.Stop()
	}
	args := []string{"rollout", "start", rpc, releaseKey, badRelease, "-service=web", "-timeout=8s"}
	d.command("gossip", args...)
	r, err := d.Run(ctx, nil, "gossip", args...)
	if err != nil {
		return err
	}
	d.Say("%s", strings.TrimSpace(r.Stdout+r.Stderr))
	if !strings.Contains(r.Stderr, "Rolled back") {
		return fmt.Errorf("the rollout was not rolled back; its exit code is %d", r.Code)
	}
	if load == nil {
		return nil
	}
	failed := load.Stop()
	d.Say("Meanwhile, HAProxy got %d requests, and %d failed.", load.Total(), len(failed))
	if len(failed) > 0 {
		return fmt.Errorf("a request failed during the rollout: %w", failed[0])
	}
	return nil
}
