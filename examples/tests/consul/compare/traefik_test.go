package compare

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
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
		"--providers.file.filename="+defaultCertificate(t), "--providers.consulCatalog.endpoint.address="+agents[0].http)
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
	rollout := command(t, "gossip", "rollout", "start", "-rpc-addr="+agents[1].host+":7373", "-service=web", "-drain=8s", "-watch=1s", "release/web", "v2")
	if out, err := rollout.CombinedOutput(); err != nil {
		t.Fatalf("rollout: %v\n%s", err, out)
	}
	serves("v2")
	end()
	t.Logf("%d of %d requests failed", failed.Load(), sent.Load())
}

// defaultCertificate returns a file with settings of Traefik. Without them, it generates an RSA key
// before it applies each change. That takes a random time, on a busy machine longer than the drain.
func defaultCertificate(t *testing.T) string {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	template := &x509.Certificate{DNSNames: []string{"localhost"}, NotAfter: time.Now().Add(time.Hour)}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	must(t, err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	must(t, err)
	path := filepath.Join(t.TempDir(), "tls.toml")
	must(t, os.WriteFile(path, fmt.Appendf(nil, "[tls.stores.default.defaultCertificate]\ncertFile = %q\nkeyFile = %q\n",
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})), 0o600))
	return path
}
