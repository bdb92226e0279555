package compare

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// TestTraefikFollowsRollout sends requests through Traefik while a rollout restarts each server.
func TestTraefikFollowsRollout(t *testing.T) {
	t.Parallel()
	program(t, "traefik")
	var agents []*agent
	for n := range 3 {
		// The server fails while its handler has removed the release.
		release := filepath.Join(t.TempDir(), "release")
		must(t, os.WriteFile(release, []byte("v1"), 0o600))
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			version, err := os.ReadFile(release)
			if err != nil {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
			fmt.Fprintf(w, "%s-%d", version, n)
		}))
		t.Cleanup(server.Close)
		host, port, _ := strings.Cut(server.Listener.Addr().String(), ":")
		handler := fmt.Sprintf("entry:release/web=cat >%[1]s.new; rm %[1]s; sleep 0.5; mv %[1]s.new %[1]s", release)
		var join []string
		if n > 0 {
			join = []string{"-join=" + agents[0].host}
		}
		agents = append(agents, startGossip(t, fmt.Sprint("n", n+1), newHost(), fmt.Sprintf(`
			event_handlers = [%q]
			service {
				name = "web"
				address = %q
				port = %s
				tags = ["traefik.http.routers.web.rule=PathPrefix(`+"`/`"+`)"]
				check { http = %q, interval = "1s" }
			}`, handler, host, port, server.URL), join...))
	}
	front := newHost() + ":8080"
	background(t, "traefik", "--global.checkNewVersion=false", "--global.sendAnonymousUsage=false", "--entryPoints.web.address="+front,
		"--providers.providersThrottleDuration=100ms", "--providers.consulCatalog.watch=true", "--providers.consulCatalog.refreshInterval=1h",
		"--providers.consulCatalog.endpoint.address="+agents[0].http)
	get := func() reply { return (&agent{http: front}).send(t.Context(), "GET", "/", "") }
	serves := func(version string) {
		t.Helper()
		seen := map[string]bool{}
		until(t, "answers of three servers with "+version, func() bool {
			if r := get(); strings.HasPrefix(r.body, version) {
				seen[r.body] = true
			}
			return len(seen) == 3
		})
	}
	serves("v1")

	var load sync.WaitGroup
	var stop atomic.Bool
	var sent, failed atomic.Int64
	end := func() { stop.Store(true); load.Wait() }
	defer end()
	for range 4 {
		load.Go(func() {
			for pace := time.Tick(10 * time.Millisecond); !stop.Load(); <-pace {
				sent.Add(1)
				if r := get(); r.status != http.StatusOK && failed.Add(1) == 1 {
					t.Errorf("a request failed: %d %s", r.status, r.body)
				}
			}
		})
	}
	// Traefik does not confirm a drain, so the drain must be longer than it needs on a busy machine.
	rollout := command(t, "gossip", "rollout", "start", "-rpc-addr="+agents[1].host+":7373", "-service=web", "-drain=4s", "-watch=1s", "release/web", "v2")
	if out, err := rollout.CombinedOutput(); err != nil {
		t.Fatalf("rollout: %v\n%s", err, out)
	}
	serves("v2")
	end()
	t.Logf("%d of %d requests failed", failed.Load(), sent.Load())
}
